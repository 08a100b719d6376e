//! PAUSE, RESUME and CANCEL, as transitions of a job's record.

use sql_error::{SqlError, code};

use crate::record::{JobRecord, JobStatus};

/// A user's request to a job. Repeating one has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobCommand {
    /// Stop at the last checkpoint.
    Pause,
    /// Continue from the last checkpoint.
    Resume,
    /// Stop and revert.
    Cancel,
}

impl JobCommand {
    pub(crate) fn apply(self, record: &mut JobRecord) -> Result<(), SqlError> {
        use JobStatus::{CancelRequested, Canceled, PauseRequested, Paused, Reverting, Running};

        record.status = match (self, record.status) {
            (Self::Pause, Running | PauseRequested) => PauseRequested,
            (Self::Resume, Running | PauseRequested | Paused) => Running,
            (Self::Cancel, Running | PauseRequested | Paused) if record.is_revertible => CancelRequested,
            (Self::Cancel, Running | PauseRequested | Paused) => {
                return Err(self.refusal(record, "its changes are already published"));
            }
            (Self::Pause, Paused) | (Self::Cancel, CancelRequested | Reverting | Canceled) => record.status,
            (_, status) => return Err(self.refusal(record, &format!("its status is \"{}\"", status.name()))),
        };
        Ok(())
    }

    fn refusal(self, record: &JobRecord, reason: &str) -> SqlError {
        let verb = match self {
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Cancel => "cancel",
        };
        SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("cannot {verb} job {}: {reason}", record.id))
    }
}

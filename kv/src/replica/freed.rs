//! Finds the rows that a command deletes for good, so that the engine can return their disk space without further writes.

use shortcuts::Shortcut;

use crate::command::{Command, Trigger};
use crate::engine::Engine;
use crate::keys;
use crate::mvcc::{self, MvccStats};

/// Less is left to the engine's ordinary compactions.
const FREED_BYTES_MIN: u64 = 64 << 10;

/// A span of engine keys, and about how many bytes were deleted in it.
pub(super) struct FreedSpan {
    start: Vec<u8>,
    end: Vec<u8>,
    bytes: u64,
}

impl FreedSpan {
    /// What a command frees in a range that has these statistics, if it is much.
    pub fn of(command: &Command, range: &MvccStats) -> Option<FreedSpan> {
        let bytes_min = Shortcut::SpaceReclamation.select(u64::MAX, FREED_BYTES_MIN, 1);
        let much = |bytes: i64| u64::try_from(bytes).ok().filter(|bytes| *bytes >= bytes_min);

        if let Some(Trigger::Clear(span)) = &command.trigger {
            let (start, end) = keys::bounds(span);
            let (start, end) = mvcc::key::span(&start, &end);
            return Some(FreedSpan { start, end, bytes: much(range.total_bytes())? });
        }

        // A commit also shrinks a range, because versions are smaller than their intents.
        let delta = command.stats_delta.as_ref().filter(|delta| delta.value_bytes <= 0)?;
        let bytes = much(-delta.total_bytes())?;
        let deleted = command.batch.ops.iter().filter(|op| op.value.is_none() && op.key.starts_with(&[keys::TABLE]));
        let rows = deleted.map(|op| &op.key);
        Some(FreedSpan { start: rows.clone().min()?.to_vec(), end: keys::next(rows.max()?).to_vec(), bytes })
    }

    /// Tells the engine. REQUIRES: it has the command's deletions.
    pub fn report_to(&self, engine: &dyn Engine) {
        Shortcut::SpaceReclamation.reached_if(true);
        engine.note_garbage(&self.start, &self.end, self.bytes);
    }
}

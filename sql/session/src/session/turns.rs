//! Which of a session's transactions take turns in the [contention queue](crate::contention_queue), and what it is told of their ends.
//!
//! Only a SERIALIZABLE block that writes can lose to another what its client has read. A single statement is tried again by the
//! server, and a block that only reads commits at its snapshot. Whether a block is going to write is not known at its first statement:
//! it is expected to if that statement does, or if one of the session's last blocks has. A wrong guess costs a wait or a retry.

use shortcuts::Shortcut;
use sql_context::{CancelToken, Deadline};
use sql_error::{SqlError, code};

use super::{Prepared, Session};
use crate::contention_queue::{Ending, Ticket, WAIT_MAX};

/// After a block that wrote, so many are expected to.
const EXPECTED_WRITERS: u8 = 4;

impl Session {
    /// Before a statement: if it is the first of a block that should take turns, waits for the turn.
    ///
    /// # Errors
    /// 57014, 25P04.
    pub(super) async fn wait_for_turn(
        &mut self,
        prepared: &Prepared,
        cancel: &CancelToken,
        deadline: &mut Deadline,
    ) -> Result<(), SqlError> {
        let takes_snapshot = self.open.explicit && self.open.handle.is_none() && self.open.as_of.is_none();
        if !takes_snapshot
            || self.modes().isolation.runs_as != txn::Isolation::Serializable
            || self.modes().is_read_only
            || !self.settings.frequent().has_admission_control
        {
            return Ok(());
        }
        let planned = prepared.planned.load_full();
        let Some(table) = planned.changed.first().or(planned.tables.first()) else { return Ok(()) };
        let mut ticket = Ticket::new(&self.shared.contention_queues, *table);
        let will_write = self.expected_writers > 0 || planned.writes(&prepared.statement).is_some();
        // The block whose turn it is may be waiting for one of this session's advisory locks.
        if will_write && self.advisory_locks.is_empty() && Shortcut::ContentionQueue.is_taken() {
            let limit = self.settings.timeouts().lock.map_or(WAIT_MAX, |limit| limit.min(WAIT_MAX));
            let wait = async {
                let _span = traces::span!("contention queue", table_id = *table);
                ticket.wait(limit).await;
                Ok(())
            };
            deadline.hold(cancel, Box::pin(wait)).await?;
        }
        self.open.ticket = Some(ticket);
        Ok(())
    }

    /// COMMIT. The turn lasts until it is over, so that the next block's snapshot has what this one wrote.
    pub(super) async fn commit_in_turn(&mut self) -> Result<(), SqlError> {
        let ticket = self.open.ticket.take();
        let result = self.commit().await;
        match (ticket, &result) {
            (Some(ticket), Ok(Some(committed))) if committed.wrote => self.count(ticket, Ending::Committed),
            (Some(ticket), Err(error)) if is_conflict(error) => self.count(ticket, Ending::Conflicted),
            (Some(_), Ok(_)) => self.expected_writers = self.expected_writers.saturating_sub(1),
            _ => {}
        }
        result.map(|_| ())
    }

    /// A statement has failed: counts its block if that was for a conflict.
    pub(super) fn count_conflict(&mut self, error: &SqlError) {
        if let Some(ticket) = self.open.ticket.take_if(|_| is_conflict(error)) {
            self.count(ticket, Ending::Conflicted);
        }
    }

    fn count(&mut self, ticket: Ticket, ending: Ending) {
        self.expected_writers = EXPECTED_WRITERS;
        ticket.end(ending);
    }
}

fn is_conflict(error: &SqlError) -> bool {
    matches!(error.code, code::SERIALIZATION_FAILURE | code::DEADLOCK_DETECTED)
}

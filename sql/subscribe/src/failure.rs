//! Why an attempt of the job has ended.

use std::ops::RangeInclusive;

use sql_error::{RetryScope, SqlError, code};
use sql_subscribe_state::{Failure, Progress, format_lsn};

use crate::change::{Command, Position};

/// The end of an attempt.
pub(crate) enum Halt {
    /// The subscription's descriptor has changed.
    Redefined,
    /// One of these changes cannot be applied. The next attempt applies them one by one, to find it.
    Suspect(RangeInclusive<Position>),
    /// An error that is reported.
    Failed(Box<Trouble>),
}

/// An error, with what the job knows about its cause.
pub(crate) struct Trouble {
    pub error: SqlError,
    /// The changes that it is due to. They belong to one source transaction.
    pub changes: Option<RangeInclusive<Position>>,
    /// The command of the row that it is due to.
    pub command: Option<Command>,
    /// It happened during the first copy.
    pub is_of_copy: bool,
    /// A later attempt could succeed by losing changes, so the subscription is disabled.
    pub forbids_retry: bool,
}

impl From<SqlError> for Trouble {
    fn from(error: SqlError) -> Self {
        Trouble { error, changes: None, command: None, is_of_copy: false, forbids_retry: false }
    }
}

impl From<SqlError> for Halt {
    fn from(error: SqlError) -> Self {
        Halt::Failed(Box::new(error.into()))
    }
}

impl Trouble {
    /// Stores and counts it.
    pub fn report(&self, subscription: &str, micros: i64, progress: &mut Progress) {
        let Trouble { error, changes, command, is_of_copy, .. } = self;
        let lsn = changes.as_ref().map(|changes| changes.start().commit_lsn);
        let skip = lsn.map(|lsn| {
            let (name, lsn) = (sql_context::names::quote_identifier(subscription), format_lsn(lsn));
            format!("Remove the cause, or discard the transaction with ALTER SUBSCRIPTION {name} SKIP (lsn = '{lsn}').")
        });

        let mut message = error.message.clone();
        for (label, line) in
            [("DETAIL", &error.detail), ("CONTEXT", &error.context), ("HINT", &error.hint), ("HINT", &skip)]
        {
            message.extend(line.iter().map(|line| format!("\n{label}: {line}")));
        }
        let needs_operator = !is_transient(error);
        progress.failure =
            Some(Failure { sqlstate: error.sqlstate().to_owned(), message, lsn, needs_operator, micros });
        progress.pid = None;

        *(if *is_of_copy { &mut progress.copy_errors } else { &mut progress.apply_errors }) += 1;
        match (command, error.code) {
            (Some(Command::Insert), code::UNIQUE_VIOLATION) => progress.inserts_existing += 1,
            (Some(Command::Update), code::UNIQUE_VIOLATION) => progress.updates_existing += 1,
            (Some(Command::Update), code::NO_DATA_FOUND) => progress.updates_missing += 1,
            _ => {}
        }
    }
}

/// Whether an error of either server may end without anybody's help.
pub(crate) fn is_transient(error: &SqlError) -> bool {
    // Rollbacks, exhausted resources, operator interventions and system errors.
    const CLASSES: [&str; 4] = ["40", "53", "57", "58"];

    error.retry != RetryScope::None
        || sql_upstream::is_connection_failure(error)
        || CLASSES.iter().any(|class| error.sqlstate().starts_with(class))
        || [code::OBJECT_IN_USE, code::LOCK_NOT_AVAILABLE].contains(&error.sqlstate())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_publisher_that_restarts_or_still_holds_the_slot_is_no_conflict() {
        let from_publisher = |sqlstate| is_transient(&SqlError::raised(sqlstate, "m"));
        assert!(from_publisher("57P01") && from_publisher("55006"));
        assert!(!from_publisher("42704"));
    }
}

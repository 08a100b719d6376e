//! Statements that list and control jobs.

use sqlparser::ast::Query;

/// `{SHOW | PAUSE | RESUME | CANCEL} {JOB id | JOBS query}`.
#[derive(Clone, Debug)]
pub struct JobStatement {
    /// What to do with the jobs.
    pub action: JobAction,
    /// The query that returns their IDs. `None` only for a plain `SHOW JOBS`.
    pub ids: Option<Box<Query>>,
}

/// The verb of a [`JobStatement`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobAction {
    /// `SHOW`.
    Show,
    /// `SHOW … WHEN COMPLETE`.
    ShowWhenComplete,
    /// `PAUSE`.
    Pause,
    /// `RESUME`.
    Resume,
    /// `CANCEL`.
    Cancel,
}

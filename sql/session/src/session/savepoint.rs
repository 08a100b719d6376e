//! SAVEPOINT, ROLLBACK TO, RELEASE: what of a session goes back along with the writes of its transaction.
//!
//! ```text
//!   BEGIN ── s1 ──────── s2 ── s1' ──▶        names may repeat: the newest one is meant
//!             │ settings, READ ONLY, SET CONSTRAINTS, LISTEN and NOTIFY, what was changed in the catalog: kept by each savepoint as they were
//!             ▼
//!   ROLLBACK TO s2: s1' is gone, s2 stays; a failed transaction goes on
//! ```
//!
//! Values drawn from sequences, the locks of `nextval` and prepared statements stay. A savepoint does not make a
//! conflict good: after 40001 the whole transaction must be tried again.

use std::time::Duration;

use sql_bind::normalize;
use sql_catalog::Table;
use sql_context::memory::Hold;
use sql_error::{SqlError, code};
use sql_schema::DdlState;
use sqlparser::ast;

use super::undo::SessionMark;
use super::{ExecuteOptions, Outcome, Session};

/// What a savepoint takes, beside its name and the settings it may go back to.
const SAVEPOINT_BYTES: usize = 512;

/// How long the release of row locks may delay an error.
const RELEASE_WAIT: Duration = Duration::from_millis(250);

/// A savepoint that stands.
pub(super) struct Savepoint {
    name: String,
    writes: txn::Savepoint,
    session: SessionMark,

    /// What the savepoint itself takes.
    _hold: Hold,
}

impl Session {
    /// SAVEPOINT.
    pub(super) async fn set_savepoint(
        &mut self,
        name: &ast::Ident,
        options: &ExecuteOptions,
    ) -> Result<Outcome, SqlError> {
        self.require_block("SAVEPOINT")?;
        // Where it begins the transaction proper, that may have to wait.
        self.deadline(options).hold(&options.cancel, Box::pin(self.handle())).await?;
        let hold = self.memory.hold(SAVEPOINT_BYTES + name.value.len() + self.settings.held_bytes())?;
        let (writes, session) = (self.handle().await?.transaction.savepoint()?, SessionMark::of(self));

        self.open.savepoints.push(Savepoint { name: normalize(name), writes, session, _hold: hold });
        // From here on the transaction cannot be begun anew behind the client's back.
        self.open.statements += 1;
        super::done("SAVEPOINT")
    }

    /// RELEASE SAVEPOINT.
    pub(super) async fn release_savepoint(&mut self, name: &ast::Ident) -> Result<Outcome, SqlError> {
        self.require_block("RELEASE SAVEPOINT")?;
        let at = self.find_savepoint(name)?;
        let mark = self.open.savepoints[at].writes;
        self.handle().await?.transaction.release(mark)?;
        self.restore_read_only(at);
        self.open.savepoints.truncate(at);
        super::done("RELEASE")
    }

    /// READ ONLY ends with the subtransaction that set it: restores it as of the savepoint at this depth, if there is one.
    pub(super) fn restore_read_only(&mut self, depth: usize) {
        if let Some(savepoint) = self.open.savepoints.get(depth) {
            self.force_read_only(savepoint.session.read_only);
        }
    }

    /// ROLLBACK TO SAVEPOINT; mends a failed transaction. Locks that the ranges do not release in time stay until the end.
    pub(super) async fn roll_back_to_savepoint(
        &mut self,
        name: &ast::Ident,
        options: &ExecuteOptions,
    ) -> Result<Outcome, SqlError> {
        let mut deadline = self.deadline(options);
        self.require_block("ROLLBACK TO SAVEPOINT")?;
        let at = self.find_savepoint(name)?;
        self.open.savepoints.truncate(at + 1);
        self.take_cursors_back_to(self.open.savepoints[at].session.cursors);
        let (writes, mark) = (self.open.savepoints[at].writes, self.open.savepoints[at].session.clone());
        let handle = self.open.handle.as_mut().ok_or_else(|| SqlError::internal("a savepoint without transaction"))?;
        let held = handle.transaction.roll_back_to(writes)?;
        let unreleased = self.open.unreleased.take();
        let release = async {
            if let Some(unreleased) = unreleased {
                handle.transaction.release_held(unreleased).await;
            }
            handle.transaction.release_held(held).await;
            Ok(())
        };
        if let Err(error) = deadline.hold(&options.cancel, Box::pin(release)).await {
            tracing::debug!(%error, "locks stay until the end of their transaction");
        }
        mark.roll_back(self).await;
        self.open.failed = false;
        super::done("ROLLBACK")
    }

    /// Whether rows may go straight into a table's ranges, where nothing takes them back and every reader finds them: no block of a
    /// routine may be undone, and no cursor that was opened before reads on.
    pub(super) fn may_load(&self, table: &Table) -> bool {
        table.all_indexes().all(|index| self.is_fresh(table.id, index.index_id))
            && !self.calls.is_within()
            && self.open.handle.as_ref().is_some_and(|handle| !handle.transaction.is_reading_on())
    }

    /// Whether nobody but this transaction can see an index, nor this transaction itself at a savepoint it may go back to.
    fn is_fresh(&self, table_id: u32, index_id: u32) -> bool {
        let made = |ddl: &DdlState| ddl.fresh.contains(&(table_id, index_id));
        let now = self.open.handle.as_ref().and_then(|handle| handle.ddl.as_ref());
        now.is_some_and(made)
            && !self.open.savepoints.iter().any(|savepoint| savepoint.session.ddl.as_deref().is_some_and(made))
    }

    /// Whether the statement in hand is one of several in its transaction: behind BEGIN, or in a routine.
    pub(super) fn is_in_block(&self) -> bool {
        self.open.explicit || self.calls.is_within()
    }

    pub(super) fn require_block(&self, what: &str) -> Result<(), SqlError> {
        if self.is_in_block() {
            return Ok(());
        }
        Err(SqlError::new(code::NO_ACTIVE_SQL_TRANSACTION, format!("{what} can only be used in transaction blocks")))
    }

    fn find_savepoint(&self, name: &ast::Ident) -> Result<usize, SqlError> {
        let name = normalize(name);
        self.open.savepoints.iter().rposition(|savepoint| savepoint.name == name).ok_or_else(|| {
            SqlError::new(code::INVALID_SAVEPOINT_SPECIFICATION, format!("savepoint \"{name}\" does not exist"))
        })
    }
}

/// Undoes the writes since the newest savepoint and releases the locks, because a failed transaction must go back at
/// least that far.
pub(super) async fn release_failed_locks(session: &mut Session) {
    let (Some(savepoint), Some(handle)) = (session.open.savepoints.last(), &session.open.handle) else { return };
    let (transaction, mark) = (handle.transaction.clone(), savepoint.session.clone());

    // ROLLBACK TO reports why the transaction cannot continue.
    let Ok(held) = transaction.roll_back_to(savepoint.writes) else { return };
    if tokio::time::timeout(RELEASE_WAIT, transaction.release_held(held.clone())).await.is_err() {
        session.open.unreleased = Some(held);
    }
    mark.release_locks(session).await;
}

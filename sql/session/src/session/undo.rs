//! The session state that is restored when work is undone. The transaction undoes its own writes.
//!
//! ```text
//!   savepoints, exception blocks ─▶ SessionMark   what a rollback undoes in PostgreSQL
//!                                        ▲
//!   retries, pipeline groups ─────▶ AttemptMark   also what outlasts a rollback: the client never learns of the attempt
//! ```
//!
//! State that a statement can change belongs in one of the two. No other code undoes failed work.
//!
//! A scope that *succeeds* is different: a routine with `SET` or `SECURITY DEFINER`, and code that runs as a table's owner,
//! reset the user and settings when they return, and a released savepoint resets the access mode. All of that is in
//! [`SessionMark`] too, so a scope that is abandoned needs no cleanup of its own.

use sql_context::SeededRandom;
use sql_coordination::{AdvisoryMark, LastValues};
use sql_execute::deferred::DeferredMark;
use sql_schema::DdlState;

use super::Session;
use super::cursor::CursorMark;
use super::large_objects::Descriptors;
use super::prepared_names::PreparedNames;
use super::settings::SettingsMark;

/// A session's transactional state at one moment.
#[derive(Clone)]
pub(super) struct SessionMark {
    settings: SettingsMark,
    pub read_only: bool,
    deferred: DeferredMark,
    advisory_locks: AdvisoryMark,
    pub ddl: Option<Box<DdlState>>,
    /// The number of requests in the outbox.
    requests: usize,
    /// The numbers of strong and of weak table locks.
    table_locks: usize,
    table_uses: usize,
    audited: u64,
    row_changes: sql_stats::RowChanges,
    pub cursors: CursorMark,
    large_objects: u64,
}

/// A session's state before work that may have to be repeated.
pub(super) struct AttemptMark {
    session: SessionMark,
    notices: usize,
    warnings: usize,
    schema_jobs: usize,
    last_values: LastValues,
    random: SeededRandom,
    prepared: PreparedNames,
    large_objects: Descriptors,
    slot_moves: usize,
    irreversible_calls: u64,
}

impl SessionMark {
    pub fn of(session: &mut Session) -> Self {
        let row_changes = session.activity.statistics.lock().changes.clone();
        let handle = session.open.handle.as_ref();
        SessionMark {
            settings: session.settings.mark(),
            read_only: session.modes().is_read_only,
            deferred: session.deferred.mark(),
            advisory_locks: session.advisory_locks.mark(),
            ddl: handle.and_then(|handle| handle.ddl.clone()).map(Box::new),
            requests: handle.map_or(0, |handle| handle.outbox.count()),
            table_locks: session.open.locked.len(),
            table_uses: handle.map_or(0, |handle| handle.pin.noted().len()),
            audited: session.audit.mark(),
            row_changes,
            cursors: session.mark_cursors(),
            large_objects: session.open.large_objects.mark(),
        }
    }

    /// Undoes all since the mark, and releases the table locks taken since. REQUIRES: the writes are undone.
    pub async fn roll_back(&self, session: &mut Session) {
        self.restore(session).await;
        self.release_table_locks(session).await;
    }

    /// Releases the advisory and table locks taken since the mark. REQUIRES: only a rollback can follow.
    pub async fn release_locks(&self, session: &mut Session) {
        session.advisory_locks.roll_back_to(self.advisory_locks).await;
        self.release_table_locks(session).await;
    }

    async fn release_table_locks(&self, session: &mut Session) {
        if let Some(handle) = &mut session.open.handle {
            handle.pin.roll_back_to(self.table_uses, handle.transaction.isolation());
        }
        session.open.locked.release_since(self.table_locks).await;
    }

    /// Undoes all since the mark, apart from writes and table locks.
    async fn restore(&self, session: &mut Session) {
        session.take_cursors_back_to(self.cursors);
        session.open.large_objects.close_since(self.large_objects);
        session.audit.log_rollback(self.audited);
        session.activity.statistics.lock().changes.clone_from(&self.row_changes);
        session.advisory_locks.roll_back_to(self.advisory_locks).await;
        session.deferred.restore(&self.deferred);

        if let Some(handle) = &session.open.handle {
            handle.outbox.go_back(self.requests);
        }
        session.open.restore_ddl(self.ddl.as_deref().cloned());

        session.settings.base().asked_settings.take();
        session.settings.go_back(&self.settings, &mut session.parameter_changes);
        if session.modes().is_read_only != self.read_only {
            session.force_read_only(self.read_only);
        }
    }
}

impl AttemptMark {
    pub fn of(session: &mut Session) -> Self {
        let warnings = session.activity.state.lock().warnings.len();
        AttemptMark {
            session: SessionMark::of(session),
            notices: session.notices.len(),
            warnings,
            schema_jobs: session.schema_jobs.as_ref().map_or(0, Vec::len),
            last_values: session.sequences.last_values(),
            random: session.activity.seeded_random.clone(),
            prepared: session.prepared.clone(),
            large_objects: session.open.large_objects.clone(),
            slot_moves: session.slot_moves.mark(),
            irreversible_calls: session.irreversible_calls,
        }
    }

    /// The number of weak table locks that the transaction had before.
    pub fn table_uses(&self) -> usize {
        self.session.table_uses
    }

    /// Whether the attempt had effects that show in which order its statements ran.
    pub fn has_ordered_effects(&self, session: &Session) -> bool {
        session.notices.len() != self.notices
            || session.activity.state.lock().warnings.len() != self.warnings
            || session.deferred.has_triggers_since(&self.session.deferred)
            || session.activity.seeded_random.has_moved_from(&self.random)
    }

    /// Undoes the attempt's changes to the names of prepared statements, which a rollback keeps.
    pub fn restore_prepared(&self, session: &mut Session) {
        session.prepared.restore(&self.prepared, &session.activity);
    }

    /// Makes the session forget an attempt. Table locks stay, since the next attempt needs them too.
    ///
    /// Returns `false` and changes nothing if the attempt must not be repeated, because it has moved an older cursor,
    /// created or dropped a replication slot, or released an advisory lock.
    #[must_use]
    pub async fn undo(&self, session: &mut Session) -> bool {
        if session.has_used_cursors(self.session.cursors)
            || session.irreversible_calls != self.irreversible_calls
            || !session.advisory_locks.undo(self.session.advisory_locks).await
        {
            return false;
        }
        self.session.restore(session).await;
        Box::pin(session.slot_moves.undo(self.slot_moves)).await;

        session.notices.truncate(self.notices);
        session.activity.state.lock().warnings.truncate(self.warnings);
        session.schema_jobs.iter_mut().for_each(|jobs| jobs.truncate(self.schema_jobs));
        session.sequences.restore_last_values(&self.last_values);
        session.activity.seeded_random.restore(&self.random);
        self.restore_prepared(session);
        session.open.large_objects.clone_from(&self.large_objects);
        true
    }
}

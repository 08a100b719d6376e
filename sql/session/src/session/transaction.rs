//! A session's open transaction.
//!
//! ```text
//!   none ──statement──▶ implicit ──sync──▶ none            BEGIN ──▶ explicit ──COMMIT──▶ none
//!                          └──fail──▶ none                              └──fail──▶ failed ──ROLLBACK──▶ none
//! ```
//!
//! The transaction proper begins with the first statement that needs one: BEGIN alone takes no snapshot.

use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::TryFutureExt;
use kv_types::keys::TABLE;
use sql_catalog::{Catalog, LockMode, Pin, TableLocks};
use sql_context::SessionView;
use sql_context::memory::Hold;
use sql_context::settings::Modes;
use sql_error::stack::{contained_as, contained_async};
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::dml::recheck::CommitChecks;
use sql_execute::outbox::Outbox;
use sql_schema::DdlState;
use sql_types::Datum;
use txn::{CommitOutcome, LeasedReads, Timestamp, Transaction, TxnOptions};

use super::Session;
use super::access::HistoricalAccess;
use super::as_of::{AsOf, ImportedSnapshot};
use super::cursor::Cursors;
use super::outcome::Executed;
use super::savepoint::Savepoint;
use crate::contention_queue::Ticket;

/// Where a session's transaction stands.
#[derive(Default)]
pub(crate) struct Open {
    /// BEGIN was given, and no COMMIT yet.
    pub explicit: bool,
    /// A statement of the explicit transaction failed: nothing but its end is accepted.
    pub failed: bool,
    /// Its modes, once they no longer follow the defaults.
    pub modes: Option<Modes>,
    /// Whether it was read-only before BEGIN or SET TRANSACTION had a say. A failure restores that.
    pub began_read_only: bool,
    /// The past that it reads.
    pub as_of: Option<AsOf>,
    /// Set by SET TRANSACTION SNAPSHOT.
    pub(super) imported_snapshot: Option<ImportedSnapshot>,
    /// Statements completed in it.
    pub statements: u64,
    /// A procedure has begun it, and has not read or written in it yet.
    pub is_unused: bool,
    /// Times it was tried before; raises its priority.
    pub attempts: u32,
    /// Existing tables that are locked, to be altered or by LOCK TABLE.
    pub locked: TableLocks,
    /// The savepoints that stand, the newest last. There are none without a transaction proper.
    pub savepoints: Vec<Savepoint>,
    /// The row locks that a failure could not release in time. ROLLBACK TO tries again.
    pub unreleased: Option<txn::StillHeld>,
    /// Indexes (table, index) that were made and undone by going back to a savepoint: cleared when the transaction ends.
    pub abandoned: BTreeSet<(u32, u32)>,
    /// When it has to be over.
    pub ends_by: Option<tokio::time::Instant>,
    /// The cursors that it has declared.
    pub cursors: Cursors,
    /// The large objects that it has opened.
    pub large_objects: super::large_objects::Descriptors,
    /// What the contention queue knows it by; with its turn, if it has one.
    pub ticket: Option<Ticket>,
    /// Sizes the groups of pipelined statements.
    pub lookahead: crate::lookahead::Lookahead,
    /// The text and outcome of each pipelined statement that was executed before its turn.
    pub executed_ahead: VecDeque<(Arc<str>, Executed)>,
    /// Set while the current statement runs without a catalog lease.
    pub cut_off: Option<Box<sql_catalog::CutOff>>,
    /// The transaction proper.
    pub handle: Option<Handle>,
}

impl Open {
    /// Undoes the schema changes since an earlier state.
    pub fn restore_ddl(&mut self, earlier: Option<DdlState>) {
        let Some(handle) = &mut self.handle else { return };
        if let Some(undone) = std::mem::replace(&mut handle.ddl, earlier) {
            let is_undone = |index: &(u32, u32)| handle.ddl.as_ref().is_none_or(|kept| !kept.fresh.contains(index));
            self.abandoned.extend(undone.fresh.into_iter().filter(is_undone));
        }
    }

    /// Whether it is a block, or a statement was completed in it.
    pub fn has_several_statements(&self) -> bool {
        self.explicit || self.statements > 0
    }
}

/// A transaction and what it sees.
pub(crate) struct Handle {
    pub transaction: Arc<Transaction>,
    pub catalog: Arc<Catalog>,
    pub pin: Pin,
    /// Present under `AS OF SYSTEM TIME`.
    pub(super) access: Option<Box<HistoricalAccess>>,
    pub view: Arc<SessionView>,
    /// What its writes held after the last statement.
    pub buffered: Hold,
    /// What it has changed in the catalog.
    pub ddl: Option<DdlState>,
    /// What it has asked for by LISTEN and NOTIFY.
    pub outbox: Arc<Outbox>,
}

/// How often the clearing of an index is tried: what was cleared by one attempt need not be by the next.
const CLEAR_ATTEMPTS: u32 = 20;
/// Bounds of how long it rests in between.
const CLEAR_PAUSE_MIN: Duration = Duration::from_secs(1);
const CLEAR_PAUSE_MAX: Duration = Duration::from_secs(60);

impl Handle {
    /// The cached descriptors that it relies on. A schema change verifies its own tables and locks when it commits.
    fn leased_reads(&self, locked: &TableLocks) -> LeasedReads {
        self.pin.leased_reads(self.view.database_id, |table| {
            self.ddl.as_ref().is_some_and(|ddl| {
                ddl.created.contains(&table)
                    || (ddl.writer.has_changed(table) && locked.granted_at(table, LockMode::Share).is_some())
            })
        })
    }

    /// The catalog as the transaction sees it, its own changes included.
    pub fn catalog(&self) -> &Arc<Catalog> {
        self.ddl.as_ref().map_or(&self.catalog, |ddl| &ddl.writer.catalog)
    }
}

impl Session {
    /// The transaction proper, begun if there is none.
    pub(crate) async fn handle(&mut self) -> Result<&mut Handle, SqlError> {
        if self.open.handle.is_none() {
            self.lease_or_cut_off().await?;
            let mut pin = Pin::new(&self.shared.manager, &self.activity);
            let mut catalog = pin.committed().clone();
            let modes = self.modes();
            self.open.modes = Some(modes);
            let known_current = pin.known_current();
            let cut_off = self.open.cut_off.as_deref();
            let past = self.open.as_of.as_ref().map(|as_of| as_of.snapshot(&known_current, cut_off)).transpose()?;
            let options = TxnOptions {
                min_timestamp: past.and_then(|past| past.min_timestamp),
                isolation: modes.isolation.runs_as,
                relaxed: self.settings.frequent().is_relaxed,
                priority: modes.priority.rank(self.open.attempts),
                lock_timeout: self.settings.timeouts().lock,
                as_of: past.map(|past| past.timestamp),
                reads_backfill: false,
            };
            let transaction = self.shared.database.begin(options)?;
            let micros = i64::try_from(transaction.begin_timestamp().wall_ns / 1_000).unwrap_or(i64::MAX);
            self.activity.begins(transaction.id(), micros);
            self.advisory_locks.accompany(&transaction);
            pin.reads_from(transaction.read_timestamp());
            if past.is_some_and(|past| past.needs_catalog) {
                catalog = Box::pin(self.shared.manager.catalog_of(&transaction, catalog)).await?;
            }
            let access = transaction.is_historical().then(|| Box::new(HistoricalAccess::new(catalog.clone())));
            if let Some(store) = &self.temporary {
                transaction.use_local(&store.rows);
                pin.private.clone_from(&store.private);
                catalog = store.over(catalog);
            }
            let view = Arc::new(self.settings.view(micros, &catalog));
            let (buffered, outbox) = (self.memory.nothing(), Arc::default());
            self.open.handle = Some(Handle { transaction, catalog, pin, access, view, buffered, ddl: None, outbox });
            if self.open.as_of.is_some() {
                self.adopt_catalog()?;
            }
        }
        let handle = self.open.handle.as_mut().expect("it was put there above");
        if !self.settings.are_seen_by(&handle.view) {
            let micros = handle.view.types.transaction_micros;
            handle.view = Arc::new(self.settings.view(micros, handle.catalog()));
        }
        Ok(handle)
    }

    /// Checks that a statement's tables were current, and counts what the transaction's writes hold.
    /// Where there is no room for them here, the ranges take them.
    pub(super) async fn hold_writes(&mut self) -> Result<(), SqlError> {
        let Some(handle) = &mut self.open.handle else { return Ok(()) };
        if !handle.pin.covers(handle.transaction.read_timestamp()) {
            // Nobody waited for this node, so the statement may have read a table that was truncated or altered meanwhile.
            let reads = handle.leased_reads(&self.open.locked);
            Box::pin(handle.transaction.verify_leased(reads)).await?;
        }

        if !handle.transaction.has_unverifiable_locks()
            && handle.buffered.resize(handle.transaction.buffered_bytes()).is_ok()
        {
            return Ok(());
        }
        Box::pin(handle.transaction.spill()).await?;
        handle.buffered.resize(handle.transaction.buffered_bytes())
    }

    /// What a statement runs in. REQUIRES: the transaction has begun.
    pub(crate) fn running(&self, params: Arc<[Datum]>) -> Running {
        let handle = self.open.handle.as_ref().expect("the transaction has begun");
        Running {
            transaction: handle.transaction.clone(),
            catalog: handle.catalog().clone(),
            view: self.view(),
            params,
            sequences: self.sequences.clone(),
            pin: Some(handle.pin.id),
            deferred: self.deferred.clone(),
            outbox: handle.outbox.clone(),
            advisory_locks: self.advisory_locks.clone(),
            cursors: self.cursor_positions(),
            is_read_only: self.modes().is_read_only,
            is_one_of_several: self.open.has_several_statements() || self.calls.is_within(),
            is_outermost: !self.calls.is_within(),
            may_load: false,
            steps: Vec::new(),
            profile: None,
            transition: self.calls.transition.clone(),
            routines: None,
            resources: self.shared.resources.clone(),
            memory: self.memory.clone(),
            levels: 0,
        }
    }

    /// Commits what is open, explicit or not. Whatever becomes of it, nothing is open afterwards. Tells how a transaction proper
    /// was committed that did not change the catalog.
    pub(super) async fn commit_open(&mut self) -> Result<Option<CommitOutcome>, SqlError> {
        if self.open.handle.is_some()
            && self.has_work_before_commit()
            && let Err(error) = self
                .untimed()
                .within_share(&self.share, None)
                .hold(&self.commit_cancel_token(), contained_async(0, self.before_commit()))
                .await
        {
            Box::pin(self.roll_back()).await;
            return Err(error);
        }
        if self.open.handle.as_ref().is_some_and(|handle| handle.outbox.count() > 0) {
            return Box::pin(self.commit_with_outbox()).await;
        }
        self.commit_checked().await
    }

    fn has_work_before_commit(&self) -> bool {
        self.temporary.is_some()
            || self.origin.is_some()
            || !self.deferred.is_empty()
            || !self.advisory_locks.is_empty()
            || self.may_have_lost_table_locks()
    }

    /// Whether a commit would neither read nor write anything more, and could fail without leaving a setting changed.
    pub(super) fn commits_directly(&self) -> bool {
        !self.has_work_before_commit()
            && !self.settings.has_uncommitted_changes()
            && self.open.locked.is_empty()
            && self.open.handle.as_ref().is_some_and(|handle| handle.ddl.is_none() && handle.outbox.count() == 0)
    }

    /// Whether the open transaction has an ID, or has executed a statement that changes rows or definitions.
    pub(super) fn has_written(&self) -> bool {
        let Some(Handle { transaction, pin, ddl, .. }) = &self.open.handle else { return false };
        ddl.is_some()
            || pin.noted().iter().any(|(_, mode)| *mode == LockMode::RowExclusive)
            || transaction.may_have_written(&[TABLE], &[TABLE + 1])
            || self.activity.state.lock().transaction_number.is_some_and(|(owner, _)| owner == transaction.id())
    }

    /// Whether the open transaction has locked tables under a catalog lease that has run out.
    pub(super) fn may_have_lost_table_locks(&self) -> bool {
        let is_expired = |handle: &Handle| !self.shared.database.now().is_ok_and(|now| handle.pin.covers(now));
        !self.open.locked.is_empty() && self.open.handle.as_ref().is_some_and(is_expired)
    }

    /// The rest of [`Session::commit_open`], once all that was put off until then is done.
    pub(super) async fn commit_checked(&mut self) -> Result<Option<CommitOutcome>, SqlError> {
        let checks = super::constraints::commit_checks(self);
        let unverified = self.deferred.postponed.take_for_commit();
        let Open { handle: Some(handle), locked, abandoned, .. } = self.end_open() else { return Ok(None) };
        handle.transaction.rely_on(handle.leased_reads(&locked));
        self.advisory_locks.fence(&handle.transaction);
        if handle.ddl.is_some() || !locked.is_empty() {
            Box::pin(self.commit_and_publish(handle, locked, abandoned, checks)).await?;
            self.has_committed_writes = true;
            return Ok(None);
        }
        let result = {
            let transaction = &handle.transaction;
            let commit = pin!(transaction.commit().map_err(|error| unverified.explain(transaction, error)));
            contained_commit(pin!(super::stoppable::commit(self, &handle.transaction, checks, commit))).await
        };
        super::tracking::attempt_ended(self, &handle.transaction);
        drop(handle);
        self.clear(abandoned);
        self.settle_temporary(None);
        let outcome = result?;
        self.has_committed_writes |= outcome.wrote;
        Ok(Some(outcome))
    }

    /// The session's part of a commit. Answers what was open.
    pub(super) fn end_open(&mut self) -> Open {
        self.deferred.clear();
        self.settings.end_transaction(!self.open.failed, &mut self.parameter_changes);
        std::mem::take(&mut self.open)
    }

    /// Commits a transaction that has changed the catalog, or locked tables.
    async fn commit_and_publish(
        &mut self,
        mut handle: Handle,
        mut locked: TableLocks,
        abandoned: BTreeSet<(u32, u32)>,
        checks: Option<Arc<CommitChecks>>,
    ) -> Result<(), SqlError> {
        let mut ddl = handle.ddl.take().unwrap_or_else(|| DdlState::new(handle.pin.writer()));
        let shared = self.shared.clone();
        let commit = Box::pin(ddl.commit(&shared.manager, &shared.sequences, &handle.transaction, &mut locked));
        let result = contained_commit(pin!(super::stoppable::commit(self, &handle.transaction, checks, commit))).await;
        if result.is_err() {
            handle.transaction.rollback().await;
        }

        super::tracking::attempt_ended(self, &handle.transaction);
        drop(handle);
        locked.release().await;
        self.clear(abandoned);

        let catalog = ddl.writer.catalog.clone();
        let committed = match result {
            Ok(committed) => committed,
            // The commit may have happened, so its indexes must stay.
            Err(error) if error.code == code::STATEMENT_COMPLETION_UNKNOWN => {
                if self.temporary.as_mut().is_some_and(|store| store.discard_if_changed()) {
                    self.settings.next_version();
                    self.warning(SqlError::new(
                        code::WARNING,
                        "temporary objects were discarded, because their state is unknown",
                    ));
                }
                return Err(error);
            }
            Err(error) => {
                self.clear(ddl.fresh.into_iter().collect());
                self.settle_temporary(None);
                return Err(super::conflict::of_whole_transaction(error));
            }
        };
        self.clear(ddl.unused());
        self.settle_temporary(Some(&catalog));

        if let Err(error) = committed.publish().await {
            let message = "the change is committed, but it is not known whether all nodes have heard of it";
            self.warning(SqlError::new(code::WARNING, message).detail(error.message.clone()));
        }
        Ok(())
    }

    /// Rolls back what is open. Nothing is open afterwards.
    pub(super) async fn roll_back(&mut self) {
        self.audit.log_rollback(0);
        super::tracking::transaction_ended(self, sql_stats::Counter::Rollbacks);
        let Open { handle, locked, abandoned, .. } = std::mem::take(&mut self.open);
        self.settings.end_transaction(false, &mut self.parameter_changes);
        self.discard(handle).await;
        self.release_advisory_locks().await;
        locked.release().await;
        self.clear(abandoned);
        self.settle_temporary(None);
    }

    /// Rolls back a transaction proper; its locks on tables stay.
    pub(super) async fn discard(&mut self, handle: Option<Handle>) {
        self.deferred.clear();
        let Some(mut handle) = handle else { return };
        handle.transaction.rollback().await;
        super::tracking::attempt_ended(self, &handle.transaction);
        if let Some(ddl) = handle.ddl.take() {
            self.clear(ddl.fresh.into_iter().collect());
        }
    }

    /// Removes the contents of indexes that nobody has ever seen, and lets their ranges be merged, in the background.
    pub(super) fn clear(&self, mut indexes: BTreeSet<(u32, u32)>) {
        indexes.retain(|(table, _)| self.local_history_start(*table).is_none());
        if indexes.is_empty() {
            return;
        }
        let shared = self.shared.clone();
        self.shared.tasks.spawn("clear abandoned indexes", async move {
            for (table, index) in indexes {
                let mut pause = CLEAR_PAUSE_MIN;
                for attempt in 1..=CLEAR_ATTEMPTS {
                    match shared.clear_index(table, index, Timestamp::MIN).await {
                        Ok(_) => break,
                        Err(error) if attempt < CLEAR_ATTEMPTS => {
                            tracing::info!(%error, table, index, "failed to clear an abandoned index; will retry");
                        }
                        Err(error) => tracing::warn!(%error, table, index, "an abandoned index could not be cleared"),
                    }
                    tokio::time::sleep(pause).await;
                    pause = (pause * 2).min(CLEAR_PAUSE_MAX);
                }
            }
        });
    }

    /// The open transaction proper. REQUIRES: it has begun.
    pub(crate) fn open_handle(&mut self) -> &mut Handle {
        self.open.handle.as_mut().expect("the statement in hand has begun the transaction")
    }
}

/// A commit in which a panic is an error. Whether it happened all the same is not known then.
async fn contained_commit<T>(commit: impl Future<Output = Result<T, SqlError>> + Unpin) -> Result<T, SqlError> {
    contained_as(code::STATEMENT_COMPLETION_UNKNOWN, 0, commit).await
}

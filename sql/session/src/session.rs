//! One client's conversation: transaction, settings, prepared statements.

mod access;
mod advisory;
mod as_of;
mod built_in;
mod cleanup;
mod conflict;
mod conflict_counts;
mod constraints;
mod control;
mod copy;
mod cursor;
mod custom_plans;
mod detached;
mod event_triggers;
mod execute;
mod flows;
mod function_call;
mod historical_source;
mod housekeeping;
mod imported_snapshot;
mod large_objects;
mod limits;
mod log_in;
mod logical_message;
mod modes;
mod nested;
mod notify;
mod origins;
mod outage;
mod outcome;
mod owned_work;
mod pipeline;
mod plan;
mod planning;
mod prepared;
mod prepared_names;
mod procedure;
mod replication;
mod row_limit;
mod savepoint;
mod schema_host;
mod schema_jobs;
mod settings;
mod signals;
mod slots;
mod statement_log;
mod statement_trace;
mod stoppable;
mod subscriber;
mod table_use;
mod temporary;
mod tracking;
mod transaction;
mod turns;
mod two_phase;
mod unattended;
mod undo;
mod utility;
mod weight;

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_context::interrupt::{self, SessionLimits};
use sql_context::names::truncated;
use sql_context::{CancelToken, Deadline, SessionView, Timeouts, User};
use sql_parser::Statement;

pub use outcome::{Outcome, RowsTag};
pub use prepared::Prepared;
pub use replication::ReplicationReply;
pub use tracking::{Disconnect, SuspendedStatement};

pub(crate) use utility::done;

use sql_catalog::{Catalog, DatabaseDescriptor, EnabledRoles};
use sql_context::activity::{Activity, Phase};
use sql_context::apart::Apart;
use sql_context::memory::{ClientMemory, Hold};
use sql_context::share::Share;
use sql_coordination::AdvisoryLocks;
use sql_coordination::SessionSequences;
use sql_error::{SqlError, code};
use sql_execute::deferred::DeferredChecks;
use sql_types::PgType;

use crate::audit::AuditTrail;
use crate::connection_limits::ConnectionSlot;
use crate::notifications::Listener;
use crate::shared::Shared;
use prepared_names::PreparedNames;
use settings::{Settings, Severity};
use transaction::Open;
use weight::parse_held;

/// A text that is longer than this is parsed and bound apart.
const LONG_TEXT_BYTES: usize = 16 << 10;
/// What a prepared statement takes beside its text.
const PREPARED_BYTES: usize = 1 << 10;

/// Who opens a session.
#[derive(Clone, Debug, Default)]
pub struct SessionParams {
    /// The user's name.
    pub user: String,
    /// The database's name.
    pub database: String,
    /// `application_name`.
    pub application_name: String,
    /// Settings from the startup message, by name.
    pub settings: Vec<(String, String)>,
    /// Whether the node offers TLS.
    pub has_tls: bool,
    /// `replication=database`: the session also accepts replication commands.
    pub is_wal_sender: bool,
}

/// How a statement is executed.
#[derive(Clone, Debug, Default)]
pub struct ExecuteOptions {
    /// Nothing follows in the implicit transaction: commit it with the statement, before its rows are handed out
    /// where they are all there.
    pub end_of_implicit: bool,
    /// [`Session::sync`] is called next. As in PostgreSQL, that reports the error of a deferred check or trigger, after
    /// the statement's result.
    pub precedes_sync: bool,
    /// It is one of several statements in a simple query, which form an implicit transaction block.
    pub is_in_implicit_block: bool,
    /// Stops the statement.
    pub cancel: CancelToken,
    /// When the client asked for it, from which its time counts; now if it is not given.
    pub begun: Option<tokio::time::Instant>,
    /// The rows that the client asks for at first. If the result is then suspended, [`Session::resume`] computes more.
    pub row_limit: Option<usize>,
}

/// Where a session's transaction stands, as ReadyForQuery tells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionStatus {
    /// None is open. `I`.
    Idle,
    /// An explicit one is open. `T`.
    InTransaction,
    /// An explicit one is open and has failed. `E`.
    Failed,
}

/// Something the client is told beside the result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// `NOTICE`, `WARNING`, `INFO`.
    pub severity: &'static str,
    /// SQLSTATE, code and message, as in an error.
    pub error: SqlError,
}

/// One client's conversation.
pub struct Session {
    pub(crate) shared: Arc<Shared>,
    settings: Settings,
    /// What others are told of it.
    activity: Arc<Activity>,
    /// Held while a client is connected.
    connection_slot: Option<ConnectionSlot>,
    open: Open,
    prepared: PreparedNames,
    /// The cursors that have outlived their transactions.
    held_cursors: cursor::Cursors,
    cursor_counters: cursor::CursorCounters,
    procedure: procedure::ProcedureState,
    /// That of the role that logged in. `memory` and `apart` charge it.
    share: Arc<Share>,
    memory: ClientMemory,
    apart: Apart,
    /// `None` in simulation, where all sessions share a thread and computing takes no time.
    limits: Option<Arc<SessionLimits>>,
    /// The settings'.
    settings_hold: Hold,
    sequences: Arc<SessionSequences>,
    deferred: Arc<DeferredChecks>,
    advisory_locks: Arc<AdvisoryLocks>,
    /// Present once it has made a temporary object.
    temporary: Option<Box<sql_schema::TemporaryStore>>,
    temporary_slots: slots::TemporarySlots,
    slot_moves: slots::SlotMoves,
    origin: Option<Box<origins::SessionOrigin>>,
    /// The number of calls whose effects can be neither undone nor repeated, such as creating a slot.
    irreversible_calls: u64,
    /// Whether it has ever made a table that says what to do ON COMMIT.
    has_commit_actions: bool,
    /// The time of the latest statement's historical source. Retries keep it.
    source_time: Option<txn::Timestamp>,
    /// How many of its next blocks are expected to write, because an earlier one has.
    expected_writers: u8,
    /// Keeps the snapshot that `CREATE_REPLICATION_SLOT` has exported from garbage collection.
    slot_snapshot: Option<Box<sql_catalog::Pin>>,
    /// While it listens on any channel.
    listener: Option<Listener>,
    calls: sql_routine::CallStack<nested::NestedPlan>,
    notices: Vec<Notice>,
    /// What those take that routines have raised.
    notices_hold: Hold,
    parameter_changes: Vec<(String, String)>,
    /// Of the EXPLAIN ANALYZE in hand, until it is known how its statement is committed.
    report: Option<sql_execute::report::Report>,
    /// Set by EXPLAIN ANALYZE CREATE TABLE AS, to receive the operators that have filled the table.
    analyzed_fill: Option<Vec<sql_execute::report::PlanNode>>,
    /// Whether the latest statement has committed changes, so that no later error may suggest a rollback.
    has_committed_writes: bool,
    /// Why the latest statement's commit failed, if [`Session::sync`] is to report that.
    commit_error: Option<SqlError>,
    /// [`ExecuteOptions::is_in_implicit_block`] of the latest statement.
    is_in_implicit_block: bool,
    /// Whether the transaction commits with the latest statement.
    is_last_statement: bool,
    /// The jobs that the running statement has created; `None` if it may not create any.
    schema_jobs: Option<Vec<sql_schema::SubmittedJob>>,
    /// Whether the running statement continues in another transaction.
    repeats_statement: bool,
    /// Which event triggers have fired for the statement in hand.
    event_progress: Option<Box<sql_schema::EventProgress>>,
    /// The job of the current BACKUP or RESTORE.
    created_job: Option<utility::backup::CreatedJob>,
    /// The job that the running statement waits for.
    awaited_job: Option<sql_jobs::JobId>,
    /// The running statement, if its duration may have to be logged.
    timed_statement: Option<Box<statement_log::TimedStatement>>,
    tracker: tracking::Tracker,
    tracer: statement_trace::Tracer,
    audit: AuditTrail,
}

impl Session {
    /// Makes a session of a role, without asking whether that may have one.
    fn new(shared: Arc<Shared>, user: User, database: &DatabaseDescriptor) -> Result<Session, SqlError> {
        let activity = shared.new_activity(user, database.id)?;
        let settings = Settings::new(&database.name, &activity, &shared);
        let share = shared.manager.current().share_of(activity.user.id, &shared.resources.shares);
        let memory = ClientMemory::new(&shared.resources.memory.for_share(share.clone()));
        let apart = shared.resources.apart.with_pool(memory.pool());
        let limits = (!shared.tasks.is_deterministic()).then(|| SessionLimits::new(memory.pool()));
        let sequences = SessionSequences::new(&shared.sequences);
        Ok(Session {
            shared,
            settings,
            activity,
            connection_slot: None,
            open: Open::default(),
            prepared: PreparedNames::default(),
            held_cursors: BTreeMap::new(),
            cursor_counters: cursor::CursorCounters::default(),
            procedure: procedure::ProcedureState::default(),
            settings_hold: memory.nothing(),
            notices_hold: memory.nothing(),
            limits,
            calls: sql_routine::CallStack::default(),
            share,
            memory,
            apart,
            sequences,
            deferred: Arc::default(),
            advisory_locks: Arc::default(),
            temporary: None,
            temporary_slots: slots::TemporarySlots::default(),
            slot_moves: slots::SlotMoves::default(),
            origin: None,
            irreversible_calls: 0,
            has_commit_actions: false,
            source_time: None,
            expected_writers: 0,
            slot_snapshot: None,
            listener: None,
            notices: Vec::new(),
            report: None,
            analyzed_fill: None,
            has_committed_writes: false,
            commit_error: None,
            is_in_implicit_block: false,
            is_last_statement: false,
            schema_jobs: None,
            repeats_statement: false,
            event_progress: None,
            created_job: None,
            awaited_job: None,
            timed_statement: None,
            tracker: tracking::Tracker::default(),
            tracer: statement_trace::Tracer::default(),
            audit: AuditTrail::default(),
            parameter_changes: Vec::new(),
        })
    }

    /// Cuts the text into statements.
    ///
    /// # Errors
    /// 42601 with a position in `sql`.
    pub fn parse(&self, sql: &str) -> Result<Vec<Statement>, SqlError> {
        sql_parser::parse(sql)
    }

    /// [`Session::parse`], with long texts apart from what serves clients, and what the statements take counted.
    ///
    /// # Errors
    /// As [`Session::parse`]; 57014, 53200.
    pub async fn parse_in_time(&self, sql: String, options: &ExecuteOptions) -> Result<Vec<Statement>, SqlError> {
        self.update_share();
        let _span = traces::span!("parse");
        let hold = self.memory.hold(sql.len())?;
        let has_escapes = self.settings.base().settings.changed("standard_conforming_strings").is_some();
        if sql.len() <= LONG_TEXT_BYTES {
            let _entered = interrupt::enter(&self.apart.worker(options.cancel.clone()));
            return parse_held(&sql, has_escapes, hold);
        }
        // The parser goes on when nobody waits for it any more: what it takes is counted until it ends.
        let parsed = self.apart.run(async move { parse_held(&sql, has_escapes, hold) });
        self.deadline(options).hold(&options.cancel, Box::pin(parsed)).await
    }

    /// When a statement that is executed so has to be over.
    pub fn deadline(&self, options: &ExecuteOptions) -> Deadline {
        self.update_share();
        Deadline::since(options.begun, self.settings.timeouts().statement)
            .within_share(&self.share, options.begun)
            .within(self.open.ends_by)
            .with_limits(self.limits.clone())
    }

    /// When the open transaction has to be over, if ever.
    pub fn transaction_deadline(&self) -> Deadline {
        Deadline::after(None).within(self.open.ends_by)
    }

    /// Has the time of the transaction run from that moment, or from now, unless it runs already or has no limit. As in PostgreSQL,
    /// another limit does not change a time that runs, and a transaction that has failed for good has none.
    fn time_transaction(&mut self, begun: Option<tokio::time::Instant>) {
        let limit = self.settings.timeouts().transaction.filter(|_| !self.open.failed || self.open.ends_by.is_some());
        let from_now_on = |limit| begun.unwrap_or_else(tokio::time::Instant::now).checked_add(limit);
        self.open.ends_by = limit.and_then(|limit| self.open.ends_by.or_else(|| from_now_on(limit)));
    }

    /// Binds a statement to the catalog. `param_types` are those the client fixed; more parameters than that are inferred.
    ///
    /// # Errors
    /// Unknown names, types that do not fit, 42P18 for a parameter whose type cannot be inferred, 25P02; 57014.
    pub async fn prepare(
        &mut self,
        statement: &Statement,
        param_types: &[Option<PgType>],
        options: &ExecuteOptions,
    ) -> Result<Arc<Prepared>, SqlError> {
        self.tracker.is_in_transaction = true;
        self.activity.runs(&statement.sql, &statement.text, None, self.open.has_several_statements());
        self.time_transaction(options.begun);
        let mut deadline = self.deadline(options);
        deadline.hold(&options.cancel, Box::pin(self.prepare_at_length(statement, param_types))).await
    }

    async fn prepare_at_length(
        &mut self,
        statement: &Statement,
        param_types: &[Option<PgType>],
    ) -> Result<Arc<Prepared>, SqlError> {
        if self.open.failed && !statement.ends_transaction() {
            return Err(SqlError::in_failed_transaction());
        }
        for name in statement.annotations.truncated_names.iter().filter(|_| self.settings.tells(Severity::Notice)) {
            let message = format!("identifier \"{name}\" will be truncated to \"{}\"", truncated(name));
            self.notices.push(Notice { severity: "NOTICE", error: SqlError::new(code::NAME_TOO_LONG, message) });
        }
        if !statement.begins_transaction() && !statement.sets_transaction() {
            self.adopt_as_of(statement, None).await?;
            if self.open.as_of.is_some() && !statement.ends_transaction() && !statement.properties().is_about_session {
                // The tables are those of that time.
                if let Err(error) = self.handle().await.map(drop) {
                    return Err(self.in_words(error).await);
                }
            }
        }
        let inferred = match statement.historical_source() {
            Some(query) => {
                Some(Box::pin(historical_source::parameter_types(self, statement, query, param_types)).await?)
            }
            None => None,
        };
        let planned = match self.plan_to_describe(statement, inferred.as_deref().unwrap_or(param_types)).await {
            Ok(planned) => planned,
            Err(error) => return Err(self.in_words(error).await),
        };
        Ok(Arc::new(Prepared::new(statement.clone(), planned)))
    }

    /// Where the transaction stands.
    pub fn transaction_status(&self) -> TransactionStatus {
        match (self.open.explicit, self.open.failed) {
            (true, true) => TransactionStatus::Failed,
            (true, false) => TransactionStatus::InTransaction,
            (false, _) => TransactionStatus::Idle,
        }
    }

    /// Whether a statement would start a transaction while the session holds no locks, so that delaying it blocks nobody else.
    ///
    /// That is never BEGIN: if it were refused, statements that the client has sent ahead would run outside a block.
    pub fn starts_new_work(&self, statement: &Statement) -> bool {
        let holds_nothing = self.open.handle.is_none() && self.advisory_locks.is_empty();
        let properties = statement.properties();
        let is_control = properties.control.is_some_and(|control| control != sql_parser::Control::Savepoint);
        holds_nothing && !(self.open.failed || statement.is_empty() || is_control || properties.is_about_session)
    }

    /// How long things may take, by the session's settings.
    pub fn timeouts(&self) -> Timeouts {
        self.settings.timeouts()
    }

    /// What the client is to be told since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        let warnings = std::mem::take(&mut self.activity.state.lock().warnings);
        warnings.into_iter().for_each(|warning| self.warning(warning));
        if !self.notices.is_empty() {
            self.notices_hold = self.memory.nothing();
        }
        std::mem::take(&mut self.notices)
    }

    /// Whether there is anything for [`Session::take_notices`] or [`Session::take_parameter_changes`].
    pub fn has_notices_or_changes(&self) -> bool {
        !(self.notices.is_empty()
            && self.parameter_changes.is_empty()
            && self.activity.state.lock().warnings.is_empty())
    }

    /// Reported settings that changed since the last call: name and new value.
    pub fn take_parameter_changes(&mut self) -> Vec<(String, String)> {
        std::mem::take(&mut self.parameter_changes)
    }

    /// The settings reported at the start of a session: name and value.
    pub fn reported_parameters(&self) -> Vec<(String, String)> {
        self.settings.reported()
    }

    /// The session's settings as they stand; text forms of values depend on its `types`.
    pub fn view(&self) -> Arc<SessionView> {
        match &self.open.handle {
            Some(handle) if handle.ddl.is_none() && self.settings.are_seen_by(&handle.view) => handle.view.clone(),
            // The names of what the transaction itself has made are known only to its own catalog; and what was set since it began
            // holds for the statements that follow.
            Some(handle) => Arc::new(self.settings.view(handle.view.types.transaction_micros, handle.catalog())),
            None => {
                // What is said of the moment ('now', 'today') is said of the time of its planning.
                Arc::new(self.settings.view(self.now_micros().unwrap_or(0), &self.catalog()))
            }
        }
    }

    /// The same for what does not depend on the time: writing any value, and reading one of a [timeless](PgType::is_timeless) type.
    pub fn timeless_view(&self) -> Arc<SessionView> {
        self.settings.timeless_view(&self.catalog())
    }

    /// Whether an implicit transaction is open that has no deferred checks or triggers.
    pub fn may_commit_before_sync(&self) -> bool {
        !self.open.explicit && self.open.handle.is_some() && self.deferred.is_empty()
    }

    /// The catalog as the open transaction sees it, or else the one in force.
    fn catalog(&self) -> Arc<Catalog> {
        self.open
            .handle
            .as_ref()
            .map_or_else(|| self.with_private(self.shared.manager.current()), |handle| handle.catalog().clone())
    }

    /// Whose privileges it has.
    fn roles(&self) -> EnabledRoles {
        self.catalog().enabled_in(self.settings.base())
    }

    /// The context for DDL in the session's transaction.
    fn ddl(&mut self) -> sql_schema::Ddl<'_> {
        self.ddl_with_params(&[])
    }

    /// The same, for a CREATE TABLE AS whose query has parameters of these types.
    fn ddl_with_params<'a>(&'a mut self, types: &'a [sql_types::PgType]) -> sql_schema::Ddl<'a> {
        let (node, activity) = (self.shared.schema_node(), self.activity.clone());
        let mut host = schema_host::SchemaHost::new(self);
        host.param_types = types;
        sql_schema::Ddl::new(host, node, activity)
    }

    /// Microseconds since the Unix epoch, while the clock answers.
    fn now_micros(&self) -> Option<i64> {
        self.shared.database.now().ok().map(|now| (now.wall_ns / 1_000) as i64)
    }

    /// Looks for a newer catalog, for whoever does not find a type or a label in [`Session::view`]: another node may have made it a
    /// moment ago.
    ///
    /// # Errors
    /// What reading the catalog meets; 57014.
    pub async fn catch_up(&mut self, options: &ExecuteOptions) -> Result<(), SqlError> {
        self.deadline(options).hold(&options.cancel, Box::pin(self.shared.manager.refresh())).await?;
        self.adopt_catalog()
    }

    /// Keeps a prepared statement by name; the wire's and SQL's PREPARE share one namespace.
    ///
    /// # Errors
    /// 42P05 when the name is taken; 53200.
    pub fn store_prepared(&mut self, name: &str, prepared: Arc<Prepared>) -> Result<(), SqlError> {
        if self.prepared.get(name).is_some() {
            return Err(SqlError::new(
                code::DUPLICATE_PREPARED_STATEMENT,
                format!("prepared statement \"{name}\" already exists"),
            ));
        }
        let hold = self.memory.hold(2 * name.len() + PREPARED_BYTES)?;
        self.prepared.insert(name, prepared, self.now_micros(), hold, &self.activity);
        Ok(())
    }

    /// The prepared statement of that name.
    ///
    /// # Errors
    /// 26000 when there is none.
    pub fn prepared(&self, name: &str) -> Result<Arc<Prepared>, SqlError> {
        self.prepared.get(name).cloned().ok_or_else(|| {
            SqlError::new(code::INVALID_SQL_STATEMENT_NAME, format!("prepared statement \"{name}\" does not exist"))
        })
    }

    /// Forgets a prepared statement; that there was none is no error.
    pub fn close_prepared(&mut self, name: &str) {
        self.prepared.remove(name, &self.activity);
    }

    fn close_all_prepared(&mut self) {
        self.prepared.restore(&PreparedNames::default(), &self.activity);
    }

    /// Tells others that it waits for its client.
    fn rest(&self) {
        let phase = match self.transaction_status() {
            TransactionStatus::Idle => Phase::Idle,
            TransactionStatus::InTransaction => Phase::IdleInTransaction,
            TransactionStatus::Failed => Phase::IdleInFailedTransaction,
        };
        self.settle_pending_definitions();
        let micros = self.shared.database.now().ok().map(|now| (now.wall_ns / 1_000).cast_signed());
        self.activity.rests(phase, &self.settings.frequent().application_name, micros);
    }

    /// What the session holds.
    pub fn memory(&self) -> &ClientMemory {
        &self.memory
    }

    /// Counts the settings as they stand.
    ///
    /// # Errors
    /// 53200.
    fn hold_settings(&mut self) -> Result<(), SqlError> {
        self.settings_hold.resize(self.settings.held_bytes())
    }

    pub(crate) fn notice(&mut self, message: impl Into<String>) {
        self.detailed_notice(SqlError::new("00000", message));
    }

    pub(crate) fn detailed_notice(&mut self, error: SqlError) {
        if self.settings.tells(Severity::Notice) {
            self.notices.push(Notice { severity: "NOTICE", error });
        }
    }

    pub(crate) fn warning(&mut self, error: SqlError) {
        if self.settings.tells(Severity::Warning) {
            self.notices.push(Notice { severity: "WARNING", error });
        }
    }
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").field("backend_pid", &self.activity.backend_pid).finish_non_exhaustive()
    }
}

//! The interface between DDL and the owner of its transaction.

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_catalog::{Catalog, DatabaseDescriptor, Descriptor, Locker, RoutineDescriptor, Table, TableUse};
use sql_context::{RunAs, SessionBase, SessionView};
use sql_error::SqlError;
use sql_execute::Running;
use sql_execute::detached::DetachedSessions;
use sql_execute::routines::Routines;
use sql_parser::Statement;
use sql_types::{Datum, PgType, Type};
use txn::Transaction;

use crate::state::DdlState;
use crate::temporary_store::TemporaryStore;

/// Row work that may call user-defined routines.
pub type Work<'a> = BoxFuture<'a, Result<(), SqlError>>;

/// A job that completes a statement after its transaction has committed.
pub struct SubmittedJob {
    pub(crate) id: sql_jobs::JobId,
    /// The OIDs of the sequences that it draws from on the session's behalf.
    pub sequences: Vec<u32>,
    pub(crate) table_id: u32,
    /// The lock that the statement would have waited for without a job.
    pub(crate) lock_mode: sql_catalog::LockMode,
}

/// How far a client's statement has got, if it takes several transactions.
#[derive(Default)]
pub struct EventProgress {
    /// `ddl_command_start` has fired in a transaction that has committed.
    pub has_started: bool,
    /// The statement's command tag and its end event, while its job runs.
    pub pending: Option<(String, sql_context::TriggerEvent)>,
    /// The same once the job has succeeded. Executing the statement then only fires the triggers.
    pub finished: Option<(String, sql_context::TriggerEvent)>,
    /// The slot that it has asked a publisher for. The host discards it if the statement fails.
    pub slot_creation: Option<sql_upstream::SlotCreation>,
}

/// An action on the backup schedules and unfinished jobs of roles.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OwnedWork {
    /// Lists them and the grants on connections, for DROP ROLE. No role gets another schedule until the transaction ends.
    List,
    /// Transfers the schedules, backups and restores.
    Reassign {
        /// The OID of the new owner.
        to: u32,
    },
    /// Drops schedules, and cancels the backups and restores.
    Drop {
        /// Schedules that back up anything outside this database stay.
        database_id: u32,
    },
}

/// Maps the OIDs of a database's objects to those of their copies.
pub trait IdTranslation: Send + Sync {
    /// An object with its own OIDs and its references replaced.
    fn copy_of(&self, object: Descriptor) -> Descriptor;

    /// Replaces the `regclass` and similar values within a value.
    fn translate_value(&self, value: &mut Datum, ty: PgType);
}

/// Provides DDL with a transaction, settings and a way to run user code.
///
/// Not `#[async_trait]`: its lifetime bounds make rustc prove `Send` anew for each nested future, which takes minutes.
pub trait Host: Send + Sync {
    /// Begins the transaction, unless it is open.
    fn begin(&mut self) -> BoxFuture<'_, Result<(), SqlError>>;

    /// The transaction. REQUIRES: it has begun.
    fn transaction(&mut self) -> Arc<Transaction>;

    /// The catalog, including the transaction's own changes.
    fn catalog(&self) -> Arc<Catalog>;

    /// The transaction's schema changes; `None` before the first one.
    fn state(&mut self) -> Option<&mut DdlState>;

    /// The transaction's locks, and the place for its schema changes. REQUIRES: it has begun.
    fn locker(&mut self) -> (Locker<'_>, &mut Option<DdlState>);

    /// Refuses to change a table on which a deferred trigger has yet to fire.
    fn check_no_pending_events(&self, table: &Table) -> Result<(), SqlError>;

    /// Refuses to change a table that an enclosing statement is using.
    fn check_not_in_use(&self, table: &Table) -> Result<(), SqlError>;

    /// Registers the tables that the statement reads, and those whose rows it locks or changes.
    fn use_tables<'a>(
        &'a mut self,
        tables: &'a [u32],
        row_modes: &'a [TableUse],
    ) -> BoxFuture<'a, Result<(), SqlError>>;

    /// The current roles and settings.
    fn settings(&self) -> &SessionBase;

    /// The settings in the form that expressions use.
    fn view(&self) -> Arc<SessionView>;

    /// A setting's value, as SHOW prints it.
    fn show_setting(&self, name: &str) -> Result<String, SqlError>;

    /// Gives a custom setting the empty value, unless the session has that setting already.
    fn define_setting(&mut self, name: &str) -> Result<(), SqlError>;

    /// Begins a scope with another role or other settings, until [`Host::leave`] or a rollback.
    fn enter(&mut self, run_as: RunAs<'_>) -> Result<(), SqlError>;

    /// Ends the innermost scope.
    fn leave(&mut self);

    /// The number of a database's replication slots that sessions are using.
    fn active_slots(&mut self, database: u32) -> BoxFuture<'_, Result<usize, SqlError>>;

    /// Reports a notice.
    fn notice(&mut self, notice: SqlError);

    /// Whether the statement is a transaction of its own, so that it may leave work to jobs.
    fn may_run_jobs(&self) -> bool;

    /// Makes the statement's result depend on a job.
    fn wait_after_commit(&mut self, job: SubmittedJob);

    /// Runs the statement again in a new transaction, once this one has committed. REQUIRES: [`Host::may_run_jobs`].
    fn repeat_after_commit(&mut self);

    /// Whether the statement has left work to a job, or is going to be repeated.
    fn continues_after_commit(&self) -> bool;

    /// The progress of the client's statement; `None` within a routine.
    fn event_progress(&mut self) -> Option<&mut EventProgress>;

    /// Calls the functions of event triggers, by their OIDs.
    fn run_event_triggers(
        &mut self,
        functions: Vec<u32>,
        event: sql_context::TriggerEvent,
    ) -> BoxFuture<'_, Result<(), SqlError>>;

    /// Reports a warning.
    fn warning(&mut self, warning: SqlError);

    /// The context for reading and writing rows. REQUIRES: the transaction has begun.
    fn running(&self, params: Arc<[Datum]>) -> Running;

    /// Whether rows may be bulk-loaded, because no other transaction can see the table's indexes.
    fn may_load(&self, table: &Table) -> bool;

    /// Runs work on `tables`, and executes the routines that it calls.
    fn serve<'a>(
        &'a mut self,
        routines: Option<Arc<Routines>>,
        tables: &'a [u32],
        work: Work<'a>,
    ) -> BoxFuture<'a, Result<(), SqlError>>;

    /// Like [`Host::serve`], for a table that is being altered and that the routines therefore must not use.
    fn serve_alteration<'a>(
        &'a mut self,
        running: &'a Running,
        table: u32,
        work: Work<'a>,
    ) -> BoxFuture<'a, Result<(), SqlError>>;

    /// The number of statements that may have written, among those that the session's routines have run.
    fn routine_writes(&self) -> u64;

    /// Refuses a routine body whose meaning depends on `standard_conforming_strings`.
    fn check_strings(&self, body: &str) -> Result<(), SqlError>;

    /// Checks the body of a new routine.
    fn check_body(&mut self, routine: Arc<RoutineDescriptor>) -> BoxFuture<'_, Result<(), SqlError>>;

    /// Plans the query of CREATE TABLE AS. Returns the names and types of its columns.
    fn plan_source<'a>(
        &'a mut self,
        query: &'a Statement,
        with_data: bool,
    ) -> BoxFuture<'a, Result<Vec<(String, Type)>, SqlError>>;

    /// Inserts the rows of the query given to [`Host::plan_source`]. Returns their number.
    fn insert_source<'a>(
        &'a mut self,
        table: Arc<Table>,
        params: &'a Arc<[Datum]>,
    ) -> BoxFuture<'a, Result<u64, SqlError>>;

    /// Allocates the OIDs for copying a database's objects into `new_database`.
    fn translate_ids<'a>(
        &'a self,
        database: &'a DatabaseDescriptor,
        objects: &'a [Descriptor],
        new_database: u32,
    ) -> BoxFuture<'a, Result<Box<dyn IdTranslation>, SqlError>>;

    /// Opens sessions in other databases.
    fn detached_sessions(&self) -> Arc<dyn DetachedSessions>;

    /// Acts on the schedules and jobs of roles, and names those that it applied to. REQUIRES: the transaction has begun.
    fn owned_work<'a>(
        &'a mut self,
        roles: &'a [u32],
        action: OwnedWork,
    ) -> BoxFuture<'a, Result<Vec<String>, SqlError>>;

    /// Announces a temporary object. Fails in a security-restricted operation.
    fn use_temporary_schema(&mut self) -> Result<(), SqlError>;

    /// The temporary objects; `None` before [`Host::use_temporary_schema`].
    fn temporary(&mut self) -> Option<&mut TemporaryStore>;

    /// Announces a table with an ON COMMIT action.
    fn expect_commit_actions(&mut self);

    /// Whether the transaction may have written to a table.
    fn may_have_written(&self, table: u32) -> bool;
}

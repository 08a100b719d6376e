//! Lends the session's transaction and settings to [`sql_schema`].

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_catalog::{Catalog, DatabaseDescriptor, Descriptor, FrozenCatalog, Locker, RoutineDescriptor, Table, TableUse};
use sql_context::interrupt::guarded;
use sql_context::{RunAs, SessionBase, SessionView};
use sql_error::{SqlError, code};
use sql_execute::Running;
use sql_execute::detached::DetachedSessions;
use sql_execute::dml::capture::RECORDED_WRITE;
use sql_execute::dml::program::WriteProgram;
use sql_execute::executor::Explanation;
use sql_execute::report::Constants;
use sql_execute::routines::Routines;
use sql_parser::Statement;
use sql_plan::QueryPlan;
use sql_schema::{DdlState, Host, IdTranslation, OwnedWork, TemporaryStore, Work};
use sql_types::{Datum, PgType, Type};
use txn::Transaction;

use super::Session;
use super::plan::{Plan, Planned, Purpose};
use super::settings::Entered;
use crate::shared::Shared;

/// A session as the host of one DDL statement.
pub(super) struct SchemaHost<'a> {
    session: &'a mut Session,
    /// The innermost is last.
    scopes: Vec<Entered>,
    /// The query of CREATE TABLE AS.
    pub source: Option<Arc<Planned>>,
    /// The types of that query's parameters.
    pub param_types: &'a [PgType],
    _frozen: Option<FrozenCatalog>,
}

impl<'a> SchemaHost<'a> {
    pub fn new(session: &'a mut Session) -> Self {
        let frozen = session.open.handle.as_mut().map(|handle| handle.pin.freeze());
        SchemaHost { session, scopes: Vec::new(), source: None, param_types: &[], _frozen: frozen }
    }
}

impl Host for SchemaHost<'_> {
    fn begin(&mut self) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(async move { self.session.handle().await.map(drop) })
    }

    fn transaction(&mut self) -> Arc<Transaction> {
        self.session.open_handle().transaction.clone()
    }

    fn catalog(&self) -> Arc<Catalog> {
        self.session.catalog()
    }

    fn state(&mut self) -> Option<&mut DdlState> {
        self.session.open.handle.as_mut()?.ddl.as_mut()
    }

    fn locker(&mut self) -> (Locker<'_>, &mut Option<DdlState>) {
        let (locker, state) = self.session.locker();
        // A routine may have changed the setting since the statement began.
        locker.transaction.set_lock_timeout(locker.lock_timeout);
        (locker, state)
    }

    fn check_no_pending_events(&self, table: &Table) -> Result<(), SqlError> {
        if self.session.deferred.has_pending_triggers(|id| id == table.id) {
            let message = format!("cannot alter \"{}\" because it has pending trigger events", table.name);
            return Err(SqlError::new(code::OBJECT_IN_USE, message).hint("Run SET CONSTRAINTS ALL IMMEDIATE first."));
        }
        Ok(())
    }

    fn check_not_in_use(&self, table: &Table) -> Result<(), SqlError> {
        self.session.calls.refuse_if_in_use(table)
    }

    fn use_tables<'a>(
        &'a mut self,
        tables: &'a [u32],
        row_modes: &'a [TableUse],
    ) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(self.session.use_tables(tables, row_modes))
    }

    fn settings(&self) -> &SessionBase {
        self.session.settings.base()
    }

    fn view(&self) -> Arc<SessionView> {
        self.session.view()
    }

    fn show_setting(&self, name: &str) -> Result<String, SqlError> {
        Ok(self.session.settings.show(name)?.to_string())
    }

    fn define_setting(&mut self, name: &str) -> Result<(), SqlError> {
        let Session { settings, parameter_changes, .. } = &mut *self.session;
        if settings.show(name).is_ok() { Ok(()) } else { settings.set(name, None, false, parameter_changes) }
    }

    fn enter(&mut self, run_as: RunAs<'_>) -> Result<(), SqlError> {
        self.scopes.push(self.session.settings.enter(run_as, None)?);
        Ok(())
    }

    fn leave(&mut self) {
        let entered = self.scopes.pop().expect("a scope was entered");
        self.session.settings.leave(entered, &mut self.session.parameter_changes);
    }

    fn active_slots(&mut self, database: u32) -> BoxFuture<'_, Result<usize, SqlError>> {
        Box::pin(async move {
            let slots = self.session.shared.slots.list().await?.slots;
            Ok(slots.iter().filter(|slot| slot.database == database && slot.holder.is_some()).count())
        })
    }

    fn notice(&mut self, notice: SqlError) {
        self.session.detailed_notice(notice);
    }

    fn may_run_jobs(&self) -> bool {
        self.session.schema_jobs.is_some() && !self.session.calls.is_within()
    }

    fn wait_after_commit(&mut self, job: sql_schema::SubmittedJob) {
        self.session.schema_jobs.get_or_insert_default().push(job);
    }

    fn repeat_after_commit(&mut self) {
        self.session.repeats_statement = true;
    }

    fn continues_after_commit(&self) -> bool {
        self.session.repeats_statement || self.session.schema_jobs.as_ref().is_some_and(|jobs| !jobs.is_empty())
    }

    fn event_progress(&mut self) -> Option<&mut sql_schema::EventProgress> {
        (!self.session.calls.is_within()).then(|| &mut **self.session.event_progress.get_or_insert_default())
    }

    fn run_event_triggers(
        &mut self,
        functions: Vec<u32>,
        event: sql_context::TriggerEvent,
    ) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(super::event_triggers::run(self.session, functions, event))
    }

    fn warning(&mut self, warning: SqlError) {
        self.session.warning(warning);
    }

    fn running(&self, params: Arc<[Datum]>) -> Running {
        self.session.running(params)
    }

    fn may_load(&self, table: &Table) -> bool {
        self.session.may_load(table)
    }

    fn serve<'a>(
        &'a mut self,
        routines: Option<Arc<Routines>>,
        tables: &'a [u32],
        work: Work<'a>,
    ) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move { sql_routine::serve(self.session, routines, tables, work).await })
    }

    fn serve_alteration<'a>(
        &'a mut self,
        running: &'a Running,
        table: u32,
        work: Work<'a>,
    ) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move { sql_routine::serve_alteration(self.session, running, table, work).await })
    }

    fn routine_writes(&self) -> u64 {
        self.session.calls.writes()
    }

    fn check_strings(&self, body: &str) -> Result<(), SqlError> {
        sql_routine::check_strings(self.session.settings.base(), body)
    }

    fn check_body(&mut self, routine: Arc<RoutineDescriptor>) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(async move { sql_routine::check_body(self.session, routine).await })
    }

    fn plan_source<'a>(
        &'a mut self,
        query: &'a Statement,
        with_data: bool,
    ) -> BoxFuture<'a, Result<Vec<(String, Type)>, SqlError>> {
        Box::pin(async move {
            let given = Vec::from_iter(self.param_types.iter().copied().map(Some));
            let planned = match self.source.take_if(|planned| planned.source.is_some()) {
                Some(planned) => planned,
                None if with_data => self.session.plan(query, &given).await?,
                None => self.session.plan_to_prepare(query, &given, Purpose::Generic).await?,
            };
            self.session.use_planned(&planned).await?;

            self.source = with_data.then(|| planned.clone());
            let (Plan::Rows(source), Some(columns)) = (&planned.plan, &planned.columns) else {
                return Err(SqlError::internal("the source of a table is not a query"));
            };
            Ok(columns
                .iter()
                .zip(&source.outputs)
                .map(|(column, value)| (column.name.to_string(), value.ty.clone()))
                .collect())
        })
    }

    fn insert_source<'a>(
        &'a mut self,
        table: Arc<Table>,
        params: &'a Arc<[Datum]>,
    ) -> BoxFuture<'a, Result<u64, SqlError>> {
        Box::pin(async move {
            let Some(planned @ Planned { plan: Plan::Rows(source), .. }) = self.source.as_deref() else {
                return Err(SqlError::internal("the source of a table was not planned"));
            };
            if self.session.catalog().is_publishable(&table) {
                self.session.use_tables(&[], &[RECORDED_WRITE]).await?;
            }
            let mut running = self.session.running_plan(planned, params);
            running.may_load = !planned.is_eager && self.session.may_load(&table);

            let tables = [&planned.tables[..], &[table.id]].concat();
            let plan = QueryPlan::filling(table, source.clone(), running.functions())?;
            running.profile = self.session.analyzed_fill.take().map(|_| Arc::default());
            let explanation = running.profile.is_some().then(|| Explanation::new(&plan, &running, Constants::Shown));

            let insert = WriteProgram::new(plan.clone());
            let inserted = insert.modify(running.clone());
            let inserted = sql_routine::serve(self.session, running.routines.clone(), &tables, inserted).await?;
            if let Some(explanation) = explanation {
                self.session.analyzed_fill = Some(guarded(|| Ok(explanation.nodes()))?);
            }
            Ok(inserted.rows)
        })
    }

    fn translate_ids<'a>(
        &'a self,
        database: &'a DatabaseDescriptor,
        objects: &'a [Descriptor],
        new_database: u32,
    ) -> BoxFuture<'a, Result<Box<dyn IdTranslation>, SqlError>> {
        Box::pin(sql_restore::translate_ids(
            &self.session.shared.manager,
            self.catalog(),
            database,
            objects,
            new_database,
        ))
    }

    fn detached_sessions(&self) -> Arc<dyn DetachedSessions> {
        Shared::detached_sessions(Arc::downgrade(&self.session.shared))
    }

    fn owned_work<'a>(
        &'a mut self,
        roles: &'a [u32],
        action: OwnedWork,
    ) -> BoxFuture<'a, Result<Vec<String>, SqlError>> {
        let transaction = self.transaction();
        let node = self.session.shared.backups.clone();
        let (catalog, actor) = (self.session.catalog(), self.session.roles());
        Box::pin(async move { super::owned_work::apply(&node, &catalog, &transaction, &actor, roles, action).await })
    }

    fn use_temporary_schema(&mut self) -> Result<(), SqlError> {
        self.session.settings.refuse_if_restricted("create temporary table")?;
        let Session { temporary, shared, memory, .. } = &mut *self.session;
        temporary.get_or_insert_with(|| {
            Box::new(TemporaryStore::new(shared.manager.clone(), shared.sequences.clone(), memory.nothing()))
        });
        Ok(())
    }

    fn temporary(&mut self) -> Option<&mut TemporaryStore> {
        self.session.temporary.as_deref_mut()
    }

    fn expect_commit_actions(&mut self) {
        self.session.has_commit_actions = true;
    }

    fn may_have_written(&self, table: u32) -> bool {
        let handle = self.session.open.handle.as_ref();
        handle.is_some_and(|handle| handle.pin.has_used(table) && !handle.transaction.is_historical())
    }
}

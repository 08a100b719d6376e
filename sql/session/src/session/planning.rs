//! Which catalog a statement is planned by, where that is done, and when it is done again.
//!
//! Invariant (`plan_follows_pin`): a statement runs by a plan of the very catalog that its transaction has pinned. So the transaction
//! begins first, also where it begins anew:
//!
//! ```text
//!   planned at version 2 ─▶ waits for its lease ─▶ version 3 has an index ─▶ pins 3, and finds nothing altered ─▶ a row without its entry
//! ```

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::Binder;
use sql_catalog::{ExplicitLock, LockMode};
use sql_context::interrupt;
use sql_error::stack::contained;
use sql_error::{RetryScope, SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::Statement;
use sql_types::{Datum, PgType};

use super::plan::{PlanRequest, Planned, Purpose, is_missing};
use super::{LONG_TEXT_BYTES, Prepared, Session, custom_plans};

/// A statement of more levels, of which each table is one, is planned apart from what serves clients, and can be stopped meanwhile.
const PLANNED_HERE_LEVELS_MAX: usize = 48;

/// What runs a prepared statement.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caller {
    /// A message of the client, which relies on the described columns.
    Protocol,
    /// EXECUTE or EXPLAIN. They describe their own results, and released programs expect them to read `'now'` again.
    Sql,
}

impl Session {
    /// A request to plan a statement, with the variables of its routine if it has one.
    pub(super) fn request(&self, statement: &Statement, given: &[Option<PgType>], purpose: Purpose) -> PlanRequest {
        let variables = self.calls.variables_of(statement);
        PlanRequest { statement: statement.clone(), given: given.to_vec(), variables, purpose }
    }

    /// The generic plan of a statement.
    pub(super) async fn plan(
        &mut self,
        statement: &Statement,
        given: &[Option<PgType>],
    ) -> Result<Arc<Planned>, SqlError> {
        self.plan_request(&self.request(statement, given, Purpose::Generic)).await
    }

    /// Plans a statement by the catalog of the open transaction, which it may begin anew; by the newest if none is open.
    pub(super) async fn plan_request(&mut self, request: &PlanRequest) -> Result<Arc<Planned>, SqlError> {
        let mut refreshed = false;
        loop {
            let catalog = self.catalog();
            let result = self.plan_once(request).await;

            // Another node may have created an object a moment ago. The previous release also acknowledges a changed
            // table while other nodes still have it as locked.
            let may_be_stale = match &result {
                Ok(planned) => {
                    planned.tables.iter().filter_map(|id| catalog.table(*id)).any(|table| table.lock.is_some())
                }
                Err(error) => is_missing(error) || !self.shared.manager.has_object_locks(),
            };
            if may_be_stale && !std::mem::replace(&mut refreshed, true) {
                Box::pin(self.refresh_catalog()).await?;
                if !Arc::ptr_eq(&catalog, &self.catalog()) {
                    continue;
                }
            }
            return result;
        }
    }

    /// The same without looking for a newer catalog.
    pub(super) async fn plan_once(&mut self, request: &PlanRequest) -> Result<Arc<Planned>, SqlError> {
        let _span = traces::span!("plan");
        let (catalog, view) = (self.catalog(), self.view());
        let settings_version = self.settings.version();

        let mut planned = if Shortcut::PlanningThread.is_taken_if(is_large(&request.statement)) {
            let (request, apart, memory) = (request.clone(), self.apart.clone(), self.memory.clone());
            let plan = move || {
                let _entered = interrupt::enter(&apart.work(interrupt::current()));
                let context = FunctionContext { catalog: &catalog, session: &view };
                Planned::new(&request, context, settings_version, &memory, None, None)
            };
            self.apart.run(async move { contained(0, plan) }).await?
        } else {
            let context = FunctionContext { catalog: &catalog, session: &view };
            Planned::new(request, context, settings_version, &self.memory, Some(&self.shared.plans), None)?
        };

        if self.open.handle.as_ref().is_some_and(|handle| handle.ddl.is_some()) {
            // Its catalog may be rolled back, and must not pass for the version that it was derived from.
            planned.catalog_version = 0;
        }
        Ok(Arc::new(planned))
    }

    /// Plans a statement that does not run yet. As in PostgreSQL, it needs only USAGE on its schemas until it does.
    pub(super) async fn plan_to_prepare(
        &mut self,
        statement: &Statement,
        given: &[Option<PgType>],
        purpose: Purpose,
    ) -> Result<Arc<Planned>, SqlError> {
        let denied = match self.plan_request(&self.request(statement, given, purpose)).await {
            Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE => error,
            planned => return planned,
        };
        if self.open.as_of.is_some()
            || statement.historical_source().is_some()
            || statement.properties().is_about_session
            || is_large(statement)
        {
            return Err(denied);
        }

        let (catalog, view) = (self.catalog(), self.view());
        let variables = self.calls.variables_of(statement);
        let context = FunctionContext { catalog: &catalog, session: &view };
        let binder = Binder::of_statement(context, statement, given).with_variables(variables.as_deref());
        Planned::unchecked(statement, binder, self.memory.nothing()).map(Arc::new).map_err(|_| denied)
    }

    /// Plans a statement that is about to run as part of another one.
    pub(super) async fn plan_to_run(
        &mut self,
        statement: &Statement,
        given: &[Option<PgType>],
    ) -> Result<Arc<Planned>, SqlError> {
        self.plan_rechecked(&self.request(statement, given, Purpose::Generic)).await
    }

    /// The same for any request.
    pub(super) async fn plan_rechecked(&mut self, request: &PlanRequest) -> Result<Arc<Planned>, SqlError> {
        loop {
            let planned = self.plan_request(request).await?;
            if !self.starts_rechecking(&planned.tables, &planned.past_reads, planned.calls_routines).await? {
                return Ok(planned);
            }
        }
    }

    /// The plan for EXECUTE or EXPLAIN.
    pub(super) async fn plan_to_execute(
        &mut self,
        prepared: &Prepared,
        params: &[Datum],
    ) -> Result<Arc<Planned>, SqlError> {
        loop {
            let planned = self.prepared_plan(prepared, Caller::Sql).await?;
            let planned = custom_plans::for_values(self, planned, params).await?;
            if !self.starts_rechecking(&planned.tables, &planned.past_reads, planned.calls_routines).await? {
                prepared.count_execution(&planned);
                return Ok(planned);
            }
        }
    }

    /// Reads the newest catalog and adopts it, unless the transaction reads at a fixed time.
    async fn refresh_catalog(&mut self) -> Result<(), SqlError> {
        if self.open.as_of.as_ref().is_some_and(|as_of| !as_of.is_bounded() || self.open.cut_off.is_some()) {
            return Ok(());
        }
        self.shared.manager.refresh().await?;

        // Bounded staleness chooses its snapshot by its catalog, so it starts over.
        let may_restart = self.open.as_of.is_some() && self.open.statements == 0 && !self.calls.is_within();
        let version = self.shared.manager.version();
        if let Some(handle) = self.open.handle.take_if(|handle| may_restart && handle.pin.committed().version < version)
        {
            self.discard(Some(handle)).await;
            self.handle().await?;
        }
        self.adopt_catalog()
    }

    /// Plans a statement whose result columns the client will be told. Waits for DDL that may change them.
    pub(super) async fn plan_to_describe(
        &mut self,
        statement: &Statement,
        given: &[Option<PgType>],
    ) -> Result<Arc<Planned>, SqlError> {
        loop {
            if !statement.ends_transaction() {
                self.adopt_catalog()?;
            }
            let planned = self.plan_to_prepare(statement, given, Purpose::Prepared).await?;

            let version = self.catalog().version;
            let blocks =
                |lock: &ExplicitLock| lock.mode == LockMode::AccessExclusive && planned.tables.contains(&lock.table);
            if planned.columns.is_none()
                || self.open.as_of.is_some()
                || !self.shared.manager.current().explicit_locks.iter().any(blocks)
            {
                return Ok(planned);
            }

            if Box::pin(self.handle()).await?.catalog().version == version {
                match Box::pin(self.locker().0.use_tables(&planned.tables, &planned.row_modes)).await {
                    Err(error) if error.retry == RetryScope::Statement => {}
                    used => return used.map(|()| planned),
                }
            }
        }
    }

    /// The plan for a client's execution of a statement.
    pub(super) async fn current_plan(
        &mut self,
        prepared: &Prepared,
        params: &[Datum],
    ) -> Result<Arc<Planned>, SqlError> {
        let planned = self.prepared_plan(prepared, Caller::Protocol).await?;
        if planned.outline.is_none() {
            return Ok(planned);
        }
        let reread = prepared.reread(params, || self.view())?;
        custom_plans::for_values(self, planned, reread.as_deref().unwrap_or(params)).await
    }

    /// The prepared plan, made anew if the catalog, the statistics or the settings have moved.
    async fn prepared_plan(&mut self, prepared: &Prepared, caller: Caller) -> Result<Arc<Planned>, SqlError> {
        let planned = prepared.planned.load();
        let handle = self.handle().await?;
        let version = if handle.ddl.is_some() { 0 } else { handle.catalog.version };
        let is_current =
            (planned.catalog_version, planned.statistics_version) == (version, handle.catalog.statistics.version());
        if version != 0
            && is_current
            && !(planned.has_frozen_time && caller == Caller::Sql)
            && planned.settings_version == self.settings.version()
            && Shortcut::PreparedPlans.is_taken()
        {
            return Ok(arc_swap::Guard::into_inner(planned));
        }
        drop(planned);

        let request = Box::new(self.request(&prepared.statement, &prepared.given, Purpose::Prepared));
        let new = Box::pin(self.plan_request(&request)).await?;
        match prepared.check_result(&new) {
            Ok(()) => prepared.planned.store(new.clone()),
            Err(error) if caller == Caller::Protocol => return Err(error),
            Err(_) => {}
        }
        Ok(new)
    }
}

fn is_large(statement: &Statement) -> bool {
    statement.text.len() > LONG_TEXT_BYTES || statement.levels() > PLANNED_HERE_LEVELS_MAX
}

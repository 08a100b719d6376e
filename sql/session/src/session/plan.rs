//! From a statement to what executes it.

mod calls;
mod cursor;
mod demand;
mod request;
mod shape;
mod variants;

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_bind::dml::{BoundStatement, lock_referenced};
use sql_bind::tree::{Expr, Rel};
use sql_bind::{
    Binder, Output, ParamValues, ProcedureCall, Query, Source, ValueDependence, find_relation, find_table, frozen_time,
    name_parts,
};
use sql_catalog::{LockMode, TableUse};
use sql_context::Column;
use sql_context::interrupt::guarded;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::SqlError;
use sql_error::stack::{contained, with_room};
use sql_execute::StepRows;
use sql_execute::dml::program::WriteProgram;
use sql_functions::FunctionContext;
use sql_parser::dml::Preparable;
use sql_parser::{
    CopySource, CopyStatement, CursorStatement, Explain, Explained, Statement, StatementKind, TableStatement,
};
use sql_plan::physical::{Action, Mutation, QueryPlan};
use sql_types::{Datum, PgType};
use sqlparser::ast;

use crate::plan_cache::PlanCache;
pub(crate) use cursor::CursorPlan;
pub(crate) use request::{PlanCacheMode, PlanRequest, Purpose};
pub(crate) use variants::Variants;

/// What executes a statement.
pub(crate) enum Plan {
    /// Nothing.
    Empty,
    /// Read from the statement itself when executed: DDL, SET, SHOW, transaction control, COPY.
    Utility,
    Rows(Arc<QueryPlan>),
    Modify(Arc<QueryPlan>),
    Cursor(Box<CursorPlan>),
}

impl Plan {
    /// The plan of a query or a write.
    pub fn tree(&self) -> Option<&Arc<QueryPlan>> {
        if let Plan::Rows(plan) | Plan::Modify(plan) = self { Some(plan) } else { None }
    }

    /// The write of the statement itself.
    pub fn mutation(&self) -> Option<&Arc<Mutation>> {
        self.tree()?.mutation()
    }

    fn program(&self) -> Option<Box<WriteProgram>> {
        let plan = self.tree().filter(|plan| plan.mutation().is_some() || !plan.ctes.is_empty())?;
        Some(Box::new(WriteProgram::new(plan.clone())))
    }
}

/// A plan, and what it was made for.
pub(crate) struct Planned {
    pub plan: Plan,
    /// Executes the plan, if that has mutations.
    pub program: Option<Box<WriteProgram>>,
    /// The rows of a source query that runs separately. Such a plan is executed only once.
    pub source: Option<Arc<StepRows>>,
    /// Of a query: what in it changes or locks something, in the words of an error.
    pub query_writes: Option<String>,
    /// The tables whose rows it says that it changes, by ID.
    pub changed: Vec<u32>,
    /// It changes or locks rows, and only such of temporary tables: a transaction that only reads may do that.
    pub writes_only_temporary: bool,
    /// Of a query: it is executed to its end before the first row is handed out.
    pub is_eager: bool,
    /// It is an INSERT that does not read its table, and neither locks nor changes anything else.
    pub only_inserts: bool,
    /// It finds rows in a table, rather than only adding them.
    pub reads_tables: bool,
    /// It is a query that locks and changes no rows, and reads none outside `tables`.
    pub has_known_reads: bool,
    /// It may call functions that users have made, or fire triggers; or it is DO.
    pub calls_routines: bool,
    /// It calls routines or `set_config`, which its session executes while it runs.
    pub calls_session: bool,
    /// Of CALL: see [`ProcedureCall::targets`].
    pub call_targets: Option<Vec<Option<usize>>>,
    /// Within a routine: the variable that each parameter stands for.
    pub used_variables: Vec<usize>,
    pub params: Vec<PgType>,
    /// Its decisions that depend on their values.
    pub dependence: ValueDependence,
    /// Set if it only describes its statement, and one of these variants must be executed instead.
    pub outline: Option<Box<(PlanRequest, Mutex<Variants>)>>,
    /// Set if it is made for some values: the parameters that have become constants.
    pub substituted: Option<BTreeSet<usize>>,
    /// A hash of its statement without constants, and of the tables that it names.
    pub query_id: u64,
    pub columns: Option<Arc<[Column]>>,
    /// The tables it uses, by ID.
    pub tables: Vec<u32>,
    /// See [`Binder::past_reads`].
    pub past_reads: Vec<Arc<sql_bind::RelationRead>>,
    /// Those whose rows it may lock or change, each with the mode for that.
    pub row_modes: Vec<TableUse>,
    has_locking_clause: bool,
    inlined_subqueries: BTreeSet<usize>,
    has_inlined_conditions: bool,
    /// Whether a constant may hold the time of planning.
    pub has_frozen_time: bool,
    /// The catalog it was bound to; 0 for a catalog that is not committed.
    pub catalog_version: u64,
    /// The node's statistics it was planned by.
    pub statistics_version: u64,
    /// The session's settings it was bound to.
    pub settings_version: u64,
    /// How deep its statement nests.
    pub levels: usize,
    /// Counts the constants that are larger than the statement's text.
    _constants: Hold,
}

impl Drop for Planned {
    fn drop(&mut self) {
        let plan = (std::mem::replace(&mut self.plan, Plan::Empty), self.program.take());
        with_room(self.levels, || drop(plan));
    }
}

impl std::fmt::Debug for Planned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Planned").field("tables", &self.tables).finish_non_exhaustive()
    }
}

impl Planned {
    /// Whether it is INSERT, UPDATE, DELETE or MERGE, and runs no routine, trigger or `set_config`.
    pub fn is_plain_write(&self) -> bool {
        matches!(self.plan, Plan::Modify(_)) && !self.calls_session
    }

    /// Binds and plans a statement.
    pub fn new(
        request: &PlanRequest,
        context: FunctionContext<'_>,
        settings_version: u64,
        memory: &ClientMemory,
        cache: Option<&PlanCache>,
        source: Option<&[Output]>,
    ) -> Result<Self, SqlError> {
        let PlanRequest { statement, given, variables, purpose } = request;
        let cache = cache.filter(|_| request.is_shareable());
        let values = request.values(context.session);
        let bind = |may_inline_subqueries| {
            let mut binder = Binder::of_statement(context, statement, given).with_variables(variables.as_deref());
            binder.exprs.values = values;
            binder.may_inline_subqueries = may_inline_subqueries;
            binder.source = source_of(statement, source);

            let (planned, has_frozen_time) =
                frozen_time::watch(|| Self::bind(statement, binder, settings_version, memory.nothing(), cache));
            let mut planned = planned?;
            planned.has_frozen_time = has_frozen_time;
            Ok::<_, SqlError>(planned)
        };

        let mut planned = bind(request.may_inline_subqueries(context))?;
        if planned.needs_real_calls() {
            planned = bind(false)?;
        }

        if let Purpose::Values(_, substituted) = purpose {
            planned.substituted =
                (!substituted.is_empty() || !planned.dependence.is_empty()).then(|| substituted.clone());
        } else if matches!(values, ParamValues::Awaited) && !matches!(planned.plan, Plan::Utility) {
            planned.await_values(request, PlanCacheMode::of(context.session));
        }

        if planned.calls_routines && context.session.settings.has_strict_privileges() {
            calls::require_execute(&planned.plan, &context.catalog.enabled_in(context.session))?;
        }
        Ok(planned)
    }

    /// Makes it an outline, if values decide its plan.
    fn await_values(&mut self, request: &PlanRequest, mode: PlanCacheMode) {
        if mode == PlanCacheMode::Custom {
            self.dependence.deciding.extend(0..self.params.len());
        }
        if !self.dependence.is_empty() {
            let given = self.params.iter().copied().map(Some).collect();
            self.outline = Some(Box::new((PlanRequest { given, ..request.clone() }, Mutex::default())));
        }
    }

    /// Plans a statement without privileges and policies, to learn its parameters and columns. The plan matches no
    /// catalog version, so the statement is planned again before it runs.
    pub(super) fn unchecked(statement: &Statement, binder: Binder<'_>, constants: Hold) -> Result<Self, SqlError> {
        let mut planned = Self::bind(statement, binder.unchecked(), 0, constants, None)?;
        planned.catalog_version = 0;
        planned.tables.clear();
        planned.row_modes.clear();
        Ok(planned)
    }

    /// Whether replacing calls by subqueries has changed what the statement does.
    fn needs_real_calls(&self) -> bool {
        // A call must see the role, settings and tables that earlier calls leave, and locks no rows of its tables.
        (!self.inlined_subqueries.is_empty() && (self.calls_session || self.has_locking_clause))
            // Subqueries are tested last, but a call may keep rows from a later condition that would fail for them.
            || (self.has_inlined_conditions
                && self.plan.tree().is_some_and(|plan| plan.has_condition_to_guard(&self.inlined_subqueries)))
    }

    fn bind(
        statement: &Statement,
        binder: Binder<'_>,
        settings_version: u64,
        mut constants: Hold,
        cache: Option<&PlanCache>,
    ) -> Result<Self, SqlError> {
        let context = binder.context;
        let (levels, catalog_version) = (statement.levels(), context.catalog.version);
        let statistics_version = context.catalog.statistics.version();
        let plan_statement = || {
            // Its syntax trees may be deep, so it is dropped on this closure's stack.
            let mut binder = binder;
            let mut call_targets = None;
            let planned = match (cache, statement.ast()) {
                (Some(cache), Some(ast::Statement::Query(query))) => {
                    Some(plan_cached(statement, query, cache, &mut binder)?)
                }
                _ => plan(&statement.kind, &mut call_targets, &mut binder)?,
            };
            let (plan, columns) = planned.unwrap_or_else(|| (Plan::Utility, super::utility::columns(statement)));
            if let Some(as_of) = &statement.as_of {
                // For the types of its parameters.
                super::as_of::bind(as_of, &mut binder)?;
            }
            let locking = binder.locks_rows.map(|clause| format!("SELECT {clause}"));
            let query_writes = binder.has_steps.then(|| "SELECT".to_owned()).or(locking);
            let changed = with_descendants(changed_tables(&plan, statement, context), &binder);
            let mut written =
                changed.iter().chain(binder.tables.iter().filter(|_| binder.locks_rows.is_some())).peekable();
            let is_temporary = |id: &u32| {
                context.catalog.table(*id).is_some_and(|table| context.catalog.is_temporary(table.schema_id))
            };
            let writes_only_temporary = written.peek().is_some() && written.all(is_temporary);
            let fires = |id: &u32| context.catalog.table(*id).is_some_and(|table| table.calls_routines());
            let calls_routines = binder.exprs.calls_routines
                || (!changed.is_empty() && binder.tables.iter().any(fires))
                || matches!(**statement.kind, StatementKind::Do { .. } | StatementKind::Login);
            let is_eager = binder.has_effects() || calls_routines || binder.exprs.changes_settings;
            Ok(Planned {
                _constants: constants.resize(binder.exprs.constant_growth_bytes()).map(|()| constants)?,
                row_modes: row_modes(&changed, &binder),
                has_locking_clause: binder.locks_rows.is_some(),
                inlined_subqueries: binder.inlined_subqueries.clone(),
                has_inlined_conditions: binder.has_inlined_conditions,
                has_frozen_time: false,
                reads_tables: !binder.scanned.is_empty()
                    || plan.tree().is_some_and(|plan| !plan.ctes.is_empty())
                    || plan.mutation().is_some_and(|write| !write.is_plain_insert()),
                only_inserts: !is_eager && inserts_unread(&plan, &binder),
                has_known_reads: matches!(plan, Plan::Rows(_)) && !is_eager && !binder.exprs.measures_relations,
                program: plan.program(),
                plan,
                source: None,
                query_writes,
                changed,
                writes_only_temporary,
                is_eager,
                calls_routines,
                calls_session: calls_routines || binder.exprs.changes_settings,
                call_targets,
                query_id: query_id(statement, &binder),
                dependence: binder.dependence,
                outline: None,
                substituted: None,
                used_variables: binder.used_variables,
                params: binder.exprs.params.finish()?,
                columns,
                past_reads: binder.past_reads,
                tables: binder.tables.into_iter().collect(),
                catalog_version,
                statistics_version,
                settings_version,
                levels: levels + binder.exprs.view_levels,
            })
        };
        contained(levels, || guarded(plan_statement))
    }
}

/// The same text can name different tables, depending on the search path. Partitions depend on values, so they do not count.
fn query_id(statement: &Statement, binder: &Binder<'_>) -> u64 {
    let catalog = binder.context.catalog;
    let parent_of = |id: u32| catalog.partition_parent(catalog.table(id)?);
    let named =
        binder.tables.iter().filter(|id| parent_of(**id).is_none_or(|parent| !binder.tables.contains(&parent.id)));
    named.fold(statement.fingerprint, |id, table| sql_stats::query_id(id, &table.to_le_bytes()))
}

fn source_of<'a>(statement: &Statement, outputs: Option<&'a [Output]>) -> Source<'a> {
    match outputs {
        Some(outputs) => Source::Separate(outputs),
        None if statement.historical_source().is_some() => Source::Pending,
        None => Source::Inline,
    }
}

/// Whether a plan inserts into a table of which its statement reads nothing.
fn inserts_unread(plan: &Plan, binder: &Binder<'_>) -> bool {
    let Some(mutation) = plan.mutation() else { return false };
    matches!(mutation.action, Action::Insert { .. }) && !binder.scanned.contains(&mutation.table.id)
}

/// See [`Planned::row_modes`].
fn row_modes(changed: &[u32], binder: &Binder<'_>) -> Vec<TableUse> {
    let locked = binder.tables.iter().filter(|_| binder.locks_rows.is_some()).map(|id| (*id, LockMode::RowShare));
    // EXPLAIN and CHECK TABLE change nothing.
    let related = binder.key_locks.iter().copied().filter(|_| !changed.is_empty());
    locked.chain(related).chain(changed.iter().map(|id| (*id, LockMode::RowExclusive))).collect()
}

/// See [`Planned::changed`].
fn changed_tables(plan: &Plan, statement: &Statement, context: FunctionContext<'_>) -> Vec<u32> {
    let copied = match &**statement.kind {
        StatementKind::Copy(CopyStatement { is_output: false, source: CopySource::Table { name, .. }, .. }) => {
            // If there is none, COPY says so when it is executed.
            let table = name_parts(name).and_then(|parts| find_relation(context.catalog, context.session, &parts));
            table.ok().map(|table| table.id)
        }
        _ => None,
    };
    let mutations = plan.tree().into_iter().flat_map(|plan| plan.mutations());
    mutations.map(|mutation| mutation.table.id).chain(copied).collect()
}

/// Adds the descendants of changed tables that the statement uses. COPY is not bound yet, and may use all partitions.
fn with_descendants(mut changed: Vec<u32>, binder: &Binder<'_>) -> Vec<u32> {
    let catalog = binder.context.catalog;
    let parents =
        Vec::from_iter(changed.iter().filter(|id| catalog.has_children(**id)).filter_map(|id| catalog.table(*id)));
    for parent in parents {
        let is_unbound = parent.is_partitioned() && !binder.tables.contains(&parent.id);
        let tree = if is_unbound { catalog.visible_tree(parent.id) } else { binder.used_tree(parent) };
        changed.extend(tree.iter().map(|table| table.id).filter(|id| *id != parent.id));
    }
    changed
}

/// A plan, and the columns that it gives.
type Described = (Plan, Option<Arc<[Column]>>);

/// Binds and plans a statement. Returns `None` for a utility statement, after inferring the types of its parameters.
fn plan(
    statement: &StatementKind,
    call_targets: &mut Option<Vec<Option<usize>>>,
    binder: &mut Binder<'_>,
) -> Result<Option<Described>, SqlError> {
    Ok(match statement {
        StatementKind::Empty => Some((Plan::Empty, None)),
        StatementKind::Sql(ast::Statement::Query(query)) => Some(plan_query(binder.source_query(query)?, binder)?),
        StatementKind::Dml(dml) => Some(plan_dml(BoundStatement::bind(dml, binder)?, binder)?),
        StatementKind::Stored { modifies_rows: false, .. } => {
            Some(plan_query(binder.stored_query(statement)?, binder)?)
        }
        StatementKind::Stored { .. } => Some(plan_dml(BoundStatement::stored(statement, binder)?, binder)?),
        StatementKind::Sql(ast::Statement::Call(call)) => {
            let call = binder.procedure_call(call)?;
            *call_targets = Some(call.targets.clone());
            Some(plan_call(call, binder))
        }
        StatementKind::Cursor(CursorStatement::Declare { name, options, query }) => {
            Some((Plan::Cursor(Box::new(CursorPlan::bind(name, *options, query, binder)?)), None))
        }
        // The parameters of the explained statement are not those of the EXPLAIN.
        StatementKind::Explain(explain) if explain.is_generic() => None,
        StatementKind::Explain(Explain { statement: Explained::Statement(inner), creation, .. }) => {
            binder.where_reached(creation.is_none(), |binder| bind_only(inner, binder)).map(|()| None)?
        }
        StatementKind::Table(_) if matches!(binder.source, Source::Pending) => None,
        StatementKind::Table(table) if let TableStatement::CreateAs { query, with_data, .. } = &**table => {
            // It does not run if the table exists, so errors in its constants wait until it does.
            let bind = |binder: &mut Binder<'_>| binder.where_reached(false, |binder| bind_only(query, binder));
            let bound = if *with_data { bind(binder) } else { binder.without_checks(bind) };
            bound.map(|()| None)?
        }
        StatementKind::Batch(batch) => super::utility::batch::bind(batch, binder).map(|()| None)?,
        StatementKind::Jobs(jobs) if let Some(query) = &jobs.ids => binder.query(query).map(|_| None)?,
        StatementKind::Schedule(syntax) => {
            syntax
                .texts()
                .into_iter()
                .try_for_each(|text| super::utility::backup::bind_text(binder, text).map(drop))?;
            None
        }
        StatementKind::Connection(syntax) => {
            syntax.texts().try_for_each(|text| super::utility::backup::bind_text(binder, text).map(drop))?;
            None
        }
        StatementKind::Changefeed(sql_parser::ChangefeedStatement::Create(syntax)) => {
            syntax.texts().try_for_each(|text| super::utility::backup::bind_text(binder, text).map(drop))?;
            None
        }
        StatementKind::Backup(backup) => {
            backup.texts().try_for_each(|text| super::utility::backup::bind_text(binder, text).map(drop))?;
            backup.as_of.iter().try_for_each(|time| super::as_of::bind(time, binder).map(drop))?;
            None
        }
        StatementKind::CheckTable { table } => {
            let FunctionContext { catalog, session } = binder.context;
            let table = find_table(catalog, session, &name_parts(table)?)?;
            binder.roles().require_ownership(table.securable())?;
            binder.tables.extend(catalog.ids_with_partitions(table.id));
            lock_referenced(&table, binder);
            None
        }
        _ => None,
    })
}

fn plan_cached(
    statement: &Statement,
    query: &ast::Query,
    cache: &PlanCache,
    binder: &mut Binder<'_>,
) -> Result<Described, SqlError> {
    if let Some((plan, columns)) = cache.get(statement, binder.context) {
        return Ok((Plan::Rows(plan), Some(columns)));
    }
    let planned = plan_query(binder.query(query)?, binder)?;
    if let (Plan::Rows(plan), Some(columns)) = &planned {
        cache.offer(statement, binder, (plan.clone(), columns.clone()));
    }
    Ok(planned)
}

fn bind_only(statement: &Preparable, binder: &mut Binder<'_>) -> Result<(), SqlError> {
    match statement {
        Preparable::Query(query) => binder.query(query).map(drop),
        Preparable::Dml(dml) => BoundStatement::bind(dml, binder).map(drop),
    }
}

fn plan_query(Query { rel, outputs }: Query, binder: &mut Binder<'_>) -> Result<Described, SqlError> {
    let outputs = binder.exprs.resolve_outputs(outputs)?;
    let columns = binder.describe(&outputs);
    let outputs = outputs.into_iter().map(|output| output.expr);

    // An outline needs only the types of its outputs.
    let (rel, outputs) = match binder.awaits_values() {
        true => (Rel::default(), outputs.map(|output| Expr::constant(Datum::Null, output.ty)).collect()),
        false => (rel, outputs.collect()),
    };
    Ok((Plan::Rows(QueryPlan::new(rel, outputs, std::mem::take(&mut binder.exprs.columns))), Some(columns)))
}

fn plan_call(ProcedureCall { query, value, .. }: ProcedureCall, binder: &mut Binder<'_>) -> Described {
    let columns = (!query.outputs.is_empty()).then(|| binder.describe(&query.outputs));
    let outputs =
        if columns.is_some() { query.outputs.into_iter().map(|output| output.expr).collect() } else { vec![value] };
    (Plan::Rows(QueryPlan::new(query.rel, outputs, std::mem::take(&mut binder.exprs.columns))), columns)
}

fn plan_dml(statement: BoundStatement, binder: &mut Binder<'_>) -> Result<Described, SqlError> {
    let columns = statement.columns.clone();
    let plan = QueryPlan::of_statement(statement);
    if plan.mutation().is_none() {
        return Ok((Plan::Rows(plan), columns));
    }

    if binder.exprs.calls_routines {
        calls::require_for_write(&plan, &binder.strict_roles())?;
    }
    Ok((Plan::Modify(plan), columns))
}

impl Planned {
    /// Whether it may take locks or call routines, after which a READ COMMITTED transaction needs a new snapshot.
    pub(super) fn locks_or_calls(&self) -> bool {
        self.calls_routines || (self.is_eager && !self.calls_session)
    }

    /// Whether the statement looks for tables and their like only as it is executed.
    pub(super) fn resolves_names_late(&self, statement: &Statement) -> bool {
        matches!(self.plan, Plan::Utility) && statement.properties().resolves_names_late
    }

    /// What in it writes, in words; none when nothing does.
    pub(super) fn writes(&self, statement: &Statement) -> Option<String> {
        match &self.plan {
            Plan::Empty => None,
            Plan::Rows(_) | Plan::Cursor(_) => self.query_writes.clone(),
            Plan::Modify(plan) => plan.mutation().map(|mutation| mutation.verb().to_owned()),
            Plan::Utility => statement.properties().writes.then(|| statement.kind.command()),
        }
    }
}

/// Whether a newer catalog might avoid an error.
pub(super) fn is_missing(error: &SqlError) -> bool {
    // It may be that of an enum.
    let is_label = error.code == sql_error::code::INVALID_TEXT_REPRESENTATION;
    matches!(
        error.code,
        sql_error::code::UNDEFINED_TABLE
            | sql_error::code::UNDEFINED_OBJECT
            | sql_error::code::INVALID_SCHEMA_NAME
            | sql_error::code::UNDEFINED_COLUMN
            | sql_error::code::INSUFFICIENT_PRIVILEGE
    ) || is_label
}

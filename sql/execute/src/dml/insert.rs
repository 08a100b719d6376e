//! INSERT.

use std::sync::Arc;

use clock::TimeSlice;
use sql_bind::tree::{Expr, Rel, Traits};
use sql_bind::{Binder, Clause, Query, Written, is_bare, normalize};
use sql_catalog::{Command, Privileges, Table};
use sql_context::Row;
use sql_context::memory::Hold;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_plan::QueryPlan;
use sql_types::{Datum, row_bytes};
use sqlparser::ast::{self, SetExpr, TableObject};

use super::batching::{fetch_row_by_row, interfere, is_row_error};
use super::bulk_load::BulkLoad;
use super::clauses::{Changed, Part, Returning, Target, TargetColumn, is_default, target_column, written};
use super::pending::Pending;
use super::policies::select_if;
use super::row_change::BATCH_ROWS;
use super::rules::{Rules, default_of, refuse_generated};
use super::upsert::OnConflict;
use super::writer::Writer;
use crate::codec::row_key;
use crate::executor::{Projection, execute, has_effects};
use crate::{RowStream, Running};

/// Whether so many rows, of so many bytes, are as many as are written at a time by a large statement: enough to be
/// [put on condition](txn::Transaction::insert), and for a COPY to be worth new indexes.
pub(crate) fn are_many(rows: usize, bytes: usize) -> bool {
    rows >= 16 * BATCH_ROWS || bytes >= 4 << 20
}

/// A planned INSERT.
pub struct InsertPlan {
    /// The table that gets the rows.
    pub table: Arc<Table>,
    /// Gives the values that the statement names.
    pub source: Arc<QueryPlan>,
    new_rows: NewRows,
    conflict: Option<OnConflict>,
    /// See [`super::batching`].
    pub(super) is_row_by_row: bool,
    /// What is returned of each row.
    pub returning: Option<Returning>,
}

/// Makes the rows of a table from the values of some of its columns.
pub struct NewRows {
    /// Adds the defaults; none where all columns are given, in their order.
    projection: Option<Projection>,
    /// What each row must satisfy.
    pub rules: Rules,
}

impl NewRows {
    /// For values of the columns at these positions.
    pub fn bind(table: &Arc<Table>, given: &[usize], context: FunctionContext<'_>) -> Result<Self, SqlError> {
        let rules = Rules::for_command(table, Command::Insert, given, context)?;
        if given.iter().copied().eq(0..table.columns.len()) {
            return Ok(NewRows { projection: None, rules });
        }
        let mut binder = Binder::new(context, "", &[]);
        binder.add_table(table)?;
        let value = |(position, column)| {
            if given.contains(&position) {
                Ok(binder.column(position))
            } else {
                default_of(column, context.catalog, context.session)
            }
        };
        let values = table.columns.iter().enumerate().map(value).collect::<Result<_, _>>()?;
        Ok(NewRows { projection: Some(Projection::new(given.to_vec(), values, &binder.columns)), rules })
    }

    /// Whole rows of the values that were given. Sequences are drawn from for the defaults.
    pub async fn complete(&self, running: &Running, given: Vec<Row>) -> Result<Vec<Row>, SqlError> {
        match &self.projection {
            Some(projection) => projection.apply(running, given).await,
            None => Ok(given),
        }
    }

    /// The same, ready to be written. Stops at a row that is rejected, whose error is due after those are written.
    pub(super) async fn admitted(
        &self,
        running: &Running,
        given: Vec<Row>,
    ) -> Result<(Vec<Row>, Option<SqlError>), SqlError> {
        let (mut admitted, mut slice) = (Vec::with_capacity(given.len()), TimeSlice::begin());
        for mut row in self.complete(running, given).await? {
            match self.rules.admit(running, None, &mut row).await {
                Err(error) if is_row_error(&error) => return Ok((admitted, Some(error))),
                is_wanted => admitted.extend(is_wanted?.then_some(row)),
            }
            slice.give_way().await;
        }
        Ok((admitted, None))
    }

    pub(super) fn has_order_sensitive_defaults(&self) -> bool {
        self.projection.as_ref().is_some_and(|defaults| has_effects(defaults.plan()))
    }

    /// Whether the rows of this source must be written one at a time.
    pub(super) fn go_row_by_row(&self, source: &QueryPlan) -> bool {
        self.rules.go_row_by_row()
            || self.projection.as_ref().is_some_and(|defaults| interfere(defaults.plan(), source))
    }

    /// How many rows are made at a time.
    pub(crate) fn batch_rows(&self) -> usize {
        if self.rules.go_row_by_row() { 1 } else { BATCH_ROWS }
    }
}

/// The rows that a statement gives: values for the columns at these positions.
#[derive(Default)]
pub(super) struct Given {
    rel: Rel,
    pub values: Vec<Expr>,
    pub positions: Vec<usize>,
    /// The positions of the other target columns, which are DEFAULT in all rows.
    defaulted: Vec<usize>,
}

impl InsertPlan {
    /// Binds and plans an INSERT.
    pub fn bind(insert: &ast::Insert, binder: &mut Binder<'_>) -> Result<InsertPlan, SqlError> {
        let TableObject::TableName(name) = &insert.table else {
            return Err(SqlError::unsupported(format!("INSERT INTO {}", insert.table)));
        };
        let written = written(name, Command::Insert, insert.on.is_some(), binder)?;
        let table = written.table().clone();
        let given = match insert.source.as_deref() {
            None => Given::default(),
            Some(query) if let (SetExpr::Values(values), None, true) = (&*query.body, &query.with, is_bare(query)) => {
                let clause = if values.rows.len() == 1 { Clause::Sets("VALUES") } else { Clause::Row("VALUES") };
                let values = binder.without_stars(values)?;
                binder.nested(|binder| from_values(&insert.columns, &written, &values, clause, binder))?
            }
            Some(query) => from_query(insert, &written, query, binder)?,
        };
        given.refuse_generated(&table, binder.annotations.overrides_system_value(&insert.insert_token))?;
        let targets = given.targets();
        let Given { rel, values, positions, .. } = given;
        let alias = insert.table_alias.as_ref().map(|alias| normalize(&alias.alias));
        written.writer().require_on_columns(&table, &targets, Privileges::INSERT)?;
        let (mut returning, mut conflict, mut reads) = (None, None, false);
        if insert.returning.is_some() || insert.on.is_some() {
            let target = Target::named(&written, alias.as_deref(), binder)?;
            returning = Returning::bind(insert.returning.as_deref(), &target.row, binder)?;
            if let Some(returning) = &returning {
                reads = target.require_reading(&returning.used)?;
            }
            conflict = match &insert.on {
                None => None,
                Some(_) if table.is_plain_view() => {
                    return Err(SqlError::unsupported("ON CONFLICT with an INSTEAD OF trigger"));
                }
                Some(ast::OnInsert::OnConflict(conflict)) => {
                    Some(OnConflict::bind(conflict, binder.annotations.inference(insert), &target, binder)?)
                }
                Some(_) => return Err(SqlError::unsupported("ON DUPLICATE KEY UPDATE")),
            };
        }
        let seen_by = select_if(reads || conflict.as_ref().is_some_and(|conflict| conflict.reads));
        let mut new_rows = NewRows::bind(&table, &positions, binder.context)?;
        new_rows.rules.bind_row_checks(&written, Command::Insert, seen_by, binder)?;
        new_rows.rules.assigned = targets;

        let mut source = QueryPlan::new(rel, values, binder.columns.clone());
        let is_row_by_row = source.traits.has(Traits::SEES_WRITES)
            || new_rows.go_row_by_row(&source)
            || conflict.as_ref().is_some_and(OnConflict::is_order_sensitive)
            || returning.as_ref().is_some_and(Returning::is_order_sensitive);
        if is_row_by_row {
            fetch_row_by_row(&mut source);
        }
        Ok(InsertPlan { table, source, new_rows, conflict, is_row_by_row, returning })
    }

    pub(super) fn has_triggers(&self) -> bool {
        self.all_rules().any(|rules| rules.triggers.is_some())
    }

    /// The rules for inserted rows, and for those that ON CONFLICT updates.
    fn all_rules(&self) -> impl DoubleEndedIterator<Item = &Rules> + Send {
        std::iter::once(&self.new_rows.rules).chain(self.conflict.as_ref().and_then(OnConflict::rules_of_update))
    }

    /// The INSERT that fills the first columns of a table with what a query gives, which is of their types.
    pub fn of_query(table: Arc<Table>, source: Arc<QueryPlan>, context: FunctionContext<'_>) -> Result<Self, SqlError> {
        let new_rows = NewRows::bind(&table, &table.visible_positions[..source.outputs.len()], context)?;
        Ok(InsertPlan { table, source, new_rows, conflict: None, is_row_by_row: false, returning: None })
    }

    pub(super) async fn execute(&self, running: &Running, pending: &mut Pending) -> Result<Changed, SqlError> {
        let (mut changed, mut slice) = (Changed::nothing(running), TimeSlice::begin());
        let rules = &self.new_rows.rules;
        for rules in self.all_rules() {
            rules.begin(running, pending).await?;
        }
        let (mut stream, mut load) = (execute(&self.source, running).await?, None);
        while let Some(mut given) = stream.next().await? {
            if running.may_load && changed.rows == 0 && self.conflict.is_none() {
                load = Box::pin(BulkLoad::for_query(&self.table, running, &given)).await?;
            }
            let batch_rows = if self.is_row_by_row { 1 } else { BATCH_ROWS };
            let gathers = changed.rows > 0
                && !self.is_row_by_row
                && load.is_none()
                && self.conflict.is_none()
                && running.routines.is_none();
            let _held = if gathers { Some(Box::pin(gather(running, &mut stream, &mut given)).await?) } else { None };
            for given in given.chunks_mut(if gathers { usize::MAX } else { batch_rows }) {
                let (mut rows, rejection) =
                    self.new_rows.admitted(running, given.iter_mut().map(std::mem::take).collect()).await?;
                match &self.conflict {
                    // Its triggers have taken them.
                    None if self.table.is_plain_view() => {}
                    None => {
                        // Only another part of the statement can come upon these rows.
                        for row in rows.iter().filter(|_| !running.steps.is_empty()) {
                            pending.touch(&row_key(&self.table, row)?)?;
                        }
                        let mut writer = Writer::new(running, rules, pending);
                        match &mut load {
                            Some(load) => Box::pin(writer.load(load, &rows)).await?,
                            None => writer.insert(&rows).await?,
                        }
                    }
                    Some(conflict) => rows = Box::pin(conflict.upsert_all(running, rules, rows, pending)).await?,
                }
                changed.rows += rows.len() as u64;
                changed.give(running, self.returning.as_ref(), rows, pending).await?;
                rejection.map_or(Ok(()), Err)?;
                slice.give_way().await;
            }
        }
        if let Some(load) = &mut load {
            Box::pin(load.flush(running, rules)).await?;
        }
        for rules in self.all_rules().rev() {
            rules.end(running, pending).await?;
        }
        Ok(changed)
    }
}

/// Adds the next rows until they [are many](are_many), or there is no room for more. Answers what they take.
async fn gather(running: &Running, stream: &mut RowStream, rows: &mut Vec<Row>) -> Result<Hold, SqlError> {
    let bytes_of = |rows: &[Row]| rows.iter().map(|row| row_bytes(row)).sum::<usize>();
    let (mut held, mut bytes) = (running.memory.nothing(), bytes_of(rows));
    while held.resize(bytes).is_ok() && !are_many(rows.len(), bytes) {
        let Some(mut more) = stream.next().await? else {
            *stream = RowStream::empty();
            break;
        };
        bytes += bytes_of(&more);
        rows.append(&mut more);
    }
    Ok(held)
}

/// The columns that rows of so many values are for. One may be named several times, if each time in part.
fn targets<'s>(
    names: &'s [ast::ObjectName],
    written: &Written,
    width: usize,
) -> Result<Vec<TargetColumn<'s>>, SqlError> {
    let (table, mut targets) = (written.table(), Vec::<TargetColumn<'s>>::new());
    let unnamed = written.named().visible_positions.iter().take(if names.is_empty() { width } else { 0 });
    let unnamed = unnamed.map(|position| Ok((written.position(*position, Privileges::INSERT)?, Part::Whole)));
    for target in names.iter().map(|name| target_column(written, name, Privileges::INSERT)).chain(unnamed) {
        let (position, part) = target?;
        let earlier = targets.iter().find(|(earlier, _)| *earlier == position);
        if earlier.is_some_and(|(_, earlier)| earlier.is_whole() || part.is_whole()) {
            let message = format!("column \"{}\" specified more than once", table.columns[position].name);
            return Err(SqlError::new(code::DUPLICATE_COLUMN, message));
        }
        targets.push((position, part));
    }
    match width.cmp(&targets.len()) {
        std::cmp::Ordering::Greater => Err(SqlError::syntax("INSERT has more expressions than target columns")),
        std::cmp::Ordering::Less => Err(SqlError::syntax("INSERT has more target columns than expressions")),
        std::cmp::Ordering::Equal => Ok(targets),
    }
}

impl Given {
    /// The positions of all target columns. Each needs the INSERT privilege.
    pub fn targets(&self) -> Vec<usize> {
        [&self.positions[..], &self.defaulted].concat()
    }

    pub fn refuse_generated(&self, table: &Table, is_overriding: bool) -> Result<(), SqlError> {
        self.positions.iter().try_for_each(|position| refuse_generated(&table.columns[*position], is_overriding))
    }

    /// Takes the value for a target. Those for parts of one column make one array or row, which begins as NULL.
    fn push(
        &mut self,
        (position, part): TargetColumn<'_>,
        value: Expr,
        table: &Table,
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        let column = &table.columns[position];
        let value = if part.is_whole() {
            binder.assign(value, column)?
        } else {
            let earlier = self.positions.iter().position(|earlier| *earlier == position);
            let before = earlier.map(|at| (self.positions.remove(at), self.values.remove(at)).1);
            let before = before.unwrap_or(Expr::constant(Datum::Null, column.full_type()));
            part.assign(before, value, column, binder)?
        };
        self.values.push(value);
        self.positions.push(position);
        Ok(())
    }
}

fn from_query(
    insert: &ast::Insert,
    written: &Written,
    query: &ast::Query,
    binder: &mut Binder<'_>,
) -> Result<Given, SqlError> {
    let Query { rel, outputs } = binder.query(query)?;
    let mut given = Given { rel, ..Given::default() };
    for (target, output) in targets(&insert.columns, written, outputs.len())?.into_iter().zip(outputs) {
        given.push(target, output.expr, written.table(), binder)?;
    }
    Ok(given)
}

/// Each value takes the type of its column by itself. A column that is DEFAULT in all rows is not given.
pub(super) fn from_values(
    names: &[ast::ObjectName],
    written: &Written,
    values: &ast::Values,
    clause: Clause,
    binder: &mut Binder<'_>,
) -> Result<Given, SqlError> {
    let (table, width) = (written.table(), values.rows.first().map_or(0, |row| row.len()));
    if values.rows.iter().any(|row| row.len() != width) {
        return Err(SqlError::syntax("VALUES lists must all be the same length"));
    }
    let is_given = |(place, (_, part)): &(usize, TargetColumn<'_>)| {
        !part.is_whole() || !values.rows.iter().all(|row| is_default(&row[*place]))
    };
    let (targets, defaulted): (Vec<_>, Vec<_>) =
        targets(names, written, width)?.into_iter().enumerate().partition(is_given);
    let defaulted = defaulted.into_iter().map(|(_, (position, _))| position).collect();
    let (mut rows, mut given) = (Vec::with_capacity(values.rows.len()), Given::default());
    for row in &values.rows {
        given.positions.clear();
        binder.in_clause(clause, |binder| {
            targets.iter().try_for_each(|&(place, target @ (position, part))| {
                let value = match is_default(&row[place]) && part.is_whole() {
                    true => default_of(&table.columns[position], binder.context.catalog, binder.context.session)?,
                    false => part.bind(&row[place], binder)?,
                };
                given.push(target, value, table, binder)
            })
        })?;
        rows.push(std::mem::take(&mut given.values));
    }
    let (rel, values) = if rows.len() == 1 { (binder.take_set_functions(), rows.remove(0)) } else { binder.rows(rows) };
    Ok(Given { rel, values, positions: given.positions, defaulted })
}

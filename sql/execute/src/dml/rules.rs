//! What a table demands of its rows: NOT NULL, CHECK, generated columns and defaults; bound once per plan.

use std::sync::Arc;

use sql_bind::tree::{Effect, EvalContext, Expr, Node, Op, Traits};
use sql_bind::{Binder, Clause, Written};
use sql_catalog::{Catalog, CheckDescriptor, ColumnDescriptor, Command, Identity, Table};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sql_types::{Datum, PgType};

use super::error_detail::with_failing_row;
use super::pending::Pending;
use super::policies::RowCheck;
use super::triggers::Triggers;
use crate::Running;
use crate::codec::is_indexed;
use crate::executor::Projection;

/// What a table computes of each row, and what it demands of it.
#[derive(Debug)]
pub struct Rules {
    /// Whose they are.
    pub table: Arc<Table>,
    /// By position.
    generated: Vec<(usize, Expr)>,
    predicates: Vec<(usize, Expr)>,
    index_expressions: Vec<(usize, Expr)>,
    checks: Vec<(String, Expr)>,
    /// Those that call routines.
    waiting_checks: Vec<(String, Projection)>,
    /// Those of the statement that they are for; none if it has none.
    pub(crate) triggers: Option<Triggers>,
    policies: Option<RowCheck>,
    /// Of the views that the rows are written through.
    check_options: Vec<RowCheck>,
    /// The positions of the columns that the statement names as targets.
    pub(super) assigned: Vec<usize>,
}

impl Rules {
    /// Binds the expressions of a table's generated columns, indexes and CHECK constraints.
    pub fn bind(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Rules, SqlError> {
        Self::with_checks(table, context, |_| true)
    }

    /// The same with the triggers that fire for a command. `assigned` are the positions of the columns that it sets.
    pub(super) fn for_command(
        table: &Arc<Table>,
        command: Command,
        assigned: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<Rules, SqlError> {
        let mut rules = Rules { assigned: assigned.to_vec(), ..Self::bind(table, context)? };
        rules.bind_triggers(command, assigned, context)?;
        Ok(rules)
    }

    /// Chooses the triggers for a command that sets these columns.
    pub(super) fn bind_triggers(
        &mut self,
        command: Command,
        assigned: &[usize],
        context: FunctionContext<'_>,
    ) -> Result<(), SqlError> {
        // UPDATE OF counts a generated column whose inputs are set. A BEFORE trigger may set any of them.
        let mut row_triggers = self.table.triggers.iter().filter(|trigger| trigger.is_for_each_row);
        let may_set_all = row_triggers.any(|trigger| trigger.is_before && trigger.events.contains(&Command::Update));
        let recomputed =
            self.generated.iter().filter(|(_, value)| may_set_all || value.uses(|id| assigned.contains(&id)));
        let updated = Vec::from_iter(recomputed.map(|(position, _)| position).chain(assigned).copied());

        self.triggers =
            Some(Triggers::bind(&self.table, command, &updated, context)?).filter(|triggers| !triggers.is_empty());
        Ok(())
    }

    /// Whether the statement sets the column in this position, or an input of it if it is generated.
    pub(super) fn changes(&self, position: usize) -> bool {
        let is_assigned = |position: usize| self.assigned.contains(&position);
        is_assigned(position) || self.generated.iter().any(|(own, value)| *own == position && value.uses(is_assigned))
    }

    /// Adds what policies and views demand of the rows that a command writes, which must be there for the commands `seen_by`.
    pub(super) fn bind_row_checks(
        &mut self,
        written: &Written,
        command: Command,
        seen_by: &[Command],
        binder: &mut Binder<'_>,
    ) -> Result<(), SqlError> {
        self.policies = RowCheck::of_policies(written, Some(command), seen_by, binder)?;
        RowCheck::of_views(written, binder).map(|checks| self.check_options = checks)
    }

    /// The same as [`Rules::bind`] without the checks that older rows may break.
    pub fn of_valid(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Rules, SqlError> {
        Self::with_checks(table, context, |check| !check.not_valid)
    }

    fn with_checks(
        table: &Arc<Table>,
        context: FunctionContext<'_>,
        is_wanted: impl Fn(&CheckDescriptor) -> bool,
    ) -> Result<Rules, SqlError> {
        let mut rules = Rules {
            table: table.clone(),
            generated: Vec::new(),
            predicates: Vec::new(),
            index_expressions: Vec::new(),
            checks: Vec::new(),
            waiting_checks: Vec::new(),
            triggers: None,
            policies: None,
            check_options: Vec::new(),
            assigned: Vec::new(),
        };
        if table.checks.is_empty() && table.columns.iter().all(|column| column.generated.is_none()) {
            return Ok(rules);
        }
        let session = &*context.session.in_default_style();
        let mut binder = Binder::new(FunctionContext { session, ..context }, "", &[]).for_stored_text();
        let Node::Scan(scan) = binder.add_table(table)?.node else { unreachable!("a table is scanned") };
        let mut virtual_columns = Vec::new();
        for (position, column) in table.columns.iter().enumerate() {
            match (scan.virtual_column(column.id), &column.generated) {
                (Some(value), _) => virtual_columns.push((position, value.clone())),
                (_, Some(text)) => {
                    rules.generated.push((position, binder.bind_assigned(&parse_expression(text)?, column)?))
                }
                _ => {}
            }
        }
        let is_predicate = |at: usize| table.indexes.iter().any(|index| index.predicate == Some(table.columns[at].id));
        (rules.predicates, rules.index_expressions) =
            virtual_columns.into_iter().partition(|(at, _)| is_predicate(*at));
        let mut checks = Vec::from_iter(table.checks.iter().filter(|check| is_wanted(check)));
        checks.sort_by(|one, other| one.name.cmp(&other.name));
        for check in checks {
            let expr = parse_expression(&check.expression)?;
            let condition =
                binder.in_clause(Clause::Plain("check constraint"), |binder| binder.condition(&expr, "CHECK"))?;
            let calls_session =
                std::mem::take(&mut binder.calls_routines) | std::mem::take(&mut binder.changes_settings);
            let mut measures = false;
            condition.walk(&mut |part| measures |= matches!(part.op, Op::Effect(Effect::Size(_))));
            if (calls_session || measures) && binder.params.is_empty() {
                let columns = (0..table.columns.len()).collect();
                rules
                    .waiting_checks
                    .push((check.name.clone(), Projection::new(columns, vec![condition], &binder.columns)));
                continue;
            }
            if condition.traits.has(Traits::WAITS) || !binder.params.is_empty() {
                return Err(SqlError::unsupported("a parameter, a sequence or a sleep in a check constraint"));
            }
            rules.checks.push((check.name.clone(), condition));
        }
        Ok(rules)
    }

    /// Whether each row is to be written before the next is begun, because a routine that is called for that one may read it.
    pub(crate) fn go_row_by_row(&self) -> bool {
        self.table.names_routines
            || self.triggers.as_ref().is_some_and(Triggers::run_between_rows)
            || self.policies.iter().chain(&self.check_options).any(RowCheck::is_order_sensitive)
    }

    /// The statement that they are for begins.
    pub(crate) async fn begin(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        match &self.triggers {
            Some(triggers) => Box::pin(triggers.begin(running, pending)).await,
            None => Ok(()),
        }
    }

    /// The statement has written its last row.
    pub(crate) async fn end(&self, running: &Running, pending: &mut Pending) -> Result<(), SqlError> {
        match &self.triggers {
            Some(triggers) => Box::pin(triggers.end(running, pending)).await,
            None => Ok(()),
        }
    }

    /// Makes a new row, which may replace an old one, ready to be written: fires triggers, computes what is generated, and verifies it.
    /// Answers whether it is to be written.
    ///
    /// # Errors
    /// As [`Rules::verify`]; 42501; 44000; what computing meets.
    pub async fn admit(&self, running: &Running, old: Option<&[Datum]>, row: &mut [Datum]) -> Result<bool, SqlError> {
        if let Some(triggers) = &self.triggers {
            self.generated.iter().for_each(|(position, _)| row[*position] = Datum::Null);
            if !Box::pin(triggers.before_row(running, old, Some(row))).await? {
                return Ok(false);
            }
        }
        let context = running.functions();
        compute(&self.generated, row, FunctionContext { session: &context.session.in_default_style(), ..context })?;
        super::blanks::drop_if_gated(running, &self.table, row);
        if let Some(policies) = &self.policies {
            Box::pin(policies.verify(running, row)).await?;
        }
        self.verify(running, row).await?;
        if self.table.is_plain_view() {
            // Its INSTEAD OF triggers have written the row.
            self.verify_check_options(running, row).await?;
        }
        self.compute_virtual(row, context).map(|()| true)
    }

    /// Fails with 44000 if a row that has been written is not visible through a view WITH CHECK OPTION.
    pub(super) async fn verify_check_options(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        for check in &self.check_options {
            if let Some(error) = Box::pin(check.violation(running, row)).await? {
                return Err(with_failing_row(error, &self.table, row, &self.assigned, running.functions()));
            }
        }
        Ok(())
    }

    /// Gives a stored row the values that its entries in indexes were made of. An expression is left NULL where no index that
    /// has it covers the row: a predicate may be there to keep it from rows for which it fails.
    pub fn compute_virtual(&self, row: &mut [Datum], context: FunctionContext<'_>) -> Result<(), SqlError> {
        let context = FunctionContext { session: &context.session.in_default_style(), ..context };
        compute(&self.predicates, row, context)?;
        for (position, value) in &self.index_expressions {
            let (table, id) = (&self.table, self.table.columns[*position].id);
            let mut having = table.indexes.iter().filter(|index| index.column_ids().any(|own| own == id));
            row[*position] = match having.any(|index| is_indexed(table, index, row)) {
                true => value.eval(&EvalContext { row, ..EvalContext::new(context) })?,
                false => Datum::Null,
            };
        }
        Ok(())
    }

    /// Verifies a row.
    ///
    /// # Errors
    /// 23502, 23514.
    pub async fn verify(&self, running: &Running, row: &[Datum]) -> Result<(), SqlError> {
        self.verify_without_routines(row, running.with_current_settings().functions())?;

        for (name, check) in &self.waiting_checks {
            if Box::pin(check.apply(running, vec![row.to_vec()])).await?[0] == [Datum::Bool(false)] {
                return Err(self.check_violation(name, row, running.functions()));
            }
        }
        Ok(())
    }

    /// The same without the checks that call routines, which need not give twice what they gave once.
    pub(crate) fn verify_without_routines(&self, row: &[Datum], context: FunctionContext<'_>) -> Result<(), SqlError> {
        let (table, context) = (&self.table, &EvalContext { row, ..EvalContext::new(context) });
        for (column, value) in table.columns.iter().zip(context.row) {
            if value.is_null() && !column.nullable {
                let error = SqlError::new(
                    code::NOT_NULL_VIOLATION,
                    format!(
                        "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                        column.name, table.name
                    ),
                )
                .column(&column.name);
                return Err(with_failing_row(error, table, row, &self.assigned, context.functions));
            }
        }
        for (name, check) in &self.checks {
            // A check that is NULL holds.
            if *check.eval_ref(context)? == Datum::Bool(false) {
                return Err(self.check_violation(name, row, context.functions));
            }
        }
        Ok(())
    }

    fn check_violation(&self, name: &str, row: &[Datum], context: FunctionContext<'_>) -> SqlError {
        let message = format!("new row for relation \"{}\" violates check constraint \"{name}\"", self.table.name);
        let error = SqlError::new(code::CHECK_VIOLATION, message).constraint(name);
        with_failing_row(error, &self.table, row, &self.assigned, context)
    }
}

fn compute(columns: &[(usize, Expr)], row: &mut [Datum], context: FunctionContext<'_>) -> Result<(), SqlError> {
    for (position, value) in columns {
        row[*position] = value.eval(&EvalContext { row, ..EvalContext::new(context) })?;
    }
    Ok(())
}

/// The expression a column has when none is given.
pub fn default_of(
    column: &ColumnDescriptor,
    catalog: &Arc<Catalog>,
    session: &Arc<SessionView>,
) -> Result<Expr, SqlError> {
    let session = &*session.in_default_style();
    let binder = |text| Binder::new(FunctionContext { catalog, session }, text, &[]).for_stored_text();
    match (column.identity.and(column.sequence_id), &column.default) {
        _ if column.generated.is_some() => Ok(Expr::constant(Datum::Null, column.full_type())),
        _ if column.is_row_id() => binder("").call("unique_rowid", Vec::new()),
        (Some(sequence), _) => {
            let sequence = Expr::constant(Datum::Oid(sequence), PgType::Regclass);
            binder("").assign(Expr::new(Op::Effect(Effect::NextIdentity), vec![sequence], PgType::Int8), column)
        }
        (None, Some(text)) => binder(text).for_stored_text().bind_assigned(&parse_expression(text)?, column),
        (None, None) => binder("").default_of_type(column),
    }
}

/// Refuses a value that an INSERT gives to a column which only the system fills, unless it says OVERRIDING SYSTEM VALUE and may.
pub fn refuse_generated(column: &ColumnDescriptor, is_overriding: bool) -> Result<(), SqlError> {
    let Some(why) = why_generated(column).filter(|_| !is_overriding || column.generated.is_some()) else {
        return Ok(());
    };
    let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
    let error = SqlError::new(code::GENERATED_ALWAYS, message).detail(why);
    Err(if column.generated.is_some() { error } else { error.hint("Use OVERRIDING SYSTEM VALUE to override.") })
}

/// Likewise of an UPDATE, which nothing can override.
pub fn refuse_generated_update(column: &ColumnDescriptor) -> Result<(), SqlError> {
    let Some(why) = why_generated(column) else { return Ok(()) };
    let message = format!("column \"{}\" can only be updated to DEFAULT", column.name);
    Err(SqlError::new(code::GENERATED_ALWAYS, message).detail(why))
}

fn why_generated(column: &ColumnDescriptor) -> Option<String> {
    let what = match (&column.generated, column.identity) {
        (Some(_), _) => "a generated column",
        (_, Some(Identity::Always)) => "an identity column defined as GENERATED ALWAYS",
        _ => return None,
    };
    Some(format!("Column \"{}\" is {what}.", column.name))
}

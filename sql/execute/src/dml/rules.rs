//! Applies a table's rules to a row: BEFORE triggers, generated columns, policies, NOT NULL and CHECK.

use std::sync::Arc;

use sql_bind::dml::BoundRules;
use sql_bind::tree::{EvalContext, Expr};
use sql_catalog::Table;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::Datum;

use super::error_detail::with_failing_row;
use super::pending::Pending;
use super::policies::RowCheck;
use super::triggers::Triggers;
use crate::Running;
use crate::codec::is_indexed;
use crate::executor::Projection;

/// The executable form of [`BoundRules`].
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
    /// The rules of the indexes and constraints that a job is adding or dropping.
    pub(super) shadow: Option<Box<Rules>>,
    policies: Option<RowCheck>,
    /// Of the views that the rows are written through.
    check_options: Vec<RowCheck>,
    /// The positions of the columns that the statement names as targets.
    pub(super) assigned: Vec<usize>,
    is_order_sensitive: bool,
}

impl Rules {
    /// Binds the expressions of a table's generated columns, indexes and CHECK constraints.
    pub fn bind(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Rules, SqlError> {
        BoundRules::bind(table, context, |_| true).map(Self::new)
    }

    /// Like [`Rules::bind`], without the NOT VALID checks.
    pub fn of_valid(table: &Arc<Table>, context: FunctionContext<'_>) -> Result<Rules, SqlError> {
        BoundRules::bind(table, context, |check| !check.not_valid).map(Self::new)
    }

    pub(super) fn new(bound: BoundRules) -> Rules {
        Rules {
            is_order_sensitive: bound.is_order_sensitive(),
            table: bound.table,
            generated: bound.generated,
            predicates: bound.predicates,
            index_expressions: bound.index_expressions,
            checks: bound.checks,
            waiting_checks: bound.waiting_checks.into_iter().map(|(name, check)| (name, check.into())).collect(),
            triggers: bound.triggers.map(Triggers::new),
            shadow: bound.shadow.map(|shadow| Box::new(Rules::new(*shadow))),
            policies: bound.policies.map(RowCheck::new),
            check_options: bound.check_options.into_iter().map(RowCheck::new).collect(),
            assigned: bound.assigned,
        }
    }

    /// Whether the statement sets the column in this position, or an input of it if it is generated.
    pub(super) fn changes(&self, position: usize) -> bool {
        let is_assigned = |position: usize| self.assigned.contains(&position);
        is_assigned(position) || self.generated.iter().any(|(own, value)| *own == position && value.uses(is_assigned))
    }

    /// See [`BoundRules::is_order_sensitive`].
    pub(crate) fn go_row_by_row(&self) -> bool {
        self.is_order_sensitive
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

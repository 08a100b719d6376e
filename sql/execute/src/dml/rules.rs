//! What a table demands of its rows: NOT NULL, CHECK, and defaults; bound once per plan.

use std::sync::Arc;

use sql_bind::tree::{Effect, EvalContext, Expr, Op, Traits};
use sql_bind::{Binder, Clause};
use sql_catalog::{Catalog, ColumnDescriptor, Identity, Table};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_parser::parse_expression;
use sql_types::{Datum, PgType, to_text};

/// A table's checks.
#[derive(Debug)]
pub struct Rules {
    checks: Vec<(String, Expr)>,
}

impl Rules {
    /// Binds the table's CHECK constraints.
    pub fn bind(table: &Arc<Table>, catalog: &Arc<Catalog>, session: &Arc<SessionView>) -> Result<Rules, SqlError> {
        let mut checks = Vec::with_capacity(table.checks.len());
        for check in &table.checks {
            let (expr, mut binder) = (
                parse_expression(&check.expression)?,
                Binder::new(FunctionContext { catalog, session }, &check.expression, &[]),
            );
            binder.add_table(table, &table.name)?;
            let condition =
                binder.in_clause(Clause::Plain("check constraint"), |binder| binder.condition(&expr, "CHECK"))?;
            if condition.traits.has(Traits::WAITS) || !binder.params.is_empty() {
                return Err(SqlError::unsupported("a parameter, a sequence or a sleep in a check constraint"));
            }
            checks.push((check.name.clone(), condition));
        }
        Ok(Rules { checks })
    }

    /// Verifies a row.
    ///
    /// # Errors
    /// 23502, 23514.
    pub fn verify(&self, table: &Table, context: &EvalContext<'_>) -> Result<(), SqlError> {
        for (column, value) in table.columns.iter().zip(context.row) {
            if value.is_null() && !column.nullable {
                return Err(SqlError::new(
                    code::NOT_NULL_VIOLATION,
                    format!(
                        "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                        column.name, table.name
                    ),
                )
                .detail(failing_row(table, context))
                .table_in(table.schema_id, &table.name)
                .column(&column.name));
            }
        }
        for (name, check) in &self.checks {
            // A check that is NULL holds.
            if *check.eval_ref(context)? == Datum::Bool(false) {
                return Err(SqlError::new(
                    code::CHECK_VIOLATION,
                    format!("new row for relation \"{}\" violates check constraint \"{name}\"", table.name),
                )
                .detail(failing_row(table, context))
                .table_in(table.schema_id, &table.name)
                .constraint(name));
            }
        }
        Ok(())
    }
}

fn failing_row(table: &Table, context: &EvalContext<'_>) -> String {
    let values: Vec<String> = table
        .visible_positions
        .iter()
        .map(|position| {
            let column = &table.columns[*position];
            match &context.row[*position] {
                Datum::Null => "null".to_owned(),
                value => shown(to_text(value, column.ty, column.typmod, &context.functions.session.types)),
            }
        })
        .collect();
    format!("Failing row contains ({}).", values.join(", "))
}

/// As much of a value as an error shows: PostgreSQL's 64 bytes.
fn shown(mut value: String) -> String {
    const MAX_SHOWN_BYTES: usize = 64;
    if value.len() > MAX_SHOWN_BYTES {
        value.truncate(value.floor_char_boundary(MAX_SHOWN_BYTES));
        value.push_str("...");
    }
    value
}

/// The expression a column has when none is given.
pub fn default_of(
    column: &ColumnDescriptor,
    catalog: &Arc<Catalog>,
    session: &Arc<SessionView>,
) -> Result<Expr, SqlError> {
    let binder = |text| Binder::new(FunctionContext { catalog, session }, text, &[]);
    match (column.identity.and(column.sequence_id), &column.default) {
        _ if column.hidden => binder("").call("unique_rowid", Vec::new()),
        (Some(sequence), _) => {
            let sequence = Expr::constant(Datum::Oid(sequence), PgType::Regclass);
            binder("").assign(Expr::new(Op::Effect(Effect::NextVal), vec![sequence], PgType::Int8), column)
        }
        (None, Some(text)) => binder(text).bind_assigned(&parse_expression(text)?, column),
        (None, None) => binder("").default_of_type(column),
    }
}

/// Refuses a value given to a column that only the system fills.
pub fn refuse_generated(column: &ColumnDescriptor) -> Result<(), SqlError> {
    if column.identity == Some(Identity::Always) {
        return Err(SqlError::new(
            code::GENERATED_ALWAYS,
            format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name),
        )
        .detail(format!("Column \"{}\" is an identity column defined as GENERATED ALWAYS.", column.name))
        .hint("Use OVERRIDING SYSTEM VALUE to override."));
    }
    Ok(())
}

/// Likewise of an UPDATE, which nothing can override.
pub fn refuse_generated_update(column: &ColumnDescriptor) -> Result<(), SqlError> {
    match column.identity {
        Some(Identity::Always) => Err(SqlError::new(
            code::GENERATED_ALWAYS,
            format!("column \"{}\" can only be updated to DEFAULT", column.name),
        )
        .detail(format!("Column \"{}\" is an identity column defined as GENERATED ALWAYS.", column.name))),
        _ => Ok(()),
    }
}

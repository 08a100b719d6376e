//! Evaluates the row filters of publications.
//!
//! A filter uses only immutable built-in functions, so it runs no user code and its result is the same for every role. As in
//! PostgreSQL, its errors stop the publication's consumers, and not the writer.

use std::sync::Arc;

use sql_bind::Binder;
use sql_bind::tree::{EvalContext, Expr, Traits};
use sql_catalog::definition::StoredDefinition;
use sql_catalog::{Table, TablePublication};
use sql_changes::Rejection;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::Datum;

pub(super) struct RowFilter {
    /// See [`Rejection::publication`].
    publication: u32,
    /// Its column IDs are positions in the table that it was written for.
    condition: Result<Expr, SqlError>,
    /// Set if that table is an ancestor of the recorded one.
    ancestor: Option<AncestorLayout>,
}

struct AncestorLayout {
    width: usize,
    /// The position in the ancestor and in the partition of each column that the filter reads.
    positions: Vec<(usize, usize)>,
}

impl RowFilter {
    /// The filter, if any, of the publication at a position. It was written for `relation`, and tests rows of `table`.
    pub fn bind(
        position: usize,
        publication: &TablePublication<'_>,
        relation: &Arc<Table>,
        table: &Table,
        context: FunctionContext<'_>,
    ) -> Result<Option<Self>, SqlError> {
        let Some(stored) = publication.filter else { return Ok(None) };
        let condition = match bind_condition(stored, relation, context) {
            Err(error) if is_transient(&error) => return Err(error),
            condition => condition,
        };

        let mut ancestor = None;
        if relation.id != table.id {
            let mut positions = relation.positions_in(table)?;
            positions.retain(|(own, _)| condition.as_ref().is_ok_and(|condition| condition.uses(|id| id == *own)));
            ancestor = Some(AncestorLayout { width: relation.columns.len(), positions });
        }
        Ok(Some(RowFilter { publication: position as u32, condition, ancestor }))
    }

    /// `None` if the filter accepts both rows of a change.
    pub fn test(
        &self,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        context: FunctionContext<'_>,
    ) -> Result<Option<Rejection>, SqlError> {
        let rejects = |row: Option<&[Datum]>| row.map_or(Ok(false), |row| self.rejects(row, context));
        let rejection = Rejection { publication: self.publication, ..Rejection::default() };

        match rejects(old).and_then(|rejects_old| Ok((rejects_old, rejects(new)?))) {
            Ok((false, false)) => Ok(None),
            Ok((rejects_old, rejects_new)) => Ok(Some(Rejection { rejects_old, rejects_new, ..rejection })),
            Err(error) if is_transient(&error) => Err(error),
            Err(error) => Ok(Some(Rejection { error: Some(format!("{}{}", error.code, error.message)), ..rejection })),
        }
    }

    fn rejects(&self, row: &[Datum], context: FunctionContext<'_>) -> Result<bool, SqlError> {
        let converted = self.ancestor.as_ref().map(|AncestorLayout { width, positions }| {
            let mut converted = vec![Datum::Null; *width];
            positions.iter().for_each(|(to, from)| converted[*to] = row[*from].clone());
            converted
        });

        let context = EvalContext { row: converted.as_deref().unwrap_or(row), ..EvalContext::new(context) };
        Ok(self.condition.as_ref().map_err(SqlError::clone)?.eval(&context)? != Datum::Bool(true))
    }
}

fn bind_condition(
    stored: &StoredDefinition,
    table: &Arc<Table>,
    context: FunctionContext<'_>,
) -> Result<Expr, SqlError> {
    let mut binder = Binder::new(context, "", &[]).for_stored_text().without_function_checks();
    binder.add_table(table)?;

    let condition = binder.stored_condition(stored, "PUBLICATION WHERE")?;
    if binder.exprs.calls_routines || condition.traits.has(Traits::WAITS) {
        return Err(SqlError::unsupported("a row filter that calls a user-defined or volatile function"));
    }
    Ok(condition)
}

/// Whether an error is about the statement rather than the row: a cancellation, a timeout or a lack of memory. Recording it
/// would stop the consumers for good.
fn is_transient(error: &SqlError) -> bool {
    error.code.starts_with("57") || error.code.starts_with("53")
}

//! Column defaults, and the columns that accept nothing else.

use std::sync::Arc;

use sql_catalog::{Catalog, ColumnDescriptor, Identity};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{Datum, PgType};

use crate::binder::Binder;
use crate::tree::{Effect, Expr, Op};

/// Binds a column's default.
pub fn default_of(
    column: &ColumnDescriptor,
    catalog: &Arc<Catalog>,
    session: &Arc<SessionView>,
) -> Result<Expr, SqlError> {
    let session = &*session.in_default_style();
    let binder = || Binder::new(FunctionContext { catalog, session }, "", &[]).for_stored_text();
    match (column.identity.and(column.sequence_id), &column.default) {
        _ if column.generated.is_some() => Ok(Expr::constant(Datum::Null, column.full_type())),
        _ if column.is_row_id() => binder().exprs.call("unique_rowid", Vec::new()),
        (Some(sequence), _) => {
            let sequence = Expr::constant(Datum::Oid(sequence), PgType::Regclass);
            binder().exprs.assign(Expr::new(Op::Effect(Effect::NextIdentity), vec![sequence], PgType::Int8), column)
        }
        (None, Some(default)) => binder().stored_assigned(default, column),
        (None, None) => binder().default_of_type(column),
    }
}

/// Rejects inserting into a GENERATED ALWAYS column. OVERRIDING SYSTEM VALUE allows it for an identity column.
pub(super) fn refuse_generated(column: &ColumnDescriptor, is_overriding: bool) -> Result<(), SqlError> {
    let Some(why) = why_generated(column).filter(|_| !is_overriding || column.generated.is_some()) else {
        return Ok(());
    };
    let message = format!("cannot insert a non-DEFAULT value into column \"{}\"", column.name);
    let error = SqlError::new(code::GENERATED_ALWAYS, message).detail(why);
    Err(if column.generated.is_some() { error } else { error.hint("Use OVERRIDING SYSTEM VALUE to override.") })
}

/// Rejects updating a GENERATED ALWAYS column.
pub(super) fn refuse_generated_update(column: &ColumnDescriptor) -> Result<(), SqlError> {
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

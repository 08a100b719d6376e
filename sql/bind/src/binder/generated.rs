//! Expressions whose values are stored or indexed: those of generated columns, and of the virtual columns that indexes have.
//!
//! Invariant: such an expression gives the same for a row in any session and at any time. An entry of an index could not be found again
//! otherwise.

use std::sync::Arc;

use sql_catalog::Table;
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_functions::{FunctionContext, Volatility};
use sql_parser::parse_expression;
use sql_types::{BinaryOperator, PgType, TimeZone, Type, TypeSettings};
use sqlparser::ast;

use super::scope::Item;
use super::{Binder, Clause, Result, fail};
use crate::tree::{Expr, Op};

/// The functions that make text of any value, as the session's settings and the catalog have it.
const PRINTING: [&str; 12] = [
    "array_to_json",
    "array_to_string",
    "concat",
    "concat_ws",
    "format",
    "json_build_array",
    "json_build_object",
    "jsonb_build_array",
    "jsonb_build_object",
    "row_to_json",
    "to_json",
    "to_jsonb",
];

/// Two moments, in microseconds, and two zones, in seconds east, by which no literal that depends on them is read alike.
const FAR_APART: [(i64, i32); 2] = [(0, -11 * 3600), (1 << 50, 11 * 3600 + 60)];

impl Binder<'_> {
    /// What the virtual columns of a table stand for, in terms of the columns of this item.
    pub(super) fn virtual_columns(&mut self, table: &Table, item: &Item) -> Result<Arc<[(u32, Expr)]>> {
        let columns = table.columns.iter().filter(|column| column.is_virtual());
        let context = FunctionContext { session: &self.context.session.in_default_style(), ..self.context };
        let bind = |column: &sql_catalog::ColumnDescriptor| {
            let mut binder = Binder::new(context, "", &[]).for_stored_text();
            binder.applies_collations = column.applies_collations;
            binder.columns = std::mem::take(&mut self.columns);
            binder.scope().items.push(Item { name: Some(table.name.clone()), ..item.clone() });
            let bound = parse_expression(column.label()).and_then(|expr| binder.bind_resolved(&expr));
            self.columns = binder.columns;
            Ok((column.id, bound?))
        };
        columns.map(bind).collect()
    }

    /// Binds an expression over the rows of a table whose value is going to be kept: `what` it is, in the words of errors. The
    /// table's columns have the IDs of their positions.
    ///
    /// # Errors
    /// 42P17 unless it is immutable; 0A000 for a literal whose value depends on the session.
    pub fn immutable(
        context: FunctionContext<'_>,
        table: &Arc<Table>,
        expr: &ast::Expr,
        what: &'static str,
    ) -> Result<Expr> {
        let [one, other] = FAR_APART.map(|(transaction_micros, east)| {
            let types = TypeSettings {
                transaction_micros,
                timezone: TimeZone::fixed(east),
                ..context.session.types.in_default_style()
            };
            let session = Arc::new(SessionView { types, base: context.session.base.clone() });
            let mut binder = Binder::new(FunctionContext { session: &session, ..context }, "", &[]).for_stored_text();
            binder.add_table(table)?;
            let bound = binder.in_clause(Clause::Plain(what), |binder| binder.bind_resolved(expr))?;
            if !binder.routines.is_empty() {
                // It could be replaced by another at any time.
                Err(SqlError::unsupported(format!("a function that a user has made in {what}")))
            } else if binder.params.is_empty() {
                Ok(bound)
            } else {
                fail(code::UNDEFINED_PARAMETER, "there is no parameter $1")
            }
        });
        let (one, mut is_immutable) = (one?, true);
        one.walk(&mut |part| is_immutable &= !depends_on_session(part));
        if !is_immutable {
            return fail(code::INVALID_OBJECT_DEFINITION, format!("functions in {what} must be marked IMMUTABLE"));
        }
        if one != other? {
            return Err(SqlError::unsupported(format!(
                "a literal that depends on the time zone or on the moment in {what}"
            ))
            .hint("Write a time with its offset, such as '2020-01-01 00:00+00'."));
        }
        Ok(one)
    }
}

/// Whether an operation by itself may give something else for the same arguments in another session, or later.
fn depends_on_session(expr: &Expr) -> bool {
    // The names of what the catalog has may change, and dates have several styles.
    let has_unsteady_text = |ty: PgType| {
        let ty = ty.element().unwrap_or(ty);
        matches!(ty.subtype().unwrap_or(ty).category(), 'D' | 'E' | 'C' | 'P') || (ty.is_oid() && ty != PgType::Oid)
    };
    let types = || expr.args.iter().map(|arg| arg.ty.base).chain([expr.ty.base]);
    let is_textual = || types().any(|ty| ty.element().unwrap_or(ty).is_string());
    depends_on_time_zone(expr)
        || match &expr.op {
            Op::Const(_) => expr.ty.base.is_oid() && !matches!(expr.ty.base, PgType::Oid | PgType::Regconfig),
            Op::Call(function) if function.name == "||" => is_textual() && types().any(has_unsteady_text),
            Op::Call(function) => function.volatility() != Volatility::Immutable || PRINTING.contains(&function.name),
            Op::Cast(_) => is_textual() && types().any(has_unsteady_text),
            op => matches!(op, Op::Effect(_) | Op::Subquery(_) | Op::Param(_)),
        }
}

/// Whether an operation by itself may need the session's time zone.
pub(super) fn depends_on_time_zone(expr: &Expr) -> bool {
    let is_zoned = |ty: &Type| {
        let ty = ty.base.element().unwrap_or(ty.base);
        ty.subtype().unwrap_or(ty) == PgType::TimestampTz
    };
    let all = || expr.args.iter().map(|arg| &arg.ty).chain([&expr.ty]);
    all().any(is_zoned)
        && match &expr.op {
            Op::Cast(_) => !all().all(is_zoned),
            Op::Arithmetic(operator) => *operator != BinaryOperator::Subtract || is_zoned(&expr.ty),
            Op::Call(function) => {
                !(matches!(function.name, "timezone" | "greatest" | "least" | "isfinite" | "date_bin")
                    || all().any(|ty| ty.base.range().is_some())
                    || (function.name == "to_timestamp" && expr.args.len() == 1))
            }
            _ => false,
        }
}

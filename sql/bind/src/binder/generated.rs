//! Expressions whose values are stored or indexed: those of generated columns, and of the virtual columns that indexes have.
//!
//! Invariant: such an expression gives the same for a row in any session and at any time. An entry of an index could not be found again
//! otherwise.

use std::sync::Arc;

use sql_catalog::Table;
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{TimeZone, TypeSettings};
use sqlparser::ast;

use super::volatility::depends_on_session;
use super::{Binder, Clause, Result, fail};
use crate::tree::Expr;

/// Two moments, in microseconds, and two zones, in seconds east, by which no literal that depends on them is read alike.
const FAR_APART: [(i64, i32); 2] = [(0, -11 * 3600), (1 << 50, 11 * 3600 + 60)];

impl Binder<'_> {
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

//! The system column `xmax`. Rows do not store it, so only the INSERT that writes a row can report it.

use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::Binder;
use crate::errors::Result;
use crate::expressions::columns::Clause;
use crate::tree::{ColumnId, Comparison, Effect, Expr, Op, TransactionFunction};

impl Binder<'_> {
    pub(super) fn xmax(&mut self) -> Result<Expr> {
        if self.exprs.clause() != Clause::Row("RETURNING") {
            return Err(unavailable());
        }

        let column = self.scope().xmax.unwrap_or_else(|| self.new_column(PgType::Xid));
        self.scope().xmax = Some(column);
        Ok(self.column(column))
    }

    /// The column of `xmax` and its value, if the RETURNING list `outputs` uses it: 0 for an inserted row, and the
    /// transaction's ID for one that ON CONFLICT has updated. `is_updated` tells the two apart, if it is available.
    pub(crate) fn take_xmax(&mut self, outputs: &[Expr], is_updated: Option<Expr>) -> Result<Option<(ColumnId, Expr)>> {
        let Some(column) = self.scope().xmax.take() else { return Ok(None) };
        let is_updated = is_updated.ok_or_else(unavailable)?;

        // Assigning a transaction ID costs a round trip, which a comparison with zero does not need.
        let id = match outputs.iter().all(|output| only_compares_with_zero(output, column)) {
            true => Expr::constant(Datum::Oid(u32::MAX), PgType::Xid),
            false => Expr::new(Op::Effect(Effect::Transaction(TransactionFunction::Id)), Vec::new(), PgType::Xid),
        };
        let arms = vec![is_updated, id, Expr::constant(Datum::Oid(0), PgType::Xid)];
        Ok(Some((column, Expr::new(Op::Case, arms, PgType::Xid))))
    }

    /// Whether the RETURNING list has named `xmax`.
    pub(crate) fn has_xmax(&mut self) -> bool {
        self.scope().xmax.is_some()
    }
}

fn only_compares_with_zero(output: &Expr, column: ColumnId) -> bool {
    let mut other_uses = 0;
    output.for_each_column(|id| other_uses += usize::from(id == column));
    output.walk(&mut |part| {
        other_uses -= usize::from(
            matches!(part.op, Op::Compare(Comparison::Equal | Comparison::NotEqual))
                && part.args.iter().any(|side| side.as_column() == Some(column))
                && part.args.iter().any(|side| side.as_const().and_then(Datum::as_i64) == Some(0)),
        );
    });
    other_uses == 0
}

fn unavailable() -> SqlError {
    SqlError::unsupported("the system column xmax in this place")
        .detail("It is available only in the RETURNING list of an INSERT.")
}

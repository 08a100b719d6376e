//! Expressions over a row that the executor supplies, rather than a query: defaults, checks, RETURNING.

use crate::binder::Binder;
use crate::expressions::columns::ColumnInfo;
use crate::tree::{ColumnId, Expr, Traits};

/// Computes one output row from each input row.
#[derive(Debug)]
pub struct RowExprs {
    /// The columns that receive the values of the input row.
    pub inputs: Vec<ColumnId>,
    /// View columns to compute first, in order.
    pub computed: Vec<(ColumnId, Expr)>,
    /// The values of the output row.
    pub outputs: Vec<Expr>,
    /// All columns of the binder, by ID.
    pub columns: Vec<ColumnInfo>,
}

impl RowExprs {
    pub(super) fn new(inputs: Vec<ColumnId>, outputs: Vec<Expr>, binder: &Binder<'_>) -> Self {
        RowExprs { inputs, computed: Vec::new(), outputs, columns: binder.exprs.columns.clone() }
    }

    /// Whether evaluation may change anything.
    pub fn has_side_effects(&self) -> bool {
        let exprs = self.computed.iter().map(|(_, value)| value).chain(&self.outputs);
        exprs.fold(Traits::default(), |traits, expr| traits | expr.traits).has_side_effects()
    }
}

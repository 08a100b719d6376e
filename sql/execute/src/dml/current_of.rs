//! `WHERE CURRENT OF cursor`: the primary key equals parameters behind the statement's own, whose values the cursor gives.

use sql_bind::tree::{ColumnId, Comparison, Expr, Op};
use sql_bind::{Binder, normalize};
use sql_catalog::Table;
use sql_error::SqlError;
use sqlparser::ast::Ident;

use crate::Running;
use crate::cursor_position::CursorPosition;

/// The cursor on whose row a statement works.
pub(super) struct CurrentOf {
    cursor: String,
    /// How many parameters come before those of the key.
    own_params: usize,
}

impl CurrentOf {
    /// Returns the conditions on a table of these columns, too. REQUIRES: the rest of the statement is bound.
    pub fn bind(cursor: &Ident, table: &Table, columns: &[ColumnId], binder: &Binder<'_>) -> (Self, Vec<Expr>) {
        let own_params = binder.params.len();
        let equal = |(place, position): (usize, &usize)| {
            let column = binder.column(columns[*position]);
            let value = Expr::new(Op::Param(own_params + place), Vec::new(), column.ty.clone());
            Expr::test(Op::Compare(Comparison::Equal), vec![column, value])
        };
        let conditions = table.primary_positions.iter().enumerate().map(equal).collect();
        (CurrentOf { cursor: normalize(cursor), own_params }, conditions)
    }

    /// What the statement runs in, with the key of the cursor's row; none if that row was deleted.
    pub fn positioned(&self, running: &Running, table: &Table) -> Result<Option<Running>, SqlError> {
        let key = CursorPosition::find(&running.cursors, &self.cursor)?.key_in(table)?;
        let own = running.params.iter().take(self.own_params).cloned();
        Ok(key.map(|key| Running { params: own.chain(key).collect(), ..running.clone() }))
    }
}

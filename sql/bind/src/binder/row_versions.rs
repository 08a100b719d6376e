//! What RETURNING can ask about a write besides the written row: `old`, `new` and `merge_action()`.

use crate::tree::Rel;
use sql_catalog::definition::RangeId;
use sql_types::Datum;

use super::Binder;
use super::item::Item;
use crate::errors::{Result, missing};
use crate::tree::{ColumnId, Expr, Op};

impl Binder<'_> {
    /// Adds a second range entry for the row of a visible one.
    pub(crate) fn repeat_item(&mut self, of: RangeId, range: RangeId) -> Result<()> {
        let item = self.item_mut(of)?.clone();
        self.scope().items.push(Item { range: Some(range), ..item });
        Ok(())
    }

    /// Makes the row of a range entry, and each of its columns, NULL unless the column `is_present` is true.
    pub(crate) fn make_optional(&mut self, range: RangeId, is_present: ColumnId) -> Result<()> {
        let condition = self.column(is_present);
        let hidden = std::mem::take(&mut self.item_mut(range)?.hidden);
        let hidden_ids = Vec::from_iter(hidden.iter().filter_map(|column| self.table_column_id(&column.expr)));

        let item = self.item_mut(range)?;
        item.hidden = hidden;
        item.hidden_ids = hidden_ids;
        item.is_present = Some(is_present);
        for column in item.columns.iter_mut().chain(&mut item.hidden) {
            column.expr = null_unless(&condition, column.expr.clone());
        }
        Ok(())
    }

    /// Adds a column that is NULL where a MERGE has made up the row of its source, which is every item but `target`.
    pub(crate) fn mark_source(&mut self, source: Rel, target: RangeId) -> (Rel, Expr) {
        let (rel, mark) = self.add_column(source, Expr::boolean(true));
        for item in self.scope().items.iter_mut().filter(|item| item.range != Some(target)) {
            item.is_present = item.is_present.or(mark.as_column());
        }
        (rel, mark)
    }

    pub(crate) fn set_merge_action(&mut self, action: Expr) {
        self.scope().merge_action = Some(action);
    }

    pub(super) fn merge_action(&self) -> Option<Expr> {
        self.scopes.iter().rev().find_map(|scope| scope.merge_action.clone())
    }

    fn item_mut(&mut self, range: RangeId) -> Result<&mut Item> {
        self.scope().items.iter_mut().find(|item| item.range == Some(range)).ok_or_else(|| missing("relation"))
    }
}

/// `CASE WHEN condition THEN value END`.
pub(crate) fn null_unless(condition: &Expr, value: Expr) -> Expr {
    let ty = value.ty.clone();
    Expr::new(Op::Case, vec![condition.clone(), value, Expr::constant(Datum::Null, ty.clone())], ty)
}

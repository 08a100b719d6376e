//! The condition of an exclusion constraint, in a form that outlives its statement, so that the commit can test rows.

use std::sync::Arc;

use sql_bind::tree::{EvalContext, Expr};
use sql_catalog::{Catalog, IndexDescriptor, Table};
use sql_context::{Row, SessionView};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_types::{Datum, row_bytes};
use txn::{KeyValue, Watch};

use crate::codec::is_indexed;
use crate::dml::search::{relevance, values_at};

/// The size of a watch besides its values, with a share of its condition, roughly.
const WATCH_OVERHEAD_BYTES: usize = 512;

/// Decides whether two rows conflict.
pub(super) struct Condition {
    pub table: Arc<Table>,
    pub index: IndexDescriptor,
    /// Over the values of one row in the index, then those of another.
    pub conflict: Expr,
    /// The index's predicate and expressions, by position. `None` if they call routines.
    pub virtual_columns: Option<Vec<(usize, Expr)>>,
    pub catalog: Arc<Catalog>,
    pub session: Arc<SessionView>,
}

impl Condition {
    /// Whether rows with these values in the index must not both exist.
    pub fn conflicts(&self, own: &[Datum], other: &[Datum]) -> Result<bool, SqlError> {
        let context = EvalContext::new(FunctionContext { catalog: &self.catalog, session: &self.session });
        Ok(self.conflict.eval(&EvalContext { row: &[own, other].concat(), ..context })? == Datum::Bool(true))
    }

    /// Matches the rows that conflict with these values.
    pub fn watch(self: Arc<Self>, own: Row) -> Arc<Watch> {
        let bytes = WATCH_OVERHEAD_BYTES + row_bytes(&own);
        let test = move |stored: &KeyValue| relevance(&self.table, stored, |row| self.conflicts_with_row(&own, row));
        Arc::new(Watch { test: Box::new(test), bytes })
    }

    fn conflicts_with_row(&self, own: &[Datum], mut row: Row) -> Option<bool> {
        let context = FunctionContext { catalog: &self.catalog, session: &self.session.in_default_style() };
        for (position, expression) in self.virtual_columns.as_ref()? {
            row[*position] = expression.eval(&EvalContext { row: &row, ..EvalContext::new(context) }).ok()?;
            if !is_indexed(&self.table, &self.index, &row) {
                return Some(false);
            }
        }
        self.conflicts(own, &values_at(&row, &self.table.declared_positions(&self.index))).ok()
    }
}

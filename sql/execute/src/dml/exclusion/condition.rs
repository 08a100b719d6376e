//! The condition of an exclusion constraint.

use sql_bind::tree::{EvalContext, Expr};
use sql_catalog::{IndexDescriptor, Table};
use sql_error::SqlError;
use sql_types::Datum;

use crate::Running;

/// Decides whether two rows conflict.
pub(super) struct Condition<'r> {
    pub table: &'r Table,
    pub index: &'r IndexDescriptor,
    /// Over the values of one row in the index, then those of another.
    pub conflict: Expr,
}

impl Condition<'_> {
    /// Whether rows with these values in the index must not both exist.
    pub fn conflicts(&self, running: &Running, own: &[Datum], other: &[Datum]) -> Result<bool, SqlError> {
        let context = EvalContext::new(running.functions());
        Ok(self.conflict.eval(&EvalContext { row: &[own, other].concat(), ..context })? == Datum::Bool(true))
    }
}

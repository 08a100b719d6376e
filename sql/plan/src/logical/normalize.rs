//! Prepares a bound statement for lowering.

use sql_bind::tree::{Expr, Rel};

use super::context::Context;
use super::inline::inline_ctes;

/// Normalizes a statement, with its subqueries and CTEs.
pub(crate) fn normalize(rel: &mut Rel, outputs: &mut [Expr], context: &Context) {
    inline_ctes(rel, outputs, context);
}

//! Traversal of parsed expressions.

use std::convert::Infallible;
use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr};

/// Visits an expression and all that it is made of.
pub(crate) fn for_each_part(expr: &mut Expr, mut visit: impl FnMut(&mut Expr)) {
    let ControlFlow::Continue(()) = ast::visit_expressions_mut(expr, |part| {
        visit(part);
        ControlFlow::<Infallible>::Continue(())
    });
}

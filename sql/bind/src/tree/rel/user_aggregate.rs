//! The bound support functions of a user-defined aggregate.

use crate::tree::Expr;

/// The expressions that compute one call. Operand 0 is the state, and the others are the arguments of a row.
#[derive(Debug, PartialEq)]
pub struct UserAggregate {
    /// The aggregate's name.
    pub name: String,
    /// The state before the first row.
    pub initial: Expr,
    /// The state with a row added.
    pub transition: Expr,
    /// The state with a row removed, or NULL if that is impossible.
    pub inverse: Option<Expr>,
    /// The aggregate's value for a state.
    pub result: Expr,
    /// Rows with a NULL argument are skipped. If the initial state is NULL, the first other row replaces it.
    pub is_strict: bool,
}

impl UserAggregate {
    /// All its expressions. They use no columns.
    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        [&self.initial, &self.transition, &self.result].into_iter().chain(&self.inverse)
    }
}

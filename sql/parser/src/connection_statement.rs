//! Statements about external connections. All expressions are string literals or parameters.

use sqlparser::ast::{Expr, Owner};

/// A statement about external connections.
#[derive(Clone, Debug)]
pub struct ConnectionStatement {
    /// What it does.
    pub action: ConnectionAction,
    /// The connections; none in `SHOW EXTERNAL CONNECTIONS`.
    pub names: Vec<Expr>,
    /// `IF EXISTS` or `IF NOT EXISTS`.
    pub is_conditional: bool,
}

/// The verb of a [`ConnectionStatement`].
#[derive(Clone, Debug)]
pub enum ConnectionAction {
    /// `CREATE … AS url`.
    Create(Box<Expr>),
    /// `ALTER … AS url`.
    Alter(Box<Expr>),
    /// `DROP`.
    Drop,
    /// `SHOW`.
    Show,
    /// `GRANT USAGE … TO role, …`.
    Grant(Vec<Owner>),
    /// `REVOKE USAGE … FROM role, …`.
    Revoke(Vec<Owner>),
}

impl ConnectionStatement {
    /// Its expressions, which have the type `text`.
    pub fn texts(&self) -> impl Iterator<Item = &Expr> {
        self.names.iter().chain(match &self.action {
            ConnectionAction::Create(url) | ConnectionAction::Alter(url) => Some(&**url),
            _ => None,
        })
    }
}

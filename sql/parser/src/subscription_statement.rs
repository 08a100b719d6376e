//! CREATE and ALTER SUBSCRIPTION.

use sqlparser::ast::Ident;

use crate::schema_object_statement::ObjectOption;

/// `{CREATE | ALTER} SUBSCRIPTION name action [WITH (options)]`.
#[derive(Clone, Debug)]
pub struct SubscriptionStatement {
    /// The subscription's name.
    pub name: Ident,
    /// What to do.
    pub action: SubscriptionAction,
    /// The list after WITH, SET or SKIP.
    pub options: Vec<ObjectOption>,
}

/// What a [`SubscriptionStatement`] does.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum SubscriptionAction {
    /// `CONNECTION 'connection' PUBLICATION publications`, after CREATE.
    Create { connection: String, publications: Vec<Ident> },
    /// `CONNECTION 'connection'`.
    SetConnection(String),
    /// `SET PUBLICATION name, …`.
    SetPublications(Vec<Ident>),
    /// `ADD PUBLICATION name, …`.
    AddPublications(Vec<Ident>),
    /// `DROP PUBLICATION name, …`.
    DropPublications(Vec<Ident>),
    /// `REFRESH PUBLICATION`.
    Refresh,
    /// `ENABLE` or `DISABLE`.
    SetEnabled(bool),
    /// `SET (options)`.
    SetOptions,
    /// `SKIP (options)`.
    Skip,
}

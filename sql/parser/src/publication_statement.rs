//! The statements about publications.

use sqlparser::ast::{Expr, Ident, ObjectName};

/// A statement about publications.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum PublicationStatement {
    /// `CREATE PUBLICATION name [FOR ALL TABLES | FOR member, …] [WITH (option, …)]`.
    Create { name: Ident, has_all_tables: bool, members: PublicationMembers, options: Vec<PublicationOption> },
    /// `ALTER PUBLICATION name {ADD | SET | DROP} member, …`.
    ChangeMembers { name: Ident, action: MemberAction, members: PublicationMembers },
    /// `ALTER PUBLICATION name SET (option, …)`.
    SetOptions { name: Ident, options: Vec<PublicationOption> },
}

/// `name [= value]`.
pub type PublicationOption = (String, Option<String>);

/// What ALTER PUBLICATION does with the members that it lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum MemberAction {
    Add,
    Set,
    Drop,
}

/// The tables and schemas that a statement lists.
#[derive(Clone, Debug, Default)]
pub struct PublicationMembers {
    /// Those after `TABLE`.
    pub tables: Vec<PublicationTable>,
    /// Those after `TABLES IN SCHEMA`; `None` for `CURRENT_SCHEMA`.
    pub schemas: Vec<Option<Ident>>,
}

/// `[ONLY] name [(column, …)] [WHERE (filter)]`.
#[derive(Clone, Debug)]
pub struct PublicationTable {
    /// Its name.
    pub name: ObjectName,
    /// Its inheritance children are left out.
    pub is_only: bool,
    /// The column list; empty for all columns.
    pub columns: Vec<Ident>,
    /// The row filter.
    pub filter: Option<Expr>,
}

//! The kinds of relation that a table descriptor can describe.

use std::fmt;

use super::TableDescriptor;

/// The kind of a relation that has columns and a row type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    /// An ordinary table.
    Table,
    /// A view.
    View,
    /// A materialized view.
    MaterializedView,
}

impl RelationKind {
    /// Its name in SQL and in messages.
    pub fn name(self) -> &'static str {
        match self {
            RelationKind::Table => "table",
            RelationKind::View => "view",
            RelationKind::MaterializedView => "materialized view",
        }
    }

    /// `pg_class.relkind`.
    pub fn code(self) -> char {
        match self {
            RelationKind::Table => 'r',
            RelationKind::View => 'v',
            RelationKind::MaterializedView => 'm',
        }
    }

    /// Whether the relation has key spans of its own.
    pub fn has_storage(self) -> bool {
        match self {
            RelationKind::Table | RelationKind::MaterializedView => true,
            RelationKind::View => false,
        }
    }

    /// Whether a query defines the relation's columns and rows.
    pub fn has_query(self) -> bool {
        match self {
            RelationKind::View | RelationKind::MaterializedView => true,
            RelationKind::Table => false,
        }
    }
}

impl fmt::Display for RelationKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl TableDescriptor {
    /// The relation's kind. It is derived, so that it cannot disagree with the fields that earlier releases store.
    pub fn kind(&self) -> RelationKind {
        match &self.view {
            None => RelationKind::Table,
            Some(view) if view.is_materialized => RelationKind::MaterializedView,
            Some(_) => RelationKind::View,
        }
    }

    /// Whether its kind is [`RelationKind::View`].
    pub fn is_plain_view(&self) -> bool {
        self.kind() == RelationKind::View
    }

    /// Whether its kind is [`RelationKind::MaterializedView`].
    pub fn is_materialized_view(&self) -> bool {
        self.kind() == RelationKind::MaterializedView
    }
}

//! The constraints of a table, but for keys, which are indexes.

use serde::{Deserialize, Serialize};

/// A CHECK constraint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckDescriptor {
    /// OID.
    pub id: u32,
    /// Name, unique in the table.
    pub name: String,
    /// The condition's SQL text.
    pub expression: String,
    /// Rows that were there before it may break it.
    #[serde(default)]
    pub not_valid: bool,
}

/// A FOREIGN KEY constraint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForeignKeyDescriptor {
    /// OID.
    pub id: u32,
    /// Name, unique in the table.
    pub name: String,
    /// The referencing columns, by ID.
    pub columns: Vec<u32>,
    /// The table that they refer to.
    pub referenced_table: u32,
    /// Its columns, one for each of `columns`. Equal values of such a pair have equal keys.
    pub referenced_columns: Vec<u32>,
    /// The OID of its unique index on just these, in whatever order.
    pub referenced_index: u32,
    /// What becomes of the rows that refer to one which is deleted.
    pub on_delete: ReferentialAction,
    /// The columns that this sets, by ID, where it names some.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub set_on_delete: Vec<u32>,
    /// What becomes of them when its key changes.
    pub on_update: ReferentialAction,
    /// MATCH FULL: either all columns are NULL, or none.
    pub is_match_full: bool,
    /// When it is checked. Its actions are never deferred.
    pub deferrability: Deferrability,
    /// Rows that were there before it may break it.
    pub not_valid: bool,
}

/// What becomes of the rows that refer to a key which goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReferentialAction {
    /// There must be none when the constraint is checked, unless the key is there again by then.
    NoAction,
    /// There must be none at the end of the statement.
    Restrict,
    /// They are deleted, or get the new key.
    Cascade,
    /// They get NULLs.
    SetNull,
    /// They get their defaults.
    SetDefault,
}

/// When a constraint is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Deferrability {
    /// By the end of each statement.
    #[default]
    NotDeferrable,
    /// At the end of each statement, unless SET CONSTRAINTS defers it.
    InitiallyImmediate,
    /// At the commit, unless SET CONSTRAINTS says otherwise.
    InitiallyDeferred,
}

/// An EXCLUDE constraint: there are no two rows for which all of its operators hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Exclusion {
    /// The kind of index that it was declared with. It is kept as any other.
    pub method: String,
    /// One for each column of its index.
    pub operators: Vec<String>,
}

impl ReferentialAction {
    /// Whether it changes rows.
    pub fn writes(self) -> bool {
        !matches!(self, ReferentialAction::NoAction | ReferentialAction::Restrict)
    }

    /// How SQL writes it, and the letter that `pg_constraint` has for it.
    pub fn spelling(self) -> (&'static str, char) {
        match self {
            ReferentialAction::NoAction => ("NO ACTION", 'a'),
            ReferentialAction::Restrict => ("RESTRICT", 'r'),
            ReferentialAction::Cascade => ("CASCADE", 'c'),
            ReferentialAction::SetNull => ("SET NULL", 'n'),
            ReferentialAction::SetDefault => ("SET DEFAULT", 'd'),
        }
    }
}

impl Deferrability {
    /// Whether the constraint can never be deferred.
    pub fn is_immediate(&self) -> bool {
        *self == Deferrability::NotDeferrable
    }

    /// What ends the constraint's definition, with a space before it.
    pub fn clause(self) -> &'static str {
        match self {
            Deferrability::NotDeferrable => "",
            Deferrability::InitiallyImmediate => " DEFERRABLE",
            Deferrability::InitiallyDeferred => " DEFERRABLE INITIALLY DEFERRED",
        }
    }
}

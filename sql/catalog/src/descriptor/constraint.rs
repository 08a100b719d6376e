//! The constraints of a table, but for keys, which are indexes.

use serde::{Deserialize, Serialize};

use crate::definition::StoredDefinition;

/// A CHECK constraint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique in the table.
    #[serde(rename = "name")]
    pub name: String,
    /// The condition.
    #[serde(rename = "expression")]
    pub expression: StoredDefinition,
    /// Rows that were there before it may break it.
    #[serde(rename = "not_valid", default)]
    pub not_valid: bool,
    /// NOT ENFORCED: no row is checked. It implies `not_valid`.
    #[serde(rename = "not_enforced", default, skip_serializing_if = "std::ops::Not::not")]
    pub not_enforced: bool,
    /// NO INHERIT: child tables do not get it.
    #[serde(rename = "no_inherit", default, skip_serializing_if = "std::ops::Not::not")]
    pub no_inherit: bool,
    /// The table has not declared it, so it is dropped when no parent has it any more.
    #[serde(rename = "only_inherited", default, skip_serializing_if = "std::ops::Not::not")]
    pub only_inherited: bool,
}

impl CheckDescriptor {
    /// A valid constraint that its table or domain has declared.
    pub fn new(id: u32, name: String, expression: StoredDefinition) -> Self {
        CheckDescriptor {
            id,
            name,
            expression,
            not_valid: false,
            not_enforced: false,
            no_inherit: false,
            only_inherited: false,
        }
    }
}

/// A FOREIGN KEY constraint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForeignKeyDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique in the table.
    #[serde(rename = "name")]
    pub name: String,
    /// On a partition: the OID of the parent table's foreign key that it is a clone of.
    #[serde(rename = "parent", default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<u32>,
    /// The referencing columns, by ID.
    #[serde(rename = "columns")]
    pub columns: Vec<u32>,
    /// The table that they refer to.
    #[serde(rename = "referenced_table")]
    pub referenced_table: u32,
    /// Its columns, one for each of `columns`.
    #[serde(rename = "referenced_columns")]
    pub referenced_columns: Vec<u32>,
    /// The OID of its unique index on just these, in whatever order.
    #[serde(rename = "referenced_index")]
    pub referenced_index: u32,
    /// What becomes of the rows that refer to one which is deleted.
    #[serde(rename = "on_delete")]
    pub on_delete: ReferentialAction,
    /// The columns that this sets, by ID, where it names some.
    #[serde(rename = "set_on_delete", default, skip_serializing_if = "Vec::is_empty")]
    pub set_on_delete: Vec<u32>,
    /// What becomes of them when its key changes.
    #[serde(rename = "on_update")]
    pub on_update: ReferentialAction,
    /// MATCH FULL: either all columns are NULL, or none.
    #[serde(rename = "is_match_full")]
    pub is_match_full: bool,
    /// When it is checked. Its actions are never deferred.
    #[serde(rename = "deferrability")]
    pub deferrability: Deferrability,
    /// Rows that were there before it may break it.
    #[serde(rename = "not_valid")]
    pub not_valid: bool,
    /// NOT ENFORCED: no row is checked. It implies `not_valid`.
    #[serde(rename = "not_enforced", default, skip_serializing_if = "std::ops::Not::not")]
    pub not_enforced: bool,
    /// PERIOD: the last column is a range, which the referenced rows with the same other columns must cover together.
    #[serde(rename = "has_period", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_period: bool,
}

/// What becomes of the rows that refer to a key which goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferentialAction {
    /// There must be none when the constraint is checked, unless the key is there again by then.
    #[serde(rename = "no_action")]
    NoAction,
    /// There must be none at the end of the statement.
    #[serde(rename = "restrict")]
    Restrict,
    /// They are deleted, or get the new key.
    #[serde(rename = "cascade")]
    Cascade,
    /// They get NULLs.
    #[serde(rename = "set_null")]
    SetNull,
    /// They get their defaults.
    #[serde(rename = "set_default")]
    SetDefault,
}

/// When a constraint is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deferrability {
    /// By the end of each statement.
    #[default]
    #[serde(rename = "not_deferrable")]
    NotDeferrable,
    /// At the end of each statement, unless SET CONSTRAINTS defers it.
    #[serde(rename = "initially_immediate")]
    InitiallyImmediate,
    /// At the commit, unless SET CONSTRAINTS says otherwise.
    #[serde(rename = "initially_deferred")]
    InitiallyDeferred,
}

/// An EXCLUDE constraint: there are no two rows for which all of its operators hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Exclusion {
    /// The kind of index that it was declared with. It is kept as any other.
    #[serde(rename = "method")]
    pub method: String,
    /// One for each column of its index.
    #[serde(rename = "operators")]
    pub operators: Vec<String>,
    /// It is a PRIMARY KEY or UNIQUE constraint WITHOUT OVERLAPS, whose last column must not be empty.
    #[serde(rename = "is_temporal_key", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_temporal_key: bool,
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

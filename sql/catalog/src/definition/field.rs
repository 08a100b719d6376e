//! Fields of rows.

use serde::{Deserialize, Serialize};

/// A field of a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum FieldRef {
    /// The attribute or column with this ID.
    #[serde(rename = "declared")]
    Declared(FieldOwner, u32),
    /// A field of an anonymous record: its index from 0, and its name.
    #[serde(rename = "anonymous")]
    Anonymous(usize, String),
}

/// The object that declares a row's fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FieldOwner {
    /// The composite type with this OID.
    #[serde(rename = "type")]
    Type(u32),
    /// The relation with this OID.
    #[serde(rename = "relation")]
    Relation(u32),
}

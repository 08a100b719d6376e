//! The stored facts that decide whether a name may resolve to an object. See [`crate::NameRules`].

use serde::{Deserialize, Serialize};

/// The objects that names in the function bodies of one index expression may resolve to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct IndexScope {
    /// The table's owner, whose objects need no entry. `None` once the table has changed hands.
    #[serde(rename = "owner")]
    pub owner: Option<u32>,
    /// An entry outlives its object, so that a replacement can take its place.
    #[serde(rename = "entries")]
    pub entries: Vec<ScopeEntry>,
}

/// An object in an [`IndexScope`]. It counts only while it has this schema and name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScopeEntry {
    /// Its OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Its name.
    #[serde(rename = "name")]
    pub name: String,
    /// Its owner when the entry was made.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// Whether it competes with the built-in objects of its name.
    #[serde(rename = "replaces_built_in")]
    pub replaces_built_in: bool,
}

/// Orders the names of routines against the bodies that might call them. Both are nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RoutineTimes {
    /// When it got its name and schema.
    #[serde(rename = "named_ns")]
    pub named_ns: u64,
    /// When it was created or last replaced.
    #[serde(rename = "defined_ns")]
    pub defined_ns: u64,
}

/// The common header of relations, types, routines, collations, text search objects and extensions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedObject<'a> {
    /// Its OID. A row type has that of its relation.
    pub id: u32,
    /// Its schema.
    pub schema_id: u32,
    /// Its name.
    pub name: &'a str,
    /// Its owner.
    pub owner: u32,
    /// The cluster version at which it got its name, if that was recorded.
    pub named_at_version: Option<u32>,
}

impl NamedObject<'_> {
    /// The first cluster version whose names are subject to the rules between roles.
    pub const RULES_VERSION: u32 = 6;

    /// Whether it got its name before those rules applied.
    pub fn predates_rules(&self) -> bool {
        self.named_at_version.is_none_or(|version| version < Self::RULES_VERSION)
    }
}

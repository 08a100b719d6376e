//! Sequences, and the counters that their values come from.

use serde::{Deserialize, Serialize};
use sql_types::PgType;

use super::acl::Acl;

/// A sequence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SequenceDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its schema.
    #[serde(rename = "schema_id")]
    pub schema_id: u32,
    /// Name, unique in the schema.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner", deserialize_with = "super::role::owner")]
    pub owner: u32,
    /// What was granted on it.
    #[serde(rename = "acl", default, skip_serializing_if = "Acl::is_default")]
    pub acl: Acl,
    /// smallint, integer or bigint, as an OID.
    #[serde(rename = "ty")]
    pub ty: PgType,
    /// The first value.
    #[serde(rename = "start")]
    pub start: i64,
    /// The step; not 0.
    #[serde(rename = "increment")]
    pub increment: i64,
    /// The smallest value.
    #[serde(rename = "min")]
    pub min: i64,
    /// The largest value.
    #[serde(rename = "max")]
    pub max: i64,
    /// Whether it starts again at the end.
    #[serde(rename = "cycle")]
    pub cycle: bool,
    /// Values a node takes at a time; 1 keeps them in order, and 0 leaves the number to the node.
    #[serde(rename = "cache", default)]
    pub cache: i64,
    /// The table and column it is dropped with.
    #[serde(rename = "owned_by", default)]
    pub owned_by: Option<(u32, u32)>,
    /// See [`SequenceDescriptor::counter`]; `None` until it is altered.
    #[serde(rename = "altered_counter", default, skip_serializing_if = "Option::is_none")]
    pub altered_counter: Option<Counter>,
    /// What COMMENT ON has said of it.
    #[serde(rename = "comment", default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
}

/// A number in the keyspace that is only added to, outside transactions, and what its positions stand for.
///
/// A sequence that is restarted or altered gets a new one, so that a rollback finds the old as it was. Earlier releases
/// kept the counter when the increment changed, so a value may take several positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counter {
    /// Its place in the keyspace.
    #[serde(rename = "id")]
    pub id: u32,
    /// The value at position 0.
    #[serde(rename = "origin")]
    pub origin: i64,
    /// What each position adds. The sequence's increment is a positive multiple of it.
    #[serde(rename = "step")]
    pub step: i64,
}

impl SequenceDescriptor {
    /// Where its values come from.
    pub fn counter(&self) -> Counter {
        self.altered_counter.unwrap_or(Counter { id: self.id, origin: self.start, step: self.increment })
    }

    /// How many positions of its counter a value takes.
    pub fn stride(&self) -> i64 {
        self.increment / self.counter().step
    }

    /// Whether values that were cached under one definition are valid under the other.
    pub fn has_same_values(&self, other: &Self) -> bool {
        let values = |of: &Self| (of.counter(), of.increment, of.min, of.max, of.cycle, of.cache);
        values(self) == values(other)
    }

    /// Has it go on at a value, from a counter that was never used.
    pub fn restart(&mut self, counter_id: u32, value: i64) {
        self.altered_counter = Some(Counter { id: counter_id, origin: value, step: self.increment });
    }
}

//! A finished span, as nodes send and keep it.

use serde::{Deserialize, Serialize};

/// One timed operation.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct SpanRecord {
    /// Unique within the trace. The root has 1.
    #[prost(uint32, tag = "1")]
    #[serde(rename = "id")]
    pub id: u32,
    /// 0 for the root.
    #[prost(uint32, tag = "2")]
    #[serde(rename = "parent_id")]
    pub parent_id: u32,
    /// The node on which it ran.
    #[prost(uint64, tag = "3")]
    #[serde(rename = "node_id")]
    pub node_id: u64,
    /// The operation.
    #[prost(string, tag = "4")]
    #[serde(rename = "name")]
    pub name: String,
    /// Counted from the start of the root.
    #[prost(uint64, tag = "5")]
    #[serde(rename = "start_micros")]
    pub start_micros: u64,
    /// How long it took.
    #[prost(uint64, tag = "6")]
    #[serde(rename = "duration_micros")]
    pub duration_micros: u64,
    /// Its fields.
    #[prost(message, repeated, tag = "7")]
    #[serde(rename = "attributes")]
    pub attributes: Vec<Attribute>,
}

/// A field of a span.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct Attribute {
    /// The field's name.
    #[prost(string, tag = "1")]
    #[serde(rename = "name")]
    pub name: String,
    /// Its value, as text.
    #[prost(string, tag = "2")]
    #[serde(rename = "value")]
    pub value: String,
}

//! Which changes of a database are recorded for logical replication, and where the records are kept.

use bytes::Bytes;
use kv_types::version::Feature;
use kv_types::{encoding, keys};
use serde::{Deserialize, Serialize};

/// Publications, slots, subscriptions and changefeeds.
pub const LOGICAL_REPLICATION: Feature = Feature::v6("logical replication");

/// Stands for every table in a wait for locks. A transaction that records changes without a table notes a use of it.
pub const ANY_TABLE: u32 = 0;

/// The table ID in the keys of change records. No relation has it. Their index ID is the database's OID.
pub const CHANGE_RECORDS_TABLE: u32 = 2;

/// What one replication slot needs from its database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capture {
    /// The slot's name.
    #[serde(rename = "slot")]
    pub slot: String,
    /// When the slot was created, which tells it from an earlier one of that name.
    #[serde(rename = "created_ns")]
    pub created_ns: u64,
    /// Its tables.
    #[serde(rename = "scope")]
    pub scope: CaptureScope,
}

/// The tables whose changes a slot needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaptureScope {
    /// Those in any publication.
    #[serde(rename = "published")]
    Published,
    /// All of the database.
    #[serde(rename = "all_tables")]
    AllTables,
    /// These, and their partitions.
    #[serde(rename = "tables")]
    Tables(Vec<u32>),
}

/// The span of all change records, `[start, end)`.
pub fn change_records_span() -> (Bytes, Bytes) {
    let table = u64::from(CHANGE_RECORDS_TABLE);
    (keys::table_prefix(table).into(), keys::table_prefix(table + 1).into())
}

/// The prefix of a database's change records, or of those in one of its regions. The empty name is the primary region.
pub fn change_records_prefix(database: u32, region: Option<&str>) -> Vec<u8> {
    let mut prefix = keys::index_prefix(CHANGE_RECORDS_TABLE.into(), database.into());
    if let Some(region) = region {
        encoding::put_bytes_raw(&mut prefix, region.as_bytes());
    }
    prefix
}

//! The tasks into which a job divides a scan, and their results. Both travel between nodes, and results are stored.

use serde::{Deserialize, Serialize};
use sql_jobs::{SpanSet, StoredError};

/// What a scan does with the entries that it reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Work {
    /// Converts the source's rows into the row index.
    #[serde(rename = "copy_rows")]
    CopyRows,
    /// Checks the source's rows against the target, and derives all new indexes from them.
    #[serde(rename = "rekey_rows")]
    RekeyRows,
    /// Derives the other new indexes from the row index.
    #[serde(rename = "build_indexes")]
    BuildIndexes,
    /// Validates the new NOT NULL and CHECK constraints.
    #[serde(rename = "check_rows")]
    CheckRows,
    /// Validates EXCLUDE and deferrable UNIQUE constraints.
    #[serde(rename = "check_exclusions")]
    CheckExclusions,
    /// Looks up the parents for the payload's foreign key at this position.
    #[serde(rename = "look_up_parents")]
    LookUpParents(usize),
    /// Validates that foreign key for the whole table, with one join.
    #[serde(rename = "join_parents")]
    JoinParents(usize),
    /// Sums the entries that the rows should have, for each derived index.
    #[serde(rename = "sum_rows")]
    SumRows,
    /// Sums the entries of an index.
    #[serde(rename = "sum_entries")]
    SumEntries,
    /// Sums the keys of an index, without their prefix.
    #[serde(rename = "sum_keys")]
    SumKeys,
}

/// A request to work on the first entries of a span.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Task {
    #[serde(rename = "job")]
    pub job: u64,
    /// The epoch of the claim that asks.
    #[serde(rename = "epoch")]
    pub epoch: u64,
    #[serde(rename = "work")]
    pub work: Work,
    /// The wall and logical time of the snapshot.
    #[serde(rename = "read_timestamp")]
    pub read_timestamp: (u64, u32),
    #[serde(rename = "start")]
    pub start: Vec<u8>,
    #[serde(rename = "end")]
    pub end: Vec<u8>,
    #[serde(rename = "entries_max")]
    pub entries_max: u64,
}

/// What a task has done. Its writes are durable.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Chunk {
    /// The key before which it stopped.
    #[serde(rename = "end")]
    pub end: Vec<u8>,
    #[serde(rename = "entries")]
    pub entries: u64,
    #[serde(rename = "checksums")]
    pub checksums: Vec<Checksum>,
}

/// Another node's answer to a task.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Reply {
    #[serde(rename = "done")]
    Done(Chunk),
    /// The error, and whether it asks for a retry.
    #[serde(rename = "failed")]
    Failed(Box<StoredError>, bool),
}

/// The progress of the scans that only read.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Verification {
    /// The wall and logical time of their snapshot.
    #[serde(rename = "timestamp")]
    pub timestamp: (u64, u32),
    #[serde(rename = "scans")]
    pub scans: Vec<ScanProgress>,
}

/// The sum of the finished chunks of one scan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ScanProgress {
    #[serde(rename = "work")]
    pub work: Work,
    #[serde(rename = "index_id")]
    pub index_id: u32,
    #[serde(rename = "spans")]
    pub spans: SpanSet,
    #[serde(rename = "entries")]
    pub entries: u64,
    #[serde(rename = "checksums")]
    pub checksums: Vec<Checksum>,
}

/// A summary of a set of entries that does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checksum {
    #[serde(rename = "entries")]
    pub entries: u64,
    #[serde(rename = "sum")]
    pub sum: u64,
}

impl Checksum {
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        // CRCs are linear. Squaring keeps related differences from cancelling in the sum.
        let crc = u64::from(crc32c::crc32c_append(crc32c::crc32c(key), value));
        self.merge(Checksum { entries: 1, sum: crc * crc });
    }

    pub fn merge(&mut self, other: Checksum) {
        self.sum = self.sum.wrapping_add(other.sum);
        self.entries += other.entries;
    }
}

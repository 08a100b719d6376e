//! The stored forms of the log, and the assignment of LSNs and transaction IDs.

#[cfg(test)]
mod tests;

use sql_changes::{Head, Lsn};
use txn::Timestamp;

/// The end of an empty log.
const FIRST_LSN: u64 = 1 << 24;

/// The distance between a transaction's entries, its commit, its end and the next transaction.
const GAP: u64 = 8;

/// PostgreSQL reserves the lower transaction IDs.
const FIRST_XID: u32 = 3;

const TRANSACTIONS_PER_PAGE: usize = 512;

/// How far the log has come.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct State {
    /// It has every record that commits up to here.
    #[prost(message, required, tag = "1")]
    pub resolved: Timestamp,
    #[prost(uint64, tag = "2")]
    pub end: u64,
    #[prost(uint32, tag = "3")]
    pub last_xid: u32,
    /// The timestamp from which heads are protected from garbage collection.
    #[prost(message, required, tag = "4")]
    pub protected: Timestamp,
    /// The ID of the sequencer's job. Without one the log is closed: it is empty, and nothing is recorded.
    #[prost(uint64, optional, tag = "5")]
    pub sequencer: Option<u64>,
}

/// Consecutive transactions.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Page {
    /// The end of the page before it.
    #[prost(uint64, tag = "1")]
    pub start: u64,
    #[prost(message, repeated, tag = "2")]
    pub transactions: Vec<Logged>,
}

/// The records of one database with one commit timestamp. They may depend on each other, so they are one transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Logged {
    #[prost(message, required, tag = "1")]
    pub timestamp: Timestamp,
    #[prost(uint32, tag = "2")]
    pub xid: u32,
    /// The LSN of the first record. Each of the others follows the bytes of the one before.
    #[prost(uint64, tag = "3")]
    pub begin: u64,
    #[prost(message, repeated, tag = "4")]
    pub records: Vec<Head>,
}

/// The identity and the positions of a transaction in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// Its ID in the stream, which is unrelated to `pg_current_xact_id()`.
    pub xid: u32,
    /// Its commit timestamp.
    pub timestamp: Timestamp,
    /// None of its entries is below this.
    pub begin_lsn: Lsn,
    /// All of its entries are below this.
    pub commit_lsn: Lsn,
    /// The position to confirm once it is processed.
    pub end_lsn: Lsn,
}

impl State {
    /// The state before the first slot.
    pub const UNUSED: State =
        State { resolved: Timestamp::MIN, end: FIRST_LSN, last_xid: 0, protected: Timestamp::MIN, sequencer: None };

    /// Orders the records that commit after the resolved timestamp, and moves that to `until`.
    pub fn append(&mut self, mut heads: Vec<(Timestamp, Head)>, until: Timestamp) -> Vec<Page> {
        heads.retain(|(timestamp, _)| *timestamp > self.resolved);
        heads.sort_by_key(|(timestamp, head)| (*timestamp, head.database, head.sealed_at));

        let mut pages: Vec<Page> = Vec::new();
        let groups = heads.chunk_by(|left, right| (left.0, left.1.database) == (right.0, right.1.database));
        for (index, group) in groups.enumerate() {
            let timestamp = group[0].0;
            assert!(timestamp <= until, "resolved_is_final: a record at {timestamp} is logged up to {until}");
            if index % TRANSACTIONS_PER_PAGE == 0 {
                pages.push(Page { start: self.end, transactions: Vec::new() });
            }

            self.last_xid = self.last_xid.wrapping_add(1).max(FIRST_XID);
            let records = group.iter().map(|(_, head)| Head { sealed_at: None, ..head.clone() }).collect();
            let logged = Logged { timestamp, xid: self.last_xid, begin: self.end + GAP, records };
            self.end = logged.commit().end_lsn.0;
            pages.last_mut().expect("the first group has added one").transactions.push(logged);
        }

        self.resolved = self.resolved.max(until);
        pages
    }
}

impl Page {
    pub fn end(&self) -> Lsn {
        self.transactions.last().map_or(Lsn(self.start), |logged| logged.commit().end_lsn)
    }
}

impl Logged {
    pub fn commit(&self) -> Commit {
        let commit = self.begin + self.records.iter().map(|head| head.bytes).sum::<u64>() + GAP;
        Commit {
            xid: self.xid,
            timestamp: self.timestamp,
            begin_lsn: Lsn(self.begin),
            commit_lsn: Lsn(commit),
            end_lsn: Lsn(commit + GAP),
        }
    }
}

//! The header of a batch.

use clock::Timestamp;

use super::txn_meta::TxnMeta;

/// What holds for every request of a batch.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BatchHeader {
    /// The transaction it acts for; without one, the batch is a transaction of its own, in one range.
    #[prost(message, optional, tag = "1")]
    pub txn: Option<TxnMeta>,
    /// For a batch without transaction: read at this timestamp. `MIN`: the leaseholder chooses now.
    #[prost(message, required, tag = "2")]
    pub read_timestamp: Timestamp,
    /// How long the client waits for a range, in milliseconds, for locks and quorums alike. 0: the default of 10 s.
    #[prost(uint64, tag = "3")]
    pub timeout_ms: u64,
    /// The range the router means, set by the router. As of when it knows the range does not matter: keys that lie in it are
    /// served, and others are answered with the bounds as they are.
    #[prost(uint64, tag = "4")]
    pub range_id: u64,
    // Tag 5 is spent.
    /// Rows that the reads of the batch may return together; 0: no limit.
    #[prost(uint64, tag = "6")]
    pub max_rows: u64,
    /// Bytes of keys and values after which reads stop, having returned at least one row; 0: no limit.
    #[prost(uint64, tag = "7")]
    pub max_bytes: u64,
    /// Fail with `KvError` `LockUnavailable` instead of waiting for a lock.
    #[prost(bool, tag = "8")]
    pub no_wait: bool,
    /// Read as of a past timestamp, outside any transaction's own writes: below every promise, no uncertainty.
    #[prost(bool, tag = "9")]
    pub historical: bool,
    /// Fail with `KvError` `LockUnavailable` after waiting that long for one lock, in milliseconds. 0: as long as for all else.
    #[prost(uint64, tag = "10")]
    pub lock_timeout_ms: u64,
    /// Another transaction of the same client, which cannot go on while this batch waits: a deadlock may run through its locks.
    #[prost(message, optional, boxed, tag = "11")]
    pub companion: Option<Box<TxnMeta>>,
    /// The replica that is asked may serve this read without the lease. Set by the router, for the nearest one.
    #[prost(bool, tag = "12")]
    pub follower_read: bool,
    /// Bounded staleness: a follower that cannot serve this historical read, but could at or above this timestamp, says so by
    /// `KvError` `NotClosed` instead of sending it to the leaseholder.
    #[prost(message, optional, tag = "13")]
    pub min_timestamp: Option<Timestamp>,
    /// Reads without locks that push any writer in their way above themselves, whatever its priority, unless it is committing.
    #[prost(bool, tag = "14")]
    pub non_blocking: bool,
    /// The batch's priority on a busy leaseholder. Only a hint: nodes of cluster version 4 neither send nor read it.
    #[prost(enumeration = "WorkClass", tag = "15")]
    pub work_class: i32,
    /// Its `Ingest` requests fill a span that transactions also write. Their versions go exactly at the write timestamp,
    /// and never above another writer's. Requires cluster version 5.
    #[prost(bool, tag = "16")]
    pub backfill: bool,
    /// A directory lookup that any replica may answer from what it has applied. Only a hint: nodes of cluster version 4
    /// redirect it to the leaseholder.
    #[prost(bool, tag = "20")]
    pub inconsistent: bool,
    /// A follower has the transaction's own writes once it has closed this: see [`super::BatchResponse::visible_at`].
    #[prost(message, optional, tag = "17")]
    pub min_closed: Option<Timestamp>,
    /// Its locking gets are claims: they wait for a key's writers but not for replicated locks, and lock only absent keys.
    /// `KeyShare` only waits. Only a hint: nodes of cluster version 5 take ordinary locks.
    #[prost(bool, tag = "21")]
    pub claims: bool,
    /// Its scans return the keys that other transactions have locked, instead of rows. Only a hint, for spans without
    /// rows: nodes of cluster version 5 return nothing.
    #[prost(bool, tag = "22")]
    pub lists_locks: bool,
    /// Its locking gets neither lock nor wait for keys that are absent at the snapshot and have no intent. Only a hint:
    /// nodes of cluster version 5 lock them.
    #[prost(bool, tag = "23")]
    pub skips_absent: bool,
    /// This historical read may concern backfilled versions, which no closed timestamp covers. The router sends it to the
    /// leaseholder.
    #[prost(bool, tag = "24")]
    pub reads_backfill: bool,
}

/// The priority of a batch in admission control. Requests that bypass admission are recognized by their kind instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum WorkClass {
    /// Part of a short statement.
    Normal = 0,
    /// Its transaction holds locks or is committing, so others may be waiting for it.
    LockHolder = 1,
    /// Part of a load or of a large scan.
    Bulk = 2,
}

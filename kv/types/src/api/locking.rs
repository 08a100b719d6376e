//! The strengths of locks, which are PostgreSQL's four, and the request that takes a replicated one.
//!
//! | held \ wanted | key share | share | no key update | exclusive |
//! |---|---|---|---|---|
//! | key share | | | | waits |
//! | share | | | waits | waits |
//! | no key update | | waits | waits | waits |
//! | exclusive | waits | waits | waits | waits |
//!
//! A put wants what `NoKeyUpdate` does and a deletion what `Exclusive` does; an intent is held like `Exclusive`.

use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;

use super::{TxnId, TxnMeta};

/// What a lock keeps others from. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum LockStrength {
    /// Nothing.
    None = 0,
    /// Deleting the key.
    KeyShare = 1,
    /// Writing the key.
    Share = 2,
    /// Writing it, and any lock but `KeyShare`.
    NoKeyUpdate = 3,
    /// Writing it, and any lock.
    Exclusive = 4,
}

impl LockStrength {
    /// Whether two transactions cannot hold the two on one key.
    pub fn conflicts_with(self, other: LockStrength) -> bool {
        match self.min(other) {
            LockStrength::None => false,
            LockStrength::KeyShare => self.max(other) == LockStrength::Exclusive,
            LockStrength::Share => self.max(other) > LockStrength::Share,
            LockStrength::NoKeyUpdate | LockStrength::Exclusive => true,
        }
    }

    /// What a write must get.
    pub fn of_write(deletes: bool) -> LockStrength {
        if deletes { LockStrength::Exclusive } else { LockStrength::NoKeyUpdate }
    }
}

/// See [`super::RequestKind::AcquireLock`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AcquireLock {
    /// The key, which need not exist.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// How strongly.
    #[prost(enumeration = "LockStrength", tag = "2")]
    pub strength: i32,
    /// Its number among the transaction's writes: it goes when that number is ignored.
    #[prost(uint32, tag = "3")]
    pub sequence: u32,
    /// For a sender that passes over what it cannot have: a key that was written after this is `LockUnavailable`.
    #[prost(message, optional, tag = "4")]
    pub skip_if_written_after: Option<Timestamp>,
}

/// One transaction's unreplicated locks, on their way to the next leaseholder of their keys.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CarriedLocks {
    /// The holder.
    #[prost(message, required, tag = "1")]
    pub txn: TxnMeta,
    /// Its locks.
    #[prost(message, repeated, tag = "2")]
    pub locks: Vec<CarriedLock>,
}

/// One of [`CarriedLocks`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct CarriedLock {
    /// The locked key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The lock's strength.
    #[prost(enumeration = "LockStrength", tag = "2")]
    pub strength: i32,
    /// The holder's sequence number when it took the lock.
    #[prost(uint32, tag = "3")]
    pub locked_at: u32,
}

/// A lock that is held or waited for at a leaseholder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockInfo {
    /// Where.
    pub key: Bytes,
    /// By whom.
    pub txn: TxnId,
    /// How strongly; `None` for a read that waits for an intent.
    pub strength: LockStrength,
    /// It is held, not waited for.
    pub granted: bool,
    /// For how long the leaseholder has known of it.
    pub since: Duration,
}

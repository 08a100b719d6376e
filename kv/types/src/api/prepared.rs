//! Messages for prepared transactions, whose outcome an external transaction manager decides.

use super::span::{Refresh, Span};
use super::txn_meta::{TxnMeta, TxnStatus};

/// The coordinator's state that a prepared transaction's record takes over.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Prepared {
    /// The reads that must hold at the commit timestamp. They hold at the record's timestamp, which replaces their `from`.
    #[prost(message, repeated, tag = "1")]
    pub reads: Vec<Refresh>,
    /// Where the transaction may hold unreplicated locks.
    #[prost(message, repeated, tag = "2")]
    pub unreplicated_locks: Vec<Span>,
}

/// See [`RequestKind::UpdatePrepared`](super::RequestKind::UpdatePrepared). Addressed to the anchor.
#[derive(Clone, PartialEq, prost::Message)]
pub struct UpdatePrepared {
    /// The transaction.
    #[prost(message, required, tag = "1")]
    pub txn: TxnMeta,
    /// `Committed` or `Aborted` ends it. `Pending` moves it to the write timestamp of `txn`, up to which the sender has
    /// refreshed its reads.
    #[prost(enumeration = "TxnStatus", tag = "2")]
    pub status: i32,
}

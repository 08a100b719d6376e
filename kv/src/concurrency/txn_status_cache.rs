//! What pushes and resolutions have told of writers, so that a read without locks goes by it and leaves their intents as they lie.
//!
//! ```text
//!   pushed above a non-blocking read ─▶ its intents are passed over: it commits there or later, if at all (`push_stands`)
//!   committed                        ─▶ its intents are read as the versions that they will be
//! ```
//!
//! To move or resolve them first would take a command for each few of a million. Those of a committed transaction are resolved by its
//! gateway, or else before its record is forgotten. Nobody may know where those of an aborted one are, so whoever meets them removes them.
//!
//! Source: CockroachDB's transaction status cache.

use std::collections::VecDeque;

use clock::Timestamp;
use parking_lot::Mutex;

use crate::api::{TxnId, TxnStatus};
use crate::mvcc::Resolution;

/// So many are remembered, for the next pages of a scan. One that is forgotten is pushed again.
const REMEMBERED: usize = 8;

/// What one range has been told last.
#[derive(Debug, Default)]
pub struct TxnStatusCache(Mutex<VecDeque<Resolution>>);

impl TxnStatusCache {
    /// A transaction has committed so; or it is pending, and does not commit below that timestamp.
    pub fn note(&self, status: Resolution) {
        let mut known = self.0.lock();
        known.retain(|other| *other != status);
        known.truncate(REMEMBERED - 1);
        known.push_front(status);
    }

    /// What is known of a writer, if that is its commit, or a push above a timestamp.
    pub fn deciding(&self, writer: TxnId, until: Timestamp) -> Option<Resolution> {
        let decides = |known: &&Resolution| known.status == TxnStatus::Committed || known.timestamp > until;
        self.0.lock().iter().filter(|known| known.txn == writer).find(decides).cloned()
    }
}

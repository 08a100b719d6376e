//! Writers that were pushed above a read, so that it passes over their intents as they lie.
//!
//! A transaction commits at or above where its record was pushed to (`push_stands`), wherever its intents stand. To move them too would
//! take a command for each few of a million, and again for each later reader.
//!
//! Source: CockroachDB's transaction status cache.

use std::collections::VecDeque;

use clock::Timestamp;
use parking_lot::Mutex;

use crate::api::{TxnId, TxnMeta};

/// So many are remembered, for the next pages of a scan. One that is forgotten is pushed again.
const REMEMBERED: usize = 8;

/// The newest pushes by reads of one range: whom, and to where.
#[derive(Debug, Default)]
pub struct PushedWriters(Mutex<VecDeque<(TxnId, Timestamp)>>);

impl PushedWriters {
    /// A transaction does not commit below this timestamp.
    pub fn note(&self, txn: TxnId, write_timestamp: Timestamp) {
        let mut pushed = self.0.lock();
        pushed.truncate(REMEMBERED - 1);
        pushed.push_front((txn, write_timestamp));
    }

    /// Whether a writer is known to be out of the way of a read.
    pub fn is_above(&self, writer: &TxnMeta, read: Timestamp, uncertainty_limit: Timestamp) -> bool {
        let until = if writer.relaxed { read.max(uncertainty_limit) } else { read };
        self.0.lock().iter().any(|(txn, write_timestamp)| *txn == writer.id && *write_timestamp > until)
    }
}

//! Transaction heartbeats that have reached the leaseholder, whether or not they have reached the record.
//!
//! ```text
//!   log       [ 8 MB of rows: 13 s on a narrow link ] [ heartbeat ]
//!   pusher                                                         finds a record that is 13 s old, and would abort
//! ```
//!
//! This only postpones aborts, so losing it with the lease is safe.

use std::collections::BTreeMap;
use std::time::Duration;

use clock::Timestamp;
use parking_lot::Mutex;

use crate::api::{BatchRequest, HeartbeatTxn, Request, RequestKind, TxnId};

/// The newest heartbeat of each transaction that sent one recently.
#[derive(Debug, Default)]
pub struct ReceivedHeartbeats(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    newest: BTreeMap<TxnId, Timestamp>,
    pruned_at: Timestamp,
}

impl ReceivedHeartbeats {
    /// Remembers a heartbeat for at least `retention`.
    pub fn note(&self, txn: TxnId, at: Timestamp, retention: Duration) {
        let mut state = self.0.lock();
        if state.pruned_at.plus(retention) < at {
            state.newest.retain(|_, heard| heard.plus(retention) >= at);
            state.pruned_at = at;
        }

        let newest = state.newest.entry(txn).or_insert(at);
        *newest = at.max(*newest);
    }

    /// The newest heartbeat of a transaction; the least timestamp if none is remembered.
    pub fn newest(&self, txn: TxnId) -> Timestamp {
        self.0.lock().newest.get(&txn).copied().unwrap_or(Timestamp::MIN)
    }
}

/// The transaction and its coordinator's time, if the batch is a heartbeat and does nothing else.
pub fn plain_heartbeat(batch: &BatchRequest) -> Option<(TxnId, Timestamp)> {
    let [Request { kind: Some(RequestKind::HeartbeatTxn(heartbeat)) }] = &batch.requests[..] else { return None };
    let HeartbeatTxn { now, withdraw: false, committing: false } = heartbeat else { return None };
    Some((batch.header.txn.as_ref()?.id, *now))
}

//! A reader on each node that asks its replicas for all that they take for closed, beside any workload. Nobody looks at its answers but
//! the invariant `closed_ts_final`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clock::{Random, Timestamp};
use kv::api::{BatchHeader, BatchRequest, KvError, RequestKind, Scan, TxnMeta};
use kv::descriptor::RangeDescriptor;
use kv::keys;
use kv::node::Node;

/// How long it rests between two rounds over its replicas, in milliseconds.
const PAUSE_MS: (u64, u64) = (20, 200);

/// How long one read may take, in milliseconds: one that has gone on to the leaseholder is of no interest.
const TIMEOUT_MS: u64 = 100;

/// Reads for as long as its node lives, whenever `is_on`.
pub(super) async fn run(node: Arc<Node>, is_on: Arc<AtomicBool>, random: Random) {
    let mut read_until = BTreeMap::new();
    loop {
        tokio::time::sleep(Duration::from_millis(random.range(PAUSE_MS.0, PAUSE_MS.1))).await;
        for (range_id, held) in node.store().all() {
            let (range, closed) = (held.replica.descriptor(), held.replica.closed_timestamp());
            if !is_on.load(Ordering::Relaxed) || !held.is_initialized() || keys::is_system(&range.start) {
                continue;
            }
            // Now and then also where nothing has moved: that is what has timestamps closed in the first place.
            if read_until.insert(range_id, closed) == Some(closed) && random.chance(0.8) {
                continue;
            }
            let at = if closed.is_min() { held.replica.lease().start } else { closed };
            if let Err(KvError::NotClosed(older)) = read(&node, &range, at).await {
                let _ = read(&node, &range, older.actual).await;
            }
        }
    }
}

async fn read(node: &Node, range: &RangeDescriptor, at: Timestamp) -> Result<(), KvError> {
    let end = if range.end.is_empty() { Bytes::from_static(&[keys::TABLE + 1]) } else { range.end.clone() };
    let scan = Scan { start: range.start.clone(), end, ..Scan::default() };
    let mut header = BatchHeader {
        read_timestamp: at,
        historical: true,
        min_timestamp: Some(Timestamp::MIN.next()),
        timeout_ms: TIMEOUT_MS,
        ..BatchHeader::default()
    };
    if range.lead().is_some() && node.hlc().is_future(at) {
        // Only a transaction can read what a GLOBAL range has closed ahead of the clock.
        let txn = TxnMeta { read_timestamp: at, write_timestamp: at, uncertainty_limit: at, ..TxnMeta::default() };
        header = BatchHeader { txn: Some(txn), timeout_ms: TIMEOUT_MS, ..BatchHeader::default() };
    }
    node.sender().send(BatchRequest { header, requests: vec![RequestKind::Scan(scan).into()] }).await.map(drop)
}

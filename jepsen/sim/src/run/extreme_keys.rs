//! A client that sends keys around the engine's limit, to check `proposed_is_applicable`.
//!
//! It runs last, with its own random stream, so it changes nothing else about a seed.

use std::time::Duration;

use bytes::Bytes;
use clock::Random;
use kv::api::{BatchRequest, Delete, Put, RequestKind, SplitRange};
use kv::{keys, limits};

use crate::cluster::SimCluster;

/// Requests in one run.
const REQUESTS: u8 = 4;

/// Time for followers to apply the commands.
const APPLY_TIME: Duration = Duration::from_millis(200);

/// Sends the requests, and reports any that succeeds although its key cannot be stored.
pub(super) async fn send(cluster: &SimCluster, seed: u64) {
    let Some(node) = (0..cluster.len()).find_map(|index| cluster.node(index)) else { return };
    let random = Random::from_seed(seed).fork("extreme keys");

    for number in 0..REQUESTS {
        // Bytes 0 and 1 are escaped, which doubles the length. No table has this prefix.
        let length = random.range(65_470, 65_560) / random.range(1, 3);
        let filling = vec![random.range(0, 3) as u8; length as usize];
        let key = Bytes::from([vec![keys::TABLE, 0xff, number], filling].concat());
        let (fits, kind) = match random.range(0, 3) {
            0 => (limits::check_versioned(&key), RequestKind::Put(Put { key, ..Put::default() })),
            1 => (limits::check_versioned(&key), RequestKind::Delete(Delete { key, ..Delete::default() })),
            _ => (limits::check_local(&key), RequestKind::SplitRange(SplitRange { key, is_sticky: true })),
        };

        let batch = BatchRequest { requests: vec![kind.into()], ..BatchRequest::default() };
        if let (Ok(_), Err(error)) = (node.sender().send(batch).await, fits) {
            cluster.monitor().report("proposed_is_applicable", &format!("an oversized key was accepted: {error}"));
        }
    }
    tokio::time::sleep(APPLY_TIME).await;
}

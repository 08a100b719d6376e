//! Sends a list of closed timestamps as its difference from the last one, so that a range which stays idle takes no bytes.
//!
//! ```text
//!   list:   r4 @12 t1   r7 @30 t1   r9 @5 t1          message: shared [t2], changed [r7 @31 shared 0], removed [r9], checksum
//!   next:   r4 @12 t2   r7 @31 t2
//! ```
//!
//! Messages may be lost or reordered, and either node may restart. The receiver therefore accepts a list only if its checksum is
//! right, and the sender then sends the whole list again.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clock::Timestamp;
use parking_lot::Mutex;

use crate::message::{ClosedDelta, ClosedEntry};
use crate::replica::ClosedTimestamp;

/// Idle ranges close one of two timestamps, depending on their zone.
const SHARED_MAX: usize = 2;

/// A list by range ID.
type List = BTreeMap<u64, ClosedEntry>;

/// A peer's node ID, and whether the lists are to be confirmed or only learned.
pub(super) type Stream = (u64, bool);

/// The last list of each stream in each direction.
#[derive(Default)]
pub(super) struct ClosedStreams {
    sent: Mutex<BTreeMap<Stream, List>>,
    received: Mutex<BTreeMap<Stream, List>>,
}

impl ClosedStreams {
    /// The message for a list. With `is_whole`, it does not depend on earlier ones.
    pub fn encode(&self, stream: Stream, promises: &[ClosedTimestamp], is_whole: bool) -> ClosedDelta {
        let shared = commonest_timestamps(promises);
        let list = List::from_iter(promises.iter().map(|&ClosedTimestamp { range_id, index, timestamp }| {
            let position = shared.iter().position(|other| *other == timestamp);
            let own = position.is_none().then_some(timestamp);
            (range_id, ClosedEntry { range_id, index, shared: position.unwrap_or(0) as u32, own })
        }));

        let mut sent = self.sent.lock();
        let last = sent.remove(&stream).filter(|_| !is_whole).unwrap_or_default();
        let delta = ClosedDelta {
            is_question: stream.1,
            is_whole: last.is_empty(),
            shared,
            changed: list.values().filter(|entry| last.get(&entry.range_id) != Some(entry)).copied().collect(),
            removed: last.keys().filter(|range_id| !list.contains_key(range_id)).copied().collect(),
            checksum: checksum(&list),
        };
        sent.insert(stream, list);
        delta
    }

    /// The list that a node's message stands for, by range ID; `None` if the message does not follow the last one received.
    pub fn decode(&self, node: u64, delta: ClosedDelta) -> Option<Vec<ClosedTimestamp>> {
        let mut received = self.received.lock();
        let list = received.entry((node, delta.is_question)).or_default();
        if delta.is_whole {
            list.clear();
        }
        for range_id in &delta.removed {
            list.remove(range_id);
        }
        list.extend(delta.changed.iter().map(|entry| (entry.range_id, *entry)));

        if checksum(list) != delta.checksum {
            return None;
        }
        let promise = |&ClosedEntry { range_id, index, shared, own }: &ClosedEntry| {
            Some(ClosedTimestamp { range_id, index, timestamp: own.or(delta.shared.get(shared as usize).copied())? })
        };
        list.values().map(promise).collect()
    }
}

fn commonest_timestamps(promises: &[ClosedTimestamp]) -> Vec<Timestamp> {
    let mut counts: BTreeMap<Timestamp, usize> = BTreeMap::new();
    for promise in promises {
        *counts.entry(promise.timestamp).or_default() += 1;
    }

    let mut timestamps = Vec::from_iter(counts.keys().copied());
    timestamps.sort_by_key(|timestamp| Reverse(counts[timestamp]));
    timestamps.truncate(SHARED_MAX);
    timestamps
}

/// A wrong list would close a timestamp at too low an index, so this is wider than a CRC.
fn checksum(list: &List) -> u64 {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    for entry in list.values() {
        let own = entry.own.unwrap_or(Timestamp::MIN);
        for number in [entry.range_id, entry.index, entry.shared.into(), entry.own.is_some().into()] {
            hasher.update(&number.to_le_bytes());
        }
        hasher.update(&own.to_bytes());
    }
    hasher.digest()
}

//! Links of limited bandwidth, for the simulator and for fault tests of real processes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::NodeId;

/// Streams take turns on a link this many times a second.
const TURNS_PER_SECOND: u64 = 200;

/// Unused time that a link may make up for, because timers fire late.
const BURST: Duration = Duration::from_millis(2);

/// Bandwidth limits that a fault test has set on the links from this node.
#[derive(Debug, Default)]
pub struct Throttle {
    links: Mutex<BTreeMap<NodeId, (u64, Arc<Bottleneck>)>>,
}

impl Throttle {
    /// Limits the requests and answers sent to a node, or lifts the limit.
    pub fn set(&self, to: NodeId, bytes_per_second: Option<u64>) {
        let mut links = self.links.lock();
        match bytes_per_second {
            Some(rate) => links.entry(to).or_default().0 = rate,
            None => drop(links.remove(&to)),
        }
    }

    /// Waits until `bytes` have passed the link to a node.
    pub(super) async fn pass(&self, to: NodeId, bytes: usize) {
        let limited = self.links.lock().get(&to).cloned();
        if let Some((_, link)) = limited {
            link.pass(bytes, || self.links.lock().get(&to).map(|(rate, _)| *rate)).await;
        }
    }
}

/// One direction of a link, which concurrent senders share equally.
#[derive(Debug, Default)]
pub(super) struct Bottleneck {
    free_at: Mutex<Option<Instant>>,
}

impl Bottleneck {
    /// Waits until `bytes` have passed. The rate may change meanwhile; `None` is unlimited.
    pub async fn pass(&self, bytes: usize, bytes_per_second: impl Fn() -> Option<u64>) {
        let mut remaining = bytes as u64;
        while remaining > 0 {
            let Some(rate) = bytes_per_second() else { return };
            let packet = (rate / TURNS_PER_SECOND).clamp(1, remaining);
            remaining -= packet;

            let now = Instant::now();
            let passed_at = {
                let mut free_at = self.free_at.lock();
                let start = free_at.unwrap_or(now).max(now - BURST);
                *free_at.insert(start + Duration::from_secs_f64(packet as f64 / rate.max(1) as f64))
            };
            if passed_at > now {
                tokio::time::sleep_until(passed_at).await;
            }
        }
    }
}

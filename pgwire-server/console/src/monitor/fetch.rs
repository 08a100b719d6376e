//! Fetches the reports that the local node is not sent, once an interval while its console is in use.

use std::collections::BTreeMap;

use futures::future::join_all;
use prost::Message;

use super::backlog::{Backlog, BacklogRequest};
use super::ring::{KEEPERS, Ring};
use super::{Monitor, REPORT_INTERVAL};

/// How far the reports have been fetched.
#[derive(Default)]
pub(super) struct Progress {
    /// The newest settled time when the last round began.
    through_seconds: Option<u64>,
    /// For each node, the time through which its traffic is known to be complete.
    complete: BTreeMap<u64, u64>,
    /// The ring under which that was found.
    ring: Ring,
    rounds: usize,
}

impl Progress {
    /// Whom to ask for what.
    fn requests(&mut self, ring: &Ring, local_node: u64, settled_seconds: u64) -> Vec<(u64, BacklogRequest)> {
        let mut asked = Vec::new();
        if self.ring != *ring {
            (self.ring, self.complete) = (ring.clone(), BTreeMap::new());
        }
        for node_id in ring.nodes() {
            let keepers = ring.keepers_of(node_id);
            let is_heard = node_id == local_node || keepers.contains(&local_node);
            let complete = self.complete.get(&node_id).copied();
            // What came before this node started, or before the ring changed, is fetched once.
            if is_heard && complete.is_some() {
                continue;
            }

            let request = BacklogRequest { node_id, after_seconds: complete.unwrap_or(0) };
            asked.extend((node_id != local_node).then_some((node_id, request)));
            // After a gap, the node may be down, or have forgotten its past in a restart.
            if complete.is_none_or(|time| time + REPORT_INTERVAL.as_secs() < settled_seconds) {
                let others = Vec::from_iter(keepers.into_iter().filter(|keeper| *keeper != local_node));
                asked.extend(others.iter().cycle().nth(self.rounds % KEEPERS).map(|keeper| (*keeper, request)));
            }
        }
        asked
    }
}

impl Monitor {
    /// Completes the reports, with a function that passes a request to another node's [`Monitor::answer`]. Returns the newest
    /// Unix time whose traffic is complete.
    pub(crate) async fn fetch<F>(&self, call: impl Fn(u64, Vec<u8>) -> F) -> u64
    where
        F: Future<Output = Option<Vec<u8>>>,
    {
        let mut progress = self.progress.lock().await;
        let (settled_seconds, asked) = {
            let state = self.state.lock();
            let settled_seconds = state.settled_seconds();
            if progress.through_seconds == Some(settled_seconds) {
                return settled_seconds;
            }

            (settled_seconds, progress.requests(&state.ring, state.local_node, settled_seconds))
        };

        let answers = join_all(asked.iter().map(|(source, request)| call(*source, request.encode_to_vec()))).await;
        for ((_, request), answer) in asked.into_iter().zip(answers) {
            let Some(backlog) = answer.and_then(|answer| Backlog::decode(&answer[..]).ok()) else { continue };
            let complete = progress.complete.entry(request.node_id).or_default();
            *complete = backlog.newest.as_ref().map_or(0, |newest| newest.unix_seconds).max(*complete);
            self.state.lock().add_backlog(backlog);
        }

        progress.through_seconds = Some(settled_seconds);
        progress.rounds += 1;
        settled_seconds
    }
}

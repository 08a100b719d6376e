//! What a node keeps on its disk: its own share of the charts, and its event log.

use std::collections::BTreeMap;

use prost::Message;

use super::Monitor;
use super::backlog::BacklogRequest;
use super::events::Event;
use super::report::TrafficRates;
use crate::error::Error;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Saved {
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    #[prost(string, tag = "2")]
    pub region: String,
    /// By Unix time.
    #[prost(btree_map = "uint64, message", tag = "3")]
    pub traffic: BTreeMap<u64, TrafficRates>,
    #[prost(message, repeated, tag = "4")]
    pub events: Vec<Event>,
}

impl Monitor {
    /// Waits for the next sample. Returns its Unix time, and what is to be saved of the time after `after_seconds`.
    pub async fn save(&self, after_seconds: u64) -> (u64, Vec<u8>) {
        self.recorded.notified().await;
        let state = self.state.lock();
        let node_id = state.local_node;
        let own = state.newest.get(&node_id).map(|(report, _)| report);

        let saved = Saved {
            node_id,
            region: own.map(|report| report.region.clone()).unwrap_or_default(),
            traffic: state.kept.select(BacklogRequest { node_id, after_seconds }),
            events: state.events.after(after_seconds).cloned().collect(),
        };
        (own.map_or(after_seconds, |report| report.unix_seconds), saved.encode_to_vec())
    }

    /// Adds what an earlier process has [saved](Monitor::save).
    ///
    /// # Errors
    /// When it cannot be decoded.
    pub fn restore(&self, saved: &[u8]) -> Result<(), Error> {
        let Saved { node_id, region, traffic, events } =
            Saved::decode(saved).map_err(|error| Error::Invalid(error.to_string()))?;

        let mut state = self.state.lock();
        for (unix_seconds, traffic) in traffic {
            state.history.add(unix_seconds, node_id, &region, &traffic);
            state.kept.add(node_id, unix_seconds, traffic);
        }
        state.events.extend(events);
        Ok(())
    }
}

//! One consistent reading of the nodes' records, the cluster settings and the cluster version.

use std::collections::BTreeSet;
use std::time::Duration;

use clock::Timestamp;
use prost::Message;

use super::{LivenessSummary, NodeDescriptor, NodeMembership, NodeStatus};
use crate::api::{BatchHeader, BatchRequest, KeyValue, KvError, RequestKind, ResponseKind, Scan, Sender, Span};
use crate::keys;
use crate::mutation::{self, Mutant};
use crate::settings::SettingRow;
use crate::version::VersionRecord;

/// A status can be committed this many heartbeat intervals after its timestamps, and so after a later reading.
const LATE_INTERVALS: u32 = 3;

/// The decoded records. Rows that cannot be decoded are left out.
#[derive(Debug, Default)]
pub(crate) struct Records {
    pub read_timestamp: Timestamp,
    /// Changes with any record but a status.
    pub digest: u32,
    pub descriptors: Vec<NodeDescriptor>,
    /// By node ID.
    pub statuses: Vec<NodeStatus>,
    pub memberships: Vec<NodeMembership>,
    pub settings: Vec<SettingRow>,
    pub version: Option<VersionRecord>,
}

impl Records {
    /// # Errors
    /// As any read.
    pub async fn read(sender: &dyn Sender, timeout_ms: u64) -> Result<Self, KvError> {
        let scan = |kind: u8| -> RequestKind {
            let Span { start, end } = keys::system_span(kind);
            RequestKind::Scan(Scan { start, end, ..Scan::default() })
        };
        let header = BatchHeader { timeout_ms, ..BatchHeader::default() };
        let requests = [b'n', b'l', b'm', b's', b'v'].map(|kind| scan(kind).into()).to_vec();
        let response = sender.send(BatchRequest { header, requests }).await?;

        let mut responses = response.responses.into_iter();
        let [descriptors, statuses, memberships, settings, version] =
            std::array::from_fn(|_| match responses.next().and_then(|response| response.kind) {
                Some(ResponseKind::Rows(rows)) => rows.rows,
                _ => Vec::new(),
            });
        let digested = descriptors.iter().chain(&memberships).chain(&settings).chain(&version);

        let mut statuses: Vec<NodeStatus> = decode_all(&statuses);
        statuses.sort_by_key(|status| status.node_id);
        Ok(Records {
            read_timestamp: response.read_timestamp,
            digest: digested.fold(0, |digest, row| crc32c::crc32c_append(digest, &row.encode_to_vec())),
            descriptors: decode_all(&descriptors),
            statuses,
            memberships: decode_all(&memberships),
            settings: settings.iter().filter_map(SettingRow::of).collect(),
            version: decode_all(&version).pop(),
        })
    }

    /// The news for a node whose last reading or summary was of the timestamp `since`.
    pub fn summarize(&self, since: Timestamp, heartbeat_interval: Duration) -> LivenessSummary {
        let known_until = since.minus(heartbeat_interval * LATE_INTERVALS);
        let heartbeat_min = self.read_timestamp.minus(heartbeat_interval * 5 / 4);
        let protected_min = self.read_timestamp.minus(heartbeat_interval * 7 / 4);

        let mut summary = LivenessSummary {
            read_timestamp: self.read_timestamp,
            digest: self.digest,
            heartbeat: self.read_timestamp,
            protected: self.read_timestamp,
            ..LivenessSummary::default()
        };
        let described = self.descriptors.iter().map(|descriptor| descriptor.node_id);
        for node_id in BTreeSet::from_iter(described.chain(self.statuses.iter().map(|status| status.node_id))) {
            let Ok(index) = self.statuses.binary_search_by_key(&node_id, |status| status.node_id) else {
                summary.silent.push(node_id);
                continue;
            };
            let status = &self.statuses[index];

            let is_known = status.changed.is_some_and(|changed| changed < known_until);
            let protected = status.protected.unwrap_or(Timestamp::MAX);
            if is_known && status.heartbeat >= heartbeat_min && protected >= protected_min {
                summary.heartbeat = summary.heartbeat.min(status.heartbeat);
                summary.protected = summary.protected.min(protected);
            } else if status.heartbeat >= known_until {
                summary.statuses.push(status.clone());
            } else if !mutation::is(Mutant::SummaryOmitsSilent) {
                summary.silent.push(node_id);
            }
        }

        debug_assert!(
            self.statuses.iter().all(|status| {
                let is_excepted = summary.silent.contains(&status.node_id) || summary.statuses.contains(status);
                is_excepted || status.heartbeat >= summary.heartbeat || mutation::is(Mutant::SummaryOmitsSilent)
            }),
            "summary_understates: {summary:?}"
        );
        summary
    }
}

fn decode_all<M: Message + Default>(rows: &[KeyValue]) -> Vec<M> {
    rows.iter().filter_map(|row| M::decode(row.value.clone()).ok()).collect()
}

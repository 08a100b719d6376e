//! From spans that lie inside each other, as they are stored, to the one zone of each key.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::Zone;
use crate::descriptor::RangeDescriptor;
use crate::keys;

/// Variables by name, with values as [`Zone::set`] takes them.
pub type ZoneOptions = BTreeMap<String, String>;

/// What is set for a span.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SpanConfig {
    /// First key, inclusive.
    #[prost(bytes = "bytes", tag = "1")]
    pub start: Bytes,
    /// End, exclusive; at most [`keys::MAX`].
    #[prost(bytes = "bytes", tag = "2")]
    pub end: Bytes,
    /// What it does not inherit.
    #[prost(btree_map = "string, string", tag = "3")]
    pub options: ZoneOptions,
}

/// The row at [`keys::zones`]. Two spans, of whichever rows, lie apart or one inside the other.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SpanConfigs {
    /// In any order.
    #[prost(message, repeated, tag = "1")]
    pub spans: Vec<SpanConfig>,
}

impl SpanConfigs {
    /// The row's value.
    pub fn to_value(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// From a row's value; `None` when that is something else.
    pub fn from_value(value: Bytes) -> Option<Self> {
        Self::decode(value).ok()
    }
}

/// The zone of every key.
#[derive(Clone, Debug, PartialEq)]
pub struct Zones {
    /// By where each begins; the first at the empty key. Neighbours differ.
    by_start: BTreeMap<Bytes, Arc<Zone>>,
}

impl Zones {
    /// Lays spans over what holds without any. What a newer version has written is passed over.
    pub fn new(base: Zone, mut spans: Vec<SpanConfig>) -> Self {
        let mut zones = Zones { by_start: BTreeMap::from([(Bytes::new(), Arc::new(base))]) };
        // Outer ones first.
        spans.sort_by_key(|span| (span.start.clone(), Reverse(span.end.clone())));
        for SpanConfig { start, end, options } in spans {
            let (mut zone, behind) = (Zone::clone(zones.at(&start)), zones.at(&end).clone());
            for (name, value) in &options {
                if let Err(error) = zone.set(name, value) {
                    tracing::warn!(%error, "ignoring an unknown or invalid zone configuration variable");
                }
            }
            zones.by_start.extend([(start, Arc::new(zone)), (end, behind)]);
        }
        zones.give_system_strongest_goal();

        let mut before = None;
        zones
            .by_start
            .retain(|start, zone| &start[..] < keys::MAX && before.replace(zone.clone()).as_ref() != Some(zone));
        zones
    }

    /// No table can be used without the directory and the catalog.
    fn give_system_strongest_goal(&mut self) {
        let Some(goal) = self.by_start.values().filter_map(|zone| zone.survival_goal).max() else { return };
        let tables = Bytes::from_static(&[keys::TABLE]);
        self.by_start.insert(tables.clone(), self.at(&tables).clone());
        for (_, zone) in self.by_start.range_mut(..tables) {
            Arc::make_mut(zone).survival_goal = Some(goal);
        }
    }

    /// Replaces the zones for which `change` returns another. The boundaries stay.
    #[must_use]
    pub fn map(mut self, mut change: impl FnMut(&Zone) -> Option<Zone>) -> Self {
        for zone in self.by_start.values_mut() {
            if let Some(changed) = change(zone) {
                *zone = Arc::new(changed);
            }
        }
        self
    }

    /// The zones that overlap `[start, end)`, each with its first key in that span. An empty end is that of the keyspace.
    pub fn overlapping<'z>(
        &'z self,
        start: &'z Bytes,
        end: &'z [u8],
    ) -> impl Iterator<Item = (&'z Bytes, &'z Arc<Zone>)> {
        let later = self.by_start.range::<[u8], _>((Bound::Excluded(&start[..]), Bound::Unbounded));
        std::iter::once((start, self.at(start)))
            .chain(later.take_while(move |(key, _)| end.is_empty() || &key[..] < end))
    }

    /// The zone of a key.
    pub fn at(&self, key: &[u8]) -> &Arc<Zone> {
        let mut begun = self.by_start.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        begun.next_back().expect("the first zone begins at the empty key").1
    }

    /// The first key inside a range at which another zone begins.
    pub fn boundary_in(&self, range: &RangeDescriptor) -> Option<&Bytes> {
        let mut later = self.by_start.range::<[u8], _>((Bound::Excluded(&range.start[..]), Bound::Unbounded));
        later.next().map(|(start, _)| start).filter(|start| range.contains(start))
    }

    /// Whether a zone begins at the key.
    pub fn is_boundary(&self, key: &[u8]) -> bool {
        self.by_start.contains_key(key)
    }
}

//! The tables that this node's open transactions use, and by which catalog versions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_context::activity::Activity;
use txn::{Expiration, Timestamp};

use crate::TableUse;
use crate::lease::OlderPin;
use crate::locks::QueuePlace;

/// The version of a use that has passed stored requests, so that they all wait for it.
pub(crate) const ALWAYS_OLDER: u64 = 0;

/// Identifies an open transaction's [`crate::Pin`] on its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PinId(pub(crate) u64);

/// What an open transaction may still read.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotReader {
    /// The lowest timestamp that it reads at.
    pub snapshot: Timestamp,
    /// The IDs of its tables; `None` if it may yet read any.
    pub tables: Option<Vec<u32>>,
}

/// The node's open transactions, and the lease that new ones get.
#[derive(Default)]
pub(crate) struct Pins {
    pub next: u64,
    pub open: BTreeMap<PinId, PinRecord>,
    /// When the current catalog was last seen to be the newest.
    pub read_at: Timestamp,
    /// When it was first seen to be. Versions only rise, so it was the newest at all times in between.
    pub first_read_at: Timestamp,
    /// The end of the current lease. A late renewal starts another lease, and open transactions keep the former one.
    pub expiration: Expiration,
    /// No node ran the previous release at `read_at`.
    pub has_object_locks: bool,
    /// The stored lease may list uses of older versions, so it must be rewritten when they end.
    pub are_in_lease: bool,
}

/// The shared part of a [`crate::Pin`].
pub(crate) struct PinRecord {
    /// The lowest timestamp that the transaction reads at, once it has begun.
    pub snapshot: Option<Timestamp>,
    /// The transaction will read no tables but those that it uses now.
    pub has_all_tables: bool,
    /// Each use, with the catalog version at which it began.
    pub tables: Vec<(TableUse, u64)>,
    /// The same of sequences. No savepoint releases them.
    pub sequences: BTreeMap<TableUse, u64>,
    /// See [`crate::queued_use`].
    pub places: BTreeMap<u64, Place>,
    pub by: Arc<Activity>,
}

/// A use that had to queue.
pub(crate) struct Place {
    pub wanted: TableUse,
    /// `None` once it is granted.
    pub waiting: Option<QueuePlace>,
}

impl PinRecord {
    pub fn new(by: Arc<Activity>) -> Self {
        PinRecord {
            snapshot: None,
            has_all_tables: false,
            tables: Vec::new(),
            sequences: BTreeMap::new(),
            places: BTreeMap::new(),
            by,
        }
    }

    /// The granted uses, and the queued ones that `counts`, each with its version.
    pub fn uses(&self, counts: impl Fn(&QueuePlace) -> bool) -> impl Iterator<Item = (TableUse, u64)> {
        let version = |place: &Place| place.waiting.as_ref().map_or(ALWAYS_OLDER, |waiting| waiting.version);
        let places = self.places.values().filter(move |place| place.waiting.as_ref().is_none_or(&counts));
        let places = places.map(move |place| (place.wanted, version(place)));
        let sequences = self.sequences.iter().map(|(used, since)| (*used, *since));
        self.tables.iter().copied().chain(sequences).chain(places)
    }

    /// The granted uses.
    pub fn granted(&self) -> BTreeSet<TableUse> {
        let places = self.places.values().filter(|place| place.waiting.is_none()).map(|place| place.wanted);
        self.tables.iter().map(|(used, _)| *used).chain(self.sequences.keys().copied()).chain(places).collect()
    }
}

impl Pins {
    /// The uses that began before `version`, except those of one pin and the queued ones that do not count.
    pub fn older_than(
        &self,
        version: u64,
        except: Option<PinId>,
        counts: impl Fn(&QueuePlace) -> bool,
    ) -> Vec<OlderPin> {
        let records = self.open.iter().filter(|(id, _)| Some(**id) != except);
        let uses = records.flat_map(|(_, record)| record.uses(&counts));

        let mut oldest: BTreeMap<TableUse, u64> = BTreeMap::new();
        for (used, since) in uses.filter(|(_, since)| *since < version) {
            oldest.entry(used).and_modify(|oldest| *oldest = since.min(*oldest)).or_insert(since);
        }
        oldest.into_iter().map(|((table, mode), since)| OlderPin(table, since, mode)).collect()
    }
}

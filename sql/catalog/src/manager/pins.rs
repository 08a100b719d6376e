//! The tables that this node's open transactions use, and by which catalog versions.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_context::activity::Activity;
use txn::{Expiration, Timestamp};

use crate::TableUse;
use crate::lease::OlderPin;

/// The node's open transactions, and the lease that new ones get.
#[derive(Default)]
pub(crate) struct Pins {
    pub next: u64,
    pub open: BTreeMap<u64, PinRecord>,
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
    /// Each use, with the catalog version at which it began.
    pub tables: Vec<(TableUse, u64)>,
    pub by: Arc<Activity>,
}

impl Pins {
    /// The uses that began before `version`, except those of one pin.
    pub fn older_than(&self, version: u64, except: Option<u64>) -> Vec<OlderPin> {
        let records = self.open.iter().filter(|(id, _)| Some(**id) != except);
        let uses = records.flat_map(|(_, record)| &record.tables);

        let mut oldest: BTreeMap<TableUse, u64> = BTreeMap::new();
        for &(used, since) in uses.filter(|(_, since)| *since < version) {
            oldest.entry(used).and_modify(|oldest| *oldest = since.min(*oldest)).or_insert(since);
        }
        oldest.into_iter().map(|((table, mode), since)| OlderPin(table, since, mode)).collect()
    }
}

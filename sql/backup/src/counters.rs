//! Reads the sequence counters of a backup.
//!
//! Invariant (`counters_cover_rows`): a backup has the furthest state of each counter from the restored time until
//! after the rows were read. Neither end of that interval would do alone:
//!
//! ```text
//!   a transaction begins at 5 ─▶ nextval at 12 ─▶ it commits at 5 ─▶ the snapshot at 10 has the row, not the increment
//!   snapshot at 10 ─▶ setval(1) at 15 ─▶ the current counter is below the snapshot's rows
//! ```

use std::collections::BTreeMap;

use futures::future::try_join_all;
use sql_catalog::sequence_counter::{CounterRecord, SequenceState};
use sql_catalog::{Descriptor, SequenceDescriptor, sequence_key};
use sql_error::SqlError;
use txn::{Span, Timestamp};

use crate::manifest::{CounterValue, Manifest};
use crate::mutation::{self, Mutant};
use crate::node::Node;
use crate::pager::Pager;
use crate::plan::since_max;
use crate::selection::Selection;

const CONCURRENT_READS: usize = 16;

/// The highest position of a counter, and the last timestamp at which it was written.
type Peak = Option<(i64, Timestamp)>;

struct Counter<'a> {
    /// The newest definition that uses it.
    sequence: &'a SequenceDescriptor,
    since_end: Peak,
    since_history_start: Peak,
    /// Whether the version at the backup's end has been seen. Versions arrive newest first.
    has_passed_end: bool,
}

/// Adds the counters to a manifest whose rows have been exported.
pub(crate) async fn read(node: &Node, selection: &Selection, manifest: &mut Manifest) -> Result<(), SqlError> {
    assert!(manifest.is_tiled(), "counters_cover_rows: counters are read before the rows");

    let mut counters = BTreeMap::new();
    for descriptor in selection.descriptors() {
        if let Descriptor::Sequence(sequence) = descriptor {
            let counter = Counter { sequence, since_end: None, since_history_start: None, has_passed_end: false };
            counters.entry(sequence_key(sequence.counter().id)).or_insert(counter);
        }
    }
    let Some((first, last)) = counters.keys().next().zip(counters.keys().next_back()) else { return Ok(()) };

    let span = Span { start: first.clone(), end: kv_types::keys::next(last) };
    let pager = Pager::history(span, manifest.covered_since(), since_max(manifest), node.database.now()?);
    let end = manifest.end;
    let observe = |key: &[u8], timestamp, value: Option<&[u8]>| {
        if let Some(counter) = counters.get_mut(key) {
            counter.observe(timestamp, value, end);
        }
    };
    manifest.raise_history_start(pager.for_each(&node.database, observe).await?);

    for some in Vec::from_iter(counters.into_values()).chunks(CONCURRENT_READS) {
        let reads = Vec::from_iter(some.iter().map(|counter| counter.values(node, end, manifest.history_start)));
        let values = try_join_all(reads).await?;
        manifest.counters.extend(values.into_iter().flatten());
    }
    Ok(())
}

impl Counter<'_> {
    fn observe(&mut self, timestamp: Timestamp, value: Option<&[u8]>, end: Timestamp) {
        // A retired counter has no position.
        let position = value.and_then(|value| value.try_into().ok()).map(i64::from_be_bytes);
        self.since_history_start = self.since_history_start.max(position.map(|position| (position, timestamp)));
        if !self.has_passed_end {
            self.since_end = self.since_history_start;
        }
        self.has_passed_end = timestamp <= end;
    }

    /// Its values for the end and for the history, in that order.
    async fn values(
        &self,
        node: &Node,
        end: Timestamp,
        history_start: Option<Timestamp>,
    ) -> Result<Vec<CounterValue>, SqlError> {
        let counter_id = self.sequence.counter().id;
        let current = CounterRecord::read(&node.database, counter_id).await?;
        let successor = if current.is_none() { self.successor_value(node).await? } else { None };

        let mut values = Vec::new();
        for (since, peak) in [(Some(end), self.since_end), (history_start, self.since_history_start)] {
            let Some(since) = since else { continue };
            let record = match peak {
                _ if mutation::is(Mutant::CountersAtSnapshot) => {
                    CounterRecord::read_as_of(&node.database, counter_id, end).await?
                }
                Some((position, timestamp)) if current.is_none_or(|current| current.end < position) => {
                    CounterRecord::read_as_of(&node.database, counter_id, timestamp.max(since)).await?
                }
                _ => current,
            };

            let SequenceState { last_value, is_called } = record.unwrap_or_default().state(self.sequence);
            let further = successor.filter(|value| value.cmp(&last_value) != 0.cmp(&self.sequence.increment));
            let is_called = is_called || further.is_some();
            values.push(CounterValue { counter_id, since, last_value: further.unwrap_or(last_value), is_called });
        }
        Ok(values)
    }

    /// The last value of the counter that has replaced a retired one. Older transactions draw from it too.
    async fn successor_value(&self, node: &Node) -> Result<Option<i64>, SqlError> {
        node.manager.refresh().await?;
        let Some(altered) = node.manager.current().sequence(self.sequence.id).cloned() else { return Ok(None) };

        let record = CounterRecord::read(&node.database, altered.counter().id).await?;
        let state = record.map(|record| record.state(&altered)).filter(|state| state.is_called);
        Ok(state.map(|state| state.last_value.clamp(self.sequence.min, self.sequence.max)))
    }
}

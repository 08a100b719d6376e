//! Reads the sequence counters of a backup.
//!
//! Invariant (`counters_cover_rows`): for each restorable time, a backup has the furthest value that was drawn from then
//! until after the rows were read. Neither end of that interval would do alone:
//!
//! ```text
//!   a transaction begins at 5 ─▶ nextval at 12 ─▶ it commits at 5 ─▶ the snapshot at 10 has the row, not the increment
//!   snapshot at 10 ─▶ setval(1) at 15 ─▶ the current counter is below the snapshot's rows
//! ```
//!
//! A later `setval`, restart or exhaustion may be the mistake that a restore is meant to undo. So the backup also has the
//! state before that jump, and the restore looks in the rows for values beyond it.

mod history;

use std::collections::BTreeMap;

use futures::future::try_join_all;
use sql_catalog::sequence_counter::{CounterRecord, SequenceState};
use sql_catalog::{Descriptor, SequenceDescriptor, sequence_key};
use sql_error::SqlError;
use txn::{Span, Timestamp};

use self::history::{History, Step};
use crate::manifest::{CounterValue, Manifest};
use crate::mutation::{self, Mutant};
use crate::node::Node;
use crate::pager::Pager;
use crate::plan::since_max;
use crate::selection::Selection;

const CONCURRENT_READS: usize = 16;

struct Counter<'a> {
    /// The newest definition that uses it.
    sequence: &'a SequenceDescriptor,
    history: History,
    /// Its state after the rows were read; `None` if it is retired.
    current: Option<CounterRecord>,
}

/// Adds the counters to a manifest whose rows have been exported.
pub(crate) async fn read(node: &Node, selection: &Selection, manifest: &mut Manifest) -> Result<(), SqlError> {
    assert!(manifest.is_tiled(), "counters_cover_rows: counters are read before the rows");

    let mut counters = BTreeMap::new();
    for descriptor in selection.descriptors() {
        if let Descriptor::Sequence(sequence) = descriptor {
            let id = sequence.counter().id;
            counters.entry(sequence_key(id)).or_insert_with(|| Counter {
                sequence,
                history: History::new(id),
                current: None,
            });
        }
    }

    // Before the history, which then shows whether a counter was set since.
    let read_at = node.database.now()?;
    for some in Vec::from_iter(counters.values_mut()).chunks_mut(CONCURRENT_READS) {
        try_join_all(Vec::from_iter(some.iter_mut().map(|counter| counter.read_current(node)))).await?;
    }
    let Some((first, last)) = counters.keys().next().zip(counters.keys().next_back()) else { return Ok(()) };

    let prefix_len = first.len();
    let span = Span { start: first.clone(), end: kv_types::keys::prefix_end(last) };
    let pager = Pager::history(span, manifest.covered_since(), since_max(manifest), node.database.now()?);
    let observe = |key: &[u8], timestamp, value: Option<&[u8]>| {
        if let Some(prefix) = key.get(..prefix_len)
            && let Some(counter) = counters.get_mut(prefix)
            && let Some(value) = value
        {
            counter.history.observe(key, timestamp, value);
        }
    };
    manifest.raise_history_start(pager.for_each(&node.database, observe).await?);

    let (start, end) = (manifest.covered_since(), manifest.end);
    for some in Vec::from_iter(counters.into_values()).chunks(CONCURRENT_READS) {
        let reads = Vec::from_iter(some.iter().map(|counter| counter.values(node, start, end, read_at)));
        let values = try_join_all(reads).await?;
        manifest.counters.extend(values.into_iter().flatten());
    }
    Ok(())
}

/// The versions of an ordered counter are bounds ahead of its position. Lowers those since the last `setval` to the
/// position that was read after `read_at`, unless that `setval` may have come later.
fn lower_bounds(steps: &mut [Step], current: CounterRecord, read_at: Timestamp) {
    let Some(set_at) = steps.last().map(|last| last.set_at).filter(|set_at| *set_at < Some(read_at)) else { return };
    for step in steps.iter_mut().rev().take_while(|step| step.set_at == set_at) {
        step.record.end = step.record.end.min(current.end);
    }
}

impl Counter<'_> {
    async fn read_current(&mut self, node: &Node) -> Result<(), SqlError> {
        self.current = CounterRecord::read(&node.database, self.sequence.counter().id).await?;
        Ok(())
    }

    /// Its values for the times in `[start, end]`, newest first. `current` was read after `read_at`.
    async fn values(
        &self,
        node: &Node,
        start: Timestamp,
        end: Timestamp,
        read_at: Timestamp,
    ) -> Result<Vec<CounterValue>, SqlError> {
        let mut steps = self.history.steps(self.sequence, start)?;
        let mut successor = None;
        match self.current {
            Some(current) => {
                if self.sequence.cache == 1 {
                    lower_bounds(&mut steps, current, read_at);
                }
                self.add_current(node, &mut steps, current).await;
            }
            None => successor = self.successor_value(node).await?,
        }

        let mut values: Vec<CounterValue> = Vec::new();
        for (at, step) in steps.iter().enumerate().rev().filter(|(_, step)| step.since <= end) {
            let later = if mutation::is(Mutant::CountersAtSnapshot) { &steps[at..=at] } else { &steps[at..] };
            let value = self.value(later, successor);
            values.pop_if(|newer| CounterValue { since: value.since, ..*newer } == value);
            values.push(value);
            if step.since <= start {
                break;
            }
        }
        Ok(values)
    }

    /// Adds the newest increment, which only a locking read is sure to see, less the values that are still cached.
    async fn add_current(&self, node: &Node, steps: &mut Vec<Step>, mut record: CounterRecord) {
        let set_at = steps.last().and_then(|last| last.set_at);
        let since = steps.pop_if(|last| last.record == record).map_or(Timestamp::MAX, |last| last.since);
        if self.sequence.cache == 0 && record.has_moved() {
            record.end =
                node.resources.peers.first_unused_position(self.sequence.counter().id, record.end, false).await;
        }
        steps.push(Step { since, set_at, record });
    }

    /// The value for the time of the first step.
    fn value(&self, steps: &[Step], successor: Option<i64>) -> CounterValue {
        let (sequence, first) = (self.sequence, &steps[0]);
        let further = |peak: CounterRecord, step: &Step| if step.record.end > peak.end { step.record } else { peak };
        let with_successor = |record: CounterRecord| {
            let state = record.state(sequence);
            let beyond = successor.filter(|value| value.cmp(&state.last_value) != 0.cmp(&sequence.increment));
            beyond.map_or(state, |last_value| SequenceState { last_value, is_called: true })
        };

        let draws = steps.windows(2).filter(|pair| {
            let is_refused = pair[0].set_at == pair[1].set_at && self.is_exhausted(pair[0].record);
            pair[1].record.has_moved() && !is_refused
        });
        let drawn = with_successor(draws.map(|pair| &pair[1]).fold(first.record, further));
        let furthest = with_successor(steps.iter().fold(first.record, further));

        let until_set = steps.iter().take_while(|step| step.set_at == first.set_at).fold(first.record, further);
        let before = if self.is_exhausted(until_set) { first.record } else { until_set };
        let before = Some(before.state(sequence)).filter(|before| *before != furthest);
        CounterValue {
            counter_id: sequence.counter().id,
            since: first.since,
            last_value: drawn.last_value,
            is_called: drawn.is_called,
            before_jump: before.map(|before| before.last_value),
            was_called: before.is_some_and(|before| before.is_called),
            after_jump: before.map_or(0, |_| furthest.last_value),
        }
    }

    fn is_exhausted(&self, mut record: CounterRecord) -> bool {
        record.advance(self.sequence).is_none()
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

//! The counters of temporary sequences. They end with their sessions, so they are neither stored nor replicated.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use sql_catalog::SequenceDescriptor;
use sql_catalog::sequence_counter::{CounterRecord, SequenceState};
use sql_error::SqlError;

/// The counters of a node's sessions, by sequence and counter ID. A rollback of ALTER returns to an earlier counter.
#[derive(Default)]
pub struct TemporaryCounters(Mutex<BTreeMap<u32, BTreeMap<u32, CounterRecord>>>);

impl TemporaryCounters {
    /// `setval`.
    ///
    /// # Errors
    /// As [`CounterRecord::at`].
    pub fn set(&self, sequence: &SequenceDescriptor, state: SequenceState) -> Result<(), SqlError> {
        CounterRecord::at(sequence, state).map(|new| self.with(sequence, |record| *record = new))
    }

    /// Frees a sequence's counters, except the one in use.
    pub fn release(&self, sequence: u32, in_use: Option<u32>) {
        let mut sequences = self.0.lock();
        if let Some(kept) = sequences.remove(&sequence).and_then(|mut counters| counters.remove_entry(&in_use?)) {
            sequences.insert(sequence, BTreeMap::from([kept]));
        }
    }

    pub(super) fn state(&self, sequence: &SequenceDescriptor) -> SequenceState {
        self.with(sequence, |record| record.state(sequence))
    }

    /// `nextval`; `None` if the sequence is exhausted.
    pub(super) fn next(&self, sequence: &SequenceDescriptor) -> Option<i64> {
        self.with(sequence, |record| record.advance(sequence))
    }

    fn with<T>(&self, sequence: &SequenceDescriptor, work: impl FnOnce(&mut CounterRecord) -> T) -> T {
        work(self.0.lock().entry(sequence.id).or_default().entry(sequence.counter().id).or_default())
    }
}

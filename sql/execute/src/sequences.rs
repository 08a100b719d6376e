//! Sequences: values taken from the counters in the keyspace a handful at a time, outside any transaction.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use sql_catalog::{SequenceDescriptor, sequence_key, sequence_offset_key};
use sql_error::{SqlError, code};

/// The values a node has taken and not yet given.
pub struct NodeSequences {
    database: txn::Database,
    cache: i64,
    taken: tokio::sync::Mutex<BTreeMap<u32, VecDeque<i64>>>,
}

impl NodeSequences {
    /// None taken.
    pub fn new(database: txn::Database, cache: i64) -> Self {
        NodeSequences { database, cache, taken: tokio::sync::Mutex::default() }
    }

    /// The next `count` values.
    ///
    /// # Errors
    /// 2200H when the sequence has come to its end.
    pub async fn take(&self, sequence: &SequenceDescriptor, count: usize) -> Result<Vec<i64>, SqlError> {
        let mut taken = self.taken.lock().await;
        let ready = taken.entry(sequence.id).or_default();
        let mut values = Vec::with_capacity(count);
        while values.len() < count {
            if let Some(value) = ready.pop_front() {
                values.push(value);
                continue;
            }
            let missing = i64::try_from(count - values.len()).unwrap_or(i64::MAX);
            let step = missing.max(if sequence.cache > 0 { sequence.cache } else { self.cache });
            let after = self.database.increment(sequence_key(sequence.id), step).await?;
            let offset = self.offset(sequence).await?;
            for ordinal in after - step..after {
                match value_at(sequence, offset, ordinal) {
                    Some(value) => ready.push_back(value),
                    None => break,
                }
            }
            if ready.is_empty() {
                let (which, bound) =
                    if sequence.increment > 0 { ("maximum", sequence.max) } else { ("minimum", sequence.min) };
                return Err(SqlError::new(
                    code::SEQUENCE_LIMIT_EXCEEDED,
                    format!("nextval: reached {which} value of sequence \"{}\" ({bound})", sequence.name),
                ));
            }
        }
        Ok(values)
    }

    /// By how much `setval` has moved the values off the steps that lead from the start. A step of one reaches all.
    async fn offset(&self, sequence: &SequenceDescriptor) -> Result<i64, SqlError> {
        match sequence.increment.unsigned_abs() {
            1 => Ok(0),
            _ => Ok(self.database.increment(sequence_offset_key(sequence.id), 0).await?),
        }
    }

    /// Makes `value` the next one, or the one given last. Other nodes still give what they have taken before.
    ///
    /// # Errors
    /// 22003 for a value outside the sequence's bounds.
    pub async fn set(&self, sequence: &SequenceDescriptor, value: i64, given: bool) -> Result<(), SqlError> {
        let mut taken = self.taken.lock().await;
        taken.remove(&sequence.id);
        let step = i128::from(sequence.increment);
        let distance = i128::from(value) - i128::from(sequence.start) + if given { step } else { 0 };
        let moved = distance.rem_euclid(step) as i64 - self.offset(sequence).await?;
        if moved != 0 {
            self.database.increment(sequence_offset_key(sequence.id), moved).await?;
        }
        let wanted = i64::try_from(distance.div_euclid(step))
            .map_err(|_| SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "setval: value is out of bounds"))?;
        let current = self.database.increment(sequence_key(sequence.id), 0).await?;
        self.database.increment(sequence_key(sequence.id), wanted - current).await?;
        Ok(())
    }
}

/// The node's sequences, as one of its sessions uses them.
pub struct SessionSequences {
    node: Arc<NodeSequences>,
    state: parking_lot::Mutex<Drawn>,
}

#[derive(Default)]
struct Drawn {
    /// Values that were taken ahead, and those that `currval` gives, by sequence.
    ready: BTreeMap<u32, VecDeque<i64>>,
    current: BTreeMap<u32, i64>,
    /// The sequence that was drawn from last.
    last: u32,
}

impl SessionSequences {
    /// Nothing drawn.
    pub fn new(node: &Arc<NodeSequences>) -> Arc<Self> {
        Arc::new(SessionSequences { node: node.clone(), state: Default::default() })
    }

    /// Takes the next `count` values ahead, at once.
    ///
    /// # Errors
    /// As [`NodeSequences::take`].
    pub async fn prepare(&self, sequence: &SequenceDescriptor, count: usize) -> Result<(), SqlError> {
        let missing = count.saturating_sub(self.state.lock().ready.get(&sequence.id).map_or(0, VecDeque::len));
        let taken = self.node.take(sequence, missing).await?;
        self.state.lock().ready.entry(sequence.id).or_default().extend(taken);
        Ok(())
    }

    /// `nextval`.
    pub async fn next(&self, sequence: &SequenceDescriptor) -> Result<i64, SqlError> {
        let ready = self.state.lock().ready.get_mut(&sequence.id).and_then(VecDeque::pop_front);
        let value = match ready {
            Some(value) => value,
            None => self.node.take(sequence, 1).await?[0],
        };
        let mut state = self.state.lock();
        state.last = sequence.id;
        state.current.insert(sequence.id, value);
        Ok(value)
    }

    /// `currval`; 55000 before the first value was drawn.
    pub fn current(&self, id: u32) -> Result<i64, SqlError> {
        let message = "currval and lastval have no value before nextval was called in this session";
        self.state
            .lock()
            .current
            .get(&id)
            .copied()
            .ok_or_else(|| SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
    }

    /// `lastval`.
    pub fn last(&self) -> Result<i64, SqlError> {
        let last = self.state.lock().last;
        self.current(last)
    }

    /// `setval`.
    ///
    /// # Errors
    /// 22003 for a value outside the sequence's bounds; those of [`NodeSequences::set`].
    pub async fn set(&self, sequence: &SequenceDescriptor, value: i64, given: bool) -> Result<(), SqlError> {
        if value < sequence.min || value > sequence.max {
            return Err(SqlError::new(
                code::NUMERIC_VALUE_OUT_OF_RANGE,
                format!(
                    "setval: value {value} is out of bounds for sequence \"{}\" ({}..{})",
                    sequence.name, sequence.min, sequence.max
                ),
            ));
        }
        self.state.lock().ready.remove(&sequence.id);
        self.node.set(sequence, value, given).await?;
        if given {
            self.state.lock().current.insert(sequence.id, value);
        }
        Ok(())
    }
}

/// The value of that ordinal, from 0; none beyond the end of a sequence that does not cycle.
fn value_at(sequence: &SequenceDescriptor, offset: i64, ordinal: i64) -> Option<i64> {
    let step = i128::from(sequence.increment);
    let value = i128::from(sequence.start) + i128::from(offset) + i128::from(ordinal) * step;
    let (min, max) = (i128::from(sequence.min), i128::from(sequence.max));
    if (min..=max).contains(&value) {
        return i64::try_from(value).ok();
    }
    if !sequence.cycle {
        return None;
    }
    // Every round after the first runs through all of [min, max].
    let round = (max - min) / step.abs() + 1;
    let (past, first) = if step > 0 { (value - max - 1, min) } else { (min - 1 - value, max) };
    let at = past.div_euclid(step.abs()).rem_euclid(round);
    i64::try_from(first + at * step).ok()
}

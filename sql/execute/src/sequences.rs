//! Sequences: values taken from the counters in the keyspace a handful at a time, outside any transaction.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use sql_catalog::{SequenceDescriptor, sequence_key, sequence_offset_key};
use sql_error::{SqlError, code};

/// The values a node has taken and not yet given.
pub struct NodeSequences {
    database: txn::Database,
    cache: i64,
    taken: tokio::sync::Mutex<BTreeMap<Source, Block>>,
}

/// A counter's ID and an increment: what was taken under others is not given any more.
type Source = (u32, i64);

fn source(sequence: &SequenceDescriptor) -> Source {
    (sequence.counter().id, sequence.increment)
}

/// What is left of the values that were taken at once.
#[derive(Default)]
struct Block {
    values: VecDeque<i64>,
    /// Where the counter stood afterwards: one behind the position of the last.
    end: i64,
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
        let (block, stride) = (taken.entry(source(sequence)).or_default(), sequence.stride());
        let mut values = Vec::with_capacity(count);
        while values.len() < count {
            if let Some(value) = block.values.pop_front() {
                // The bounds may have been altered since.
                values.extend(Some(value).filter(|value| (sequence.min..=sequence.max).contains(value)));
                continue;
            }
            let missing = i64::try_from(count - values.len()).unwrap_or(i64::MAX);
            let wanted = missing.max(if sequence.cache > 0 { sequence.cache } else { self.cache });
            let positions = wanted.checked_mul(stride).ok_or_else(|| exhausted(sequence))?;
            let end = self.database.increment(sequence_key(sequence.counter().id), positions).await?;
            let offset = self.offset(sequence).await?;
            let all = (0..wanted).rev().map_while(|later| value_at(sequence, offset, end - 1 - later * stride));
            *block = Block { values: all.collect(), end };
            if block.values.is_empty() {
                return Err(exhausted(sequence));
            }
        }
        Ok(values)
    }

    /// By how much `setval` has moved the values off the steps that lead from the origin. A step of one reaches all.
    async fn offset(&self, sequence: &SequenceDescriptor) -> Result<i64, SqlError> {
        match sequence.counter().step.unsigned_abs() {
            1 => Ok(0),
            _ => Ok(self.database.increment(sequence_offset_key(sequence.counter().id), 0).await?),
        }
    }

    /// The value that was given last and `true`, or the first one and `false`. What other nodes have taken counts as given.
    async fn state(&self, sequence: &SequenceDescriptor) -> Result<(i64, bool), SqlError> {
        let (taken, stride) = (self.taken.lock().await, sequence.stride());
        let mut end = self.database.increment(sequence_key(sequence.counter().id), 0).await?;
        let offset = self.offset(sequence).await?;
        if let Some(own) = taken.get(&source(sequence)).filter(|own| own.end == end) {
            let kept = own.values.front().map(|next| i128::from(*next) - i128::from(sequence.increment));
            if let Some(last) = kept.filter(|last| (sequence.min.into()..=sequence.max.into()).contains(last)) {
                return Ok((last as i64, true));
            }
            end -= own.values.len() as i64 * stride;
        }
        let (last, rises) = (unbounded_value(sequence, offset, end - 1), sequence.increment > 0);
        let is_before_first = if rises { last < sequence.min.into() } else { last > sequence.max.into() };
        let is_called = !is_before_first && (end != 0 || stride > 1);
        let value = value_at(sequence, offset, if is_called { end - 1 } else { end - 1 + stride });
        // Of one that is used up, the last that lay within its bound.
        let (bound, step) =
            (i128::from(if rises { sequence.max } else { sequence.min }), i128::from(sequence.increment));
        let reached = bound - step.signum() * ((bound - last) * step.signum()).rem_euclid(step.abs());
        Ok((value.unwrap_or(reached as i64), is_called))
    }

    /// Makes `value` the next one, or the one given last. Other nodes still give what they have taken before.
    ///
    /// # Errors
    /// 22003 for a value outside the sequence's bounds.
    pub async fn set(&self, sequence: &SequenceDescriptor, value: i64, given: bool) -> Result<(), SqlError> {
        let (mut taken, counter) = (self.taken.lock().await, sequence.counter());
        taken.remove(&source(sequence));
        let (step, distance) = (i128::from(counter.step), i128::from(value) - i128::from(counter.origin));
        let moved = distance.rem_euclid(step) as i64 - self.offset(sequence).await?;
        if moved != 0 {
            self.database.increment(sequence_offset_key(counter.id), moved).await?;
        }
        let wanted = i64::try_from(distance.div_euclid(step) + 1 - if given { 0 } else { sequence.stride().into() })
            .map_err(|_| SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "setval: value is out of bounds"))?;
        let current = self.database.increment(sequence_key(counter.id), 0).await?;
        self.database.increment(sequence_key(counter.id), wanted - current).await?;
        Ok(())
    }
}

fn exhausted(sequence: &SequenceDescriptor) -> SqlError {
    let (which, bound) = if sequence.increment > 0 { ("maximum", sequence.max) } else { ("minimum", sequence.min) };
    let message = format!("nextval: reached {which} value of sequence \"{}\" ({bound})", sequence.name);
    SqlError::new(code::SEQUENCE_LIMIT_EXCEEDED, message)
}

/// The node's sequences, as one of its sessions uses them.
pub struct SessionSequences {
    node: Arc<NodeSequences>,
    state: parking_lot::Mutex<Drawn>,
}

#[derive(Default)]
struct Drawn {
    /// Values that were taken ahead.
    ready: BTreeMap<Source, VecDeque<i64>>,
    /// Those that `currval` gives, by sequence.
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
        let missing = count.saturating_sub(self.state.lock().ready.get(&source(sequence)).map_or(0, VecDeque::len));
        let taken = self.node.take(sequence, missing).await?;
        self.state.lock().ready.entry(source(sequence)).or_default().extend(taken);
        Ok(())
    }

    /// `nextval`.
    pub async fn next(&self, sequence: &SequenceDescriptor) -> Result<i64, SqlError> {
        let ready = self.state.lock().ready.get_mut(&source(sequence)).and_then(VecDeque::pop_front);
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

    /// `last_value` and `is_called`, as SELECT has them of a sequence.
    ///
    /// # Errors
    /// What reading its counter meets.
    pub async fn state(&self, sequence: &SequenceDescriptor) -> Result<(i64, bool), SqlError> {
        self.node.state(sequence).await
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
        self.state.lock().ready.remove(&source(sequence));
        self.node.set(sequence, value, given).await?;
        if given {
            self.state.lock().current.insert(sequence.id, value);
        }
        Ok(())
    }
}

/// What a position of the counter would stand for if the sequence had no bounds.
fn unbounded_value(sequence: &SequenceDescriptor, offset: i64, position: i64) -> i128 {
    let counter = sequence.counter();
    i128::from(counter.origin) + i128::from(offset) + i128::from(position) * i128::from(counter.step)
}

/// The value at a position of the counter; none beyond the end of a sequence that does not cycle.
fn value_at(sequence: &SequenceDescriptor, offset: i64, position: i64) -> Option<i64> {
    let (step, value) = (i128::from(sequence.increment), unbounded_value(sequence, offset, position));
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

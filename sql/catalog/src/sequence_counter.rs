//! A sequence's counter as stored, and the arithmetic between its positions and the sequence's values.
//!
//! `nextval` adds to the counter outside any transaction. Everything else locks it in a transaction.

use bytes::Bytes;
use sql_error::{SqlError, code};
use txn::{LockStrength, Transaction};

use crate::{SequenceDescriptor, keys, store};

/// What `SELECT last_value, is_called FROM sequence` shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SequenceState {
    /// The last value that was returned, or the next one unless `is_called`.
    pub last_value: i64,
    /// Whether `last_value` has been used.
    pub is_called: bool,
}

/// The keys of one counter. The default is a counter that was never written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CounterRecord {
    /// The first position that no node has reserved.
    pub end: i64,
    /// Added to every value, after a `setval` between two steps.
    offset: i64,
    /// `end` and `is_called` as the last `setval` left them.
    last_set: Option<(i64, bool)>,
}

impl CounterRecord {
    /// The record after `setval`.
    ///
    /// # Errors
    /// 22003 for a value more than 2^63 steps from the counter's origin.
    pub fn at(sequence: &SequenceDescriptor, state: SequenceState) -> Result<Self, SqlError> {
        let counter = sequence.counter();
        let step = i128::from(counter.step);
        let distance = i128::from(state.last_value) - i128::from(counter.origin);

        let unused = if state.is_called { 0 } else { i128::from(sequence.stride()) };
        let end = i64::try_from(distance.div_euclid(step) + 1 - unused)
            .map_err(|_| SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "setval: value is out of bounds"))?;
        Ok(CounterRecord { end, offset: distance.rem_euclid(step) as i64, last_set: Some((end, state.is_called)) })
    }

    /// Locks and reads a counter; `None` if it is retired. A read without a lock could miss the latest increment, which
    /// has no commit wait.
    pub async fn lock(transaction: &Transaction, counter: u32) -> Result<Option<Self>, SqlError> {
        Self::read_locked(transaction, counter, LockStrength::Exclusive).await
    }

    /// Reads a counter in one round trip. Its lock is released in the background.
    pub async fn read(database: &txn::Database, counter: u32) -> Result<Option<Self>, SqlError> {
        let transaction = database.begin(txn::TxnOptions::default())?;
        Self::read_locked(&transaction, counter, LockStrength::Share).await
    }

    async fn read_locked(
        transaction: &Transaction,
        counter: u32,
        lock: LockStrength,
    ) -> Result<Option<Self>, SqlError> {
        Self::decode(&transaction.get_many(Self::keys(counter).to_vec(), lock).await?)
    }

    /// The keys of a counter, in order: its position, its offset, and the mark of the last `setval`.
    pub fn keys(counter: u32) -> [Bytes; 3] {
        [keys::sequence_key(counter), keys::sequence_offset_key(counter), keys::sequence_set_key(counter)]
    }

    /// Decodes the values of those three keys; `None` if the counter is retired.
    pub fn decode(values: &[Option<Bytes>]) -> Result<Option<Self>, SqlError> {
        if values[0].as_ref().is_some_and(|value| value == RETIRED) {
            return Ok(None);
        }

        let number =
            |value: &Option<Bytes>| value.as_deref().map_or(Ok(0), store::decode_counter).map(u64::cast_signed);
        let last_set = values[2].as_deref().map(store::decode).transpose()?;
        Ok(Some(CounterRecord { end: number(&values[0])?, offset: number(&values[1])?, last_set }))
    }

    /// Writes a record that [`CounterRecord::at`] has made.
    pub async fn write(self, transaction: &Transaction, counter: u32) -> Result<(), SqlError> {
        store::write_counter(transaction, keys::sequence_key(counter), self.end.cast_unsigned()).await?;
        store::write_counter(transaction, keys::sequence_offset_key(counter), self.offset.cast_unsigned()).await?;
        Ok(transaction.put(keys::sequence_set_key(counter), store::encode(&self.last_set)?).await?)
    }

    /// Makes every later increment of a counter fail, because its sequence continues on another one.
    pub async fn retire(transaction: &Transaction, counter: u32) -> Result<(), SqlError> {
        Ok(transaction.put(keys::sequence_key(counter), Bytes::from_static(RETIRED)).await?)
    }

    /// Takes the next value without caching any; `None` if the sequence is exhausted.
    pub fn advance(&mut self, sequence: &SequenceDescriptor) -> Option<i64> {
        let end = self.end.checked_add(sequence.stride())?;
        value_ending_at(sequence, self.offset, end).inspect(|_| self.end = end)
    }

    /// Whether a node has reserved values since the counter was created or set.
    pub fn has_moved(&self) -> bool {
        self.end != self.last_set.map_or(0, |(end, _)| end)
    }

    /// The state of a sequence that has used all positions below `end`.
    pub fn state(&self, sequence: &SequenceDescriptor) -> SequenceState {
        let increment = i128::from(sequence.increment);
        let last = unbounded_value(sequence, self.offset, self.end);
        let (first, bound) = if increment > 0 { (sequence.min, sequence.max) } else { (sequence.max, sequence.min) };

        let is_before_first = (last - i128::from(first)) * increment.signum() < 0;
        let was_called = self.last_set.map_or(sequence.stride() > 1, |(_, is_called)| is_called);
        let is_called = !is_before_first && (self.has_moved() || was_called);
        let value = within_bounds(sequence, if is_called { last } else { last + increment });

        // An exhausted sequence shows its last value within the bound.
        let remainder = ((i128::from(bound) - last) * increment.signum()).rem_euclid(increment.abs());
        let reached = i128::from(bound) - increment.signum() * remainder;
        SequenceState { last_value: value.unwrap_or(reached as i64), is_called }
    }
}

/// Not eight bytes long, so that the range refuses to add to it.
const RETIRED: &[u8] = b"retired";

/// The value whose reservation takes the counter to `end`; `None` beyond the bounds of a sequence that does not cycle.
pub(crate) fn value_ending_at(sequence: &SequenceDescriptor, offset: i64, end: i64) -> Option<i64> {
    within_bounds(sequence, unbounded_value(sequence, offset, end))
}

fn unbounded_value(sequence: &SequenceDescriptor, offset: i64, end: i64) -> i128 {
    let counter = sequence.counter();
    i128::from(counter.origin) + i128::from(offset) + (i128::from(end) - 1) * i128::from(counter.step)
}

fn within_bounds(sequence: &SequenceDescriptor, value: i128) -> Option<i64> {
    let [step, min, max] = [sequence.increment, sequence.min, sequence.max].map(i128::from);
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

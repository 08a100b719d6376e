//! A sorted run: what an engine can write as a file of its own.
//!
//! Its writes are visited one at a time, so that whoever has them in a denser form need not make a batch of them first.

use bytes::BytesMut;

use crate::{EngineError, WriteBatch, WriteOp};

/// The keys and values of a batch that is made of a run share buffers of this size.
const BUFFER_BYTES: usize = 64 << 10;

/// The bounds between the [`RunSize`]s. A memtable's cost is mostly per entry, so many small writes are a large run too.
const MEDIUM_BYTES: usize = 1 << 20;
const LARGE_BYTES: usize = 5 << 20;
const LARGE_WRITES: usize = 64_000;

/// Whether a run is worth a file of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunSize {
    /// It is not.
    Small,
    /// Only where no key lies yet: every fourth file that overlaps others has all of them rewritten.
    Medium,
    /// It is.
    Large,
}

/// Is given a key and its value; without a value, the key is deleted.
pub type RunVisitor<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> Result<(), EngineError> + 'a;

/// Writes whose keys are strictly ascending.
pub trait Run {
    /// A span `[start, end)` that holds all its keys; `None` if it has none.
    fn span(&self) -> Option<(Vec<u8>, Vec<u8>)>;

    /// Bytes of keys and values, about, or `most` if there are more: those beyond need not be counted.
    fn size_bytes_up_to(&self, most: usize) -> usize;

    /// The number of its writes.
    fn write_count(&self) -> usize;

    /// Visits its writes in order.
    ///
    /// # Errors
    /// The first of the visitor's.
    fn try_for_each(&self, visit: &mut RunVisitor<'_>) -> Result<(), EngineError>;

    /// Whether it is worth a file of its own.
    fn size(&self) -> RunSize {
        match self.size_bytes_up_to(LARGE_BYTES) {
            ..MEDIUM_BYTES => RunSize::Small,
            MEDIUM_BYTES..LARGE_BYTES if self.write_count() < LARGE_WRITES => RunSize::Medium,
            _ => RunSize::Large,
        }
    }

    /// The same writes as a batch.
    fn to_batch(&self) -> WriteBatch {
        let (mut batch, mut buffer) = (WriteBatch::new(), BytesMut::new());
        let buffer_bytes = self.size_bytes_up_to(BUFFER_BYTES);
        let mut copy = |part: &[u8]| {
            if buffer.capacity() < part.len() {
                buffer = BytesMut::with_capacity(part.len().max(buffer_bytes));
            }
            buffer.extend_from_slice(part);
            buffer.split().freeze()
        };
        let copied = self.try_for_each(&mut |key, value| {
            batch.ops.push(WriteOp { key: copy(key), value: value.map(&mut copy) });
            Ok(())
        });
        copied.expect("only a visitor fails");
        batch
    }
}

/// The last write to each key of a batch, in the order of the keys.
pub struct SortedBatch(WriteBatch);

impl WriteBatch {
    /// The run that has the same effect.
    pub fn sorted(mut self) -> SortedBatch {
        if !self.ops.is_sorted_by(|one, next| one.key < next.key) {
            // The sort is stable, and quick where most is in order already.
            self.ops.reverse();
            self.ops.sort_by(|one, other| one.key.cmp(&other.key));
            self.ops.dedup_by(|one, other| one.key == other.key);
        }
        SortedBatch(self)
    }
}

impl SortedBatch {
    /// The writes.
    pub fn ops(&self) -> &[WriteOp] {
        &self.0.ops
    }
}

impl Run for SortedBatch {
    fn span(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        Some((self.ops().first()?.key.to_vec(), [&self.ops().last()?.key[..], &[0]].concat()))
    }

    fn size_bytes_up_to(&self, most: usize) -> usize {
        self.0.size_bytes().min(most)
    }

    fn write_count(&self) -> usize {
        self.0.len()
    }

    fn try_for_each(&self, visit: &mut RunVisitor<'_>) -> Result<(), EngineError> {
        self.ops().iter().try_for_each(|op| visit(&op.key, op.value.as_deref()))
    }

    fn to_batch(&self) -> WriteBatch {
        self.0.clone()
    }
}

//! Consecutive entries of a store, packed into one buffer on their way to a file of another.

use kv::keys;
use kv_engine::{EngineError, Run, RunVisitor};

/// A chunk of rows becomes a file. Other keys go through the engine's memtable.
const ROWS_BYTES: usize = 128 << 20;
const OTHERS_BYTES: usize = 4 << 20;

#[derive(Default)]
pub(super) struct Chunk {
    /// Keys and values in turn.
    buffer: Vec<u8>,
    /// The lengths of each entry's key and value.
    lengths: Vec<(usize, usize)>,
}

fn is_row(key: &[u8]) -> bool {
    key.first().is_some_and(|first| *first >= keys::TABLE)
}

impl Chunk {
    pub fn bytes(&self) -> u64 {
        self.buffer.len() as u64
    }

    /// Rows share no chunk with other keys, because an engine keeps them in other files.
    pub fn has_room_for(&self, key: &[u8]) -> bool {
        let limit = if is_row(key) { ROWS_BYTES } else { OTHERS_BYTES };
        self.buffer.is_empty() || (is_row(key) == is_row(&self.buffer) && self.buffer.len() < limit)
    }

    /// REQUIRES: the key is above all others.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        self.buffer.extend_from_slice(key);
        self.buffer.extend_from_slice(value);
        self.lengths.push((key.len(), value.len()));
    }

    pub fn clear(&mut self) {
        self.buffer.clear();
        self.lengths.clear();
    }
}

impl Run for Chunk {
    fn span(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        let (first_key_len, _) = *self.lengths.first()?;
        let (last_key_len, last_value_len) = *self.lengths.last()?;
        let last_key = &self.buffer[self.buffer.len() - last_key_len - last_value_len..][..last_key_len];
        Some((self.buffer[..first_key_len].to_vec(), keys::next(last_key).to_vec()))
    }

    fn size_bytes_up_to(&self, most: usize) -> usize {
        self.buffer.len().min(most)
    }

    fn write_count(&self) -> usize {
        self.lengths.len()
    }

    fn try_for_each(&self, visit: &mut RunVisitor<'_>) -> Result<(), EngineError> {
        let mut rest = &self.buffer[..];
        for (key_len, value_len) in &self.lengths {
            let (entry, after) = rest.split_at(key_len + value_len);
            visit(&entry[..*key_len], Some(&entry[*key_len..]))?;
            rest = after;
        }
        Ok(())
    }
}

//! The keys and values of a bulk load, without an allocation for each.

/// Keys with their values, in the order of their arrival until they are sorted.
#[derive(Debug, Default)]
pub struct BulkBatch {
    buffer: Vec<u8>,
    /// Where each key begins in the buffer, and where its value begins and ends.
    rows: Vec<[usize; 3]>,
}

impl BulkBatch {
    /// Adds one at the end.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(key);
        self.buffer.extend_from_slice(value);
        self.rows.push([start, start + key.len(), self.buffer.len()]);
    }

    /// The memory that is in use.
    pub fn bytes(&self) -> usize {
        self.buffer.len() + size_of_val(&self.rows[..])
    }

    /// Whether it has no key.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// By key. Equal ones all stay, in their order.
    pub fn sort(&mut self) {
        self.rows.sort_by_key(|[key, value, _]| &self.buffer[*key..*value]);
    }

    /// Each key with its value.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        self.rows.iter().map(|&[key, value, end]| (&self.buffer[key..value], &self.buffer[value..end]))
    }
}

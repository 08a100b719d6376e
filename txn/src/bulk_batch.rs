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
    ///
    /// Keys are compared by their first bytes beyond those that all share, as a number that lies beside the others; only a tie looks into
    /// the buffer. Source: PostgreSQL's abbreviated keys.
    pub fn sort(&mut self) {
        let key_of = |&[key, value, _]: &[usize; 3]| &self.buffer[key..value];
        if self.rows.is_sorted_by_key(key_of) {
            return;
        }
        let shared = self.rows.iter().map(key_of).reduce(common_prefix).map_or(0, <[u8]>::len);
        let mut order = Vec::from_iter(self.rows.iter().map(|row| abbreviate(&key_of(row)[shared..])).zip(0..));
        order.sort_unstable();
        for tied in order.chunk_by_mut(|one, next| one.0 == next.0) {
            tied.sort_by_key(|(_, place): &(u64, usize)| key_of(&self.rows[*place]));
        }
        self.rows = order.into_iter().map(|(_, place)| self.rows[place]).collect();
    }

    /// Each key with its value.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        self.rows.iter().map(|&[key, value, end]| (&self.buffer[key..value], &self.buffer[value..end]))
    }
}

fn common_prefix<'a>(one: &'a [u8], other: &'a [u8]) -> &'a [u8] {
    &one[..one.iter().zip(other).take_while(|(a, b)| a == b).count()]
}

/// Of two keys, the lower never has the greater number.
fn abbreviate(key: &[u8]) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bytes(most: usize) -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop_oneof![6 => Just(0), 1 => Just(0xff)], 0..most)
    }

    proptest! {
        #[test]
        fn the_order_is_that_of_whole_keys_and_then_of_arrival(shared in bytes(4), rests in prop::collection::vec(bytes(12), 0..99)) {
            let mut rows = Vec::from_iter(rests.iter().zip(0..).map(|(rest, at)| ([&shared[..], rest].concat(), [at])));
            let mut batch = BulkBatch::default();
            rows.iter().for_each(|(key, value)| batch.push(key, value));
            batch.sort();
            rows.sort();
            prop_assert!(batch.iter().eq(rows.iter().map(|(key, value)| (&key[..], &value[..]))));
        }
    }
}

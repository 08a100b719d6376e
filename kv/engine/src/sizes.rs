//! Estimates of how much lies between two keys, which cost far less than reading it.

/// Estimates the bytes in `[start, end)`. Estimates are comparable with each other, but may count compressed bytes and replaced
/// entries, and may be off by a block of each file. REQUIRES: `start <= end`, and `end` is not empty.
pub type SpanSizes<'a> = Box<dyn Fn(&[u8], &[u8]) -> u64 + 'a>;

/// Builds [`SpanSizes`] from keys, each of which stands for some bytes around it.
#[derive(Debug, Default)]
pub struct Landmarks {
    keys: Vec<(Box<[u8]>, u64)>,
}

impl Landmarks {
    /// Adds a key, in any order.
    pub fn push(&mut self, key: &[u8], bytes: u64) {
        self.keys.push((key.into(), bytes));
    }

    /// Estimates a span by the keys in it.
    pub fn into_sizes(self) -> SpanSizes<'static> {
        let mut keys = self.keys;
        keys.sort();

        let mut total = 0;
        for (_, bytes) in &mut keys {
            total += *bytes;
            *bytes = total;
        }

        Box::new(move |start, end| {
            let bytes_before = |bound: &[u8]| {
                let count = keys.partition_point(|(key, _)| **key < *bound);
                keys[..count].last().map_or(0, |(_, total)| *total)
            };
            bytes_before(end).saturating_sub(bytes_before(start))
        })
    }
}

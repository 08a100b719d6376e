//! Where an index keeps its keys.
//!
//! ```text
//!   plain          prefix · columns
//!   hash-sharded   prefix · bucket · columns       bucket = hash of the columns, modulo bucket_count
//! ```
//!
//! Keys that follow each other, as serial numbers and times do, are all written to an index's last range however it is split. Buckets
//! spread them. Plans work out keys and spans as if there were no buckets; the bucket is put in where a key is read or written. Equal
//! values have equal bytes and so one bucket: a unique key is still one key.
//!
//! The large values of a primary index lie in a span of their own, under the same buckets and columns as their rows.
//!
//! Source: CockroachDB's hash-sharded indexes.

use bytes::Bytes;

use super::IndexDescriptor;

/// No index has an ID with this bit, so it can name the span of an index's large values.
const LARGE_VALUES_BIT: u32 = 1 << 31;

/// The span of an index's entries, `[start, end)`.
pub fn index_span(table_id: u32, index_id: u32) -> (Bytes, Bytes) {
    let (table, index) = (u64::from(table_id), u64::from(index_id));
    (kv_types::keys::index_prefix(table, index).into(), kv_types::keys::index_prefix(table, index + 1).into())
}

/// The ID in the keys of a primary index's large values.
pub fn large_values_id(index_id: u32) -> u32 {
    index_id | LARGE_VALUES_BIT
}

/// The index to which the keys with this ID belong: its entries, or its large values.
pub fn owning_index_id(id: u64) -> u64 {
    id & !u64::from(LARGE_VALUES_BIT)
}

/// The keys of one index.
#[derive(Clone, Copy, Debug)]
pub struct IndexKeys {
    table_id: u32,
    index_id: u32,
    bucket_count: Option<u32>,
}

impl IndexKeys {
    /// Those of an index of the table.
    pub fn of(table_id: u32, index: &IndexDescriptor) -> Self {
        IndexKeys { table_id, index_id: index.index_id, bucket_count: index.bucket_count }
    }

    /// Those of an index's large values, if it may have any.
    pub fn of_large_values(table_id: u32, index: &IndexDescriptor) -> Option<Self> {
        let keys = IndexKeys { index_id: large_values_id(index.index_id), ..IndexKeys::of(table_id, index) };
        index.has_large_value_span.then_some(keys)
    }

    /// Those of an index's entries, and then those of its large values.
    pub fn all_of(table_id: u32, index: &IndexDescriptor) -> impl Iterator<Item = Self> + use<> {
        std::iter::once(IndexKeys::of(table_id, index)).chain(IndexKeys::of_large_values(table_id, index))
    }

    /// The ID that follows the table's in them.
    pub fn id(self) -> u32 {
        self.index_id
    }

    /// Their span, `[start, end)`.
    pub fn span(self) -> (Bytes, Bytes) {
        index_span(self.table_id, self.index_id)
    }

    /// What all of them begin with.
    pub fn prefix(self) -> Vec<u8> {
        kv_types::keys::index_prefix(u64::from(self.table_id), u64::from(self.index_id))
    }

    /// What those of each bucket begin with; the one prefix of an index that is not sharded.
    pub fn bucket_prefixes(self) -> Vec<Vec<u8>> {
        match self.bucket_count {
            Some(count) => (0..count).map(|bucket| self.bucket_prefix(bucket)).collect(),
            None => vec![self.prefix()],
        }
    }

    /// A key as it is stored. REQUIRES: it is the prefix and all of the index's columns, and no more.
    pub fn stored(self, key: Vec<u8>) -> Vec<u8> {
        let Some(count) = self.bucket_count else { return key };
        let columns = &key[self.prefix().len()..];
        [&self.bucket_prefix(bucket_of(columns, count)), columns].concat()
    }

    fn bucket_prefix(self, bucket: u32) -> Vec<u8> {
        let mut prefix = self.prefix();
        kv_types::encoding::put_u64(&mut prefix, u64::from(bucket));
        prefix
    }
}

/// Part of the format on disk. A CRC alone is linear, and would leave buckets empty for keys of some strides.
fn bucket_of(columns: &[u8], count: u32) -> u32 {
    (crc32c::crc32c(columns).wrapping_mul(0x9e37_79b9) >> 12) % count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_never_changes() {
        assert_eq!(bucket_of(b"123456789", 2048), 588);
    }

    #[test]
    fn keys_of_any_stride_fill_all_buckets() {
        for stride in [1, 2, 16, 256, 1_000, 1 << 20] {
            let mut filled = [0; 16];
            (0..16_000_u64).for_each(|at| filled[bucket_of(&(at * stride).to_be_bytes(), 16) as usize] += 1);
            assert!(filled.iter().all(|keys| (850..1_150).contains(keys)), "{stride}: {filled:?}");
        }
    }
}

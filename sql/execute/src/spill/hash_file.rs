//! A hash table on disk, for operators that must look keys up in the order of their input.
//!
//! ```text
//!   buckets   [hash, offset] × 64, chosen by the hash's leading bits; all are split in two when one is full
//!   entries   value, key length, key
//! ```

use std::hash::BuildHasher;

use foldhash::quality::RandomState;

use super::{PagedBytes, Result, SpillFile, SpillSpace};

/// What a key maps to.
pub(crate) type Value = [usize; 2];

const WORD_BYTES: usize = size_of::<usize>();
const SLOT_BYTES: usize = size_of::<u128>();
const BUCKET_BYTES: usize = 64 * SLOT_BYTES;

pub(crate) struct HashFile {
    buckets: SpillFile,
    /// The logarithm of the number of buckets.
    bits: u32,
    pub(super) entries: PagedBytes,
    hasher: RandomState,
    space: SpillSpace,
}

enum Slot {
    /// With the offset of the key's entry.
    Occupied(usize),
    /// With its own offset.
    Vacant(usize),
    BucketFull,
}

impl HashFile {
    pub fn create(space: &SpillSpace) -> Result<Self> {
        let mut buckets = SpillFile::create(space)?;
        buckets.append(&[0; BUCKET_BYTES])?;
        let entries = PagedBytes::default();
        Ok(HashFile { buckets, bits: 0, entries, hasher: RandomState::default(), space: space.clone() })
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Value>> {
        if let Slot::Occupied(entry) = self.find(key)? { self.value(entry).map(Some) } else { Ok(None) }
    }

    /// Sets a key's value to a function of its previous one, which is returned.
    pub fn update(&mut self, key: &[u8], change: impl FnOnce(Option<Value>) -> Value) -> Result<Option<Value>> {
        match self.find(key)? {
            Slot::Occupied(entry) => {
                let old = self.value(entry)?;
                for (index, new) in change(Some(old)).into_iter().enumerate() {
                    if new != old[index] {
                        self.entries.set_number(entry + index * WORD_BYTES, new)?;
                    }
                }
                Ok(Some(old))
            }
            Slot::Vacant(offset) => {
                let slot = u128::from(self.hash(key)) << u64::BITS | self.entries.len() as u128;
                self.buckets.overwrite(offset, &slot.to_ne_bytes())?;
                change(None).into_iter().chain([key.len()]).for_each(|number| self.entries.push_number(number));
                self.entries.tail.extend_from_slice(key);
                self.entries.spill(Some(&self.space)).map(|()| None)
            }
            Slot::BucketFull => {
                self.split_buckets()?;
                self.update(key, change)
            }
        }
    }

    /// Never zero, which marks a vacant slot.
    fn hash(&self, key: &[u8]) -> u64 {
        self.hasher.hash_one(key) | 1
    }

    fn value(&self, entry: usize) -> Result<Value> {
        Ok([self.entries.number(entry)?, self.entries.number(entry + WORD_BYTES)?])
    }

    fn find(&self, key: &[u8]) -> Result<Slot> {
        let hash = self.hash(key);
        let start = hash.unbounded_shr(u64::BITS - self.bits) as usize * BUCKET_BYTES;
        let mut bucket = [0; BUCKET_BYTES];
        self.buckets.read(start, &mut bucket)?;

        for (index, slot) in slots(&bucket).enumerate() {
            if slot == 0 {
                return Ok(Slot::Vacant(start + index * SLOT_BYTES));
            }
            if (slot >> u64::BITS) as u64 == hash {
                let entry = slot as usize;
                let key_start = entry + size_of::<Value>() + WORD_BYTES;
                let key_end = key_start + self.entries.number(key_start - WORD_BYTES)?;
                if self.entries.read(key_start..key_end, |stored| stored == key)? {
                    return Ok(Slot::Occupied(entry));
                }
            }
        }
        Ok(Slot::BucketFull)
    }

    fn split_buckets(&mut self) -> Result<()> {
        let mut doubled = SpillFile::create(&self.space)?;
        let mut bucket = [0; BUCKET_BYTES];
        for index in 0..1 << self.bits {
            sql_context::interrupt::check_at(index)?;
            self.buckets.read(index * BUCKET_BYTES, &mut bucket)?;

            let mut halves = [0; 2 * BUCKET_BYTES];
            let mut ends = [0, BUCKET_BYTES];
            for slot in slots(&bucket).take_while(|slot| *slot != 0) {
                let end = &mut ends[(slot << self.bits >> (u128::BITS - 1)) as usize];
                halves[*end..][..SLOT_BYTES].copy_from_slice(&slot.to_ne_bytes());
                *end += SLOT_BYTES;
            }
            doubled.append(&halves)?;
        }
        self.buckets = doubled;
        self.bits += 1;
        Ok(())
    }
}

fn slots(bucket: &[u8]) -> impl Iterator<Item = u128> {
    bucket.as_chunks().0.iter().map(|slot| u128::from_ne_bytes(*slot))
}

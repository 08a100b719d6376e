//! The size of each descriptor, and the sum for each owner.

use std::io;

use imbl::OrdMap;
use serde::Serialize;

use crate::{DATABASE_OWNER_OID, Descriptor};

/// Sizes are multiples of this, so that most small changes do not grow an object. One more covers the catalog's indexes.
const UNIT_BYTES: usize = 1 << 10;

/// The sizes of a catalog's descriptors.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sizes {
    pub total_bytes: usize,
    pub by_holder: OrdMap<Holder, usize>,
    pub by_object: OrdMap<u32, (Holder, usize)>,
}

/// Who is charged for an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holder {
    Role(u32),
    /// The owner of this schema's database.
    DatabaseOwner {
        schema_id: u32,
    },
}

impl Sizes {
    /// A role is charged for its own descriptor.
    pub fn insert_descriptor(&mut self, descriptor: &Descriptor) {
        let id = descriptor.id();
        let owner = descriptor.securable().map_or(id, |object| object.owner);
        self.insert(id, owner, descriptor.schema_id().unwrap_or(id), descriptor);
    }

    /// REQUIRES: the object is not counted yet.
    pub fn insert(&mut self, id: u32, owner: u32, schema_id: u32, descriptor: &impl Serialize) {
        let mut encoded = Counter(0);
        // A descriptor that cannot be encoded fails its commit.
        let _ = serde_json::to_writer(&mut encoded, descriptor);
        let bytes = encoded.0.next_multiple_of(UNIT_BYTES) + UNIT_BYTES;

        let holder =
            if owner == DATABASE_OWNER_OID { Holder::DatabaseOwner { schema_id } } else { Holder::Role(owner) };
        self.by_object.insert(id, (holder, bytes));
        *self.by_holder.entry(holder).or_insert(0) += bytes;
        self.total_bytes += bytes;
    }

    pub fn remove(&mut self, id: u32) {
        let Some((holder, bytes)) = self.by_object.remove(&id) else { return };
        self.total_bytes -= bytes;
        if let Some(sum) = self.by_holder.remove(&holder).filter(|sum| *sum > bytes) {
            self.by_holder.insert(holder, sum - bytes);
        }
    }
}

struct Counter(usize);

impl io::Write for Counter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write(bytes).map(drop)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

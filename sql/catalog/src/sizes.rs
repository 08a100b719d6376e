//! The size of each descriptor, and the sum for each owner.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use imbl::OrdMap;
use parking_lot::Mutex;
use serde::Serialize;

use crate::{DATABASE_OWNER_OID, Descriptor};

/// Sizes are multiples of this, so that most small changes do not grow an object. One more covers the catalog's indexes.
const UNIT_BYTES: usize = 1 << 10;

/// The sizes of a catalog's descriptors.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sizes {
    pub total_bytes: usize,
    pub by_holder: OrdMap<Holder, usize>,
    pub by_object: OrdMap<u32, Arc<Size>>,
    /// Shared by all catalogs that derive from one another.
    pub resident: Arc<Mutex<Resident>>,
}

/// All versions of descriptors that are in memory. Transactions, savepoints, plans and idle sessions keep old ones.
#[derive(Debug, Default)]
pub(crate) struct Resident {
    pub total_bytes: usize,
    pub by_holder: BTreeMap<Holder, usize>,
}

/// The size of one version of a descriptor, which is resident until this is dropped.
#[derive(Debug)]
pub(crate) struct Size {
    pub holder: Holder,
    pub bytes: usize,
    resident: Arc<Mutex<Resident>>,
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
        let owner = descriptor.header().owner.unwrap_or(id);
        let size = self.measure(owner, descriptor.schema_id().unwrap_or(id), descriptor);
        self.insert(id, size);
    }

    pub fn measure(&self, owner: u32, schema_id: u32, descriptor: &impl Serialize) -> Arc<Size> {
        let mut encoded = Counter(0);
        // A descriptor that cannot be encoded fails its commit.
        let _ = serde_json::to_writer(&mut encoded, descriptor);
        let bytes = encoded.0.next_multiple_of(UNIT_BYTES) + UNIT_BYTES;

        let holder =
            if owner == DATABASE_OWNER_OID { Holder::DatabaseOwner { schema_id } } else { Holder::Role(owner) };
        let mut resident = self.resident.lock();
        resident.total_bytes += bytes;
        *resident.by_holder.entry(holder).or_insert(0) += bytes;
        Arc::new(Size { holder, bytes, resident: self.resident.clone() })
    }

    /// REQUIRES: the object is not counted yet.
    pub fn insert(&mut self, id: u32, size: Arc<Size>) {
        *self.by_holder.entry(size.holder).or_insert(0) += size.bytes;
        self.total_bytes += size.bytes;
        self.by_object.insert(id, size);
    }

    pub fn remove(&mut self, id: u32) {
        let Some((holder, bytes)) = self.by_object.remove(&id).map(|size| (size.holder, size.bytes)) else { return };
        self.total_bytes -= bytes;
        if let Some(sum) = self.by_holder.remove(&holder).filter(|sum| *sum > bytes) {
            self.by_holder.insert(holder, sum - bytes);
        }
    }
}

impl Drop for Size {
    fn drop(&mut self) {
        let mut resident = self.resident.lock();
        resident.total_bytes -= self.bytes;
        if let Some(sum) = resident.by_holder.remove(&self.holder).filter(|sum| *sum > self.bytes) {
            resident.by_holder.insert(self.holder, sum - self.bytes);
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

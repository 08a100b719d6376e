//! Private objects: temporary objects that exist only in their session's copy of the catalog.
//!
//! No dependency connects a private object with a stored one, except that with its schema. Other sessions could not see
//! it when they drop or change the stored object. A change that adds such a dependency stores the private object, with
//! all private objects connected to it.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::{Catalog, IndexDescriptor};

/// A session's committed private objects.
pub struct PrivateObjects {
    /// The last catalog that they were added to, and the result.
    overlay: Mutex<(Option<Arc<Catalog>>, Arc<Catalog>)>,
}

impl PrivateObjects {
    /// The private objects of a transaction's catalog; `None` if it has none.
    pub fn of(catalog: &Arc<Catalog>) -> Option<Arc<Self>> {
        (!catalog.private.is_empty()).then(|| Arc::new(PrivateObjects { overlay: Mutex::new((None, catalog.clone())) }))
    }

    /// Adds them to a stored catalog.
    pub fn over(&self, stored: &Arc<Catalog>) -> Arc<Catalog> {
        let (base, result) = &mut *self.overlay.lock();
        if base.as_ref().is_some_and(|base| Arc::ptr_eq(base, stored)) {
            return result.clone();
        }

        let mut catalog = Catalog::clone(stored);
        catalog.private.clone_from(&result.private);
        for id in &result.private {
            match result.table(*id) {
                Some(table) => catalog.insert_table(table.clone()),
                None => catalog.insert(result.descriptor(*id).expect("a dropped object is no longer private")),
            }
        }

        *base = Some(stored.clone());
        *result = Arc::new(catalog);
        result.clone()
    }
}

/// Whether a private object needs nothing from the stored catalog.
pub(crate) fn may_stay_private(catalog: &Catalog, id: u32) -> bool {
    let is_placed = |index: &IndexDescriptor| {
        !index.zone.is_empty() || !index.partitions.is_empty() || index.bucket_count.is_some()
    };
    if catalog.table(id).is_some_and(|table| !table.zone.is_empty() || table.all_indexes().any(is_placed)) {
        return false;
    }

    let is_stored =
        |other: u32| !catalog.is_private(other) && !catalog.is_temporary(other) && catalog.descriptor(other).is_some();
    !neighbours(catalog, id).into_iter().any(is_stored)
}

/// An object and the private objects that must be stored with it.
pub(crate) fn stored_together(catalog: &Catalog, id: u32) -> BTreeSet<u32> {
    let mut found = BTreeSet::from([id]);
    let mut pending = if catalog.private.is_empty() { Vec::new() } else { vec![id] };
    while let Some(next) = pending.pop() {
        pending.extend(neighbours(catalog, next).into_iter().filter(|id| catalog.is_private(*id) && found.insert(*id)));
    }
    found
}

fn neighbours(catalog: &Catalog, id: u32) -> BTreeSet<u32> {
    match catalog.schema_by_id(id) {
        Some(_) => BTreeSet::new(),
        None => &catalog.referenced_ids(id) | &catalog.referrers(id),
    }
}

//! Values that are derived from a catalog snapshot on first use.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use shortcuts::Shortcut;

use super::Catalog;
use crate::Table;

/// By table and type. A catalog is cloned in order to be changed, so a clone starts empty.
#[derive(Debug, Default)]
pub(super) struct Derived(Mutex<BTreeMap<(u32, TypeId), Arc<dyn Any + Send + Sync>>>);

impl Clone for Derived {
    fn clone(&self) -> Self {
        Derived::default()
    }
}

impl Catalog {
    /// A value that depends only on this snapshot and on one of its tables. It must not hold the snapshot.
    ///
    /// # Errors
    /// Those of `derive`, which are not cached.
    pub fn derived<T: Any + Send + Sync, E>(
        &self,
        table: &Table,
        derive: impl FnOnce() -> Result<T, E>,
    ) -> Result<Arc<T>, E> {
        // DDL also passes tables that it has not stored yet.
        if !self.table(table.id).is_some_and(|own| std::ptr::eq(&**own, table)) {
            return derive().map(Arc::new);
        }

        let key = (table.id, TypeId::of::<T>());
        let known = self.derived.0.lock().get(&key).cloned();
        if let Some(known) = known.and_then(|known| known.downcast().ok())
            && Shortcut::PartitionCache.is_taken()
        {
            return Ok(known);
        }

        let value = Arc::new(derive()?);
        self.derived.0.lock().insert(key, value.clone());
        Ok(value)
    }
}

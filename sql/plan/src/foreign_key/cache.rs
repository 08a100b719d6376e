//! Shares the searches of foreign keys among a node's sessions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use shortcuts::Shortcut;
use sql_bind::dml::ForeignKeyQueries;
use sql_catalog::{Catalog, Table};
use sql_error::SqlError;

use super::ChildSearch;

/// A cache of this size is emptied.
const ENTRIES_MAX: usize = 8_192;

/// A search is planned again when either table has a new descriptor, or the referencing one has new statistics.
#[derive(Default)]
pub struct ChildSearches(Mutex<State>);

#[derive(Default)]
struct State {
    /// By the OID of the constraint.
    entries: BTreeMap<u32, Entry>,
    /// The number of entries that the last removal of outdated ones left.
    kept: usize,
}

struct Entry {
    tables: [Arc<Table>; 2],
    statistics_generation: u64,
    search: Arc<ChildSearch>,
}

impl ChildSearches {
    /// The search of a foreign key whose table is not partitioned.
    ///
    /// # Errors
    /// Those of binding the table's index expressions.
    pub fn get(&self, queries: &ForeignKeyQueries<'_>) -> Result<Arc<ChildSearch>, SqlError> {
        let catalog = queries.context.catalog;
        if let Some(entry) = self.state().entries.get(&queries.descriptor.id)
            && entry.is_current(catalog)
            && Arc::ptr_eq(&entry.tables[0], queries.table)
            && Shortcut::ForeignKeyPlans.is_taken()
        {
            return Ok(entry.search.clone());
        }

        let statistics_generation = catalog.statistics.generation(queries.table);
        let search = Arc::new(ChildSearch::new(queries)?);
        let tables = [queries.table.clone(), queries.referenced.clone()];

        let mut state = self.state();
        if state.entries.len() >= ENTRIES_MAX.min(2 * state.kept) {
            let has_room = state.entries.len() < ENTRIES_MAX;
            state.entries.retain(|_, entry| has_room && entry.is_current(catalog));
            state.kept = state.entries.len() + 1;
        }
        state.entries.insert(queries.descriptor.id, Entry { tables, statistics_generation, search: search.clone() });
        Ok(search)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry {
    fn is_current(&self, catalog: &Catalog) -> bool {
        self.tables.iter().all(|own| catalog.table(own.id).is_some_and(|table| Arc::ptr_eq(own, table)))
            && self.statistics_generation == catalog.statistics.generation(&self.tables[0])
    }
}

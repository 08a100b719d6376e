//! Executes a foreign key's [`ChildSearch`] for a batch of keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::KeySide;
use sql_context::Row;
use sql_error::SqlError;
use sql_plan::QueryPlan;
use sql_plan::foreign_key::ChildSearch;
use sql_types::{CastContext, Datum, TypeSettings, cast};
use txn::ReadKind;

use super::{ForeignKey, Keys, lost};
use crate::Running;
use crate::codec::row_key_of;
use crate::dml::search::values_at;
use crate::executor::CheckRows;
use crate::step_rows::TransitionRows;

/// The number of rows that are taken from a search at a time.
const PAGE_ROWS: usize = 256;

/// Takes the key of a referencing row and its entry in [`Keys`]. Returns whether to stop.
pub(super) type Visitor<'v, 'k> = dyn FnMut(Bytes, (usize, &'k [Datum])) -> Result<bool, SqlError> + Send + 'v;

impl ForeignKey<'_> {
    /// Whether an index serves all of the key's columns. REQUIRES: its table is not partitioned.
    pub(in crate::dml) fn is_indexed(&self, running: &Running) -> Result<bool, SqlError> {
        Ok(self.search(running)?.places.len() == self.positions.len())
    }

    pub(super) fn search(&self, running: &Running) -> Result<Arc<ChildSearch>, SqlError> {
        let table = running.catalog.table(self.table.id).ok_or_else(|| lost(self.descriptor))?;
        running.resources.child_searches.get(&self.queries(running, table))
    }

    /// Visits the table's own rows that refer to these keys. `whole` is this key, or that of its partitioned table.
    pub(super) async fn search_table<'k>(
        &self,
        whole: &ForeignKey<'_>,
        running: &Running,
        keys: &Keys<'k>,
        visit: &mut Visitor<'_, 'k>,
    ) -> Result<(), SqlError> {
        let search = self.search(running)?;
        let lookups = self.lookups(&search.places, keys, &running.view.types);
        // Values must convert under the same settings as the keys did, even if a routine has changed them since.
        let mut running = Running { routines: None, ..running.clone() };

        let join = search.of_many.as_ref().filter(|_| lookups.len() > 1);
        if let Some(profile) = running.profile.as_ref().filter(|_| !lookups.is_empty()) {
            profile.attach(whole.descriptor.id, &whole.label(), join.unwrap_or(&search.of_one));
        }

        if let Some(join) = join {
            let input = running.transition.insert(TransitionRows::new(&running.memory));
            lookups.into_iter().try_for_each(|values| input.push(Some(values), None))?;
            return self.visit_matches(&running, join, keys, visit).await.map(drop);
        }

        for values in lookups {
            running.params = values.into();
            if self.visit_matches(&running, &search.of_one, keys, visit).await? {
                break;
            }
        }
        Ok(())
    }

    /// Runs a plan, and visits the rows whose whole key is among these. Returns whether the visitor has stopped.
    async fn visit_matches<'k>(
        &self,
        running: &Running,
        plan: &Arc<QueryPlan>,
        keys: &Keys<'k>,
        visit: &mut Visitor<'_, 'k>,
    ) -> Result<bool, SqlError> {
        let mut rows = CheckRows::new(plan, running, ReadKind::Constraint);
        while let Some(page) = rows.next(PAGE_ROWS).await? {
            for row in page {
                let row = self.conversion.compared(KeySide::Referencing, row, &running.view.types)?;
                if let Some(key) = self.key_of_child(keys, &row)
                    && visit(row_key_of(self.table, row.into_iter().skip(self.positions.len()))?, *key)?
                {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The distinct values that these keys have at some places, as the plans take them.
    fn lookups(&self, places: &[usize], keys: &Keys<'_>, settings: &TypeSettings) -> Vec<Row> {
        let mut seen = BTreeSet::new();
        let mut is_new = |key: &[Datum]| {
            let mut part = vec![Datum::Null; key.len()];
            places.iter().for_each(|place| part[*place] = key[*place].clone());
            seen.insert(self.comparable(&part))
        };

        let possible = keys.values().filter_map(|(_, key)| self.searched_values(key, settings));
        possible.filter(|key| places.len() == key.len() || is_new(key)).map(|key| values_at(&key, places)).collect()
    }

    /// A key in the types of the referencing columns, where those are searchable. `None` if no row can have it.
    pub(super) fn searched_values(&self, key: &[Datum], settings: &TypeSettings) -> Option<Row> {
        let mut values = self.conversion.searched(&key[..self.positions.len()], settings)?.into_owned();
        for (value, position) in values.iter_mut().zip(&self.positions) {
            let own = self.table.columns[*position].ty;
            if let Some(from) =
                value.natural_type().filter(|from| *from != own && from.is_integer() && own.is_integer())
            {
                *value = cast(std::mem::take(value), from, own, -1, CastContext::Explicit, settings).ok()?;
            }
        }
        Some(values)
    }
}

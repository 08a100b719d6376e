//! Reports the work of a foreign key to EXPLAIN ANALYZE.

use std::time::Duration;

use sql_error::SqlError;
use sql_plan::foreign_key::plan_parent_lookup;

use super::{ForeignKey, lost};
use crate::Running;

impl ForeignKey<'_> {
    /// The title of its search for children, and of its action.
    pub(super) fn label(&self) -> String {
        format!("Foreign Key {}", self.descriptor.name)
    }

    /// Counts the rows that its action has written.
    pub(in crate::dml) fn count_written(&self, running: &Running, verb: &'static str, rows: u64) {
        if let Some(profile) = &running.profile {
            profile.count_written(self.descriptor.id, &self.label(), verb, &self.table.name, rows);
        }
    }

    /// Counts lookups of parents, and how many of them found one.
    pub(in crate::dml) fn count_parents(
        &self,
        running: &Running,
        lookups: usize,
        found: usize,
        took: Duration,
    ) -> Result<(), SqlError> {
        let Some(profile) = running.profile.as_ref().filter(|_| lookups > 0) else { return Ok(()) };
        let table = running.catalog.table(self.table.id).ok_or_else(|| lost(self.descriptor))?;

        let label = format!("Parent Check {} on {}", self.descriptor.name, table.name);
        let plan = match profile.attached().into_iter().find(|known| known.is(self.descriptor.id, &label)) {
            Some(known) => known.plans[0].clone(),
            None => plan_parent_lookup(&self.queries(running, table))?,
        };
        profile.attach(self.descriptor.id, &label, &plan);
        profile.count_scan(&plan, lookups, found, found, took);
        Ok(())
    }
}

//! Finds the columns whose out-of-line values an UPDATE or DELETE can leave where they are.
//!
//! Such a value is NULL in the old row and in the new one, and the new row keeps its reference. Anything that could look at a
//! column therefore makes it count as read.

use shortcuts::Shortcut;
use sql_catalog::IndexDescriptor;
use sql_plan::physical::Computed;
use sql_types::Datum;

use super::Rules;
use crate::Running;
use crate::dml::capture::Recording;

impl Rules {
    /// Sets [`Rules::unread`]. `is_read` tells which positions the statement's own expressions use.
    pub(in crate::dml) fn with_unread(mut self, is_update: bool, is_read: impl Fn(usize) -> bool) -> Self {
        let table = &self.table;
        let may_have_large_values = table.primary.has_large_value_span || self.hierarchy.is_some();
        if !may_have_large_values || self.uses_whole_rows() || !Shortcut::UnreadValues.is_enabled() {
            return self;
        }

        let variable = (0..table.columns.len()).filter(|at| table.columns[*at].ty.typlen() < 0);
        self.unread = variable.filter(|at| !is_read(*at) && !self.uses_column(*at, is_update)).collect();
        self
    }

    /// The positions whose out-of-line values are not loaded. The change record needs whole rows.
    pub(in crate::dml) fn unloaded(&self, running: &Running) -> &[usize] {
        if self.unread.is_empty() || Recording::is_needed(running, &self.table) { &[] } else { &self.unread }
    }

    /// Whether rows reach user code or an error message, or move to another key.
    fn uses_whole_rows(&self) -> bool {
        self.triggers.is_some()
            || self.table.shadow().is_some()
            || !self.waiting_checks.is_empty()
            || !self.check_options.is_empty()
            || self.changes_partition_key()
            || self.table.primary_positions.iter().any(|at| self.may_change(*at))
    }

    fn uses_column(&self, position: usize, is_update: bool) -> bool {
        let table = &self.table;
        let column = &table.columns[position];
        let is_it = |at: usize| at == position;

        // An update computes no entries of an index whose only column stays the same.
        let needs_entries = |index: &IndexDescriptor| {
            !is_update
                || index.unique
                || index.exclusion.is_some()
                || index.predicate.is_some()
                || index.declared_columns().len() > 1
        };
        // The conditions of policies have the positions of the named table, whose rules have considered them.
        let mut policies = self.policies.iter().chain(&self.old_row_policies).filter(|_| self.named.is_none());

        column.is_virtual()
            || self.may_change(position)
            || self.generated.iter().any(|other| self.may_change(other.position) && other.value.uses(is_it))
            || self.virtual_columns().any(|other| other.value.uses(is_it))
            || self.required.iter().any(|(_, value)| is_update && value.uses(is_it))
            || self.checks.iter().any(|(_, check)| is_update && check.uses(is_it))
            || policies.any(|policy| policy.condition.reads_input(position))
            || self.partition_constraint.inputs().any(is_it)
            || table.indexes.iter().any(|index| index.column_ids().any(|id| id == column.id) && needs_entries(index))
            || table.foreign_keys.iter().any(|key| key.columns.contains(&column.id))
    }

    /// Whether a column is assigned, or is computed from one that is.
    fn may_change(&self, position: usize) -> bool {
        self.changes(position) || self.table.columns[position].is_virtual()
    }

    /// Whether a generated column must keep its old value, because that or one of its inputs was not loaded. None of its inputs
    /// changes then.
    pub(super) fn is_generated_from_unread(&self, column: &Computed, old: &[Datum]) -> bool {
        let is_placeholder = |position: usize| self.unread.contains(&position) && old[position].is_null();
        !self.unread.is_empty() && (is_placeholder(column.position) || column.value.uses(is_placeholder))
    }
}

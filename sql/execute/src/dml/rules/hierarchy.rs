//! The rules of a partition, and of a table that is written through an ancestor.

use std::sync::Arc;

use sql_bind::dml::BoundRules;
use sql_catalog::Command;
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::Datum;

use super::Rules;
use crate::Running;
use crate::dml::error_detail::with_failing_row;
use crate::dml::member::{MemberLayout, observes_order};
use crate::dml::pending::Pending;
use crate::dml::triggers::Triggers;

/// The ancestor that a statement names.
#[derive(Debug)]
pub(super) struct NamedTable {
    layout: Arc<MemberLayout>,
    /// The statement's target columns, by their positions in the ancestor.
    assigned: Vec<usize>,
    /// Its triggers, if their transition tables collect the rows.
    capturing: Option<Triggers>,
}

impl Rules {
    /// Combines a member's own rules with the policies, the check options and, if it `captures`, the transition tables of these.
    pub(in crate::dml) fn for_member(&self, own: BoundRules, layout: &Arc<MemberLayout>, captures: bool) -> Rules {
        let is_descendant = own.table.id != self.table.id;
        let capturing =
            self.triggers.as_ref().filter(|triggers| captures && is_descendant && triggers.captures()).cloned();
        Rules {
            named: Some(Box::new(NamedTable { layout: layout.clone(), assigned: self.assigned.clone(), capturing })),
            ..Rules::new(self.plan.of_member(own))
        }
    }

    /// Whether the statement may fire a trigger of the table or of a descendant.
    pub(in crate::dml) fn has_triggers(&self) -> bool {
        self.triggers.is_some() || self.hierarchy.as_deref().is_some_and(observes_order)
    }

    /// A row as the statement's own expressions see it.
    pub(in crate::dml) fn to_named(&self, row: Row) -> Row {
        self.named.as_ref().map(|named| named.layout.to_root(&row)).unwrap_or(row)
    }

    /// Adds a written row to the transition tables of the named ancestor.
    pub(in crate::dml) fn capture(
        &self,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let Some(NamedTable { layout, capturing: Some(triggers), .. }) = self.named.as_deref() else { return Ok(()) };
        let [old, new] = [old, new].map(|row| row.map(|row| layout.to_root(row)));
        triggers.capture(old.as_deref(), new.as_deref(), pending)
    }

    /// Whether the statement sets a column on which the row's partition depends.
    pub(in crate::dml) fn changes_partition_key(&self) -> bool {
        self.partition_constraint.inputs().any(|position| self.changes(position))
    }

    pub(in crate::dml) async fn is_in_partition(&self, running: &Running, row: &[Datum]) -> Result<bool, SqlError> {
        self.partition_constraint.holds(running, row).await
    }

    pub(in crate::dml) fn partition_violation(&self, running: &Running, row: &[Datum]) -> SqlError {
        let message = format!("new row for relation \"{}\" violates partition constraint", self.table.name);
        self.with_failing_row(SqlError::new(code::CHECK_VIOLATION, message), row, running.functions())
    }

    /// The error for an inserted row that does not belong in the partition.
    pub(super) fn misplaced_insertion(&self, running: &Running, row: &[Datum]) -> SqlError {
        let mut inherited = self.table.triggers.iter().filter(|trigger| trigger.parent.is_some());
        if self.named.is_some()
            && inherited.any(|trigger| trigger.is_before && trigger.events.contains(&Command::Insert))
        {
            return SqlError::unsupported("moving row to another partition during a BEFORE FOR EACH ROW trigger");
        }
        self.partition_violation(running, row)
    }

    /// Adds a row to an error, as far as the privileges on the named table allow.
    pub(super) fn with_failing_row(&self, error: SqlError, row: &[Datum], context: FunctionContext<'_>) -> SqlError {
        let Some(NamedTable { layout, assigned, .. }) = self.named.as_deref() else {
            return with_failing_row(error, &self.table, row, &self.assigned, context);
        };
        with_failing_row(error, &layout.hierarchy.root, &layout.to_root(row), assigned, context)
            .table_in(self.table.schema_id, &self.table.name)
    }
}

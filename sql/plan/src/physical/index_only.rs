//! Which scans find all that they give in the entries of an index.

use shortcuts::Shortcut;
use sql_bind::tree::ColumnId;
use sql_catalog::EntryColumns;
use sql_error::stack::level;

use super::plan::{PhysicalNode, PhysicalPlan};
use super::scan::Scan;

/// Rows that `are_locked` are read whatever is asked of them: that is how a change to one is noticed. REQUIRES: the plan is pruned.
pub(super) fn mark(plan: &mut PhysicalPlan, are_locked: bool) {
    if let PhysicalNode::Scan(scan) = &mut plan.node {
        scan.access.covering_index =
            covering_index(scan, &plan.columns).filter(|_| !are_locked && Shortcut::IndexOnlyScan.is_taken());
    }
    let are_locked = are_locked || matches!(plan.node, PhysicalNode::Lock { .. });
    plan.inputs.iter_mut().for_each(|input| level(|| mark(input, are_locked)));
}

/// The secondary index that a scan reads, if its entries have all these columns.
pub(super) fn covering_index(Scan { source, access }: &Scan, columns: &[ColumnId]) -> Option<usize> {
    let place = access.paths.first()?.index?;
    let index = &source.table.indexes[place];
    if !index.kind().has_value_keys() || access.paths.iter().any(|path| path.index != Some(place)) {
        return None;
    }
    let held = EntryColumns::of(&source.table, index);
    columns.iter().all(|id| held.has(id - source.first)).then_some(place)
}

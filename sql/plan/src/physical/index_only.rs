//! Which scans find all that they give in the entries of an index.

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Node, Rel, Scan};
use sql_catalog::EntryColumns;
use sql_error::stack::level;

/// Rows that `are_locked` are read whatever is asked of them: that is how a change to one is noticed. REQUIRES: the plan is pruned.
pub(super) fn mark(rel: &mut Rel, are_locked: bool) {
    if let Node::Scan(scan) = &mut rel.node {
        scan.access.covering_index =
            covering_index(scan, &rel.columns).filter(|_| !are_locked && Shortcut::IndexOnlyScan.is_taken());
    }
    let are_locked = are_locked || matches!(rel.node, Node::Lock(..));
    rel.inputs.iter_mut().for_each(|input| level(|| mark(input, are_locked)));
}

/// The secondary index that a scan reads, if its entries have all these columns.
pub(crate) fn covering_index(Scan { table, access, first, .. }: &Scan, columns: &[ColumnId]) -> Option<usize> {
    let place = access.paths.first()?.index?;
    let index = &table.indexes[place];
    if index.is_inverted() || access.paths.iter().any(|path| path.index != Some(place)) {
        return None;
    }
    let held = EntryColumns::of(table, index);
    columns.iter().all(|id| held.has(id - first)).then_some(place)
}

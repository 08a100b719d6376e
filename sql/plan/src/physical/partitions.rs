//! Finds the partitions that cannot have rows for a query's conditions.
//!
//! Comparisons with constants remove a partition from the plan. Comparisons with parameters, stable functions and the
//! keys of index lookups stay with its scan, which tests them each time it starts.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{self, Expr};

use super::scan::{Access, Scan};

/// Gives the scan of a partition the tests that follow from its conditions. REQUIRES: its access path is chosen.
pub(super) fn add_tests(scan: &mut Scan, conditions: &[Expr]) {
    let Some(membership) = &mut scan.source.membership else { return };
    if !Shortcut::PartitionPruning.is_enabled() {
        return;
    }

    // The executor knows that a scan depends on outer columns only through its index keys.
    let mut index_keys = Vec::new();
    scan.access.for_each_expr(&mut |key| index_keys.push(key));

    for level in &mut Arc::make_mut(membership).levels {
        level.derive_tests(conditions, &index_keys);
    }
}

/// Whether comparisons with constants exclude a partition.
pub(super) fn is_pruned(source: &tree::Scan, conditions: &[Expr]) -> bool {
    sql_error::checkpoint::step();
    let mut scan = Scan { source: source.clone(), access: Access::default() };
    add_tests(&mut scan, conditions);
    scan.source.membership.is_some_and(|membership| membership.is_pruned(&|value| value.as_const().cloned()))
}

//! The paths that each [kind](IndexKind) of index offers: the one place in the planner that tells the kinds apart. Costs
//! follow from a path's bounds.

use sql_bind::tree::{Expr, Op, Scan};
use sql_catalog::{IndexDescriptor, IndexKind};

use super::{equal, is_value, path_along, regions, search};
use crate::physical::scan::{Bound, Equal, Path};

/// The path of a secondary index for some conditions, and the positions of those that it ensures.
pub(super) fn for_conditions(scan: &Scan, place: usize, conditions: &[&Expr]) -> Option<(Path, Vec<usize>)> {
    let index = usable(scan, place, conditions)?;
    match index.kind() {
        IndexKind::Ordered => Some(path_along(scan, Some(place), conditions)),
        IndexKind::Inverted if scan.table.has_deep_jsonb(index) => None,
        IndexKind::Inverted => search::path(scan, place, conditions).map(|path| (path, Vec::new())),
        IndexKind::Vector => None,
    }
}

/// The path of a secondary index that returns rows in approximately ascending order of a value.
pub(super) fn for_nearest(scan: &Scan, place: usize, conditions: &[&Expr], value: &Expr) -> Option<Path> {
    let index = usable(scan, place, conditions)?;
    let (prefix, column_id, distance) = index.vector_parts()?;
    let (Op::Call(function), [left, right]) = (&value.op, &value.args[..]) else { return None };
    let (_, query) = [(left, right), (right, left)].into_iter().find(|(key, query)| {
        function.name == distance.symbol() && scan.is_column(column_id, key) && is_value(scan, query)
    })?;

    // Each value of the prefix has a tree of its own.
    let mut fixed = Vec::from_iter((index.implicit_columns > 0).then(|| regions::choose(scan, conditions).0));
    for part in &prefix[index.implicit_columns..] {
        let mut found = conditions.iter().filter_map(|condition| equal(scan, part, condition)).map(|(equal, _)| equal);
        fixed.push(found.find(|equal| !matches!(equal, Equal::Rows(..)))?);
    }
    Some(Path { index: Some(place), equal: fixed, bounds: vec![Bound::Nearest(query.clone())] })
}

fn usable<'s>(scan: &'s Scan, place: usize, conditions: &[&Expr]) -> Option<&'s IndexDescriptor> {
    let index = &scan.table.indexes[place];
    (scan.is_covered(index, conditions) && !index.has_outdated_keys() && !index.is_invalid).then_some(index)
}

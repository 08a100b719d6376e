//! The first column of a path into a REGIONAL BY ROW table.
//!
//! A plan does not name the gateway's region. The executor orders the regions each time that it starts a scan.

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Expr, Op, Scan};
use sql_catalog::IndexColumn;
use sql_types::CastContext;

use super::{equal, extend_path};
use crate::physical::scan::{Equal, Path};

/// The part of an index that the conditions select, and the places of those that it says exactly.
pub(super) fn path_along(scan: &Scan, index: Option<usize>, conditions: &[&Expr]) -> (Path, Vec<usize>) {
    let (region, place) = choose(scan, conditions);
    // Scanning a whole region for each outer row would be worse than a hash join.
    let helps_alone = matches!(&region, Equal::Value(value) | Equal::Any(value) | Equal::Region(Some(value)) if !value.uses(|_| true));

    let (path, mut exact) = extend_path(scan, Path { index, equal: vec![region], bounds: Vec::new() }, conditions);
    if helps_alone || path.equal.len() > 1 || !path.bounds.is_empty() {
        exact.extend(place);
        return (path, exact);
    }

    // There may still be bounds that begin with the region, as in keyset pagination.
    let whole = Path { index, ..Path::default() };
    let bounded = extend_path(scan, whole.clone(), conditions);
    if bounded.0.equal.is_empty() { bounded } else { (whole, Vec::new()) }
}

/// The regions that can have matching rows, and the place of the condition that names them.
pub(super) fn choose(scan: &Scan, conditions: &[&Expr]) -> (Equal, Option<usize>) {
    let part = &scan.table.primary.columns[0];
    let named = conditions.iter().enumerate().filter_map(|(place, condition)| match equal(scan, part, condition)? {
        (regions @ (Equal::Value(_) | Equal::Any(_)), true) => Some((regions, Some(place))),
        _ => None,
    });
    named
        .min_by_key(|(regions, _)| matches!(regions, Equal::Any(_)))
        .unwrap_or_else(|| (Equal::Region(derive(scan, conditions)), None))
}

/// The expression of a generated region over the values that the conditions give its inputs, if they fix all of them.
fn derive(scan: &Scan, conditions: &[&Expr]) -> Option<Expr> {
    let mut region = Expr::clone(scan.generated_region.as_ref()?);
    let mut is_complete = true;
    region.walk_mut(&mut |part| {
        let Some(id) = part.as_column() else { return };
        match conditions.iter().find_map(|condition| fixed_value(scan, id, part, condition)) {
            Some(value) => *part = value,
            None => is_complete = false,
        }
    });
    (is_complete && Shortcut::PartitionPruning.is_taken()).then_some(region)
}

/// The constant, parameter or outer column that a condition equates a column with, in the column's type.
fn fixed_value(scan: &Scan, id: ColumnId, column: &Expr, condition: &Expr) -> Option<Expr> {
    let column_id = scan.table.columns[scan.position(id)?].id;
    let part = IndexColumn::ascending(column_id);
    let (Equal::Value(value), _) = equal(scan, &part, condition)? else { return None };

    // The region is computed in the default text styles, so the value must not depend on the session's.
    let ty = column.ty.base;
    let mut is_plain = true;
    value.walk(&mut |part| {
        let own = part.ty.base;
        is_plain &= (part.is_leaf() || matches!(part.op, Op::Cast(_)))
            && (own == ty || (own.is_integer() && ty.is_integer()) || (own.is_string() && ty.is_string()));
    });

    let mut converted = Expr::new(Op::Cast(CastContext::Explicit), vec![value], ty);
    converted.ty = column.ty.clone();
    is_plain.then_some(converted)
}

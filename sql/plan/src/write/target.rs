//! Decides how an UPDATE or DELETE locks its rows, and when it computes their new values.

use shortcuts::Shortcut;
use sql_bind::dml::{BoundAction, BoundChange, BoundQuery, RowExprs};
use sql_bind::tree::{Comparison, Expr, Op, Traits};
use sql_types::PgType;

use super::batching::reads_setting;
use crate::physical::{Equal, Path, PhysicalPlan, Scan, ScanLocking, TargetScan, Usage};

/// How a mutation uses the rows of its source.
pub(super) fn usage(action: &BoundAction) -> Usage {
    let target_key_width = match action {
        BoundAction::Insert { .. } => return Usage::default(),
        BoundAction::Change { change, .. } if !change.rules.table.is_plain_view() => {
            let hierarchy = change.rules.hierarchy.as_ref();
            hierarchy.map_or(change.rules.table.primary_positions.len(), |hierarchy| hierarchy.locator_types.len())
        }
        _ => 0,
    };
    Usage { locks_rows: true, target_key_width, ..Usage::default() }
}

/// Moves the assigned values out of a source that only filters the table, to be computed from the locked rows.
pub(super) fn take_values(action: &BoundAction, source: &mut BoundQuery) -> Option<RowExprs> {
    let BoundAction::Change { change, only_table: Some(inputs), .. } = action else { return None };

    let values_depend_on_order =
        source.outputs.iter().any(|value| value.traits.has(Traits::WAITS | Traits::EFFECTS) || reads_setting(value));
    let needs_source_order = change.rules.is_order_sensitive() && values_depend_on_order;
    // The bypass for one row evaluates the conditions over the stored row, so column IDs must equal positions.
    let can_move = inputs[0] == 0
        && !needs_source_order
        && !change.rules.table.is_plain_view()
        && !source.rel.traits().has(Traits::WAITS | Traits::COSTLY | Traits::SYSTEM | Traits::VOLATILE)
        && !source.outputs.iter().any(|value| value.traits.has(Traits::SUBQUERY | Traits::SEES_WRITES));

    (can_move && Shortcut::DirectChange.is_taken()).then(|| {
        let outputs = source.outputs.split_off(change.rules.table.primary_positions.len());
        RowExprs { inputs: inputs.clone(), computed: Vec::new(), outputs, columns: source.columns.clone() }
    })
}

/// The properties of such a source's plan, if that is a scan of whole rows.
pub(super) fn scan(input: &PhysicalPlan, change: &BoundChange) -> Option<TargetScan> {
    let scan = input.as_scan().filter(|scan| scan.access.covering_index.is_none())?;
    let table = &scan.table;
    let locking = if searches_regions_for_keys(scan) {
        ScanLocking::Never
    } else if input.unfiltered().0.iter().all(|condition| repeats_varchar_key(scan, condition)) {
        ScanLocking::Always
    } else if scan.access.is_point(table) {
        ScanLocking::IfSerializable
    } else {
        ScanLocking::IfSerializableAndUnreferenced
    };

    // Rows that may move in the scanned index are all found before the first is moved.
    let key = &table.primary_positions;
    let keeps_key = change
        .assignments
        .as_ref()
        .is_none_or(|set| !set.touches(key) && key.iter().all(|position| table.columns[*position].generated.is_none()));
    let is_pipelined =
        keeps_key && locking != ScanLocking::Never && scan.access.paths.iter().all(|path| path.index.is_none());
    Some(TargetScan { locking, is_pipelined })
}

/// Whether a condition only equates a `varchar` column with the value that a point scan looks up. The planner keeps such a
/// condition because of its cast to `text`.
fn repeats_varchar_key(scan: &Scan, condition: &Expr) -> bool {
    if condition.op != Op::Compare(Comparison::Equal) || !scan.access.is_point(&scan.table) {
        return false;
    }

    let path = &scan.access.paths[0];
    path.equal.iter().zip(&path.index_in(&scan.table).columns).any(|(equal, part)| {
        let is_key = |side: &Expr| {
            matches!(side.op, Op::Cast(_))
                && side.ty.base == PgType::Text
                && side.ty.typmod < 0
                && side.args[0].ty.base == PgType::Varchar
                && scan.is_column(part.column_id, &side.args[0])
        };
        part.collation.equality().is_none()
            && condition.args.iter().any(is_key)
            && matches!(equal, Equal::Value(value) if condition.args.contains(value))
    })
}

/// Whether a scan looks for several complete keys in several regions.
fn searches_regions_for_keys(scan: &Scan) -> bool {
    let (table, access) = (&scan.table, &scan.access);
    let is_by_key = |path: &Path| {
        path.is_unique(table) || (path.index.is_none() && path.equal.len() == table.primary.columns.len())
    };
    access.spans_regions(table) && !access.is_point(table) && access.paths.iter().any(is_by_key)
}

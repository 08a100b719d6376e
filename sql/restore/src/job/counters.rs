//! Keeps sequences and row IDs from generating a restored value again (`counters_cover_rows`).

use std::time::Duration;

use kv_types::keys::prefix_end;
use sql_backup::Snapshot;
use sql_catalog::definition::{Constant, NodeKind};
use sql_catalog::sequence_counter::{CounterRecord, SequenceState};
use sql_catalog::{SequenceDescriptor, Table};
use sql_context::RowIds;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, TypeSettings, to_text};
use txn::{ScanRequest, Transaction, TxnOptions};

use super::attempt::Attempt;
use super::scan::IndexScan;
use crate::plan::Plan;

/// How far restored row IDs may be ahead of this cluster's clock.
const CLOCK_WAIT_MAX: Duration = Duration::from_secs(3_600);

/// The IDs and records of the restored sequences' counters. It may scan tables.
pub(super) async fn sequence_counters(
    attempt: &Attempt<'_>,
    plan: &Plan,
) -> Result<Vec<(u32, CounterRecord)>, SqlError> {
    let mut counters = Vec::new();
    for (old_id, new_id) in &plan.sequences {
        let both = attempt.snapshot.catalog.sequence(*old_id).zip(plan.catalog.sequence(*new_id));
        let (old, new) = both.expect("a plan lists only the sequences that it restores");
        let state = match attempt.snapshot.sequence_jump(old) {
            Some(jump) if let Some(columns) = numbered_columns(plan, new) => {
                Box::pin(state_by_rows(attempt, new, jump, &columns)).await?
            }
            _ => attempt.snapshot.sequence_state(old)?,
        };
        counters.push((new.counter().id, CounterRecord::at(new, state)?));
    }
    Ok(counters)
}

/// A notice for each sequence whose later jump is not undone, because no column shows which values the rows have.
pub(crate) fn sequence_notices(snapshot: &Snapshot, plan: &Plan) -> Vec<String> {
    let notice = |&(old_id, new_id): &(u32, u32)| {
        let (old, new) = snapshot.catalog.sequence(old_id).zip(plan.catalog.sequence(new_id))?;
        let (before, _) = snapshot.sequence_jump(old)?;
        let drawn = snapshot.sequence_state(old).ok()?;
        (drawn != before && numbered_columns(plan, new).is_none()).then(|| {
            format!(
                "sequence \"{}\" continues after {}, which was drawn later; before that jump it was at {}",
                new.name, drawn.last_value, before.last_value
            )
        })
    };
    plan.sequences.iter().filter_map(notice).collect()
}

/// The tables and positions of the columns that a sequence numbers. `None` if there are none, or if a default disguises
/// its values.
fn numbered_columns<'a>(plan: &'a Plan, sequence: &SequenceDescriptor) -> Option<Vec<(&'a Table, usize)>> {
    let mention = NodeKind::Constant(Constant::Object(sequence.id));
    let mut columns: Vec<(&Table, usize)> = Vec::new();
    for table in &plan.tables {
        for column in &table.new.columns {
            let inherited =
                plan.catalog.domains_of(column.full_type().declared()).find_map(|(_, own)| own.default.as_ref());
            let default = column.default.as_ref().or(inherited).and_then(|stored| stored.resolved());
            let default = default.filter(|tree| tree.nodes.iter().any(|node| node.kind == mention));
            if default.is_none() && sequence.owned_by != Some((table.new.id, column.id)) {
                continue;
            }

            // A plain default has only the call of nextval and its argument.
            let nodes = default.into_iter().flat_map(|tree| &tree.nodes);
            let operations = nodes.filter(|node| !matches!(node.kind, NodeKind::Cast | NodeKind::ImplicitCast));
            if !(column.ty.is_integer() || column.ty == PgType::Numeric) || operations.count() > 2 {
                return None;
            }
            for member in plan.catalog.table_tree(table.new.id) {
                columns.extend(member.position(&column.name).map(|position| (&**member, position)));
            }
        }
    }

    columns.sort_by_key(|(table, position)| (table.id, *position));
    columns.dedup_by_key(|(table, position)| (table.id, *position));
    (!columns.is_empty()).then_some(columns)
}

/// Undoes a [jump](Snapshot::sequence_jump), as far as the restored rows have no values from it.
async fn state_by_rows(
    attempt: &Attempt<'_>,
    sequence: &SequenceDescriptor,
    (mut state, furthest): (SequenceState, i64),
    columns: &[(&Table, usize)],
) -> Result<SequenceState, SqlError> {
    let rank = |value: i64| i128::from(value) * i128::from(sequence.increment.signum());
    for &(table, position) in columns {
        let codec = table.codec.only(|at| at == position);
        let mut scan = IndexScan::new(attempt.node, table, &table.primary)?;
        while let Some(page) = scan.next_rows(&|id| codec.has_column(id)).await? {
            for row in page {
                if let Some(value) = whole_number(&codec.decode(&row.value)?[position], table.columns[position].ty)
                    && (rank(state.last_value)..=rank(furthest)).contains(&rank(value))
                {
                    state = SequenceState { last_value: value, is_called: true };
                }
            }
        }
    }
    Ok(state)
}

fn whole_number(value: &Datum, ty: PgType) -> Option<i64> {
    if ty != PgType::Numeric || value.is_null() {
        return value.as_i64();
    }
    to_text(value, ty, -1, &TypeSettings::default()).split('.').next()?.parse().ok()
}

/// A time from which row IDs are above all restored ones. Returns once it has passed: a node counts from its clock again
/// when it restarts.
pub(super) async fn row_id_floor_ns(attempt: &Attempt<'_>) -> Result<u64, SqlError> {
    let database = &attempt.node.database;
    let transaction = database.begin(TxnOptions::default())?;
    let backup_ns = attempt.snapshot.timestamp.wall_ns;

    // Any column may hold results of `unique_rowid()`. They are below the backup's time unless a node outran its clock.
    let mut floor_ns = backup_ns.min(database.now()?.wall_ns);
    for table in &attempt.plan.tables {
        let calls = table
            .new
            .stored_definitions()
            .filter_map(|stored| stored.resolved())
            .any(|tree| tree.calls_built_in("unique_rowid"));
        let needed_ns =
            RowIds::floor_above(highest_row_id(&transaction, &table.new).await?).max(if calls { backup_ns } else { 0 });
        if needed_ns > database.now()?.plus(CLOCK_WAIT_MAX).wall_ns {
            let message =
                format!("cannot restore table \"{}\": its row IDs are ahead of this cluster's clock", table.new.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint("Check the clocks with SHOW CLOCK."));
        }
        floor_ns = floor_ns.max(needed_ns);
    }

    while let Some(ahead_ns @ 1..) = floor_ns.checked_sub(database.now()?.wall_ns) {
        tokio::time::sleep(Duration::from_nanos(ahead_ns)).await;
    }
    Ok(floor_ns)
}

/// The highest hidden row ID of a loaded table, or 0.
async fn highest_row_id(transaction: &Transaction, table: &Table) -> Result<i64, SqlError> {
    let Some(position) = table.columns.iter().position(|column| column.is_row_id()) else { return Ok(0) };
    let index = table.keys(&table.primary).prefix();
    let prefixes = match table.is_regional() {
        true => table.regions.iter().map(|region| [&index[..], &region.key[..]].concat()).collect(),
        false => vec![index],
    };

    let mut highest = 0;
    for prefix in prefixes {
        let end = prefix_end(&prefix);
        let mut next = Some(ScanRequest { reverse: true, max_rows: 1, ..ScanRequest::over(prefix.into(), end) });
        while let Some(request) = next.take() {
            let page = transaction.scan(&request).await?;
            match page.rows.first() {
                Some(last) => {
                    highest = highest
                        .max(table.codec.only(|at| at == position).decode(&last.value)?[position].as_i64().unwrap_or(0))
                }
                None => next = page.resume.map(|rest| request.resumed(rest)),
            }
        }
    }
    Ok(highest)
}

//! Keeps sequences and row IDs from generating a restored value again (`counters_cover_rows`).

use std::time::Duration;

use kv_types::keys::prefix_end;
use sql_catalog::Table;
use sql_catalog::sequence_counter::CounterRecord;
use sql_context::RowIds;
use sql_error::{SqlError, code};
use sql_execute::codec::decode_row;
use txn::{ScanRequest, Transaction, TxnOptions};

use super::attempt::Attempt;
use crate::plan::Plan;

/// How far restored row IDs may be ahead of this cluster's clock.
const CLOCK_WAIT_MAX: Duration = Duration::from_secs(3_600);

/// Sets the counters of the restored sequences.
pub(super) async fn write_sequences(
    attempt: &Attempt<'_>,
    plan: &Plan,
    transaction: &Transaction,
) -> Result<(), SqlError> {
    for (old_id, new_id) in &plan.sequences {
        let both = attempt.snapshot.catalog.sequence(*old_id).zip(plan.catalog.sequence(*new_id));
        let (old, new) = both.expect("a plan lists only the sequences that it restores");
        CounterRecord::at(new, attempt.snapshot.sequence_state(old)?)?.write(transaction, new.counter().id).await?;
    }
    Ok(())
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
                Some(last) => highest = highest.max(decode_row(table, &last.value)?[position].as_i64().unwrap_or(0)),
                None => next = page.resume.map(|rest| request.resumed(rest)),
            }
        }
    }
    Ok(highest)
}

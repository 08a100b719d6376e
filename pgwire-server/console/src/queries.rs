//! Every statement that the console can run. The browser supplies only an integer, a trace ID or a listed column name.

use crate::error::Error;

/// Needs no quorum. Its privilege check also protects the monitor's data.
pub(crate) const NODES: &str = "SHOW NODES";

/// The columns by which the top statements can be chosen.
const STATEMENT_ORDERS: [&str; 5] = ["total_exec_time", "calls", "p99_exec_time", "retries", "errors"];

const TABLE_COLUMNS: &str = "relid::int8 AS table_id, schemaname, relname, n_live_tup, seq_scan, seq_tup_read, idx_scan, \
                             n_tup_ins, n_tup_upd, n_tup_del, last_analyze";

/// The text of a named query.
pub(crate) fn statement(name: &str, argument: &str) -> Result<String, Error> {
    let invalid = || Error::Invalid(format!("invalid argument {argument:?} for query {name:?}"));
    let with_id = |verb: &str| argument.parse::<u64>().map(|id| format!("{verb} {id}")).map_err(|_| invalid());

    Ok(match name {
        "hot-ranges" => "SHOW HOT RANGES".to_owned(),
        "ranges" => "SHOW RANGES".to_owned(),
        "unavailable-ranges" => "SHOW UNAVAILABLE RANGES".to_owned(),
        "range-decisions" => with_id("SHOW RANGE")? + " WHY",
        "statements" => {
            let order = STATEMENT_ORDERS.iter().find(|order| **order == argument).ok_or_else(invalid)?;
            format!(
                "SELECT * FROM pg_catalog.pg_statement_statistics WHERE queryid IS NOT NULL \
                 ORDER BY {order} DESC NULLS LAST LIMIT 500"
            )
        }
        "traces" => "SHOW TRACES".to_owned(),
        "trace" if is_trace_id(argument) => format!("SHOW TRACE '{argument}'"),
        "trace" => return Err(invalid()),
        "hot-keys" => "SHOW HOT KEYS".to_owned(),
        "conflicts" => "SHOW CONFLICTS".to_owned(),
        "tables" => format!(
            "SELECT {TABLE_COLUMNS} FROM pg_catalog.pg_stat_user_tables \
             ORDER BY seq_scan + coalesce(idx_scan, 0) + n_tup_ins DESC, relname LIMIT 500"
        ),
        "table" => with_id(&format!("SELECT {TABLE_COLUMNS} FROM pg_catalog.pg_stat_user_tables WHERE relid ="))?,
        // Sizes are found by reading parts of the table, so they are asked for rarely.
        "table-size" => with_id(
            "SELECT pg_catalog.pg_table_size(relid) AS row_bytes, pg_catalog.pg_indexes_size(relid) AS index_bytes \
             FROM pg_catalog.pg_stat_user_tables WHERE relid =",
        )?,
        "table-indexes" => with_id(
            "SELECT indexrelname, idx_scan, idx_tup_read, \
             pg_catalog.pg_get_indexdef(indexrelid) AS definition FROM pg_catalog.pg_stat_user_indexes WHERE relid =",
        )?,
        "sessions" => "SHOW SESSIONS".to_owned(),
        "locks" => "SHOW LOCKS".to_owned(),
        "cancel-query" => with_id("CANCEL QUERY")?,
        "cancel-session" => with_id("CANCEL SESSION")?,
        "jobs" => "SELECT * FROM pg_catalog.pg_jobs ORDER BY finished DESC NULLS FIRST, created LIMIT 500".to_owned(),
        "pause-job" => with_id("PAUSE JOB")?,
        "resume-job" => with_id("RESUME JOB")?,
        "cancel-job" => with_id("CANCEL JOB")?,
        "backup-proofs" => "SELECT * FROM pg_catalog.pg_backup_proofs ORDER BY datname".to_owned(),
        "subscriptions" => "SELECT * FROM pg_catalog.pg_subscription_status ORDER BY datname, subname".to_owned(),
        "changefeeds" => "SHOW CHANGEFEED JOBS".to_owned(),
        "slots" => "SELECT * FROM pg_catalog.pg_replication_slots ORDER BY slot_name".to_owned(),
        "slot-sizes" => {
            "SELECT slot_name, ((SELECT pg_catalog.pg_current_wal_lsn()) - restart_lsn)::int8 AS retained_bytes \
                         FROM pg_catalog.pg_replication_slots"
                .to_owned()
        }
        "schedules" => "SHOW SCHEDULES".to_owned(),
        _ => return Err(Error::Invalid(format!("unknown query {name:?}"))),
    })
}

fn is_trace_id(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests;

//! `pg_stat_statements`, and `pg_statement_statistics`, which needs no extension.

use sql_catalog::READ_ALL_STATS_OID;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_stats::{Report, StatementReport};
use sql_types::Datum;

use super::{int8, oid, optional, statistics_row, text};

pub(super) fn pg_stat_statements(table: &SystemTable, context: &Context, report: Report) -> Vec<Row> {
    let sees_all = context.roles().has(READ_ALL_STATS_OID);
    // Queries written for PostgreSQL divide by `calls`, so its view omits statements that have only failed.
    let listed =
        report.statements.iter().filter(|statement| statement.latencies.count > 0 || table.extension().is_none());
    listed
        .map(|statement| row(table, context, statement, sees_all || statement.key.user_id == context.session.user().id))
        .collect()
}

pub(super) fn pg_stat_statements_info(_: &SystemTable, _: &Context, report: Report) -> Vec<Row> {
    vec![vec![int8(report.evictions), Datum::TimestampTz(report.since_micros)]]
}

fn row(table: &SystemTable, context: &Context, statement: &StatementReport, is_visible: bool) -> Row {
    let StatementReport { key, latencies, .. } = statement;
    let [p50, p95, p99] = latencies.quantiles_ms([0.5, 0.95, 0.99]);

    statistics_row(table, |column| {
        Some(match column {
            "query" if !is_visible => text("<insufficient privilege>"),
            "queryid" | "plan" if !is_visible => Datum::Null,
            "userid" => oid(key.user_id),
            "dbid" => oid(key.database_id),
            "usename" => text(&*context.catalog.role(key.user_id)?.name),
            "datname" => text(&*context.catalog.database_by_id(key.database_id)?.name),
            "toplevel" => Datum::Bool(key.is_top_level),
            "queryid" => Datum::Int8(key.query_id.cast_signed()),
            "query" => text(&*statement.text),
            "plan" => optional(statement.plan.as_deref()),
            "calls" => int8(latencies.count),
            "total_exec_time" => Datum::Float8(latencies.total_ms),
            "min_exec_time" => Datum::Float8(latencies.min_ms),
            "max_exec_time" => Datum::Float8(latencies.max_ms),
            "mean_exec_time" => Datum::Float8(latencies.mean_ms()),
            "stddev_exec_time" => Datum::Float8(latencies.stddev_ms()),
            "p50_exec_time" => Datum::Float8(p50),
            "p95_exec_time" => Datum::Float8(p95),
            "p99_exec_time" => Datum::Float8(p99),
            "rows" => int8(statement.rows),
            "errors" => int8(statement.errors),
            "retries" => int8(statement.retries),
            "round_trips" => int8(statement.round_trips),
            "last_call" => Datum::TimestampTz(statement.last_call_micros),
            _ => return None,
        })
    })
}

//! `pg_jobs`, `pg_backup_proofs` and `pg_stat_progress_create_index`.

use std::collections::BTreeMap;

use sql_catalog::backup_proofs::BackupProof;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;
use sql_jobs::{JobRecord, JobStatus};
use sql_types::{Datum, Interval};

use super::{Rows, oid, optional, text};

/// The rows of `pg_jobs` and `SHOW JOBS`: the jobs of roles whose privileges the user has.
pub fn pg_jobs(table: &SystemTable, context: &Context, jobs: &[JobRecord]) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "job_id",
            "job_type",
            "description",
            "user_name",
            "status",
            "running_status",
            "created",
            "started",
            "finished",
            "modified",
            "fraction_completed",
            "error",
            "coordinator_id",
            "num_runs",
            "rows_done",
            "rows_total",
            "protected_until",
        ],
    );

    let roles = context.roles();
    for job in jobs.iter().filter(|job| roles.has(job.owner)) {
        rows.push([
            int8(job.id.0),
            text(&job.kind),
            text(&job.description),
            text(context.catalog.role_name(job.owner)),
            text(job.status.name()),
            optional(running_status(job)),
            timestamp(job.created_ns),
            job.started_ns.map_or(Datum::Null, timestamp),
            if job.status.is_finished() { timestamp(job.modified_ns) } else { Datum::Null },
            timestamp(job.modified_ns),
            Datum::Float8(fraction_completed(job)),
            text(job.error().map(|error| error.to_string()).unwrap_or_default()),
            job.node.map_or(Datum::Null, int8),
            int8(job.epoch),
            int8(job.progress.done),
            int8(job.progress.total),
            job.protected_until_ns.map_or(Datum::Null, timestamp),
        ]);
    }
    rows.finish()
}

/// The rows of `pg_stat_progress_create_index`, given the unfinished jobs. As in PostgreSQL, other roles' builds show
/// only their process and database.
pub fn pg_stat_progress_create_index(table: &SystemTable, context: &Context, jobs: &[JobRecord]) -> Vec<Row> {
    const PUBLIC_COLUMNS: usize = 3;

    let roles = context.roles();
    let row = |job: &JobRecord| {
        let build = job.index_build.as_ref()?;
        let value = |column: &str| match column {
            "pid" => Datum::Int4(build.pid),
            "datid" => oid(build.database),
            "datname" => optional(context.catalog.database_by_id(build.database).map(|database| &database.name)),
            "relid" => oid(build.table),
            "index_relid" => oid(build.index),
            "command" => text(&build.command),
            "phase" if job.status != JobStatus::Running => text(job.status.name()),
            "phase" if job.progress.phase.is_empty() => text("initializing"),
            "phase" => text(&job.progress.phase),
            "tuples_total" => int8(job.progress.total),
            "tuples_done" => int8(job.progress.done),
            // Lockers, blocks and partitions are not counted.
            _ => int8(0),
        };

        let mut row: Row = table.columns.iter().map(|column| value(column.name)).collect();
        if !roles.sees_sessions_of(job.owner) {
            row[PUBLIC_COLUMNS..].fill(Datum::Null);
        }
        Some(row)
    };
    jobs.iter().filter_map(row).collect()
}

/// The rows of `pg_backup_proofs`: one for each database, with nulls unless it has a proven backup.
pub fn pg_backup_proofs(
    table: &SystemTable,
    context: &Context,
    proofs: &BTreeMap<u32, BackupProof>,
    now_ns: u64,
) -> Vec<Row> {
    let age = |proof: &BackupProof| {
        let micros = (now_ns.saturating_sub(proof.backup_ns) / 1_000).cast_signed();
        Datum::Interval(Interval { months: 0, days: 0, micros })
    };

    let mut rows = Rows::new(table, ["datid", "datname", "backup_time", "age", "subdirectory", "job_id"]);
    for database in context.catalog.databases() {
        let proof = proofs.get(&database.id);
        rows.push([
            oid(database.id),
            text(&database.name),
            proof.map_or(Datum::Null, |proof| timestamp(proof.backup_ns)),
            proof.map_or(Datum::Null, age),
            optional(proof.map(|proof| &proof.subdirectory)),
            proof.map_or(Datum::Null, |proof| int8(proof.job)),
        ]);
    }
    rows.finish()
}

fn running_status(job: &JobRecord) -> Option<String> {
    let status = match &job.retried_error {
        Some(error) => Some(format!("retrying after an error: {error}")),
        None => Some(job.progress.phase.clone()).filter(|phase| !phase.is_empty()),
    };
    let wait = job.waiting_for.as_ref().map(|reason| format!("waiting for {reason}"));
    let warnings = job.progress.warnings.iter().map(|warning| format!("warning: {warning}"));
    status.into_iter().chain(wait).chain(warnings).reduce(|status, more| format!("{status}; {more}"))
}

fn fraction_completed(job: &JobRecord) -> f64 {
    match (job.status, job.progress.total) {
        (JobStatus::Succeeded, _) => 1.0,
        (_, 0) => 0.0,
        // The total is an estimate.
        (_, total) => (job.progress.done as f64 / total as f64).min(0.99),
    }
}

fn int8(value: u64) -> Datum {
    Datum::Int8(i64::try_from(value).unwrap_or(i64::MAX))
}

fn timestamp(unix_ns: u64) -> Datum {
    Datum::TimestampTz((unix_ns / 1_000) as i64)
}

//! Restores each drawn time into the new cluster, and checks the result.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::time::sleep;

use super::points::Point;
use super::state;
use crate::checker::Verdict;
use crate::client::{Database, Rows, run_all_anywhere, run_anywhere};
use crate::history::{History, Kind};
use crate::workload::clients::FINAL_READ;

/// How often a RESTORE is submitted if faults keep it from creating its job.
const ATTEMPTS: u64 = 30;

/// Restores the backups of a valid history into an empty cluster, whose nodes may crash meanwhile. Returns the number of
/// restores that were correct, and adds the first one that was not to the verdict.
pub async fn check_restores(database: &dyn Database, history: &History, verdict: &mut Verdict) -> usize {
    let read = history.events().iter().find(|event| event.f == FINAL_READ && event.kind == Kind::Ok);
    let Some(points) = read.and_then(|read| serde_json::from_value::<Vec<Point>>(read.value.clone()).ok()) else {
        verdict.cannot_tell("the history has no times to restore");
        return 0;
    };

    for (done, point) in points.iter().enumerate() {
        if let Err(error) = check_point(database, point).await {
            verdict.found(
                "wrong restore",
                format!("{} at {}: {error:#}", point.subdirectory, point.time_us),
                Vec::new(),
            );
            return done;
        }
    }
    points.len()
}

async fn check_point(database: &dyn Database, point: &Point) -> Result<()> {
    // The previous restore may also have brought tables of the nemesis.
    let tables = run_anywhere(database, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'").await?;
    if !tables.is_empty() {
        run_anywhere(database, &format!("DROP TABLE IF EXISTS {}", state::first_column(tables).join(", "))).await?;
    }

    let job = submit(database, point).await?;
    let early = tokio::time::timeout(Duration::from_secs(180), watch(database, job)).await;
    let early = early.context("the job does not finish")??;

    let restored = state::fingerprints(database, "").await?;
    ensure!(
        restored == point.fingerprints,
        "backup_is_snapshot: restored {restored:?}, expected {:?}",
        point.fingerprints
    );
    ensure!(early.is_empty() || early == restored, "restore_is_unseen: a reader saw {early:?} of {restored:?}");

    for table in state::first_column(restored) {
        let problems = run_anywhere(database, &format!("CHECK TABLE {table}")).await?;
        ensure!(problems.is_empty(), "CHECK TABLE {table} found {problems:?}");
    }

    // Historical reads omit indexes that were replaced since, so these are not part of the fingerprints.
    let definitions = "SELECT (SELECT count(*) FROM pg_indexes WHERE tablename = 'events') >= 2 \
        AND EXISTS (SELECT FROM pg_constraint WHERE conrelid = 'events'::regclass AND confrelid = 'accounts'::regclass)";
    let is_defined = state::first_column(run_anywhere(database, definitions).await?) == ["t"];
    ensure!(is_defined, "events has lost its index or its foreign key");
    check_inserts(database).await
}

/// Returns the job's ID, also if the statement's answer is lost.
async fn submit(database: &dyn Database, point: &Point) -> Result<u64> {
    const NEWEST_JOB: &str = "SELECT coalesce(max(job_id), 0) FROM pg_jobs WHERE job_type = 'RESTORE'";
    let previous = state::first_number(&run_anywhere(database, NEWEST_JOB).await?);
    let targets = if point.restores_cluster { "" } else { "TABLE postgres.*" };

    let mut failures = Vec::new();
    for attempt in 0..ATTEMPTS {
        let choice = point.time_us + attempt;
        let collection = state::collection(&run_anywhere(database, "SHOW NODES").await?, choice / 7);
        let sql = format!(
            "RESTORE {targets} FROM '{}' IN {collection} {} WITH detached, skip_localities_check",
            point.subdirectory,
            state::as_of(point.time_us)
        );

        let answer = async { database.connect(choice as usize % database.nodes()).await?.run(&sql).await };
        match answer.await {
            Ok(rows) => return Ok(state::first_number(&rows)),
            Err(failure) if failure.to_string().starts_with("XX") => bail!(failure),
            Err(failure) => failures.push(failure.to_string()),
        }

        sleep(Duration::from_secs(1)).await;
        let newest = state::first_number(&run_anywhere(database, NEWEST_JOB).await?);
        if newest > previous {
            return Ok(newest);
        }
    }
    failures.dedup();
    bail!("RESTORE fails: {failures:?}")
}

/// Waits for a job to succeed. Returns the first fingerprints that were visible before that, if any.
async fn watch(database: &dyn Database, job: u64) -> Result<Rows> {
    let mut early = Rows::new();
    loop {
        let sql = format!("SELECT status, error FROM pg_jobs WHERE job_id = {job}");
        let row = run_anywhere(database, &sql).await?.pop().context("the job is gone")?;
        match row[0].as_deref() {
            Some("succeeded") => return Ok(early),
            Some("running") if early.is_empty() => early = state::fingerprints(database, "").await?,
            Some("running") => {}
            _ => bail!("the job ended as {row:?}"),
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// New rows neither repeat a restored sequence value nor overwrite a restored row ID.
async fn check_inserts(database: &dyn Database) -> Result<()> {
    let statements = [
        "BEGIN",
        "SELECT count(*) FROM events WHERE id >= (SELECT nextval('events_id_seq'))",
        "SELECT count(*) FROM log",
        "INSERT INTO events (account) VALUES (0); INSERT INTO log SELECT generate_series(1, 5)",
        "SELECT count(*) - 5 FROM log",
        "COMMIT",
    ];
    let results = run_all_anywhere(database, &statements).await?;
    ensure!(state::first_number(&results[1]) == 0, "counters_cover_rows: the sequence is behind the restored rows");
    ensure!(results[2] == results[4], "counters_cover_rows: an insert overwrote restored rows");
    Ok(())
}

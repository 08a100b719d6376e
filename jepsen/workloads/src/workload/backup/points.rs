//! Verifies the backups in the first cluster, and draws the times to restore.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use clock::Random;
use serde::{Deserialize, Serialize};

use super::operations::{FULL, INCREMENTAL};
use super::state;
use crate::client::{Database, Rows, run_anywhere};
use crate::history::{History, Kind};

const POINTS: usize = 10;

// The columns of SHOW BACKUP.
const END_TIME: usize = 6;
const IS_FULL_CLUSTER: usize = 9;
const REVISION_START_TIME: usize = 10;

/// A time to restore, and what the first cluster held then.
#[derive(Serialize, Deserialize)]
pub(super) struct Point {
    pub subdirectory: String,
    pub time_us: u64,
    pub restores_cluster: bool,
    pub fingerprints: Rows,
}

/// A full or incremental backup. Times are microseconds since 1970.
struct Layer {
    subdirectory: String,
    history_start_us: Option<u64>,
    end_us: u64,
    is_cluster: bool,
}

pub(super) async fn draw(database: &dyn Database, history: &History, seed: u64, ready_us: u64) -> Result<Vec<Point>> {
    let layers = verified_layers(database).await?;

    let is_backup = |f: &str| f == FULL || f == INCREMENTAL;
    let acknowledged = || history.events().iter().filter(|event| event.kind == Kind::Ok && is_backup(&event.f));
    let taken = acknowledged().filter(|event| event.value["history"] == true).count();
    let listed = layers.iter().filter(|layer| layer.history_start_us.is_some()).count();
    ensure!(
        listed >= taken,
        "success_is_complete: {taken} backups with revision history were taken, {listed} are listed"
    );

    // Each choice is a backup and a half-open interval of times.
    let mut choices = Vec::new();
    for event in acknowledged() {
        if let Some(end_us) = event.value["end_us"].as_u64() {
            let layer = layers.iter().find(|layer| layer.end_us == end_us);
            let missing = || format!("success_is_complete: the backup of event {} is not listed", event.index);
            choices.push((layer.with_context(missing)?, end_us..end_us + 1));
        }
    }
    for layer in &layers {
        let times = layer.history_start_us.map(|start_us| start_us.max(ready_us) + 1..layer.end_us);
        choices.extend(times.filter(|times| !times.is_empty()).map(|times| (layer, times)));
    }
    ensure!(!choices.is_empty(), "no backup covers any time");

    let random = Random::from_seed(seed).fork("points");
    let mut points = Vec::new();
    for _ in 0..POINTS {
        let choice = random.range(0, choices.len() as u64) as usize;
        let (layer, times) = choices[choice].clone();
        if times.start + 1 == times.end && choices.len() > 1 {
            choices.swap_remove(choice);
        }

        let time_us = random.range(times.start, times.end);
        let fingerprints = state::fingerprints(database, &state::as_of(time_us)).await?;
        ensure!(fingerprints.len() >= 4, "tables are missing at {time_us}: {fingerprints:?}");

        let restores_cluster = layer.is_cluster && random.chance(0.5);
        points.push(Point { subdirectory: layer.subdirectory.clone(), time_us, restores_cluster, fingerprints });
    }
    Ok(points)
}

async fn verified_layers(database: &dyn Database) -> Result<Vec<Layer>> {
    cancel_stranded_backups(database).await?;
    state::wait_for_jobs(database).await?;

    let collection = state::collection(&run_anywhere(database, "SHOW NODES").await?, 0);
    let mut layers = Vec::new();
    for subdirectory in state::first_column(run_anywhere(database, &format!("SHOW BACKUPS IN {collection}")).await?) {
        let show = format!("SHOW BACKUP FROM '{subdirectory}' IN {collection} WITH check_files");
        let objects = run_anywhere(database, &show).await.context("success_is_complete")?;

        let columns = [REVISION_START_TIME, END_TIME, IS_FULL_CLUSTER];
        let backups = BTreeSet::from_iter(objects.iter().map(|row| columns.map(|column| row[column].clone())));
        for [start, end, is_cluster] in backups {
            layers.push(Layer {
                subdirectory: subdirectory.clone(),
                history_start_us: microseconds(database, start).await?,
                end_us: microseconds(database, end).await?.context("a backup has no end time")?,
                is_cluster: is_cluster.as_deref() == Some("t"),
            });
        }
    }
    Ok(layers)
}

/// A backup waits indefinitely for the node in its URL, and a fault may have replaced that node.
async fn cancel_stranded_backups(database: &dyn Database) -> Result<()> {
    // Longer than a lost node counts as live.
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    let mut nodes = run_anywhere(database, "SHOW NODES").await?;
    nodes.retain(|node| node[3].as_deref() != Some("t"));

    for id in state::first_column(nodes) {
        let jobs =
            format!("SELECT job_id {} AND status = 'running' AND description LIKE '%//{id}/%'", state::UNFINISHED_JOBS);
        run_anywhere(database, &format!("CANCEL JOBS ({jobs})")).await?;
    }
    Ok(())
}

async fn microseconds(database: &dyn Database, time: Option<String>) -> Result<Option<u64>> {
    let Some(time) = time else { return Ok(None) };
    let sql = format!("SELECT (extract(epoch FROM timestamptz '{time}') * 1000000)::bigint");
    Ok(Some(state::first_number(&run_anywhere(database, &sql).await?)))
}

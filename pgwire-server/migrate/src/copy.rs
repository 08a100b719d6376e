//! The first copy. The target's subscription does it, so it goes on while this command is not running.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use indicatif::HumanCount;
use tokio::time::sleep;

use crate::inventory::{self, Size};
use crate::migration::Migration;
use crate::output::report;
use crate::progress::{Bar, Progress, counted};
use crate::replication;
use crate::server::Server;
use crate::session::printable;
use crate::state::Step;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Starts the copy unless it has started, and waits for its end.
pub(crate) async fn run(migration: &mut Migration) -> Result<()> {
    migration.require_unchanged().await?;
    let tables = migration.tables().await?;
    let name = migration.state.replication_name();
    let Migration { primary: source, standby: target, .. } = &mut *migration;

    replication::publish(source, &name, &tables).await?;
    if !replication::has_subscription(target, &name).await? {
        // An interrupted CREATE SUBSCRIPTION can leave its slot behind.
        replication::drop_slot(source, &name).await?;
        report!("Creating a slot, which waits for the source's running transactions.");
        replication::subscribe(target, source, &name, "copy_data = true").await?;
    }

    let sizes = inventory::sizes(&mut source.session).await?;
    let mut progress = Progress::new();
    while let Some(mut bars) = bars(target, &name, &sizes).await? {
        bars.push(Bar { message: replication::health(source, target, &name).await?, done: 0, total: None });
        progress.show(bars);
        sleep(POLL_INTERVAL).await;
    }
    drop(progress);

    target.session.execute("ANALYZE").await?;
    report!("Copied {}.", counted(tables.len(), "table"));
    migration.advance(Step::Follow).await
}

/// A bar for the whole copy, and one for each table under way. `None` once all tables follow the source.
pub(crate) async fn bars(target: &mut Server, name: &str, sizes: &BTreeMap<String, Size>) -> Result<Option<Vec<Bar>>> {
    let query = format!(
        "SELECT schemaname, tablename, state, rows_copied FROM pg_subscription_tables WHERE subname = '{name}'"
    );
    let tables = target.session.rows::<4>(&query).await?;
    if tables.iter().all(|[_, _, state, _]| state == "ready") {
        return Ok(None);
    }

    let mut bars = Vec::new();
    let (mut copied_tables, mut copied_bytes) = (0, 0);
    for [schema, table, state, rows] in &tables {
        let Some(size) = sizes.get(&inventory::qualified(schema, table)) else { continue };
        let rows = rows.parse().unwrap_or(0);
        match state.as_str() {
            "waiting" => {}
            "copying" => {
                let share = size.estimated_rows.map_or(0.0, |total| (rows as f64 / total.max(1) as f64).min(1.0));
                copied_bytes += (share * size.bytes as f64) as u64;
                let message = printable(&format!("{schema}.{table}: {} rows", HumanCount(rows)));
                bars.push(Bar { message, done: rows, total: size.estimated_rows });
            }
            _ => {
                copied_tables += 1;
                copied_bytes += size.bytes;
            }
        }
    }

    let message = format!("Copied {copied_tables} of {}", counted(sizes.len(), "table"));
    bars.insert(0, Bar { message, done: copied_bytes, total: Some(sizes.values().map(|size| size.bytes).sum()) });
    Ok(Some(bars))
}

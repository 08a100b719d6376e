//! Compares the rows of the two sides: all tables while the application runs, and the small ones again in the pause.
//!
//! Each server hashes the text form of every row and adds the hashes up, so the order of rows does not matter, equal
//! rows do not cancel out, and no row crosses the network. [`snapshots`] gives both the same point in the stream.

mod difference;
mod snapshots;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use anyhow::{Result, bail};
use sql_upstream::quote_literal;
use tokio::time::Instant;

use crate::inventory::{self, Table};
use crate::migration::Migration;
use crate::output::report;
use crate::progress::{Bar, Progress, counted, listed};
use crate::server::Side;
use crate::session::sqlstate;
use crate::state::Verification;
use difference::Pair;
use snapshots::Snapshots;

/// Compares all tables, and records the result. After an interruption, it skips those found equal.
pub(crate) async fn while_running(migration: &mut Migration) -> Result<()> {
    migration.require_unchanged().await?;
    let tables = migration.replicated_tables().await?;
    let total = tables.len();
    forget_outdated_results(migration).await?;

    let source = &mut migration.server(Side::Source).session;
    let verified = BTreeSet::from_iter(source.column("SELECT table_name FROM meridian_migration.verified").await?);
    let mut pending = VecDeque::from_iter(tables.into_iter().filter(|table| !verified.contains(&table.name)));
    let mut done = total - pending.len();

    let mut progress = Progress::new();
    let mut different = Vec::new();
    while !pending.is_empty() {
        let mut snapshots = Snapshots::take(migration, &mut pending).await?;
        let mut pair =
            Pair { primary: &mut snapshots.primary, standby: &mut snapshots.standby, side: migration.state.primary };
        for table in &snapshots.tables {
            let message = format!("Verified {done} of {}; comparing {}", counted(total, "table"), table.label);
            progress.show(vec![Bar { message, done: done as u64, total: Some(total as u64) }]);

            if pair.is_equal(table).await? {
                let record = format!("INSERT INTO meridian_migration.verified VALUES ({})", quote_literal(&table.name));
                migration.server(Side::Source).session.execute(&record).await?;
            } else {
                record(migration, Verification::Different).await?;
                progress.print(&pair.describe(table).await?);
                different.push(table.label.clone());
            }
            done += 1;
        }
    }
    drop(progress);

    if !different.is_empty() {
        bail!("verification has found differences in {}", listed(&different));
    }
    migration.require_unchanged().await?;
    migration.forget_verified_tables().await?;
    record(migration, Verification::Equal).await?;
    report!("Verified {}: the source and the target are equal.", counted(total, "table"));
    Ok(())
}

/// Compares the rewritten tables, and then the others in order until the budget is spent. Neither side may be changing.
/// Returns how many it has compared.
pub(crate) async fn while_fenced(
    migration: &mut Migration,
    tables: &[Table],
    budget: Option<Duration>,
) -> Result<usize> {
    let started = Instant::now();
    let rewritten = migration.rewritten_tables().await?;
    let (required, others): (Vec<&Table>, Vec<&Table>) =
        tables.iter().partition(|table| rewritten.contains(&table.name));

    for (compared, table) in required.iter().chain(&others).enumerate() {
        let limit =
            budget.filter(|_| compared >= required.len()).map(|budget| budget.saturating_sub(started.elapsed()));
        if limit.is_some_and(|limit| limit.as_millis() == 0) {
            return Ok(compared);
        }

        let side = migration.state.primary;
        let mut pair = Pair { primary: &mut migration.primary.session, standby: &mut migration.standby.session, side };
        match pair.is_equal_within(table, limit).await {
            Ok(true) => {}
            Ok(false) => {
                record(migration, Verification::Different).await?;
                bail!("table {} differs: run meridian migrate without an action to see how", table.label);
            }
            Err(error) if limit.is_some() && sqlstate(&error) == "57014" => return Ok(compared),
            Err(error) => return Err(error),
        }
    }
    Ok(tables.len())
}

/// A table that was equal may have been rewritten since, or changed by the repair of another, as with `TRUNCATE … CASCADE`.
async fn forget_outdated_results(migration: &mut Migration) -> Result<()> {
    let files = inventory::files(&mut migration.primary.session).await?;
    if migration.state.verification == Verification::Different || !migration.rewritten_tables().await?.is_empty() {
        migration.forget_verified_tables().await?;
        migration.state.files = files;
        record(migration, Verification::NotRun).await?;
    }
    Ok(())
}

async fn record(migration: &mut Migration, verification: Verification) -> Result<()> {
    migration.state.verification = verification;
    migration.save().await
}

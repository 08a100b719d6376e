//! Snapshots of the two sides at the same point of the stream.
//!
//! While the source is the primary, the application notices nothing. A temporary slot gives a snapshot with its LSN,
//! the target's subscription stops at that LSN, and `AS OF SYSTEM TIME` keeps that state readable once it has moved on.
//!
//! PostgreSQL's subscriptions cannot stop at an LSN. So in the other direction a few tables are locked against writes
//! until the standby shows a marker that was written under that lock. Snapshots taken in between have the same rows of
//! those tables. Only the first lock is waited for, so no deadlock can form.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::{Instant, timeout};

use crate::inventory::Table;
use crate::migration::Migration;
use crate::replication;
use crate::server::{Server, Side};
use crate::session::{Session, Transient, sqlstate};

const READ_MARKER: &str = "SELECT token FROM meridian_migration.marker";
const LOWEST_LSN: &str = "0/1";
/// How long further tables are added to the lock, if nothing is writing to them.
const GATHERING_TIME: Duration = Duration::from_millis(100);

/// Two open transactions, and the tables that are equal in them if replication is right.
pub(super) struct Snapshots {
    pub primary: Session,
    pub standby: Session,
    pub tables: Vec<Table>,
}

impl Snapshots {
    /// Covers at least the first of the `pending` tables, and removes those that it covers.
    pub async fn take(migration: &mut Migration, pending: &mut VecDeque<Table>) -> Result<Snapshots> {
        let (primary, standby) =
            tokio::try_join!(migration.primary.another_session(), migration.standby.another_session())?;
        let mut snapshots = Snapshots { primary, standby, tables: Vec::new() };
        replication::catch_up(migration).await?;
        if migration.state.primary == Side::Source {
            snapshots.at_lsn(migration).await?;
            snapshots.tables.extend(pending.drain(..));
            return Ok(snapshots);
        }

        let mut holder = migration.primary.another_session().await?;
        let limit = migration.max_pause;
        let aligned = timeout(limit, snapshots.under_lock(migration, &mut holder, pending)).await;
        aligned.map_err(|_| Transient(format!("the standby did not catch up within --max-pause of {limit:?}")))??;
        Ok(snapshots)
    }

    async fn at_lsn(&mut self, migration: &mut Migration) -> Result<()> {
        // The slot's LSN is known only afterwards, so the target must first stop where it is.
        replication::stop_at(migration, LOWEST_LSN).await?;
        let marker = replication::write_marker(migration).await?;
        let name = migration.state.replication_name();
        let slot = format!("{name}_{}", &marker[..8]);
        let lsn = self.primary.begin_at_slot(&migration.primary.endpoint.address, &slot).await?;

        replication::stop_at(migration, &lsn).await?;
        let applied = format!("pg_subscription_status WHERE subname = '{name}' AND applied_lsn >= '{lsn}'");
        replication::await_row(migration, &applied).await?;

        // The last applied commit may still be in its commit wait, which a later commit outlasts.
        past_time(&mut migration.standby).await?;
        pin(&mut migration.standby, &mut self.standby, &marker).await?;
        replication::resume(migration).await
    }

    async fn under_lock(
        &mut self,
        migration: &mut Migration,
        holder: &mut Session,
        pending: &mut VecDeque<Table>,
    ) -> Result<()> {
        // The server releases the locks if this process stalls.
        let limit_ms = migration.max_pause.as_millis();
        let begin =
            format!("SET idle_in_transaction_session_timeout = {limit_ms}; SET lock_timeout = {}", limit_ms / 4 + 1);
        holder.execute(&format!("{begin}; BEGIN")).await?;
        self.lock(holder, pending).await?;

        let marker = replication::write_marker(migration).await?;
        replication::await_marker(migration, &marker).await?;
        pin(&mut migration.primary, &mut self.primary, &marker).await?;
        pin(&mut migration.standby, &mut self.standby, &marker).await?;
        holder.execute("COMMIT").await
    }

    async fn lock(&mut self, holder: &mut Session, pending: &mut VecDeque<Table>) -> Result<()> {
        let statement = |table: &Table| format!("LOCK TABLE ONLY {} IN SHARE MODE", table.name);
        let first = pending.pop_front().context("no table is left to compare")?;
        let context = || format!("a long transaction is writing to table {}", first.label);
        holder.execute(&statement(&first)).await.with_context(context)?;
        self.tables.push(first);

        let deadline = Instant::now() + GATHERING_TIME;
        for _ in 0..pending.len() {
            let Some(table) = pending.pop_front_if(|_| Instant::now() < deadline) else { break };
            match holder.execute(&format!("SAVEPOINT attempt; {} NOWAIT; RELEASE attempt", statement(&table))).await {
                Ok(()) => self.tables.push(table),
                Err(error) if sqlstate(&error) == "55P03" => {
                    holder.execute("ROLLBACK TO attempt; RELEASE attempt").await?;
                    pending.push_back(table);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Begins a transaction in `reader` whose snapshot has the marker, and nothing that commits after this returns.
async fn pin(server: &mut Server, reader: &mut Session, marker: &str) -> Result<()> {
    loop {
        let begin = match server.is_meridian {
            true => format!("BEGIN AS OF SYSTEM TIME '{}'", past_time(server).await?),
            false => "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY".to_owned(),
        };
        reader.execute(&begin).await?;
        if reader.value(READ_MARKER).await? == marker {
            return Ok(());
        }
        reader.execute("ROLLBACK").await?;
    }
}

/// A recent time that has passed on the clocks of all nodes, because a commit after it was acknowledged.
async fn past_time(target: &mut Server) -> Result<String> {
    target.session.value("UPDATE meridian_migration.identity SET touched_at = now() RETURNING touched_at").await
}

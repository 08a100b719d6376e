//! Switching over and falling back, which are the same exchange of the primary and the standby, and finishing.
//!
//! ```text
//!   Switching   prepare ─▶ fence ─▶ drain ─▶ sequences ─▶ verify ─▶ disable ─▶ reverse slot ─┐
//!   Admitting   follow ◀─ enable the reverse ◀─ drop the forward ◀─ admit ◀──────────────────┘
//! ```
//!
//! Writes pause from "fence" to "admit". The decision between the two lines is one commit in the source, so an
//! interrupted command is undone before it and completed after it. See `cutover_loses_nothing` in the crate's root.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use tokio::time::{Instant, timeout};

use crate::interrupt::Interrupt;
use crate::inventory::{self, Table};
use crate::migration::Migration;
use crate::mutation::{self, Mutant};
use crate::output::report;
use crate::sequences::Sequences;
use crate::server::Side;
use crate::state::{Step, Verification};
use crate::{fence, replication, verify};

const CATCH_UP_LIMIT: Duration = Duration::from_secs(120);
/// The time in the pause for comparing tables, unless all must be compared.
const VERIFICATION_BUDGET: Duration = Duration::from_secs(1);

/// Makes the standby the primary. After an error, the caller must reconnect and [`recover`].
pub(crate) async fn exchange(migration: &mut Migration, verifies_all: bool, interrupt: &Interrupt) -> Result<()> {
    match migration.state.verification {
        Verification::Equal => {}
        Verification::NotRun => bail!("the data has not been verified: run meridian migrate without an action first"),
        Verification::Different => {
            bail!("verification has found a difference: repair it, and run meridian migrate without an action")
        }
    }
    migration.require_unchanged().await?;
    fence::require_closable(&mut migration.primary).await?;
    let tables = smallest_first(migration).await?;

    interrupt.begin_switch();
    migration.forget_verified_tables().await?;
    migration.advance(Step::Switching).await?;
    let mut sequences = interrupt.cancels(prepare(migration, &tables)).await?;
    let fingerprint = inventory::fingerprint(&mut migration.standby.session).await?;
    let files = inventory::files(&mut migration.standby.session).await?;
    let caught_up = timeout(CATCH_UP_LIMIT, interrupt.cancels(replication::catch_up(migration))).await;
    caught_up.map_err(|_| anyhow!("the standby lags too much for --max-pause: try again under less load"))??;

    let started = Instant::now();
    let limit = migration.max_pause;
    let mut activity = "";
    let budget = (!verifies_all).then_some(VERIFICATION_BUDGET.min(limit / 4));
    let paused = interrupt.cancels(pause(migration, &tables, &mut sequences, budget, &mut activity));
    let Ok(result) = timeout(limit, paused).await else {
        bail!("--max-pause of {limit:?} ran out while {activity}");
    };
    let compared = result?;

    std::mem::swap(&mut migration.primary, &mut migration.standby);
    migration.state.primary = migration.primary.side();
    migration.state.fingerprint = fingerprint;
    migration.state.files = files;
    migration.advance(Step::Admitting).await?;
    admit(migration).await?;
    report!(
        "Writes paused for {:.1} s, in which {compared} of {} tables were compared again.",
        started.elapsed().as_secs_f64(),
        tables.len()
    );

    reverse(migration).await?;
    fence::remove(&mut migration.primary).await
}

/// Undoes or completes what an interrupted command has left half done.
pub(crate) async fn recover(migration: &mut Migration) -> Result<()> {
    match migration.state.step {
        Step::Aligning => replication::resume(migration).await?,
        Step::Switching => {
            let name = migration.state.replication_name();
            fence::open(&mut migration.primary).await?;
            replication::remove(&mut migration.standby, &mut migration.primary, &name).await?;
            replication::set_enabled(&mut migration.standby, &name, true).await?;
            migration.advance(Step::Follow).await?;
            report!("Undid an unfinished switch. The {} accepts writes.", migration.primary.side());
        }
        Step::Admitting => {
            admit(migration).await?;
            reverse(migration).await?;
        }
        Step::Follow => {}
        _ => return Ok(()),
    }
    fence::remove(&mut migration.primary).await
}

/// Ends replication, and removes the command's objects from the primary. The standby is out of date from now on, and so
/// keeps its fence.
pub(crate) async fn finish(migration: &mut Migration) -> Result<()> {
    migration.advance(Step::Finishing).await?;
    replication::remove(&mut migration.primary, &mut migration.standby, &migration.state.replication_name()).await?;
    migration.primary.session.execute("DROP SCHEMA IF EXISTS meridian_migration CASCADE").await?;
    if migration.primary.side() == Side::Target {
        migration.advance(Step::Finished).await?;
    }
    Ok(())
}

/// Does all that needs no pause. Creating the reverse subscription also proves that the primary can reach the standby.
async fn prepare(migration: &mut Migration, tables: &[Table]) -> Result<Sequences> {
    let name = migration.state.replication_name();
    let Migration { primary, standby, .. } = &mut *migration;
    replication::publish(standby, &name, tables).await?;
    replication::subscribe(primary, standby, &name, "create_slot = false, copy_data = false, enabled = false").await?;
    refresh_materialized_views(migration).await?;

    let mut sequences = Sequences::list(&mut migration.primary.session).await?;
    sequences.copy(migration).await?;
    fence::install(&mut migration.primary).await?;
    Ok(sequences)
}

/// Stops writes, and makes the standby ready to take over. Returns how many tables it has compared.
async fn pause(
    migration: &mut Migration,
    tables: &[Table],
    sequences: &mut Sequences,
    budget: Option<Duration>,
    activity: &mut &'static str,
) -> Result<usize> {
    *activity = "waiting for running and prepared transactions";
    fence::close(&mut migration.primary, tables).await?;

    *activity = "waiting for the standby to apply the last changes";
    let marker = replication::write_marker(migration).await?;
    migration.require_unchanged().await?;
    replication::await_marker(migration, &marker).await?;

    *activity = "copying sequences";
    sequences.copy(migration).await?;

    *activity = "comparing tables, including all that were truncated or rewritten since the last verification";
    let compared = verify::while_fenced(migration, tables, budget).await?;

    *activity = "creating the reverse slot, which waits for the running transactions of the standby's server";
    let name = migration.state.replication_name();
    replication::set_enabled(&mut migration.standby, &name, false).await?;
    if !mutation::is(Mutant::ReverseSlotLate) {
        replication::create_slot(&mut migration.standby, &name).await?;
    }
    Ok(compared)
}

async fn admit(migration: &mut Migration) -> Result<()> {
    let name = migration.state.replication_name();
    let is_recorded =
        replication::has_slot(&mut migration.primary, &name).await? || mutation::is(Mutant::ReverseSlotLate);
    ensure!(is_recorded, "cutover_loses_nothing: the new primary has lost the slot {name}");
    ensure!(fence::is_closed(&mut migration.standby).await?, "cutover_loses_nothing: the old primary is not fenced");

    fence::open(&mut migration.primary).await
}

/// Replaces the old direction with the new one. They never run together, so no change returns to its origin.
async fn reverse(migration: &mut Migration) -> Result<()> {
    let name = migration.state.replication_name();
    replication::remove(&mut migration.standby, &mut migration.primary, &name).await?;
    if mutation::is(Mutant::ReverseSlotLate) && !replication::has_slot(&mut migration.primary, &name).await? {
        replication::create_slot(&mut migration.primary, &name).await?;
    }
    replication::set_enabled(&mut migration.standby, &name, true).await?;
    migration.advance(Step::Follow).await
}

/// Materialized views are not replicated, so the standby computes those that the primary has populated.
async fn refresh_materialized_views(migration: &mut Migration) -> Result<()> {
    let populated = inventory::relations(&mut migration.primary.session, "relkind = 'm' AND relispopulated").await?;
    // The target has created them in the order of their dependencies.
    let views = inventory::relations(&mut migration.server(Side::Target).session, "relkind = 'm'").await?;

    for view in views.iter().filter(|view| populated.contains(view)) {
        // Their functions may rely on the usual search path.
        let statements = format!("SET LOCAL search_path = \"$user\", public; REFRESH MATERIALIZED VIEW {view}");
        migration.standby.session.execute(&statements).await.with_context(|| format!("cannot refresh {view}"))?;
    }
    Ok(())
}

async fn smallest_first(migration: &mut Migration) -> Result<Vec<Table>> {
    let mut tables = migration.replicated_tables().await?;
    let sizes = inventory::sizes(&mut migration.server(Side::Source).session).await?;
    tables.sort_by_key(|table| sizes.get(&table.name).map(|size| size.bytes));
    Ok(tables)
}

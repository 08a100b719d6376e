//! The order of a job's stages, and the waits between them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use sql_catalog::{LockMode, ShadowState};
use sql_error::SqlError;
use sql_execute::index_kind::finish_build;
use tokio::time::Instant;
use txn::Timestamp;

use super::backfill::backfill;
use super::checksum::verify_copy;
use super::context::JobContext;
use super::messages::Work;
use super::payload::{Checkpoint, Stage};
use super::publisher::{Publisher, Transition};
use super::replay;
use super::validation::{validate, validate_rows};
use super::verifier::Verifier;

/// The number of attempts to lock the tables that give way to clients. The next one waits for as long as it takes.
const BRIEF_ATTEMPTS: u32 = 2;

/// How long such an attempt waits for open transactions, while new ones queue behind it.
const LOCK_TIMEOUT: Duration = Duration::from_millis(400);

/// The pause after a failed attempt.
const LOCK_BACKOFF: Duration = Duration::from_millis(500);

/// After so many replays that hardly shorten the backlog, the writers are stopped.
const STALLED_REPLAYS_MAX: u32 = 3;

/// The backlog that may be left to replay under the lock: this much work, or this many rows if that is more.
const LOCKED_REPLAY_TIME: Duration = Duration::from_millis(100);
const LOCKED_REPLAY_ROWS: u64 = 16;

/// Further rows that may be logged while the lock is being acquired.
const LATE_ROWS: u64 = 256;

/// Runs the job from its last checkpoint to its end.
pub(super) async fn run(context: &JobContext<'_>) -> Result<(), SqlError> {
    let mut publisher = Publisher::new(context);
    loop {
        let checkpoint = context.checkpoint().await?;
        if !matches!(checkpoint.stage, Stage::Reserved | Stage::Validated | Stage::Published) {
            publisher.wait_for_writers().await?;
        }

        if checkpoint.stage == Stage::Validated && !context.payload.plan.is_rewrite() {
            Box::pin(finish_indexes(context)).await?;
        }

        match checkpoint.stage {
            Stage::Reserved => Box::pin(start(context, &mut publisher)).await?,
            Stage::DeleteOnly => {
                publisher.commit(Transition::Attach(ShadowState::WriteOnly), checkpoint.at(Stage::Backfilling)).await?
            }
            Stage::Copying | Stage::Backfilling => Box::pin(fill(context, &mut publisher, checkpoint)).await?,
            Stage::Validating => {
                Box::pin(validate(context, &checkpoint)).await?;
                context.job.checkpoint(|progress| checkpoint.at(Stage::Validated).store(progress)).await?;
                if checkpoint.base_timestamp.is_none() {
                    context.job.unprotect().await?;
                }
            }
            Stage::Validated if context.payload.needs_lock() => Box::pin(switch(context, &mut publisher)).await?,
            Stage::Validated => publisher.commit(Transition::Publish, checkpoint.at(Stage::Published)).await?,
            Stage::Published => return Box::pin(retire(&mut publisher, checkpoint)).await,
        }
    }
}

/// Removes everything that an unpublished change has added.
pub(super) async fn revert(context: &JobContext<'_>) -> Result<(), SqlError> {
    retire(&mut Publisher::new(context), context.checkpoint().await?).await
}

async fn start(context: &JobContext<'_>, publisher: &mut Publisher<'_>) -> Result<(), SqlError> {
    let (plan, initial) = (&context.payload.plan, Checkpoint::default());
    context.place_new_spans(context.payload.row_index_id).await?;
    if plan.is_rewrite() {
        start_change_log(context, publisher, initial.at(Stage::Copying)).await.map(drop)
    } else if plan.new_indexes().next().is_some() {
        publisher.commit(Transition::Attach(ShadowState::DeleteOnly), initial.at(Stage::DeleteOnly)).await
    } else if plan.validates_rows() || !context.payload.foreign_keys.is_empty() {
        publisher.commit(Transition::Attach(ShadowState::WriteOnly), initial.at(Stage::Validating)).await
    } else {
        context.job.checkpoint(|progress| initial.at(Stage::Validated).store(progress)).await
    }
}

/// Directs writers to a new, empty change log. Returns its index ID.
async fn start_change_log(
    context: &JobContext<'_>,
    publisher: &mut Publisher<'_>,
    mut checkpoint: Checkpoint,
) -> Result<u32, SqlError> {
    let change_log = context.node.manager.allocate_id().await?;
    context.place_new_spans(change_log).await?;
    checkpoint.change_logs.push(change_log);
    publisher.commit(Transition::Attach(ShadowState::Logged(change_log)), checkpoint).await.map(|()| change_log)
}

/// Chooses the timestamp of a backfill or, once that is stored, runs it.
async fn fill(context: &JobContext<'_>, publisher: &mut Publisher<'_>, checkpoint: Checkpoint) -> Result<(), SqlError> {
    let Some((wall_ns, logical)) = checkpoint.backfill_timestamp else {
        // To writers with older snapshots, backfilled entries would look like conflicts. They are waited for first.
        let now = context.protect_present().await?;
        let next = Checkpoint { backfill_timestamp: Some((now.wall_ns, now.logical)), ..checkpoint };
        return publisher.commit(Transition::NewVersion, next).await;
    };

    let read_timestamp = Timestamp::new(wall_ns, logical);
    if checkpoint.stage == Stage::Copying && context.skips_copy() {
        backfill(context, Work::RekeyRows, context.source.primary.index_id, read_timestamp).await?;
        let next = Checkpoint { base_timestamp: checkpoint.backfill_timestamp, ..checkpoint.at(Stage::Validating) };
        return publisher.commit(Transition::NewVersion, next).await;
    }
    if checkpoint.stage == Stage::Copying {
        backfill(context, Work::CopyRows, context.source.primary.index_id, read_timestamp).await?;
        Box::pin(verify_copy(context, &checkpoint, read_timestamp)).await?;
        return context.job.checkpoint(|progress| checkpoint.at(Stage::Backfilling).store(progress)).await;
    }

    let built = match context.derived_indexes().is_empty() {
        true => Ok(()),
        false => backfill(context, Work::BuildIndexes, context.payload.row_index_id, read_timestamp).await,
    };
    if built.as_ref().is_err_and(|error| matches!(&error.code[..2], "22" | "54")) {
        // A blocking change reports a violated check before a row that cannot be indexed.
        Box::pin(validate_rows(&Verifier::new(context, None)?)).await?;
    }
    built?;

    // An open transaction may have checked a unique key before it was backfilled, so the validation waits for it.
    publisher.commit(Transition::NewVersion, checkpoint.at(Stage::Validating)).await
}

/// Organizes the new indexes that need it. The writers of a rewritten table do not maintain its indexes yet, so those are
/// organized when they are first used.
async fn finish_indexes(context: &JobContext<'_>) -> Result<(), SqlError> {
    for index in context.additions.indexes.iter().filter(|index| index.kind().moves_entries()) {
        context.job.checkpoint(|progress| "organizing".clone_into(&mut progress.phase)).await?;
        let (_session, running) = context.snapshot(context.source.owner).await?;
        let (table, index, apart) = (context.additions.clone(), index.clone(), running.apart());
        apart.run(async move { finish_build(&running, &table, &index).await }).await?;
    }
    Ok(())
}

/// Publishes the target under an exclusive lock, which it first tries to keep brief.
async fn switch(context: &JobContext<'_>, publisher: &mut Publisher<'_>) -> Result<(), SqlError> {
    let mut checkpoint = context.checkpoint().await?;
    for _ in 0..BRIEF_ATTEMPTS {
        match Box::pin(try_switch(context, publisher, &mut checkpoint, Some(LOCK_TIMEOUT))).await {
            Err(error) if error.code == sql_error::code::LOCK_NOT_AVAILABLE => publisher.unlock().await,
            result => return result,
        }
        tokio::time::sleep(LOCK_BACKOFF).await;
    }
    Box::pin(try_switch(context, publisher, &mut checkpoint, None)).await
}

/// Waits for the open transactions without the lock, and then takes it. With `patience`, fails with 55P03 rather than
/// keep clients out for long.
async fn try_switch(
    context: &JobContext<'_>,
    publisher: &mut Publisher<'_>,
    checkpoint: &mut Checkpoint,
    patience: Option<Duration>,
) -> Result<(), SqlError> {
    if !context.payload.plan.is_rewrite() {
        publisher.commit(Transition::NewVersion, checkpoint.clone()).await?;
        publisher.lock(patience).await?;
        return publisher.commit(Transition::Publish, checkpoint.at(Stage::Published)).await;
    }

    let (change_log, max_rows) = catch_up(context, publisher, checkpoint).await?;
    let (max_rows, patience) = max_rows.zip(patience).unzip();
    publisher.lock(patience).await?;

    // A large transaction may have committed since the backlog was counted.
    if let Some(max_rows) = max_rows
        && replay::exceeds(context, change_log, 2 * max_rows + LATE_ROWS).await?
    {
        return Err(SqlError::lock_timeout());
    }

    context.holds_lock.store(patience.is_some(), Ordering::Relaxed);
    let replayed = replay::replay(context, &[change_log]).await;
    context.holds_lock.store(false, Ordering::Relaxed);
    replayed?;
    publisher.commit(Transition::Publish, checkpoint.at(Stage::Published)).await
}

/// Replays change logs until a short one is left. Returns that log, and the number of rows that counts as short; `None`
/// if the writers outrun the job.
async fn catch_up(
    context: &JobContext<'_>,
    publisher: &mut Publisher<'_>,
    checkpoint: &mut Checkpoint,
) -> Result<(u32, Option<u64>), SqlError> {
    let mut previous_rows = u64::MAX;
    let mut stalls = 0;
    loop {
        let change_log = start_change_log(context, publisher, checkpoint.clone()).await?;
        checkpoint.change_logs.push(change_log);
        publisher.wait_for_users(LockMode::AccessExclusive).await?;

        // The older logs are complete now, so this is their last replay.
        context.protect_present().await?;
        let started = Instant::now();
        let rows = replay::replay(context, &checkpoint.change_logs).await?;
        let elapsed = started.elapsed().max(LOCKED_REPLAY_TIME);
        checkpoint.change_logs = vec![change_log];

        // With long round trips the backlog stops shrinking early. A single batch cannot be made faster.
        let floor = if rows >= previous_rows { replay::BATCH_ROWS } else { LOCKED_REPLAY_ROWS };
        let max_rows = floor.max((rows as f64 * LOCKED_REPLAY_TIME.div_duration_f64(elapsed)) as u64);
        if !replay::exceeds(context, change_log, max_rows).await? {
            return Ok((change_log, Some(max_rows)));
        }

        stalls += u32::from(rows >= previous_rows - previous_rows / 10);
        if stalls == STALLED_REPLAYS_MAX {
            return Ok((change_log, None));
        }
        previous_rows = rows;
    }
}

/// Takes the shadow back through write-only and delete-only, and releases the tables.
async fn retire(publisher: &mut Publisher<'_>, checkpoint: Checkpoint) -> Result<(), SqlError> {
    let is_published = checkpoint.stage == Stage::Published;
    while let Some(pending) = publisher.reservation() {
        let state = pending.shadow.map(|shadow| shadow.state);
        match state {
            // Queries may still read the dropped indexes.
            Some(ShadowState::WriteOnly) if is_published => publisher.wait_for_users(LockMode::AccessExclusive).await?,
            Some(ShadowState::WriteOnly | ShadowState::Logged(_)) => {}
            None if !is_published && !publisher.has_written_entries(&checkpoint) => {}
            Some(ShadowState::DeleteOnly) | None => publisher.wait_for_writers().await?,
        }

        let transition = if state.is_some() { Transition::Detach } else { Transition::Release };
        publisher.commit(transition, checkpoint.clone()).await?;
    }
    Ok(())
}

//! One step of a schedule: starting a backup, or recording its result.

use kv_types::keys;
use kv_types::protection::ProtectionRecord;
use sql_backup::{Chain, Node, Prepared, Request};
use sql_catalog::backup_proofs;
use sql_error::{RetryScope, SqlError, code};
use txn::{Span, Timestamp, TxnOptions};

use crate::mutation::{self, Mutant};
use crate::recurrence::HOUR_NS;
use crate::schedule::{Backup, Schedule};
use crate::store;

/// How long history stays protected after the next backup was due.
const PROTECTION_GRACE_NS: u64 = 24 * HOUR_NS;

/// Takes a due schedule one step further, unless it has changed since it was read.
pub(crate) async fn take(node: &Node, before: &Schedule) -> Result<(), SqlError> {
    let now_ns = node.database.now()?.wall_ns;
    let mut schedule = before.clone();
    let prepared = match schedule.running.take() {
        None => prepare(node, &mut schedule, now_ns).await?,
        Some(backup) => {
            let Some(result) = result_of(node, &backup).await? else { return Ok(()) };
            finish(node, &mut schedule, backup, result, now_ns).await?;
            None
        }
    };

    let transaction = node.database.begin(TxnOptions::default())?;
    if store::lock(&transaction, before.id).await?.as_ref() != Some(before) {
        transaction.rollback().await;
        return Ok(());
    }
    if let Some(prepared) = prepared {
        // The job protects what it needs itself, so the schedule's protection can move on to the next backup.
        let job = prepared.create(node, &transaction).await?;
        if let Some(record) = protection(&schedule, &prepared) {
            transaction.put(store::protection_key(schedule.id), record.to_value()).await?;
        }
        schedule.running = Some(Backup { job, subdirectory: prepared.subdirectory, end_ns: prepared.end.wall_ns });
    }
    store::write(&transaction, &schedule).await?;
    transaction.commit().await?;

    if let Some(backup) = schedule.running {
        node.jobs.start(backup.job);
    }
    Ok(())
}

/// Prepares the backup that is due, or records why it cannot be taken.
async fn prepare(node: &Node, schedule: &mut Schedule, now_ns: u64) -> Result<Option<Prepared>, SqlError> {
    schedule.advance(now_ns);

    match prepare_either(node, schedule, now_ns).await {
        Err(error) if error.retry == RetryScope::None => {
            if error.code == code::SYSTEM_ERROR {
                schedule.report("backup is delayed", &error);
                schedule.retry_soon(now_ns);
            } else {
                schedule.record_failure(&error, now_ns);
            }
            Ok(None)
        }
        prepared => prepared.map(Some),
    }
}

/// Prepares an incremental backup if one is due and its chain is intact, and otherwise a full one.
async fn prepare_either(node: &Node, schedule: &Schedule, now_ns: u64) -> Result<Prepared, SqlError> {
    let mut full = request(schedule, None);
    if let Some(base) = schedule.base(now_ns) {
        let error = match sql_backup::prepare(node, request(schedule, Some(base))).await {
            Ok(prepared) if Some(prepared.start.wall_ns) >= schedule.last_success_ns => return Ok(prepared),
            Ok(_) => SqlError::new(code::DATA_CORRUPTED, "the previous incremental backup is missing"),
            // An outage says nothing about the chain.
            Err(error) if error.code == code::SYSTEM_ERROR || error.retry != RetryScope::None => return Err(error),
            Err(error) => error,
        };

        if matches!(error.code, code::DATA_CORRUPTED | code::UNDEFINED_FILE) {
            backup_proofs::withdraw(&node.database, &base.subdirectory).await?;
        }

        let reason = error.message.as_str();
        tracing::warn!(schedule = schedule.id, error = reason, "cannot take an incremental backup; trying a full one");
        full.description = format!("{} ({reason})", full.description);
    }
    sql_backup::prepare(node, full).await
}

fn request(schedule: &Schedule, base: Option<&Backup>) -> Request {
    let definition = &schedule.definition;
    let kind = if base.is_some() { "incremental" } else { "full" };
    Request {
        append_to: base.map(|full| full.subdirectory.clone()),
        description: format!("{kind} backup of {} by schedule {}", definition.scope, schedule.id),
        ..definition.request()
    }
}

/// The history that the backup after `prepared` needs.
fn protection(schedule: &Schedule, prepared: &Prepared) -> Option<ProtectionRecord> {
    let definition = &schedule.definition;
    let is_needed = definition.has_history || definition.full_recurrence.is_some();
    if !is_needed || mutation::is(Mutant::ScheduleUnprotected) {
        return None;
    }

    let mut spans = prepared.spans.clone();
    if definition.has_history {
        // It includes tables that do not exist yet, and so have no span.
        spans.push(Span { start: vec![keys::TABLE].into(), end: keys::prefix_end(&[keys::TABLE]) });
    }
    let expiration = Timestamp::new(schedule.next_run_ns?.saturating_add(PROTECTION_GRACE_NS), 0);
    Some(ProtectionRecord { spans, read_timestamp: prepared.end, expiration })
}

/// The result of a backup's job, once it has finished.
async fn result_of(node: &Node, backup: &Backup) -> Result<Option<Result<(), SqlError>>, SqlError> {
    match node.jobs.get(backup.job).await {
        Ok(job) => Ok(job.status.is_finished().then(|| job.error().map_or(Ok(()), Err))),
        // The record has expired while the cluster was down.
        Err(error) if error.code == code::UNDEFINED_OBJECT => Ok(Some(Err(error))),
        Err(error) => Err(error),
    }
}

async fn finish(
    node: &Node,
    schedule: &mut Schedule,
    backup: Backup,
    result: Result<(), SqlError>,
    now_ns: u64,
) -> Result<(), SqlError> {
    if schedule.definition.skips_missed {
        schedule.advance(now_ns);
    }

    match result {
        Ok(()) => {
            schedule.record_success(backup);
            if let Err(error) = delete_expired(node, schedule, now_ns).await {
                schedule.report("expired backups were not deleted", &error);
            }
        }
        Err(error) => {
            if error.code == code::DATA_CORRUPTED {
                backup_proofs::withdraw(&node.database, &backup.subdirectory).await?;
            }

            // The history since the last successful backup is no longer protected.
            schedule.next_full_ns = 0;
            schedule.record_failure(&error, now_ns);
        }
    }
    Ok(())
}

/// A backup that is being restored stays until a later run.
async fn delete_expired(node: &Node, schedule: &mut Schedule, now_ns: u64) -> Result<(), SqlError> {
    let expired = schedule.expired(now_ns);
    let Schedule { definition, retained, next_full_ns, .. } = schedule;
    let mut unused = Vec::new();
    for backup in &retained[..expired] {
        if !sql_backup::is_busy(node, &definition.collection, &backup.subdirectory).await? {
            unused.push(backup.subdirectory.clone());
        }
    }
    if unused.is_empty() {
        return Ok(());
    }

    let replacement = &retained[expired].subdirectory;
    let chain = Chain::open(node, &definition.collection, replacement, definition.passphrase.as_deref()).await?;
    if let Err(error) = sql_restore::verify(node, &chain).await {
        if error.code == code::DATA_CORRUPTED && expired + 1 == retained.len() {
            *next_full_ns = 0;
        }
        return Err(error);
    }

    // One backup that the store refuses to delete, as under a legal hold, must not keep the later ones.
    let mut refusal = None;
    for subdirectory in unused {
        match sql_backup::delete_unless_used(node, &definition.collection, &subdirectory).await {
            Ok(false) => {}
            Ok(true) => {
                backup_proofs::withdraw(&node.database, &subdirectory).await?;
                retained.retain(|backup| backup.subdirectory != subdirectory);
            }
            Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE => refusal = refusal.or(Some(error)),
            Err(error) => return Err(error),
        }
    }
    refusal.map_or(Ok(()), Err)
}

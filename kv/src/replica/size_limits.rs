//! The size limits of the engine, the log and the network, enforced before a command is proposed.
//!
//! ```text
//!   request ─▶ check_request ─▶ evaluate ─▶ check_new_data ─▶ check_command ─▶ log ─▶ make_storable ─▶ engine
//!                                  splits, merges, garbage collection ─▶┘
//! ```
//!
//! [`check_command`] alone guarantees `proposed_is_applicable`. The two checks before it are stricter, to leave room for
//! the commands that must follow a write: an intent has to become a version, and its transaction has to write a record.

use prost::Message;

use crate::api::{AcquireLock, BatchRequest, Delete, Increment, KvError, Put, Request, RequestKind};
use crate::command::{Command, Trigger};
use crate::engine::Run;
use crate::limits::{self, ENGINE_KEY_BYTES_MAX};
use crate::mutation::{self, Mutant};

/// The largest command that writes new data.
const NEW_DATA_BYTES_MAX: usize = 48 << 20;

/// The largest command of any kind. A commit can resolve the largest intent after 4 MiB of others.
const COMMAND_BYTES_MAX: usize = 56 << 20;

// A Raft message or a snapshot chunk can hold 4 MiB of other entries beside the largest one.
const _: () = assert!(COMMAND_BYTES_MAX + (4 << 20) < raft_groups::network::MESSAGE_BYTES_MAX);

/// The most that a batch's writes may expand to in a replica's memory. Each intent repeats its transaction's anchor.
const EXPANDED_BYTES_MAX: usize = 256 << 20;

/// Checks every key that the batch writes. Reads may name keys of any length.
pub(super) fn check_request(batch: &BatchRequest) -> Result<(), KvError> {
    if mutation::is(Mutant::LimitsUnchecked) {
        return Ok(());
    }
    if let Some(txn) = &batch.header.txn {
        limits::check_local(&txn.anchor)?;
        // Evaluation would build all of these intents before their size is known.
        at_most(intent_count(batch) * txn.anchor.len(), EXPANDED_BYTES_MAX)?;
    }

    for request in &batch.requests {
        match &request.kind {
            Some(
                RequestKind::Put(Put { key, .. })
                | RequestKind::Delete(Delete { key, .. })
                | RequestKind::Increment(Increment { key, .. }),
            ) => limits::check_versioned(key)?,
            Some(RequestKind::AcquireLock(AcquireLock { key, .. })) => limits::check_local(key)?,
            _ => {}
        }
        if let Some(run) = request.run() {
            run.entries().try_for_each(|(key, _)| limits::check_versioned(key))?;
        }
    }
    Ok(())
}

/// How many intents and replicated locks a transaction's batch writes.
fn intent_count(batch: &BatchRequest) -> usize {
    let mut count = 0;
    for request in &batch.requests {
        match &request.kind {
            Some(RequestKind::Put(_) | RequestKind::Delete(_) | RequestKind::AcquireLock(_)) => count += 1,
            Some(RequestKind::PutRun(put)) => count += put.run.entries().count(),
            Some(RequestKind::EndTxn(end)) if end.one_phase => return 0,
            _ => {}
        }
    }
    count
}

/// Checks that the intents and locks that a batch was evaluated into are small enough to be resolved later.
pub(super) fn check_new_data(batch: &BatchRequest, command: &Command) -> Result<(), KvError> {
    let writes = |request: &Request| {
        matches!(request.kind, Some(RequestKind::Put(_) | RequestKind::Delete(_) | RequestKind::AcquireLock(_)))
            || request.run().is_some()
    };
    if batch.requests.iter().any(writes) { at_most(command.encoded_len(), NEW_DATA_BYTES_MAX) } else { Ok(()) }
}

/// Checks that a command of this encoded size can be sent to every replica and applied there.
pub(super) fn check_command(command: &Command, encoded_bytes: usize) -> Result<(), KvError> {
    if mutation::is(Mutant::LimitsUnchecked) {
        return Ok(());
    }
    at_most(encoded_bytes, COMMAND_BYTES_MAX)?;
    command.batch.ops.iter().try_for_each(|op| at_most(op.key.len(), ENGINE_KEY_BYTES_MAX))?;

    if let Some(ingested) = &command.ingested {
        at_most(ingested.oversized_key_bytes().unwrap_or(0), ENGINE_KEY_BYTES_MAX)?;
        at_most(ingested.size_bytes_up_to(usize::MAX), EXPANDED_BYTES_MAX)?;
    }

    match &command.trigger {
        // The descriptor, the directory entry and a later merge record are all keyed by the new boundary.
        Some(Trigger::Split(split)) => limits::check_local(&split.right.start),
        // These write only keys of a fixed length, and keys that exist already.
        Some(
            Trigger::Lease(_)
            | Trigger::Descriptor(_)
            | Trigger::GcThreshold(_)
            | Trigger::Check(_)
            | Trigger::Condemn(_)
            | Trigger::Merge(_)
            | Trigger::Clear(_)
            | Trigger::NewestWrite(_),
        )
        | None => Ok(()),
    }
}

fn at_most(bytes: usize, limit: usize) -> Result<(), KvError> {
    if bytes > limit { Err(KvError::too_large(bytes, limit)) } else { Ok(()) }
}

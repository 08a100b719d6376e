//! Verifies and repairs the journal before fjall replays it.
//!
//! Left alone, fjall truncates a journal at the first malformed byte even if it was synced, fails on a bad checksum even
//! if it was not, and trusts sequence numbers.
//!
//! ```text
//!   journal   ├────────── in the sync record ──────────┼───────── tail ─────────┤
//!             tables and Raft log truncation rely on it   the Raft log has it
//!   damage    the store is refused                        the tail is cut there
//! ```
//!
//! If an earlier release used the store last, any of the tail may have been synced. Then only an interrupted last write
//! is cut, and other damage is refused.
//!
//! No journal or record changes until every check has passed, so a refused store is refused again at the next start.
#![allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's interface")]

#[cfg(test)]
mod tests;

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::time::Duration;

use super::error::Fault;
use super::journal::{self, Batch};
use super::manifests::{self, Flushed};
use super::sync_record::{self, SyncRecord, SyncedJournal};

/// A killed process keeps its lock until the kernel has closed its files.
const LOCK_ATTEMPTS: u32 = 200;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// No store counts this far, and fjall panics at twice as much.
const SEQNO_MAX: u64 = 1 << 62;

/// The intact batches at the start of a journal.
struct Scanned {
    id: u64,
    batches: Vec<Batch>,
    /// How many of them the sync record covers.
    synced: usize,
}

impl Scanned {
    fn end(&self) -> u64 {
        self.batches.last().map_or(0, |batch| batch.end)
    }
}

/// Leaves only verified, durable batches in the journals, and returns those journals. A new store has none.
pub(super) fn prepare(store: &Path) -> Result<Vec<SyncedJournal>, Fault> {
    if !store.try_exists()? {
        return Ok(Vec::new());
    }
    let _lock = lock(store)?;

    let record = SyncRecord::read(store)?;
    let mut journals =
        journal::list(store)?.into_iter().map(|id| scan(store, id, &record)).collect::<Result<Vec<_>, _>>()?;
    let written_trees = batches(&journals).flat_map(|batch| &batch.trees);
    let flushed = manifests::verify(store, record.trees.iter().chain(written_trees).copied())?;
    if journals.is_empty() && !store.join("version").try_exists()? {
        return Ok(Vec::new());
    }
    check_newest_present(&journals, &record)?;

    let newest_flushed = flushed.values().max().copied();
    if !record.journals.is_empty() && sync_record::is_current(store)? && !is_tail_flushed(&journals, newest_flushed) {
        check_deleted_were_flushed(&journals, &record, &flushed)?;
        drop_unverified_tail(&mut journals, &record, newest_flushed);
    } else {
        check_unrecorded(store, &journals)?;
    }

    truncate(store, &journals)?;
    let mut synced = Vec::from_iter(journals.iter().map(|scanned| SyncedJournal::of(scanned.id, &scanned.batches)));
    // fjall flushes sealed journals as it opens, without a sentinel, so their sequence numbers may not last in the tables.
    synced.iter_mut().rev().skip(1).for_each(|sealed| sealed.needed_until.clear());
    let record = SyncRecord { journals: synced, ..record };
    record.write(store)?;
    Ok(record.journals)
}

/// Takes fjall's own lock, so that no other process is writing to the journal.
fn lock(store: &Path) -> Result<File, Fault> {
    let file = File::options().write(true).create(true).truncate(false).open(store.join("lock"))?;
    for _ in 0..LOCK_ATTEMPTS {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_PAUSE),
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
    }
    Err(fjall::Error::Locked.into())
}

fn batches(journals: &[Scanned]) -> impl Iterator<Item = &Batch> {
    journals.iter().flat_map(|scanned| &scanned.batches)
}

/// Reads a journal, and checks its synced part against the record.
fn scan(store: &Path, id: u64, record: &SyncRecord) -> Result<Scanned, Fault> {
    let batches = journal::read_batches(&journal::path(store, id), 0)?;
    let Some(expected) = record.journal(id) else {
        // A power loss can bring back a journal that was flushed and deleted.
        let is_old = record.journals.first().is_some_and(|oldest| id < oldest.id);
        return Ok(Scanned { id, synced: if is_old { batches.len() } else { 0 }, batches });
    };

    let synced = batches.partition_point(|batch| batch.end <= expected.bytes);
    let found = SyncedJournal::of(id, &batches[..synced]);
    if found.bytes != expected.bytes {
        let (found, expected) = (found.bytes, expected.bytes);
        return Err(Fault::Damage(format!(
            "journal {id}.jnl is intact for only {found} of its {expected} synced bytes"
        )));
    }
    if found.digest != expected.digest {
        return Err(Fault::Damage(format!("the synced part of journal {id}.jnl fails its checksum")));
    }
    Ok(Scanned { id, batches, synced })
}

/// fjall deletes a journal only after it has started a newer one.
fn check_newest_present(journals: &[Scanned], record: &SyncRecord) -> Result<(), Fault> {
    let recorded = record.journals.last().map_or(0, |newest| newest.id);
    match journals.last() {
        Some(newest) if newest.id >= recorded => Ok(()),
        _ => Err(Fault::Damage("the newest journal file is missing".to_owned())),
    }
}

fn check_deleted_were_flushed(journals: &[Scanned], record: &SyncRecord, flushed: &Flushed) -> Result<(), Fault> {
    for recorded in &record.journals {
        let is_needed = recorded.needed_until.iter().any(|(tree, seqno)| flushed.get(tree) < Some(seqno));
        if is_needed && journals.iter().all(|scanned| scanned.id != recorded.id) {
            return Err(Fault::Damage(format!("journal {}.jnl is missing", recorded.id)));
        }
    }
    Ok(())
}

fn is_in_order(journals: &[Scanned]) -> bool {
    batches(journals).map(|batch| batch.seqno).chain([SEQNO_MAX]).is_sorted_by(|one, next| one < next)
}

/// How many batches of the tail are no newer than the tables. Every flush is preceded by a sync, so none should be.
fn flushed_tail_batches(journals: &[Scanned], newest_flushed: Option<u64>) -> usize {
    let tail = journals.iter().flat_map(|scanned| &scanned.batches[scanned.synced..]);
    tail.filter(|batch| Some(batch.seqno) <= newest_flushed).count()
}

/// Whether the tables prove the record outdated. A single batch could instead have a damaged sequence number.
fn is_tail_flushed(journals: &[Scanned], newest_flushed: Option<u64>) -> bool {
    is_in_order(journals) && flushed_tail_batches(journals, newest_flushed) > 1
}

/// Drops the batches of the tail that fjall might not replay as they were written.
fn drop_unverified_tail(journals: &mut Vec<Scanned>, record: &SyncRecord, newest_flushed: Option<u64>) {
    // Nothing tells whether batches are missing before a journal that is newer than the record.
    let recorded = record.journals.last().map_or(0, |newest| newest.id);
    let kept = journals.partition_point(|scanned| scanned.id <= recorded);
    journals.truncate(kept.max(1));

    // Any ascending sequence numbers above the tables' replay alike. Otherwise it is not known which one is wrong.
    if kept == 0 || !is_in_order(journals) || flushed_tail_batches(journals, newest_flushed) > 0 {
        journals.iter_mut().for_each(|scanned| scanned.batches.truncate(scanned.synced));
    }
}

/// Checks journals of which any part may have been synced.
fn check_unrecorded(store: &Path, journals: &[Scanned]) -> Result<(), Fault> {
    for (at, scanned) in journals.iter().enumerate() {
        let (id, end, next) = (scanned.id, scanned.end(), journals.get(at + 1));
        if next.is_some_and(|next| next.id != id + 1) {
            return Err(Fault::Damage(format!("journal {}.jnl is missing", id + 1)));
        }
        let is_truncated = next.is_some() && end < journal::SEALED_BYTES_MIN;
        if is_truncated || journal::has_batch_end_after(&journal::path(store, id), end)? {
            return Err(Fault::Damage(format!("journal {id}.jnl is intact for only {end} bytes")));
        }
    }
    if is_in_order(journals) {
        Ok(())
    } else {
        Err(Fault::Damage("the journal's sequence numbers are out of order".to_owned()))
    }
}

/// Removes everything from the journal files but these batches, and syncs them.
fn truncate(store: &Path, journals: &[Scanned]) -> io::Result<()> {
    for id in journal::list(store)?.into_iter().rev() {
        let path = journal::path(store, id);
        let Some(end) = journals.iter().find(|scanned| scanned.id == id).map(Scanned::end) else {
            std::fs::remove_file(&path)?;
            File::open(store)?.sync_all()?;
            continue;
        };

        if journal::has_batch_end_after(&path, end)? {
            tracing::warn!(
                journal = %path.display(),
                offset = end,
                "discarding the journal's damaged, unsynced tail: its writes are replayed from the Raft log"
            );
        }
        let file = File::options().write(true).open(&path)?;
        file.set_len(end)?;
        file.sync_all()?;
    }
    Ok(())
}

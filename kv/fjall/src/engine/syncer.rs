//! Syncs the journal, and records how far in the [`SyncRecord`].
//!
//! fjall reports neither offsets nor sequence numbers, so new batches are read back from the page cache. A sync
//! returns only after the record is durable: nothing may rely on a batch that recovery would be free to discard.
#![allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's interface")]

use std::fs::File;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fjall::{AbstractTree, Database, PersistMode};
use parking_lot::Mutex;

use super::error::Fault;
use super::journal;
use super::reader::Trees;
use super::sync_record::{self, SyncRecord, SyncedJournal};

/// See the module.
pub(super) struct JournalSyncer {
    trees: Arc<Trees>,
    /// Taken after the engine's write lock, and before fjall's journal lock.
    progress: Mutex<Progress>,
    /// A lower bound of the newest batch's sequence number.
    written_seqno: AtomicU64,
    /// The newest journal in the durable record.
    recorded_journal: AtomicU64,
}

#[derive(Default)]
struct Progress {
    /// The batches that have been read back, and the last one's sequence number.
    read: SyncRecord,
    read_seqno: u64,
    /// The contents of the record's file.
    durable: SyncRecord,
}

impl JournalSyncer {
    /// Continues from the journals that recovery has verified.
    pub fn start(database: &Database, trees: Arc<Trees>, journals: Vec<SyncedJournal>) -> Result<Self, Fault> {
        let read = SyncRecord { journals, trees: trees.each().map(|tree| tree.id()).collect() };
        let progress = Mutex::new(Progress { read, ..Progress::default() });
        let syncer =
            JournalSyncer { trees, progress, written_seqno: AtomicU64::new(0), recorded_journal: AtomicU64::new(0) };

        syncer.sync(database)?;
        sync_record::mark_current(&syncer.trees.path)?;
        Ok(syncer)
    }

    /// Runs a write that appends a batch, so that the next sync notices if it cannot read that batch back.
    pub fn track(&self, database: &Database, write: impl FnOnce() -> fjall::Result<()>) -> fjall::Result<()> {
        let seqno = database.seqno();
        write()?;
        self.written_seqno.fetch_max(seqno, Ordering::SeqCst);
        Ok(())
    }

    /// Whether fjall has started a journal that the record does not list. Recovery would discard all of it.
    pub fn has_unrecorded_journal(&self) -> bool {
        journal::path(&self.trees.path, self.recorded_journal.load(Ordering::SeqCst) + 1).exists()
    }

    /// Does most of a sync's work without fjall's lock. Errors are left for [`JournalSyncer::sync`] to find again: the
    /// kernel reports to fjall every write error since it opened its file.
    pub fn sync_ahead(&self) {
        let Ok(newest) = self.read_back(&mut self.progress.lock()) else { return };
        let _ = File::open(journal::path(&self.trees.path, newest)).and_then(|file| file.sync_data());
    }

    /// Makes every batch durable that was written before the call.
    pub fn sync(&self, database: &Database) -> Result<(), Fault> {
        let written = self.written_seqno.load(Ordering::SeqCst);
        let mut progress = self.progress.lock();
        let newest = self.read_back(&mut progress)?;
        database.persist(PersistMode::SyncData)?;

        let is_flushed = || self.trees.each().any(|tree| tree.tree.get_highest_persisted_seqno() >= Some(written));
        if progress.read_seqno < written && !is_flushed() {
            return Err(Fault::Damage(format!("journal {newest}.jnl does not hold what was written to it")));
        }

        if progress.read != progress.durable {
            progress.read.write(&self.trees.path)?;
            progress.durable = progress.read.clone();
            self.recorded_journal.store(newest, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Reads the batches that were appended since the last call, and returns the newest journal's ID.
    fn read_back(&self, progress: &mut Progress) -> io::Result<u64> {
        let store = &self.trees.path;
        let mut journals = Vec::new();
        for id in journal::list(store)? {
            let mut known = progress.read.journal(id).cloned().unwrap_or_else(|| SyncedJournal::of(id, &[]));
            let batches = match journal::read_batches(&journal::path(store, id), known.bytes) {
                // fjall has flushed and deleted it since it was listed.
                Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
                read => read?,
            };
            known.append(&batches);
            journals.push(known);
            progress.read_seqno = batches.last().map_or(progress.read_seqno, |batch| batch.seqno);
        }

        let newest = journals.last().ok_or_else(|| io::Error::new(ErrorKind::NotFound, "the journal is missing"))?.id;
        progress.read.journals = journals;
        Ok(newest)
    }
}

//! The file `SYNCED`, which records how much of the journal is durable, with a checksum that covers sequence numbers.
//!
//! ```text
//!   CRC-32C of the rest · length · SyncRecord · zeros      one sector, overwritten in place
//! ```
//!
//! Earlier releases ignore the file. They only append to journals, so after a rollback it is still true, but more may
//! have been synced than it says. [`is_current`] tells the two cases apart.
#![allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's interface")]

#[cfg(test)]
mod formats;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use prost::Message;

use super::journal::Batch;

/// The unit in which a disk writes all or nothing.
const SECTOR_BYTES: usize = 512;

pub(super) const FILE: &str = "SYNCED";

/// fjall takes this empty file for an obsolete manifest of its own tree, so every release deletes it when it opens the store.
const MARKER: &str = "v-synced-is-current";
const MARKER_DIRECTORY: &str = "keyspaces/0";

/// The newest journals that are recorded. They fit one sector, and fjall stalls writers before it has as many.
const JOURNALS_MAX: usize = 8;

/// The durable state of a store's journals.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SyncRecord {
    /// Oldest first.
    #[prost(message, repeated, tag = "1")]
    pub journals: Vec<SyncedJournal>,
    /// The IDs of the store's trees.
    #[prost(uint64, repeated, tag = "2")]
    pub trees: Vec<u64>,
}

/// The durable prefix of one journal.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SyncedJournal {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// CRC-32C of each batch's sequence number and checksum.
    #[prost(fixed32, tag = "3")]
    pub digest: u32,
    /// For each tree, the sequence number that its tables must reach before this journal may be deleted.
    #[prost(btree_map = "uint64, uint64", tag = "4")]
    pub needed_until: BTreeMap<u64, u64>,
}

impl SyncedJournal {
    /// The prefix that consists of these batches.
    pub fn of(id: u64, batches: &[Batch]) -> Self {
        let mut journal = SyncedJournal { id, ..SyncedJournal::default() };
        journal.append(batches);
        journal
    }

    pub fn append(&mut self, batches: &[Batch]) {
        for batch in batches {
            let fields = [batch.seqno.to_le_bytes(), batch.checksum.to_le_bytes()];
            self.digest = crc32c::crc32c_append(self.digest, fields.as_flattened());
            self.bytes = batch.end;
            self.needed_until.extend(batch.trees.iter().map(|tree| (*tree, batch.seqno)));
        }
    }
}

impl SyncRecord {
    /// The store's record. It is empty if the file is missing or damaged, which costs checks but no data.
    pub fn read(store: &Path) -> io::Result<SyncRecord> {
        let sector = match std::fs::read(store.join(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(SyncRecord::default()),
            read => read?,
        };
        Ok(SyncRecord::from_sector(&sector).unwrap_or_else(|| {
            tracing::warn!(store = %store.display(), "the record of the journal's synced length is damaged, and is rebuilt");
            SyncRecord::default()
        }))
    }

    /// Replaces the record durably. REQUIRES: the journals are synced as far as it says.
    pub fn write(&self, store: &Path) -> io::Result<()> {
        let mut file = File::options().write(true).create(true).truncate(false).open(store.join(FILE))?;
        file.write_all(&self.to_sector())?;
        file.sync_data()
    }

    pub fn journal(&self, id: u64) -> Option<&SyncedJournal> {
        self.journals.iter().find(|journal| journal.id == id)
    }

    fn to_sector(&self) -> Vec<u8> {
        let journals = self.journals[self.journals.len().saturating_sub(JOURNALS_MAX)..].to_vec();
        let mut body = SyncRecord { journals, trees: self.trees.clone() }.encode_length_delimited_to_vec();
        body.resize(SECTOR_BYTES - size_of::<u32>(), 0);
        [&crc32c::crc32c(&body).to_le_bytes()[..], &body[..]].concat()
    }

    fn from_sector(sector: &[u8]) -> Option<SyncRecord> {
        let (checksum, body) = sector.get(..SECTOR_BYTES)?.split_first_chunk::<4>()?;
        SyncRecord::decode_length_delimited(body).ok().filter(|_| u32::from_le_bytes(*checksum) == crc32c::crc32c(body))
    }
}

/// Whether the last process that opened the store recorded each of its syncs.
pub(super) fn is_current(store: &Path) -> io::Result<bool> {
    store.join(MARKER_DIRECTORY).join(MARKER).try_exists()
}

/// Promises that this process records each sync. REQUIRES: fjall has opened the store, and the record is written.
pub(super) fn mark_current(store: &Path) -> io::Result<()> {
    File::open(store)?.sync_all()?;

    let directory = store.join(MARKER_DIRECTORY);
    File::create(directory.join(MARKER))?;
    File::open(directory)?.sync_all()
}

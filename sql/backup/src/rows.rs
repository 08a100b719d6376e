//! Merges the layers of a backup into the rows of one timestamp.
//!
//! Versions are visited by key, then from the newest layer and timestamp. The first one at or below the timestamp
//! decides its key. A reader holds one compressed file and one block of each layer.

use bytes::{Buf, Bytes};
use prost::Message;
use shortcuts::Shortcut;
use sql_error::SqlError;
use sql_jobs::JobId;
use txn::{BulkBatch, ExportedVersion, Span, Timestamp};

use crate::buffers::{Activity, Permit};
use crate::manifest::DataFile;
use crate::pager::PAGE_BYTES_MAX;
use crate::store::Store;

const BATCH_BYTES: usize = 1 << 20;

const MALFORMED: &str = "it has a malformed entry";

/// A part of an index, which any node can read without the manifests.
#[derive(Clone, PartialEq, Message)]
pub struct Piece {
    /// Its keys in the cluster that was backed up.
    #[prost(message, required, tag = "1")]
    pub span: Span,
    /// The uncompressed size of the files that start in it.
    #[prost(uint64, tag = "2")]
    pub raw_bytes: u64,
    /// The number of versions in those files.
    #[prost(uint64, tag = "3")]
    pub entries: u64,
    #[prost(message, required, tag = "4")]
    pub(crate) timestamp: Timestamp,
    /// Newest first.
    #[prost(message, repeated, tag = "5")]
    pub(crate) layers: Vec<LayerFiles>,
}

/// The files of one backup that overlap a piece, in key order.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct LayerFiles {
    #[prost(message, repeated, tag = "1")]
    pub files: Vec<DataFile>,
}

/// Reads the live rows of a piece, in key order.
///
/// Readers of one store take turns, so drop one before reading from the next.
pub struct Rows {
    store: Store,
    span: Span,
    timestamp: Timestamp,
    cursors: Vec<Cursor>,
    /// The last key that a version has decided.
    decided: Vec<u8>,
    /// The estimated size of its buffers, and of the batch that its caller collects.
    buffer_bytes: u64,
    activity: Activity,
    takes_turns: bool,
    /// Taken by the first read.
    permit: Option<Permit>,
}

/// A position in the files of one layer.
#[derive(Default)]
struct Cursor {
    files: std::vec::IntoIter<DataFile>,
    /// The current file's name and remaining blocks.
    name: String,
    blocks: Bytes,
    /// The remaining versions of the current block.
    versions: Bytes,
}

impl Rows {
    /// A reader at the start of the piece.
    pub fn new(store: Store, piece: Piece) -> Rows {
        let largest_files = piece.layers.iter().filter_map(|layer| layer.files.iter().max_by_key(|file| file.bytes));
        let batch_bytes = piece.raw_bytes.min(store.load_batch_bytes + BATCH_BYTES as u64);
        let buffer_bytes = reader_bytes(largest_files) + batch_bytes;

        let cursors = piece.layers.into_iter().map(|layer| Cursor::new(layer.files)).collect();
        Rows {
            store,
            span: piece.span,
            timestamp: piece.timestamp,
            cursors,
            decided: Vec::new(),
            buffer_bytes,
            activity: Activity::Load,
            takes_turns: true,
            permit: None,
        }
    }

    /// A reader for a job that runs user code between batches. No other job waits for it.
    pub fn for_rebuild(store: Store, piece: Piece, job: JobId) -> Rows {
        Rows { activity: Activity::Rebuild(job.0), ..Rows::new(store, piece) }
    }

    /// A reader that is used alongside another one, and shares its turn.
    pub fn beside(store: Store, piece: Piece) -> Rows {
        Rows { takes_turns: false, ..Rows::new(store, piece) }
    }

    /// The next rows, with their original keys; `None` at the end.
    ///
    /// # Errors
    /// XX001 for a damaged or missing file; those of the destination. The reader cannot be used afterwards.
    pub async fn next(&mut self) -> Result<Option<BulkBatch>, SqlError> {
        if self.takes_turns && self.permit.is_none() && !self.cursors.is_empty() {
            self.permit = Some(self.store.admit(self.activity, self.buffer_bytes).await);
        }

        let mut batch = BulkBatch::default();
        while batch.bytes() < Shortcut::RestoreBatches.page_bytes(BATCH_BYTES, 0) && !self.cursors.is_empty() {
            for cursor in &mut self.cursors {
                cursor.fill(&self.store).await?;
            }
            self.cursors.retain(|cursor| !cursor.versions.is_empty());
            self.merge_run(&mut batch)?;
        }
        Shortcut::RestoreBatches.reached_if(!self.cursors.is_empty());
        Ok((!batch.is_empty()).then_some(batch))
    }

    /// Consumes versions of the foremost cursor until its block ends or another cursor is due.
    fn merge_run(&mut self, batch: &mut BulkBatch) -> Result<(), SqlError> {
        let malformed = |layer: usize| self.store.damaged(&self.cursors[layer].name, MALFORMED);

        // Keys with their layers. No version at the end of the piece comes before the initial value.
        let mut first = (&self.span.end[..], 0);
        let mut second = first;
        for (layer, cursor) in self.cursors.iter().enumerate() {
            let head = (ExportedVersion::take(&mut &cursor.versions[..]).ok_or_else(|| malformed(layer))?.key, layer);
            second = second.min(first.max(head));
            first = first.min(head);
        }
        if first == second {
            self.cursors.clear();
            return Ok(());
        }

        let layer = first.1;
        let mut rest = &self.cursors[layer].versions[..];
        while !rest.is_empty() {
            let mut ahead = rest;
            let ExportedVersion { key, timestamp, value } =
                ExportedVersion::take(&mut ahead).ok_or_else(|| malformed(layer))?;
            if (key, layer) >= second {
                break;
            }
            rest = ahead;

            if key > &self.decided[..] && key >= &self.span.start[..] && timestamp <= Some(self.timestamp) {
                key.clone_into(&mut self.decided);
                if let Some(value) = value {
                    batch.push(key, value);
                }
            }
        }

        let consumed = self.cursors[layer].versions.len() - rest.len();
        self.cursors[layer].versions.advance(consumed);
        Ok(())
    }
}

impl Cursor {
    fn new(files: Vec<DataFile>) -> Cursor {
        Cursor { files: files.into_iter(), ..Cursor::default() }
    }

    /// Leaves `versions` empty only at the end of the last file.
    async fn fill(&mut self, store: &Store) -> Result<(), SqlError> {
        while self.versions.is_empty() {
            if self.blocks.is_empty() {
                let Some(file) = self.files.next() else { break };
                self.blocks = store.read(&file.name, Some(file.checksum)).await?;
                self.name = file.name;
            }
            self.versions = store.take_block(&self.name, &mut self.blocks).await?;
        }
        Ok(())
    }
}

/// The memory for reading these files side by side: each with one block, and a copy of the one being decrypted.
fn reader_bytes<'a>(files: impl Iterator<Item = &'a DataFile> + Clone) -> u64 {
    let block_bytes =
        |file: &DataFile| file.raw_bytes.min(PAGE_BYTES_MAX as u64 + file.raw_bytes / file.entries.max(1));
    let copy_bytes = files.clone().map(|file| file.bytes).max().unwrap_or(0);
    copy_bytes + files.map(|file| file.bytes + block_bytes(file)).sum::<u64>()
}

/// Checks that a file has the number of versions that its manifest says, sorted and within its bounds.
pub(crate) async fn verify_file(store: &Store, file: &DataFile) -> Result<(), SqlError> {
    let _permit = store.admit(Activity::Verify, reader_bytes(std::iter::once(file))).await;
    let mut cursor = Cursor::new(vec![file.clone()]);
    let mut previous = file.start.key.to_vec();
    let mut entries = 0;

    cursor.fill(store).await?;
    while !cursor.versions.is_empty() {
        let block = std::mem::take(&mut cursor.versions);
        let mut rest = &block[..];
        while !rest.is_empty() {
            let version = ExportedVersion::take(&mut rest).filter(|version| version.key >= &previous[..]);
            version.ok_or_else(|| store.damaged(&file.name, MALFORMED))?.key.clone_into(&mut previous);
            entries += 1;
        }
        cursor.fill(store).await?;
    }

    if entries != file.entries || previous[..] > file.end.key[..] {
        return Err(store.damaged(&file.name, "its entries do not match the manifest"));
    }
    Ok(())
}

//! The contents of a chain of backups at one timestamp.

use std::collections::BTreeMap;

use kv_types::keys;
use kv_types::zone::{SpanConfigs, ZoneOptions};
use shortcuts::Shortcut;
use sql_catalog::sequence_counter::SequenceState;
use sql_catalog::{Catalog, Descriptor, NamedZone, SequenceDescriptor};
use sql_error::{SqlError, code};
use txn::{ExportPosition, Span, Timestamp};

use crate::manifest::{CounterValue, DataFile, Manifest};
use crate::revisions::{catalog_of, descriptors_at, neighbors_at, visible_at};
use crate::rows::{LayerFiles, Piece};
use crate::scope::Scope;

/// The size of a [`Piece`] before compression.
const PIECE_BYTES: usize = 16 << 20;

/// A catalog and the way to its rows.
pub struct Snapshot {
    /// Its timestamp.
    pub timestamp: Timestamp,
    /// The targets of the backup.
    pub scope: Scope,
    /// The OIDs of the databases that it has completely. Other databases are only the parents of its tables.
    pub whole_databases: Vec<u32>,
    /// Its objects, by OID. They may refer to tables outside the backup. Only a cluster's roles have attributes.
    pub descriptors: Vec<Descriptor>,
    /// The same objects, with the built-in roles.
    pub catalog: Catalog,
    /// In a backup of tables, the definitions of other objects that those refer to or that depend on them. It has no
    /// rows or positions of these.
    pub neighbors: Vec<Descriptor>,
    /// The names and values of a cluster's stored settings.
    pub settings: Vec<(String, String)>,
    /// A cluster's configured named zones.
    pub zones: Vec<(NamedZone, ZoneOptions)>,
    /// Whether the role that took it had to leave out large objects of other roles.
    pub lacks_large_objects: bool,
    counters: BTreeMap<u32, CounterValue>,
    /// The stored files of each table and index ID, newest backup first.
    files: BTreeMap<(u32, u32), Vec<Vec<DataFile>>>,
}

impl Snapshot {
    /// REQUIRES: the first layer covers the timestamp, and each layer continues the next.
    pub(crate) fn new(layers: &[&Manifest], timestamp: Timestamp) -> Result<Snapshot, SqlError> {
        let newest = layers[0];
        let mut descriptors = descriptors_at(&newest.revisions, timestamp)?;
        for descriptor in &mut descriptors {
            if let Descriptor::Table(table) = descriptor {
                table.discard_pending_change();
            }
        }

        let (mut settings, mut zones) = (Vec::new(), Vec::new());
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        for (key, value) in visible_at(&newest.revisions, timestamp) {
            settings.extend(key.strip_prefix(&keys::setting("")[..]).map(|name| (text(name), text(value))));
            for zone in
                [NamedZone::Default, NamedZone::System].into_iter().filter(|zone| keys::zones(*zone as u64) == key)
            {
                let configs = SpanConfigs::from_value(value.clone()).ok_or_else(|| lacks("a zone configuration"))?;
                zones.extend(configs.spans.into_iter().map(|span| (zone, span.options)));
            }
        }

        let mut counters = BTreeMap::new();
        for value in newest.counters.iter().filter(|value| value.since <= timestamp) {
            counters.entry(value.counter_id).or_insert(*value);
        }

        let spans = newest.spans.iter().filter(|span| (span.since..=span.until).contains(&timestamp));
        let indexes = spans.map(|span| (span.table_id, span.index_id));
        Ok(Snapshot {
            timestamp,
            scope: newest.scope.clone(),
            whole_databases: newest.whole_databases.clone(),
            catalog: catalog_of(descriptors.iter().cloned()),
            descriptors,
            neighbors: neighbors_at(&newest.revisions, timestamp)?,
            settings,
            zones,
            lacks_large_objects: newest.lacks_large_objects,
            counters,
            files: indexes.map(|index| (index, files_of(layers, index))).collect(),
        })
    }

    /// A state of one of its sequences that is at or beyond every value that its rows have drawn.
    ///
    /// # Errors
    /// XX001 if the backup lacks it.
    pub fn sequence_state(&self, sequence: &SequenceDescriptor) -> Result<SequenceState, SqlError> {
        let value = self.counters.get(&sequence.counter().id);
        let state = value.map(|value| SequenceState { last_value: value.last_value, is_called: value.is_called });
        state.ok_or_else(|| lacks(&format!("the value of sequence \"{}\"", sequence.name)))
    }

    /// If a sequence was later set, restarted or exhausted: its state before that, and its furthest value afterwards.
    /// The rows of a transaction that was open at the time may have values between the two.
    pub fn sequence_jump(&self, sequence: &SequenceDescriptor) -> Option<(SequenceState, i64)> {
        let value = self.counters.get(&sequence.counter().id)?;
        Some((SequenceState { last_value: value.before_jump?, is_called: value.was_called }, value.after_jump))
    }

    /// Divides an index into pieces that tile it. There are none if it has no versions.
    ///
    /// # Errors
    /// XX001 if the backup lacks the index.
    pub fn pieces(&self, table_id: u32, index_id: u32) -> Result<Vec<Piece>, SqlError> {
        let layers = self.files.get(&(table_id, index_id));
        let layers = layers.ok_or_else(|| lacks(&format!("index {index_id} of table {table_id}")))?;
        let mut files = Vec::from_iter(layers.iter().flatten());
        files.sort_by_key(|file| &file.start.key);

        let (start, end) = sql_catalog::index_span(table_id, index_id);
        let piece_from =
            |start| Piece { span: Span { start, end: end.clone() }, timestamp: self.timestamp, ..Piece::default() };
        let max_bytes = Shortcut::RestoreBatches.page_bytes(PIECE_BYTES, 0) as u64;
        let mut pieces = Vec::new();
        let mut piece = piece_from(start);
        for file in files {
            if piece.raw_bytes >= max_bytes && piece.span.start < file.start.key {
                piece.span.end = file.start.key.clone();
                pieces.push(std::mem::replace(&mut piece, piece_from(file.start.key.clone())));
            }
            piece.raw_bytes += file.raw_bytes;
            piece.entries += file.entries;
        }
        pieces.extend((piece.entries > 0).then_some(piece));

        for piece in &mut pieces {
            piece.layers = layers.iter().map(|files| overlapping(files, &piece.span)).collect();
        }
        Ok(pieces)
    }
}

/// An index's files, back to the layer that has the whole index.
fn files_of(layers: &[&Manifest], (table_id, index_id): (u32, u32)) -> Vec<Vec<DataFile>> {
    let mut files = Vec::new();
    for span in layers.iter().map_while(|layer| layer.span(table_id, index_id)) {
        files.push(span.stored_files().cloned().collect());
        if span.is_whole {
            break;
        }
    }
    files
}

fn overlapping(files: &[DataFile], span: &Span) -> LayerFiles {
    let start = ExportPosition::before(span.start.clone());
    let files = &files[files.partition_point(|file| file.end <= start)..];
    LayerFiles { files: files.iter().take_while(|file| file.start.key < span.end).cloned().collect() }
}

fn lacks(what: &str) -> SqlError {
    SqlError::new(code::DATA_CORRUPTED, format!("the backup lacks {what}"))
}

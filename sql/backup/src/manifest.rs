//! The description of one full or incremental backup.

use bytes::Bytes;
use prost::Message;
use txn::{ExportPosition, Span, Timestamp};

use crate::scope::Scope;

/// One backup: the whole catalog of its scope, and the rows that have changed since its parent.
#[derive(Clone, PartialEq, Message)]
pub struct Manifest {
    /// Its directory within that of the full backup, with a final slash. Empty for the full backup.
    #[prost(string, tag = "1")]
    pub directory: String,
    /// The directory of the backup that an incremental backup continues.
    #[prost(string, optional, tag = "2")]
    pub parent: Option<String>,
    /// Identifies the cluster that wrote it.
    #[prost(bytes = "bytes", tag = "3")]
    pub cluster_id: Bytes,
    /// The cluster version whose encodings its descriptors and rows use.
    #[prost(uint32, tag = "4")]
    pub cluster_version: u32,
    /// The parent's `end`; `MIN` for a full backup.
    #[prost(message, required, tag = "5")]
    pub start: Timestamp,
    /// The timestamp of its snapshot.
    #[prost(message, required, tag = "6")]
    pub end: Timestamp,
    /// With revision history, every timestamp in `[history_start, end]` can be restored.
    #[prost(message, optional, tag = "7")]
    pub history_start: Option<Timestamp>,
    /// The targets of the statement.
    #[prost(message, required, tag = "8")]
    pub scope: Scope,
    /// The OIDs of the databases that it has completely.
    #[prost(uint32, repeated, tag = "9")]
    pub whole_databases: Vec<u32>,
    /// Descriptors, cluster settings and named zones: by key, then newest first.
    #[prost(message, repeated, tag = "10")]
    pub(crate) revisions: Vec<Revision>,
    /// The states of its sequences, each newest first.
    #[prost(message, repeated, tag = "11")]
    pub(crate) counters: Vec<CounterValue>,
    /// Its indexes, in key order.
    #[prost(message, repeated, tag = "12")]
    pub spans: Vec<IndexSpan>,
    /// Whether it leaves out the large objects of other roles. Those exist only from cluster version 6 on.
    #[prost(bool, tag = "13")]
    pub lacks_large_objects: bool,
}

/// A version of a system key.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Revision {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(message, required, tag = "2")]
    pub timestamp: Timestamp,
    /// `None` for a deletion.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub value: Option<Bytes>,
}

/// The state of a sequence's counter for restores from a timestamp on. It lies beyond all values that were drawn later.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct CounterValue {
    #[prost(uint32, tag = "1")]
    pub counter_id: u32,
    #[prost(message, required, tag = "2")]
    pub since: Timestamp,
    #[prost(sint64, tag = "3")]
    pub last_value: i64,
    #[prost(bool, tag = "4")]
    pub is_called: bool,
    /// If the sequence was later set, restarted or exhausted: its `last_value` before that.
    #[prost(sint64, optional, tag = "5")]
    pub before_jump: Option<i64>,
    /// The `is_called` of that state.
    #[prost(bool, tag = "6")]
    pub was_called: bool,
    /// With `before_jump`, the furthest value afterwards, drawn or not.
    #[prost(sint64, tag = "7")]
    pub after_jump: i64,
}

/// The versions of one index in `(since, until]`.
#[derive(Clone, PartialEq, Message)]
pub struct IndexSpan {
    /// The table's OID.
    #[prost(uint32, tag = "1")]
    pub table_id: u32,
    /// The index's place in the table's keyspace.
    #[prost(uint32, tag = "2")]
    pub index_id: u32,
    /// Whether its entries are the table's rows.
    #[prost(bool, tag = "3")]
    pub is_primary: bool,
    /// Whether it also has the entries that were live at `since`, and so needs no earlier backup.
    #[prost(bool, tag = "4")]
    pub is_whole: bool,
    /// Exclusive.
    #[prost(message, required, tag = "5")]
    pub since: Timestamp,
    /// The backup's end, or the last moment at which the index was public.
    #[prost(message, required, tag = "6")]
    pub until: Timestamp,
    /// They tile the index's keys, in order.
    #[prost(message, repeated, tag = "7")]
    pub files: Vec<DataFile>,
}

/// The versions in `[start, end)`. If there are none, no file is stored and the name is empty.
#[derive(Clone, PartialEq, Message)]
pub struct DataFile {
    /// Its path within the directory of the full backup.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Inclusive.
    #[prost(message, required, tag = "2")]
    pub start: ExportPosition,
    /// Exclusive.
    #[prost(message, required, tag = "3")]
    pub end: ExportPosition,
    /// Its stored size.
    #[prost(uint64, tag = "4")]
    pub bytes: u64,
    /// Its size before compression.
    #[prost(uint64, tag = "5")]
    pub raw_bytes: u64,
    /// Its number of versions.
    #[prost(uint64, tag = "6")]
    pub entries: u64,
    /// XXH3-64 of its blocks, before encryption.
    #[prost(fixed64, tag = "7")]
    pub checksum: u64,
}

impl Manifest {
    /// Its stored data files.
    pub fn files(&self) -> impl Iterator<Item = &DataFile> {
        self.spans.iter().flat_map(IndexSpan::stored_files)
    }

    /// The number of row versions in it.
    pub fn rows(&self) -> u64 {
        self.spans.iter().filter(|span| span.is_primary).flat_map(|span| &span.files).map(|file| file.entries).sum()
    }

    /// The oldest timestamp that it can restore.
    pub(crate) fn covered_since(&self) -> Timestamp {
        self.history_start.unwrap_or(self.end)
    }

    pub(crate) fn span(&self, table_id: u32, index_id: u32) -> Option<&IndexSpan> {
        let found = self.spans.binary_search_by_key(&(table_id, index_id), |span| (span.table_id, span.index_id));
        found.ok().map(|at| &self.spans[at])
    }

    /// Whether it has an index as of its end, so that the next backup needs only the changes.
    pub(crate) fn ends_with(&self, table_id: u32, index_id: u32) -> bool {
        self.span(table_id, index_id).is_some_and(|span| span.until == self.end)
    }

    /// Whether it starts where its parent ends, and has the whole of each index that its parent lacks.
    pub(crate) fn continues(&self, parent: Option<&Manifest>) -> bool {
        let has_base = |span: &IndexSpan| parent.is_some_and(|parent| parent.ends_with(span.table_id, span.index_id));
        self.parent.as_ref() == parent.map(|parent| &parent.directory)
            && parent.is_none_or(|parent| parent.end == self.start && parent.cluster_id == self.cluster_id)
            && self.start < self.end
            && self.spans.iter().all(|span| span.is_whole || has_base(span))
    }

    /// Whether its files tile its spans.
    pub(crate) fn is_tiled(&self) -> bool {
        self.spans.iter().all(|span| span.seams().all(|(end, start)| end == start))
            && self.spans.iter().flat_map(|span| &span.files).all(|file| file.start < file.end)
    }

    /// Narrows the revision history, after garbage collection has removed its beginning.
    pub(crate) fn raise_history_start(&mut self, since: Timestamp) {
        self.history_start = self.history_start.map(|start| start.max(since));
    }

    /// Adds a file to its index. The index is absent if the history has been narrowed since the file was written.
    pub(crate) fn add_file(&mut self, file: DataFile) {
        let at = self.spans.partition_point(|span| span.keys().end <= file.start.key);
        if let Some(span) = self.spans.get_mut(at).filter(|span| span.keys().start <= file.start.key) {
            span.files.insert(span.files.partition_point(|known| known.start < file.start), file);
        }
    }
}

impl IndexSpan {
    pub(crate) fn keys(&self) -> Span {
        let (start, end) = sql_catalog::index_span(self.table_id, self.index_id);
        Span { start, end }
    }

    pub(crate) fn stored_files(&self) -> impl Iterator<Item = &DataFile> {
        self.files.iter().filter(|file| file.entries > 0)
    }

    /// The parts that no file covers yet.
    pub(crate) fn gaps(&self) -> impl Iterator<Item = (ExportPosition, ExportPosition)> {
        self.seams().filter(|(end, start)| end < start)
    }

    /// Pairs of a file's end and the next file's start, with the bounds of the index at both ends.
    fn seams(&self) -> impl Iterator<Item = (ExportPosition, ExportPosition)> {
        let Span { start, end } = self.keys();
        let ends = std::iter::once(ExportPosition::before(start)).chain(self.files.iter().map(|file| file.end.clone()));
        ends.zip(self.files.iter().map(|file| file.start.clone()).chain([ExportPosition::before(end)]))
    }
}

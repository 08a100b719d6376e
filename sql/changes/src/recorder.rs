//! Appends entries to the record of a transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use shortcuts::Shortcut;
use sql_error::SqlError;
use txn::{Database, Timestamp, Trailer, Transaction};

use crate::entry::Entry;
use crate::frames;
use crate::head::{Head, Origin, Stream};
use crate::lanes::{Lane, Lanes};
use crate::mutation::{self, Mutant};

/// A frame joins the buffered chunk before it, up to this size. Each addition copies the chunk.
const SHARED_CHUNK_BYTES: usize = 8 << 10;

/// Longer frames are cut into several chunks.
const CHUNK_BYTES_MAX: usize = 256 << 10;

/// Writes the records of one node's transactions.
#[derive(Clone)]
pub struct Recorder {
    database: Database,
    lanes: Arc<Lanes>,
    recorded_bytes: Arc<AtomicU64>,
}

/// The record of an open transaction.
struct Record {
    recorder: Recorder,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    head: Head,
    lane: Option<Lane>,
    /// The last chunk as it was written, for [`Mutant::RecordSurvivesRollback`].
    written: Option<Bytes>,
}

impl Recorder {
    /// The recorder of a gateway.
    pub fn new(database: Database) -> Self {
        Recorder { lanes: Lanes::new(database.clone()), database, recorded_bytes: Arc::default() }
    }

    /// The total size of the records whose transactions have begun to commit or to prepare, as LSNs count it.
    pub fn recorded_bytes(&self) -> u64 {
        self.recorded_bytes.load(Ordering::Relaxed)
    }

    /// Adds an entry, which is undone like any other write. `region` is the home of its rows in a multi-region database.
    ///
    /// # Errors
    /// Those of a write.
    pub async fn append(
        &self,
        transaction: &Transaction,
        database: u32,
        region: Option<&str>,
        entry: &Entry,
    ) -> Result<(), SqlError> {
        transaction.require_sequential()?;
        let writes = self.record(transaction).state.lock().add(transaction, database, region.unwrap_or(""), entry);
        for (key, chunk) in writes {
            transaction.put(key, chunk).await?;
        }
        Ok(())
    }

    /// Marks the transaction as replicated from elsewhere. It writes nothing by itself.
    pub fn set_origin(&self, transaction: &Transaction, origin: Origin) {
        self.record(transaction).state.lock().head.origin = Some(origin);
    }

    fn record<'a>(&self, transaction: &'a Transaction) -> &'a Record {
        transaction.trailer(|| {
            // Later records sort first, next to the lanes, so that a commit finds its head and chunks in one range.
            let age = !transaction.begin_timestamp().wall_ns;
            let record = [&age.to_be_bytes()[..], &transaction.id().to_bytes()].concat().into();
            let head = Head { node: self.database.gateway(), record, ..Head::default() };
            Record { recorder: self.clone(), state: Mutex::new(State { head, ..State::default() }) }
        })
    }
}

impl State {
    /// Gives an entry its offset, and returns the chunks to write.
    fn add(&mut self, transaction: &Transaction, database: u32, region: &str, entry: &Entry) -> Vec<(Bytes, Bytes)> {
        let head = &mut self.head;
        assert!(
            head.streams.is_empty() || head.database == database,
            "change_commits_with_row: a record has two databases"
        );
        head.database = database;
        let frame = Bytes::from(frames::encode(head.bytes, entry));
        head.bytes += frame.len() as u64;

        let index = head.streams.iter().position(|stream| stream.region == region).unwrap_or_else(|| {
            head.streams.push(Stream { region: region.to_owned(), chunks: 0 });
            head.streams.len() - 1
        });
        let area = head.area(&head.streams[index]);
        let stream = &mut head.streams[index];

        // The buffer knows what a rollback has left of the last chunk.
        let last_key = stream.chunks.checked_sub(1).map(|number| area.chunk_key(&head.record, number));
        let last = last_key.and_then(|key| Some((self.written.take().or_else(|| transaction.buffered(&key))?, key)));
        let writes = match last {
            Some((chunk, key))
                if chunk.len() + frame.len() <= SHARED_CHUNK_BYTES && Shortcut::SharedRecordChunks.is_taken() =>
            {
                vec![(key, Bytes::from([chunk, frame].concat()))]
            }
            _ => Vec::from_iter(frame.chunks(Shortcut::RecordPieces.part_size(CHUNK_BYTES_MAX, frame.len())).map(
                |piece| {
                    stream.chunks += 1;
                    (area.chunk_key(&head.record, stream.chunks - 1), frame.slice_ref(piece))
                },
            )),
        };

        if mutation::is(Mutant::RecordSurvivesRollback) {
            self.written = writes.last().map(|(_, chunk)| chunk.clone());
        }
        writes
    }
}

impl Trailer for Record {
    fn write(&self, snapshot: Timestamp, is_prepared: bool) -> Option<(Bytes, Bytes)> {
        let State { head, lane, .. } = &mut *self.state.lock();
        head.was_prepared = is_prepared;
        // A clock that fails here also fails the commit.
        head.sealed_at = self.recorder.database.now().ok();
        self.recorder.recorded_bytes.fetch_add(head.bytes, Ordering::Relaxed);

        let area = head.area(head.streams.first()?);
        let key = head.own_key().unwrap_or_else(|| {
            area.head_key(&lane.get_or_insert_with(|| self.recorder.lanes.take(snapshot)).number.to_be_bytes())
        });
        Some((key, head.encode_to_vec().into()))
    }
}

//! Tells damage to the synced part of the journal from the torn end that a power loss leaves.
//!
//! RocksDB's recovery stops silently at either. Each sync therefore writes its number into the journal, and afterwards into a file. A
//! store that recovers a lower number than the file's has lost writes which the Raft log may no longer have, and is refused.
//!
//! The file need not be synced, because any number that it ever held is a lower bound.
#![allow(clippy::disallowed_methods, reason = "the engine's own files, which are behind its interface")]

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use kv_engine::EngineError;
use parking_lot::Mutex;

use super::database::Database;

const FILE_NAME: &str = "SYNC_COUNT";

/// The key of the count, in RocksDB's default column family.
const KEY: &[u8] = b"sync count";

pub(super) struct SyncCount {
    file: File,
    /// Held for the whole of a sync.
    last: Mutex<LastSync>,
}

struct LastSync {
    count: u64,
    /// RocksDB's sequence number of the newest write that it covered; `None` before the first sync of this run.
    sequence: Option<u64>,
}

impl SyncCount {
    /// Checks what RocksDB has recovered against the file.
    pub fn open(database: &Database) -> Result<Self, EngineError> {
        let stored = database.rocksdb.get(KEY).map_err(|error| database.error(&error))?;
        let count = stored.as_deref().and_then(decode).unwrap_or(0);

        let (file, recorded) = open_file(database).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData => {
                EngineError::damaged(&database.path, format_args!("{FILE_NAME}: {error}"))
            }
            _ => database.io_error(&error),
        })?;
        if count < recorded {
            let cause = format_args!("its journal is intact for only {count} of {recorded} syncs");
            return Err(EngineError::damaged(&database.path, cause));
        }
        Ok(SyncCount { file, last: Mutex::new(LastSync { count, sequence: None }) })
    }

    /// Makes all earlier writes durable. Writers do not wait for it.
    pub fn sync(&self, database: &Database) -> Result<(), EngineError> {
        let rocksdb = &database.rocksdb;
        let mut last = self.last.lock();
        if last.sequence == Some(rocksdb.latest_sequence_number()) {
            return Ok(());
        }

        let count = last.count + 1;
        rocksdb.put(KEY, encode(count)).map_err(|error| database.error(&error))?;
        let sequence = rocksdb.latest_sequence_number();
        rocksdb.flush_wal(true).map_err(|error| database.error(&error))?;

        *last = LastSync { count, sequence: Some(sequence) };
        self.file.write_all_at(&encode(count), 0).map_err(|error| database.io_error(&error))
    }
}

/// Opens the file, or creates it for a new store. Returns the count in it.
fn open_file(database: &Database) -> io::Result<(File, u64)> {
    let file = File::options().read(true).write(true).create(database.is_new).open(database.path.join(FILE_NAME))?;
    let mut bytes = encode(0);
    if database.is_new {
        file.write_all_at(&bytes, 0)?;
        file.sync_all()?;
    }

    file.read_exact_at(&mut bytes, 0)?;
    Ok((file, decode(&bytes).ok_or(io::ErrorKind::InvalidData)?))
}

/// The count and its complement, both big-endian.
fn encode(count: u64) -> [u8; 16] {
    ((u128::from(count) << 64) | u128::from(!count)).to_be_bytes()
}

fn decode(bytes: &[u8]) -> Option<u64> {
    let count = u64::from_be_bytes(*bytes.first_chunk()?);
    (encode(count) == bytes).then_some(count)
}

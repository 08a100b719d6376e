//! Moving a stopped store from one key to another.
//!
//! ```text
//!   check every header ─▶ marker: both keys ─▶ rewrap the engine's keys ─▶ re-encrypt the log ─▶ marker: new key
//! ```
//!
//! `key_before_data`: at every moment one of the two keys opens each file, and the marker demands both. No progress is
//! recorded, because each header names its key.
//!
//! The engine's files keep their file keys until compaction replaces them. The log's files are recycled for ever, so
//! they get new file keys here.

use std::io;
use std::sync::Arc;

use raft_groups::disk::Dir;

use crate::copy::copy_file;
use crate::encrypted_dir::EncryptedDir;
use crate::error::EncryptionError;
use crate::header::StoredHeader;
use crate::key::StoreKey;
use crate::marker::{Access, Marker};

/// Ends the name of a log file's unfinished copy. The log ignores names that do not end in `.wal`.
const TEMPORARY_SUFFIX: &str = ".rotating";
/// Threads that rewrap headers, each with one open file. The disk merges their concurrent syncs.
const MAX_THREADS: usize = 16;
/// So many files are not worth another thread.
const MIN_FILES_PER_THREAD: usize = 64;

/// Moves a stopped store from `previous` to `key`; afterwards `previous` opens nothing. After a crash or an error, a
/// second call finishes the work. `engine` and `log` are the directories as they are on disk, not an [`EncryptedDir`].
/// Needs free space for one log segment.
///
/// # Errors
/// [`EncryptionError::NotEncrypted`], and those of [`Marker::read`] and [`Marker::check`]. [`EncryptionError::Io`] if
/// the disk fails, or if neither key opens a file with data, which is found before anything is written.
pub fn rotate(
    data: &dyn Dir,
    engine: &dyn Dir,
    log: &Arc<dyn Dir>,
    previous: &StoreKey,
    key: &StoreKey,
) -> Result<(), EncryptionError> {
    let marker = Marker::read(data)?.ok_or(EncryptionError::NotEncrypted)?;
    if marker.check(Some(key), Some(previous))? == Access::Ready {
        // A killed process may have replaced the marker without syncing its name.
        return data.sync().map_err(EncryptionError::io("sync", "the data directory"));
    }

    let engine_files = engine.list().map_err(EncryptionError::io("list", "the engine's directory"))?;
    let log_files = log.list().map_err(EncryptionError::io("list", "the log's directory"))?;
    let (leftovers, log_files): (Vec<_>, Vec<_>) =
        log_files.into_iter().partition(|name| name.ends_with(TEMPORARY_SUFFIX));
    check_headers(engine, &engine_files, previous, key)?;
    check_headers(&**log, &log_files, previous, key)?;

    for name in &leftovers {
        log.remove(name).map_err(EncryptionError::io("remove", name))?;
    }
    for name in &log_files {
        check_room(&**log, name).map_err(EncryptionError::io("find room for a copy of", name))?;
    }

    Marker { key: key.id(), previous: Some(previous.id()) }.write(data)?;
    let files = engine_files.len() + log_files.len();
    tracing::info!(from = %previous.id(), to = %key.id(), files, "rotating the store's encryption key");

    rewrap_all(engine, &engine_files, previous, key)?;
    // A file that the engine removed without a sync must not come back under the previous key.
    engine.sync().map_err(EncryptionError::io("sync", "the engine's directory"))?;

    for name in &log_files {
        reencrypt(log, name, previous, key).map_err(EncryptionError::io("re-encrypt", name))?;
    }
    log.sync().map_err(EncryptionError::io("sync", "the log's directory"))?;

    Marker { key: key.id(), previous: None }.write(data)?;
    tracing::info!(key = %key.id(), "rotated the store's encryption key");
    Ok(())
}

/// Finds a file that would stop the rotation halfway, where neither key alone opens the store.
fn check_headers(dir: &dyn Dir, names: &[String], previous: &StoreKey, key: &StoreKey) -> Result<(), EncryptionError> {
    for name in names {
        let open = || -> io::Result<_> { Ok(StoredHeader::read(&*dir.open(name)?)?.open_either(previous, key)?) };
        open().map_err(EncryptionError::io("read the key of", name))?;
    }
    Ok(())
}

fn check_room(log: &dyn Dir, name: &str) -> io::Result<()> {
    if log.free_bytes()? < log.open(name)?.len()? { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
}

fn rewrap_all(engine: &dyn Dir, names: &[String], previous: &StoreKey, key: &StoreKey) -> Result<(), EncryptionError> {
    let rewrap = |name: &str| {
        let file = engine.open(name)?;
        StoredHeader::read(&*file)?.rewrap(&*file, previous, key)
    };
    let rewrap_share = |share: &[String]| {
        share.iter().try_for_each(|name| rewrap(name).map_err(EncryptionError::io("rewrap the key of", name)))
    };

    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for share in names.chunks(names.len().div_ceil(MAX_THREADS).max(MIN_FILES_PER_THREAD)) {
            let builder = std::thread::Builder::new().name("key-rotation".to_owned());
            let thread = builder.spawn_scoped(scope, || rewrap_share(share));
            threads.push(thread.map_err(EncryptionError::io("start a thread for", "the key rotation"))?);
        }

        threads
            .into_iter()
            .try_for_each(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Replaces a log file by a copy under a new file key. The name is durable after the directory's sync.
fn reencrypt(log: &Arc<dyn Dir>, name: &str, previous: &StoreKey, key: &StoreKey) -> io::Result<()> {
    // A copy gets its name only after its sync, so one that has the new key is complete.
    if let Ok(Some(_)) = StoredHeader::read(&*log.open(name)?)?.open(key) {
        return Ok(());
    }

    let temporary = format!("{name}{TEMPORARY_SUFFIX}");
    let original = EncryptedDir::wrap(log.clone(), previous.clone()).open(name)?;
    let copy = EncryptedDir::wrap(log.clone(), key.clone()).create(&temporary)?;
    copy_file(&*original, &*copy)?;
    log.rename(&temporary, name)
}

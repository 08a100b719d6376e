//! Checks the given encryption keys against a data directory, and rotates them.

use std::sync::Arc;

use anyhow::{Result, ensure};
use kv_encryption::{Access, EncryptedDir, HEADER_BYTES, Marker, StoreKey};
use kv_engine::{EngineKind, ROCKSDB_DIRECTORY};
use raft_groups::disk::{Dir, OsDir};

use super::options::StoreOptions;
use super::{ENGINE, LOG};

/// Fails unless the keys suit the directory, whose store has the engine `found`. Changes nothing.
pub(super) fn check(data: &OsDir, store: &StoreOptions, found: Option<EngineKind>) -> Result<()> {
    if let Some(marker) = Marker::read(data)? {
        marker.check(store.key.as_ref(), store.previous_key.as_ref())?;
        return Ok(());
    }
    let Some(key) = &store.key else { return Ok(()) };
    if found == Some(EngineKind::RocksDb) && engine_has_key(data, key)? {
        // Only the marker is missing.
        return Ok(());
    }

    ensure!(
        found.is_none(),
        "its store is not encrypted: start without an encryption key, or encrypt it with `meridian store convert`"
    );
    let log = data.path().join(LOG);
    ensure!(
        !log.try_exists()? || log.read_dir()?.next().is_none(),
        "it has a log that is not encrypted: start the new node with an empty directory"
    );
    Ok(())
}

/// Whether RocksDB's first file is encrypted with this key. Fails if it has another.
fn engine_has_key(data: &OsDir, key: &StoreKey) -> Result<bool> {
    let file = data.subdirectory(ENGINE)?.subdirectory(ROCKSDB_DIRECTORY)?.open("CURRENT")?;
    let mut header = [0; HEADER_BYTES];
    if file.len()? < HEADER_BYTES as u64 {
        return Ok(false);
    }

    file.read_at(0, &mut header)?;
    key.open_header(&header)?;
    Ok(true)
}

/// Makes the given key the store's own: marks a new store, or completes a rotation. REQUIRES: [`check`] has passed.
pub(super) fn adopt(data: &OsDir, store: &StoreOptions) -> Result<()> {
    let Some(key) = &store.key else { return Ok(()) };
    let Some(marker) = Marker::read(data)? else { return Ok(Marker::create(data, key)?) };

    if let (Access::NeedsRotation, Some(previous)) =
        (marker.check(Some(key), store.previous_key.as_ref())?, &store.previous_key)
    {
        let has_engine = EngineKind::detect(&data.path().join(ENGINE))?.is_some();
        let engine = data.subdirectory(ENGINE)?;
        let files = if has_engine { engine.subdirectory(ROCKSDB_DIRECTORY)? } else { engine };

        crate::http::history_file::discard(data.path())?;
        kv_encryption::rotate(data, &files, &log_dir(data, None)?, previous, key)?;
    }
    Ok(())
}

/// The log's directory, created if it is missing. With a key, its files are encrypted.
pub(super) fn log_dir(data: &OsDir, key: Option<&StoreKey>) -> Result<Arc<dyn Dir>> {
    let dir: Arc<dyn Dir> = Arc::new(data.subdirectory(LOG)?);
    Ok(match key {
        Some(key) => EncryptedDir::wrap(dir, key.clone()),
        None => dir,
    })
}

//! Rewrites a stopped node's store for another engine, or with other encryption.
//!
//! ```text
//!   check the version and the free space ─▶ copy ─▶ sync, reopen, compare every entry ─▶ switch ─▶ delete the old store
//! ```
//!
//! The old store stays whole until the [switch]. The log keeps its positions, which other nodes remember.

mod chunk;

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use kv::store::StoreIdentity;
use kv::version::ClusterVersion;
use kv_encryption::{Access, Marker, StoreKey};
use kv_engine::{Engine, EngineKind, Reader};
use raft_groups::disk::{Dir, OsDir};

use self::chunk::Chunk;
use super::options::{EngineOpener, NEW_FORMATS_SINCE, StoreOptions};
use super::{ENGINE, LOG, Storage, keys, switch, wait_for_lock};
use crate::node::files::FileBudget;
use crate::node::memory::MemoryBudget;

/// The free space that a conversion leaves to the rest of the machine.
const SPARE_BYTES: u64 = 128 << 20;

/// How far a conversion has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It begins to copy a store.
    Copying {
        /// The store's engine.
        from: EngineKind,
        /// The engine of the copy.
        to: EngineKind,
    },
    /// It has copied so many bytes of keys and values.
    Copied(u64),
    /// It compares the copy with the store.
    Verifying,
    /// The copy has become the store, and is being moved into place.
    Switching,
}

/// Converts the store in a data directory to the engine and key of `target`. The store's present key, if it has one, is that key or
/// the previous one.
///
/// # Errors
/// When the store cannot be read or converted. Unless [`Progress::Switching`] was reported, it is then unchanged.
pub fn convert(
    path: &Path,
    target: &StoreOptions,
    memory: MemoryBudget,
    files: FileBudget,
    report: &mut dyn FnMut(Progress),
) -> Result<()> {
    ensure!(Storage::exists(path), "it is no data directory");
    let data = OsDir::open(path)?;
    let _lock = wait_for_lock(&data).context("stop its node first")?;
    switch::finish(path)?;

    let from = EngineKind::detect(&path.join(ENGINE))?.context("it belongs to no cluster yet")?;
    target.check_available(from)?;
    let to = target.preferred_engine()?;
    let source = StoreOptions { key: present_key(&data, target)?, ..target.clone() };
    check_movable(path)?;
    switch::discard_copy(path)?;

    let old = EngineOpener { path: path.join(ENGINE), store: source, memory, files };
    let new = EngineOpener { path: switch::copy_path(path).join(ENGINE), store: target.clone(), memory, files };
    if let Err(error) = write_copy(&data, (&old, from), (&new, to), report) {
        // The next start or conversion tries again.
        let _ = switch::discard_copy(path);
        return Err(error);
    }

    crate::http::history_file::discard(path)?;
    switch::commit(path)?;
    report(Progress::Switching);
    Ok(switch::finish(path)?)
}

/// Which of the given keys opens the store.
fn present_key(data: &OsDir, target: &StoreOptions) -> Result<Option<StoreKey>> {
    let Some(marker) = Marker::read(data)? else { return Ok(None) };
    let mut given = target.key.iter().chain(&target.previous_key);
    if let Some(key) = given.find(|key| matches!(marker.check(Some(key), None), Ok(Access::Ready))) {
        return Ok(Some(key.clone()));
    }

    marker.check(target.key.as_ref().or(target.previous_key.as_ref()), target.previous_key.as_ref())?;
    bail!("a rotation of its key was interrupted: start the node once with both keys")
}

/// The switch renames these directories, which would move their data to another disk or fail.
fn check_movable(data: &Path) -> Result<()> {
    for name in [ENGINE, LOG] {
        let part = data.join(name).symlink_metadata().with_context(|| format!("cannot read {name}/"))?;
        ensure!(
            part.is_dir() && part.dev() == data.metadata()?.dev(),
            "{name}/ is a symbolic link or a mount point: move its files into the data directory first"
        );
    }
    Ok(())
}

/// Writes, syncs and verifies the new store. Both engines are closed on return.
fn write_copy(
    data: &OsDir,
    (old, from): (&EngineOpener, EngineKind),
    (new, to): (&EngineOpener, EngineKind),
    report: &mut dyn FnMut(Progress),
) -> Result<()> {
    let source = old.open(from)?;
    let entries = source.snapshot();
    let identity = StoreIdentity::load(&*entries)?.context("it belongs to no cluster yet")?;
    let version = ClusterVersion(identity.format_version);
    ensure!(
        version >= NEW_FORMATS_SINCE,
        "its cluster was at version {version} when the node last ran, and a conversion requires version {NEW_FORMATS_SINCE}: \
         start the node and finalize the upgrade first"
    );

    let log_files = data.path().join(LOG).read_dir()?;
    let log_bytes = log_files.map(|entry| Ok(entry?.metadata()?.len())).sum::<Result<u64>>()?;
    check_space(data, source.stats().disk_bytes + log_bytes)?;
    report(Progress::Copying { from, to });

    let copy = OsDir::open(switch::copy_path(data.path()))?;
    if let Some(key) = &new.store.key {
        Marker::create(&copy, key)?;
    }
    let old_log = keys::log_dir(data, old.store.key.as_ref())?;
    kv_encryption::copy_files(&*old_log, &*keys::log_dir(&copy, new.store.key.as_ref())?)?;
    copy.subdirectory(ENGINE)?;
    copy_entries(&*entries, &*new.create(version)?, data, report)?;

    report(Progress::Verifying);
    let reopened = new.open(to)?;
    compare(&*entries, &*reopened.snapshot())?;
    Ok(reopened.sync()?)
}

fn check_space(data: &OsDir, needed_bytes: u64) -> Result<()> {
    let (needed_mib, free_mib) = ((needed_bytes + SPARE_BYTES) >> 20, data.free_bytes()? >> 20);
    ensure!(
        free_mib >= needed_mib,
        "the copy needs {needed_mib} MiB of free disk space, but only {free_mib} MiB are free"
    );
    Ok(())
}

fn copy_entries(from: &dyn Reader, to: &dyn Engine, data: &OsDir, report: &mut dyn FnMut(Progress)) -> Result<()> {
    let mut copied_bytes = 0;
    let mut chunk = Chunk::default();
    let mut cursor = from.cursor(b"", b"", false);
    loop {
        let has_entry = cursor.advance()?;
        if !has_entry || !chunk.has_room_for(cursor.key()) {
            // The copy may be less compressed than the store.
            check_space(data, chunk.bytes())?;
            to.ingest(&chunk)?;
            copied_bytes += chunk.bytes();
            report(Progress::Copied(copied_bytes));
            chunk.clear();
        }
        if !has_entry {
            return Ok(to.sync()?);
        }
        chunk.push(cursor.key(), cursor.value());
    }
}

fn compare(old: &dyn Reader, new: &dyn Reader) -> Result<()> {
    let (mut old, mut new) = (old.cursor(b"", b"", false), new.cursor(b"", b"", false));
    let mut entries = 0_u64;
    loop {
        match (old.advance()?, new.advance()?) {
            (false, false) => return Ok(()),
            (true, true) if old.key() == new.key() && old.value() == new.value() => entries += 1,
            _ => bail!("the copy differs from the store after {entries} entries"),
        }
    }
}

//! Verifies a store's trees before fjall opens them.
//!
//! fjall deletes a tree whose `current` file is missing, and never compares a manifest with the checksum in that file.
#![allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's interface")]

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Buf;
use lsm_tree::{AbstractTree, Config, KvSeparationOptions, SequenceNumberCounter};
use xxhash_rust::xxh3::xxh3_128;

use super::error::Fault;
use super::journal::numbered_entries;

/// The tree in which fjall lists the others.
const META_TREE: u64 = 0;

/// The highest sequence number in each tree's tables, for the trees that have any.
pub(super) type Flushed = BTreeMap<u64, u64>;

/// Checks the trees that are known to exist and those that have tables. The creation of others may have been interrupted.
pub(super) fn verify(store: &Path, known: impl Iterator<Item = u64>) -> Result<Flushed, Fault> {
    let directory = |tree: u64| store.join(format!("keyspaces/{tree}"));
    let mut trees = std::collections::BTreeSet::from_iter(known);
    for tree in numbered_entries(&store.join("keyspaces"), "")? {
        if tree != META_TREE && !numbered_entries(&directory(tree).join("tables"), "")?.is_empty() {
            trees.insert(tree);
        }
    }
    if trees.is_empty() {
        return Ok(Flushed::new());
    }

    // Without this file fjall would create a new store over the old one.
    read(store, "version")?;
    verify_manifest(store, META_TREE)?;

    let mut flushed = Flushed::new();
    for tree in trees {
        verify_manifest(store, tree)?;
        let blobs = directory(tree).join("blobs").try_exists()?.then(KvSeparationOptions::default);
        let config = Config::new(directory(tree), SequenceNumberCounter::default(), SequenceNumberCounter::default());
        let opened = config.with_kv_separation(blobs).open()?;
        flushed.extend(opened.get_highest_persisted_seqno().map(|seqno| (tree, seqno)));
    }
    Ok(flushed)
}

/// `current` holds the number of the manifest and its XXH3-128.
fn verify_manifest(store: &Path, tree: u64) -> Result<(), Fault> {
    let current = read(store, &format!("keyspaces/{tree}/current"))?;
    let Some(mut fields) = current.get(..24) else {
        return Err(Fault::Damage(format!("keyspaces/{tree}/current is truncated")));
    };

    let manifest = format!("keyspaces/{tree}/v{}", fields.get_u64_le());
    if xxh3_128(&read(store, &manifest)?) != fields.get_u128_le() {
        return Err(Fault::Damage(format!("{manifest} fails its checksum")));
    }
    Ok(())
}

fn read(store: &Path, name: &str) -> std::io::Result<Vec<u8>> {
    std::fs::read(store.join(name)).map_err(|error| std::io::Error::new(error.kind(), format!("{name}: {error}")))
}

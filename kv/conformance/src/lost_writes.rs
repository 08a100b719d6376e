//! Builds the files that a power loss or a bad disk could leave, without knowing an engine's formats.
//!
//! The writes here are so small that they only append to the journal. Comparing two copies of the directory therefore shows the
//! bytes that they changed, of which a power loss keeps any pages.

use std::fs;
use std::path::{Path, PathBuf};

use clock::Random;
use kv_engine::{Engine, EngineOptions, WriteBatch};
use kv_types::keys;
use tempfile::TempDir;

use crate::{Model, Open, apply, collect, noise};

const PAGE_BYTES: usize = 4096;
const BATCHES: u8 = 12;

/// After a power loss, the store opens with all synced batches and a prefix of the others, and takes writes.
pub fn power_loss_keeps_a_prefix(open: Open) {
    let random = Random::from_seed(3);
    let (store, engine) = empty_store(open);
    let mut states = vec![Model::new()];

    write_batches(&*engine, &random, &mut states);
    engine.sync().expect("syncs");
    let synced = copy_of(store.path());
    states.drain(..states.len() - 1);
    write_batches(&*engine, &random, &mut states);

    let mut survivors = Vec::new();
    for _ in 0..16 {
        let image = copy_of(store.path());
        let loss = random.range(0, 30) as f64 / 100.0;
        for (path, old, new) in changed_files(synced.path(), image.path()) {
            fs::write(path, torn(&old, &new, loss, &random)).expect("writes");
        }

        let recovered = open(image.path(), &EngineOptions::default()).expect("it opens after a power loss");
        let found = contents(&*recovered);
        survivors.push(states.iter().position(|state| *state == found).expect("prefix_survives"));

        let mut later = vec![found];
        write_batches(&*recovered, &random, &mut later);
        drop(recovered);
        let reopened = open(image.path(), &EngineOptions::default()).expect("it opens again");
        assert!(later.last() == Some(&contents(&*reopened)), "writes after a recovery are lost");
    }
    assert!(survivors.iter().min() < survivors.iter().max(), "the images all lost the same batches");
}

/// A store whose journal has lost synced writes is refused, at every start. The Raft log may no longer have them.
pub fn refuses_lost_synced_writes(open: Open) {
    let (store, engine) = empty_store(open);
    let before = copy_of(store.path());
    write_batches(&*engine, &Random::from_seed(4), &mut vec![Model::new()]);
    engine.sync().expect("syncs");

    for is_truncated in [false, true] {
        let image = copy_of(store.path());
        let changed = changed_files(before.path(), image.path());
        let (journal, old, mut new) = changed.into_iter().max_by_key(|(_, _, new)| new.len()).expect("a file changed");
        let middle = old.len().midpoint(new.len());
        match is_truncated {
            true => new.truncate(middle),
            false => new[middle] ^= 1,
        }
        fs::write(journal, new).expect("writes");

        for _ in 0..2 {
            let error = open(image.path(), &EngineOptions::default()).err().expect("the store is refused");
            let cause = std::error::Error::source(&error).expect("it has a cause").to_string();
            assert!(cause.contains("is damaged"), "{cause}");
        }
    }
}

/// Copies a directory's contents into another.
pub fn copy_tree(from: &Path, to: &Path) {
    for name in files_below(from) {
        let target = to.join(&name);
        fs::create_dir_all(target.parent().expect("a file has a parent")).expect("a directory");
        if from.join(&name).is_dir() {
            fs::create_dir_all(target).expect("a directory");
        } else if let Err(error) = fs::copy(from.join(name), target) {
            // An open engine deletes obsolete files in the background.
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
}

/// The relative paths of all files and directories.
fn files_below(root: &Path) -> Vec<PathBuf> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root).expect("a directory").flatten() {
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            names.extend(files_below(&entry.path()).into_iter().map(|inner| name.join(inner)));
        }
        names.push(name);
    }
    names
}

fn copy_of(store: &Path) -> TempDir {
    let copy = tempfile::tempdir().expect("a directory");
    copy_tree(store, copy.path());
    copy
}

/// The files of `newer` that differ from those of `older`, with both contents.
fn changed_files(older: &Path, newer: &Path) -> Vec<(PathBuf, Vec<u8>, Vec<u8>)> {
    let read = |root: &Path, name: &Path| fs::read(root.join(name)).unwrap_or_default();
    let files = files_below(newer).into_iter().map(|name| (newer.join(&name), read(older, &name), read(newer, &name)));
    files.filter(|(_, old, new)| old != new).collect()
}

/// A file that has any length between its old and its new one, and lacks each changed page with a chance of `loss`.
fn torn(old: &[u8], new: &[u8], loss: f64, random: &Random) -> Vec<u8> {
    let length = random.range(old.len().min(new.len()) as u64, new.len() as u64 + 1) as usize;
    let mut file = new[..length].to_vec();
    for (number, page) in file.chunks_mut(PAGE_BYTES).enumerate().filter(|_| random.chance(loss)) {
        let former = old.iter().skip(number * PAGE_BYTES).chain(std::iter::repeat(&0));
        page.iter_mut().zip(former).for_each(|(byte, former)| *byte = *former);
    }
    file
}

fn empty_store(open: Open) -> (TempDir, Box<dyn Engine>) {
    let store = tempfile::tempdir().expect("a directory");
    // fjall preallocates only the journal of a store's first run, which would be slow to copy.
    drop(open(store.path(), &EngineOptions::default()).expect("it opens"));
    let engine = open(store.path(), &EngineOptions::default()).expect("it opens");
    engine.sync().expect("syncs");
    (store, engine)
}

/// Writes batches that each change a row and a key that is no row, and appends the state after each.
fn write_batches(engine: &dyn Engine, random: &Random, states: &mut Vec<Model>) {
    for number in 0..BATCHES {
        let mut batch = WriteBatch::new();
        batch.put(vec![keys::TABLE, number, 0, 1], noise(random, random.range(1, 9_000) as usize));
        batch.put(vec![keys::LOCAL, number % 3], noise(random, 8));
        batch.delete(vec![keys::TABLE, number / 2, 0, 1]);

        let mut state = states.last().cloned().unwrap_or_default();
        apply(&mut state, &batch);
        states.push(state);
        engine.write(batch).expect("writes");
    }
}

fn contents(engine: &dyn Engine) -> Model {
    Model::from_iter(collect(&*engine.snapshot(), b"", b"", false))
}

//! `prefix_survives` on real files: a damaged store has every synced batch, or is refused.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use clock::Random;
use fjall::{AbstractTree, Database, KeyspaceCreateOptions};
use kv_conformance::copy_tree;
use kv_engine::{Engine, EngineError, WriteBatch};
use tempfile::TempDir;

use super::*;
use crate::engine::tests::flush;
use crate::engine::{FjallEngine, FjallOptions, ROWS_TREE, SYSTEM_TREE};

const COUNT_KEY: &[u8] = b"\x01count";

/// A sample store has so many rows, and so many of them are synced.
const ROWS: u8 = 16;
const SYNCED_ROWS: u8 = 12;

fn open(path: &Path) -> Result<FjallEngine, EngineError> {
    FjallEngine::open(path, FjallOptions { worker_threads: 1, memtable_bytes: 1 << 30, ..FjallOptions::default() })
}

/// Writes a row to one tree, and the number of rows to the other.
fn write_row(engine: &FjallEngine, row: u8, bytes: usize, is_ingested: bool) {
    let mut batch = WriteBatch::new();
    batch.put(vec![4, row], vec![row + 1; bytes]);
    if is_ingested {
        engine.write_run(&engine.trees.rows, &std::mem::take(&mut batch).sorted()).unwrap();
    }
    batch.put(COUNT_KEY, vec![row + 1]);
    engine.write(batch).unwrap();
}

/// The number of rows that the store claims to have, after checking that it has them.
fn count(engine: &FjallEngine) -> Result<u8, EngineError> {
    let reader = engine.snapshot();
    let count = reader.get(COUNT_KEY)?.map_or(0, |count| count[0]);
    let mut cursor = reader.cursor(&[4], &[5], false);
    for row in 0..count {
        assert!(cursor.advance()? && cursor.key() == [4, row], "prefix_survives: row {row} of {count} is lost");
        assert!(cursor.value().iter().all(|byte| *byte == row + 1));
        assert_eq!(reader.get(&[4, row])?, Some(cursor.value_bytes()));
    }
    Ok(count)
}

/// A store with flushed, ingested, synced and unsynced rows. The last ingested row is ahead of the synced journal.
fn sample(random: &Random) -> TempDir {
    let store = tempfile::tempdir().unwrap();
    // A journal that was opened twice is not preallocated, and so is quick to copy.
    drop(open(store.path()).unwrap());
    let engine = open(store.path()).unwrap();
    for row in 0..ROWS {
        let bytes = if row == 2 { 1 << 20 } else { random.range(1, 9_000) as usize };
        write_row(&engine, row, bytes, row == 2 || row == SYNCED_ROWS);
        if row == 6 {
            flush(&engine);
        }
    }
    store
}

fn copy(store: &TempDir) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_tree(store.path(), copy.path());
    copy
}

fn flip(path: &Path, offset: u64, bit: u64) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset + bit / 8).unwrap();
    file.write_all_at(&[byte[0] ^ (1_u8 << (bit % 8))], offset + bit / 8).unwrap();
}

fn damage(random: &Random, path: &Path, offset: u64) {
    let file = File::options().write(true).open(path).unwrap();
    match random.range(0, 5) {
        0 => file.set_len(offset).unwrap(),
        1 => file.write_all_at(&[0; 4096], offset).unwrap(),
        2 => file.write_all_at(&random.next_u128().to_le_bytes(), offset).unwrap(),
        _ => flip(path, offset, random.range(0, 8)),
    }
}

/// The offsets between the batches of the first journal, from its start to its end.
fn boundaries(store: &Path) -> Vec<u64> {
    let batches = journal::read_batches(&journal::path(store, 0), 0).unwrap();
    [0].into_iter().chain(batches.iter().map(|batch| batch.end)).collect()
}

fn assert_instructs(error: &EngineError, store: &Path) {
    let message = std::error::Error::source(error).unwrap().to_string();
    assert!(message.contains(store.to_str().unwrap()) && message.contains("Replace a node's store"), "{message}");
}

fn assert_refused(store: &Path) {
    let evidence = || [journal::path(store, 0), store.join(sync_record::FILE)].map(|path| std::fs::read(path).ok());
    let before = evidence();
    for _ in 0..2 {
        assert_instructs(&open(store).map(drop).unwrap_err(), store);
    }
    assert!(before == evidence());
}

#[test]
fn journal_damage_is_cut_from_the_tail_and_refused_in_the_synced_part() {
    let random = Random::from_seed(1);
    let whole = sample(&random);
    let synced_bytes = SyncRecord::read(whole.path()).unwrap().journals[0].bytes;
    assert_eq!(count(&open(copy(&whole).path()).unwrap()).unwrap(), ROWS);

    for batch in boundaries(whole.path()).windows(2) {
        let (start, end) = (batch[0], batch[1]);
        // The tag and item count, the sequence number, an item's header, anything, the trailer.
        let fields =
            [(start, start + 5), (start + 5, start + 13), (start + 13, start + 34), (start, end), (end - 13, end)];
        for (from, to) in fields.repeat(2) {
            let store = copy(&whole);
            damage(&random, &journal::path(store.path(), 0), random.range(from, to));
            if start < synced_bytes {
                assert_refused(store.path());
                continue;
            }

            let engine = open(store.path()).unwrap();
            let found = count(&engine).unwrap();
            assert!(found >= SYNCED_ROWS, "{found} rows");
            (found..ROWS).for_each(|row| write_row(&engine, row, 10, false));
            drop(engine);
            assert_eq!(count(&open(store.path()).unwrap()).unwrap(), ROWS);
        }
    }
}

#[test]
fn no_wrong_sequence_number_in_the_tail_leaves_a_gap() {
    let whole = sample(&Random::from_seed(2));
    for start in boundaries(whole.path()).into_iter().rev().skip(1).take(usize::from(ROWS - SYNCED_ROWS)) {
        for bit in [0, 1, 2, 3, 4, 5, 40, 63] {
            let store = copy(&whole);
            flip(&journal::path(store.path(), 0), start + 5, bit);
            assert!(count(&open(store.path()).unwrap()).unwrap() >= SYNCED_ROWS);
        }
    }
}

/// The directories and non-empty files below a directory.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::from_iter(directory.read_dir().unwrap().map(|entry| entry.unwrap().path()));
    paths.retain(|path| path.is_dir() || path.metadata().unwrap().len() > 0);
    paths.sort();
    let below = Vec::from_iter(paths.iter().filter(|path| path.is_dir()).flat_map(|path| entries(path)));
    [paths, below].concat()
}

#[test]
fn no_damaged_or_missing_file_loses_rows_silently() {
    let random = Random::from_seed(3);
    let whole = sample(&random);
    drop(open(whole.path()).unwrap());
    let mut failed_reads = 0;

    for (entry, round) in entries(whole.path()).iter().flat_map(|entry| (0..4).map(move |round| (entry, round))) {
        let store = copy(&whole);
        let path = store.path().join(entry.strip_prefix(whole.path()).unwrap());
        match (path.is_dir(), round) {
            (true, 0) => std::fs::remove_dir_all(&path).unwrap(),
            (true, _) => continue,
            (false, 0) => std::fs::remove_file(&path).unwrap(),
            (false, _) => damage(&random, &path, random.range(0, path.metadata().unwrap().len())),
        }

        let Ok(engine) = open(store.path()) else {
            assert_refused(store.path());
            continue;
        };
        match count(&engine) {
            Ok(found) => assert_eq!(found, ROWS, "{}", path.display()),
            Err(error) => {
                failed_reads += 1;
                assert_instructs(&error, store.path());
                assert_instructs(&engine.probe().unwrap_err(), store.path());
            }
        }
    }
    assert!(failed_reads > 0);
}

#[test]
fn a_compaction_that_meets_a_damaged_block_fails_the_engine() {
    let store = tempfile::tempdir().unwrap();
    let engine = open(store.path()).unwrap();
    write_row(&engine, 0, 5_000, true);
    flip(&entries(&engine.trees.rows.path().join("tables"))[0], 1_000, 0);

    let mut batch = WriteBatch::new();
    batch.put(vec![4, 0], "overlaps");
    let run = batch.sorted();
    let error = (0..200).find_map(|_| engine.write_run(&engine.trees.rows, &run).and_then(|()| engine.probe()).err());
    assert_instructs(&error.unwrap(), store.path());
}

#[test]
fn a_sync_fails_if_the_journal_was_damaged_while_open() {
    let store = tempfile::tempdir().unwrap();
    let engine = open(store.path()).unwrap();
    write_row(&engine, 0, 100, false);
    flip(&journal::path(store.path(), 0), 80, 0);
    assert_instructs(&engine.sync().unwrap_err(), store.path());
}

#[test]
fn a_sealed_journal_may_be_missing_only_after_its_flush() {
    let store = tempfile::tempdir().unwrap();
    let engine = open(store.path()).unwrap();
    (0..62).for_each(|row| write_row(&engine, row, 1 << 20, false));

    let held_flushes = Vec::from_iter(engine.trees.each().map(|tree| tree.tree.get_flush_lock()));
    engine.seal(0, |_| false).unwrap();
    while !engine.syncer.has_unrecorded_journal() {
        std::thread::yield_now();
    }
    write_row(&engine, 62, 1, false);
    let crashed = copy(&store);
    drop(held_flushes);

    for id in [0, 1] {
        let (path, aside) = (journal::path(crashed.path(), id), crashed.path().join("aside"));
        std::fs::rename(&path, &aside).unwrap();
        assert_refused(crashed.path());
        std::fs::rename(&aside, &path).unwrap();
    }
    assert_eq!(count(&open(crashed.path()).unwrap()).unwrap(), 63);

    while journal::path(store.path(), 0).exists() {
        std::thread::yield_now();
    }
    drop(engine);
    assert_eq!(count(&open(store.path()).unwrap()).unwrap(), 63);
}

/// Adds rows as an earlier release does, which knows nothing of the record.
fn write_as_earlier_release(store: &Path, rows: std::ops::Range<u8>) {
    let database = Database::builder(store).open().unwrap();
    let [system, tree] =
        [SYSTEM_TREE, ROWS_TREE].map(|name| database.keyspace(name, KeyspaceCreateOptions::default).unwrap());
    for row in rows {
        let mut batch = database.batch();
        batch.insert(&system, COUNT_KEY, vec![row + 1]);
        batch.insert(&tree, vec![4, row], vec![row + 1; 100]);
        batch.commit().unwrap();
    }
}

#[test]
fn the_writes_of_an_earlier_release_are_never_taken_for_an_unsynced_tail() {
    for is_rollback in [false, true] {
        let whole = sample(&Random::from_seed(4));
        if !is_rollback {
            std::fs::remove_file(whole.path().join(sync_record::FILE)).unwrap();
        }
        write_as_earlier_release(whole.path(), ROWS..ROWS + 3);
        assert_eq!(count(&open(copy(&whole).path()).unwrap()).unwrap(), ROWS + 3);

        let offsets = boundaries(whole.path());
        let [.., start, _, _, end] = offsets[..] else { panic!("too few batches") };
        for offset in [0, 1, 7, 33, 90] {
            let store = copy(&whole);
            flip(&journal::path(store.path(), 0), start + offset, 0);
            assert_refused(store.path());
        }

        // It was killed in the middle of a write.
        File::options().write(true).open(journal::path(whole.path(), 0)).unwrap().set_len(end - 20).unwrap();
        assert_eq!(count(&open(whole.path()).unwrap()).unwrap(), ROWS + 2);
    }
}

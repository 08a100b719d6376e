//! What the two trees are for, and what they must not cost.

use std::collections::{BTreeMap, BTreeSet};

use clock::Random;

use super::*;
use crate::engine::tests::{collect, run_of};

fn open(path: &Path) -> FjallEngine {
    FjallEngine::open(path, FjallOptions::default()).expect("it opens")
}

fn table_ids(tree: &Keyspace) -> BTreeSet<u64> {
    tree.tree.current_version().iter_tables().map(|table| table.id()).collect()
}

fn applied(index: u8) -> WriteBatch {
    let mut batch = WriteBatch::new();
    batch.put(&b"\x01applied"[..], vec![index]);
    batch
}

#[test]
fn the_runs_of_a_load_are_written_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let (engine, mut written) = (open(directory.path()), BTreeSet::new());
    for run in 0..16 {
        engine.ingest(&run_of(4 + run, 1, run).sorted()).expect("ingested");
        written.extend(table_ids(&engine.trees.rows));
        engine.write(applied(run)).expect("written");
    }
    let strategy = Arc::new(Leveled::default().with_table_target_size(TABLE_BYTES));
    engine.trees.rows.tree.compact(strategy, 0).expect("compacted");
    assert!(written.len() >= 16 && engine.trees.rows.l0_table_count() < COMPACTED_RUNS_MIN);
    assert_eq!(table_ids(&engine.trees.rows), written);
}

/// Returns once all that was written is in tables.
pub(super) fn flush(engine: &FjallEngine) {
    engine.seal(0, |_| false).expect("sealed");
    while engine.sealed_memtables() > 0 {
        std::thread::yield_now();
    }
}

/// Writes a value, or deletes, into a table of its own.
fn write_out(engine: &FjallEngine, key: [u8; 2], value: Option<&'static [u8]>) {
    let op = WriteOp { key: key.to_vec().into(), value: value.map(Into::into) };
    engine.write(WriteBatch { ops: vec![op] }).expect("written");
    flush(engine);
}

#[test]
fn writes_that_ascend_have_nothing_before_them_rewritten() {
    let directory = tempfile::tempdir().expect("a directory");
    let (engine, mut written) = (open(directory.path()), BTreeSet::new());
    for key in 0..8 {
        write_out(&engine, [4, key], Some(b"x"));
        written.extend(table_ids(&engine.trees.rows));
    }
    let strategy = Arc::new(Leveled::default().with_table_target_size(TABLE_BYTES));
    engine.trees.rows.tree.compact(strategy, 0).expect("compacted");
    assert_eq!((written.len(), table_ids(&engine.trees.rows)), (8, written));
}

#[test]
fn a_tree_that_ends_with_deletions_still_tells_how_far_it_is_written() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    write_out(&engine, [4, 0], Some(b"x"));
    write_out(&engine, [4, 0], None);
    let rows = &engine.trees.rows.tree;
    let written = rows.get_highest_persisted_seqno();
    rows.major_compact(TABLE_BYTES, u64::MAX).expect("compacted");
    assert_eq!((rows.tombstone_count(), rows.get_highest_persisted_seqno()), (0, written));
}

#[test]
fn what_a_run_has_deleted_does_not_come_back_from_the_journal() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    engine.seal(0, |_| true).expect("sealed");
    let mut batch = WriteBatch::new();
    (0..5_120u32).for_each(|at| batch.put([&[4][..], &at.to_be_bytes(), &[7; 1 << 10]].concat(), "x"));
    engine.write(batch.clone()).expect("written");
    batch.ops.iter_mut().for_each(|op| op.value = None);
    engine.ingest(&batch.sorted()).expect("ingested");
    let rows = &engine.trees.rows;
    assert_eq!(memtable_bytes(rows), 0);
    rows.tree.major_compact(TABLE_BYTES, u64::MAX).expect("compacted");
    assert_eq!(rows.tree.tombstone_count(), 0);
    drop(engine);
    assert_eq!(collect(&*open(directory.path()).snapshot(), b"", b"", false).len(), 0);
}

#[test]
fn what_was_dropped_with_its_table_does_not_come_back_from_the_journal() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    // Each is larger than a block, so that it gets a table of its own. Those to be dropped are the newest writes.
    for key in [[4, 0], [5, 0], [5, 1]] {
        let mut batch = WriteBatch::new();
        batch.put(key.to_vec(), vec![7; 64 << 10]);
        engine.write(batch).expect("written");
    }
    flush(&engine);
    engine.trees.rows.tree.major_compact(1, u64::MAX).expect("compacted");
    engine.drop_tables(&[5], &[6]).expect("dropped");
    let count = |engine: FjallEngine| [4, 5].map(|at| collect(&*engine.snapshot(), &[at], &[at + 1], false).len());
    assert_eq!(count(engine), [1, 0]);
    assert_eq!(count(open(directory.path())), [1, 0]);
}

#[test]
#[ignore = "slow"]
fn whatever_is_compacted_away_the_journal_brings_back_nothing() {
    for seed in 0..12 {
        let (directory, random) = (tempfile::tempdir().expect("a directory"), Random::from_seed(seed));
        let (mut engine, mut expected) = (open(directory.path()), BTreeMap::new());
        for step in 0..40 {
            let key = vec![4, random.range(0, 2) as u8];
            let op = WriteOp { key: key.clone().into(), value: random.chance(0.5).then(|| vec![step].into()) };
            expected.insert(key, op.value.clone());
            match random.chance(0.5) {
                true => engine.write(WriteBatch { ops: vec![op] }).expect("written"),
                false => {
                    engine.write_run(&engine.trees.rows, &WriteBatch { ops: vec![op] }.sorted()).expect("ingested")
                }
            }
            if random.chance(0.3) {
                flush(&engine);
            }
            if random.chance(0.3) {
                engine.trees.rows.tree.major_compact(TABLE_BYTES, u64::MAX).expect("compacted");
                drop(engine);
                engine = open(directory.path());
            }
            for (key, value) in &expected {
                assert_eq!(&engine.snapshot().get(key).expect("read"), value, "seed {seed}, step {step}");
            }
        }
    }
}

#[test]
fn small_runs_go_through_the_memtable_where_they_overlap_or_would_have_it_flushed_again() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    let is_ingested = |(is_amid_writes, prefix, mebibytes)| {
        if is_amid_writes {
            let mut row = WriteBatch::new();
            row.put(&b"\x04row"[..], "x");
            engine.write(row).expect("written");
        }
        engine.ingest(&run_of(prefix, mebibytes, 0).sorted()).expect("written");
        memtable_bytes(&engine.trees.rows) == 0
    };
    let runs = [(true, 5, 1), (true, 6, 1), (true, 6, 5), (false, 7, 1), (false, 7, 1)];
    assert_eq!(runs.map(is_ingested), [true, false, true, true, false]);
}

#[test]
fn a_store_that_was_made_with_one_tree_keeps_it() {
    let directory = tempfile::tempdir().expect("a directory");
    {
        let database = Database::builder(directory.path()).open().expect("it opens");
        let tree = database.keyspace(SYSTEM_TREE, KeyspaceCreateOptions::default).expect("it is made");
        [b"\x03old", b"\x04old"].into_iter().try_for_each(|key| tree.insert(key, "x")).expect("written");
    }
    let engine = open(directory.path());
    engine.ingest(&run_of(5, 1, 0).sorted()).expect("ingested");
    engine.write(applied(1)).expect("written");
    drop(engine);
    let engine = open(directory.path());
    assert_eq!([false, true].map(|reverse| collect(&*engine.snapshot(), b"", b"", reverse).len()), [1_027; 2]);
    assert!(!engine.database.keyspace_exists(ROWS_TREE));
}

#[test]
#[ignore = "slow"]
fn a_flush_that_ends_during_a_write_shows_nothing_of_that() {
    const KEYS: u32 = 20_000;
    let directory = tempfile::tempdir().expect("a directory");
    let options = FjallOptions { memtable_bytes: 1, ..FjallOptions::default() };
    let engine = FjallEngine::open(directory.path(), options).expect("it opens");
    let key = |at: u32| [&[4][..], &at.to_be_bytes()].concat();
    std::thread::scope(|threads| {
        let writer = threads.spawn(|| {
            for round in 0..20 {
                let mut batch = WriteBatch::new();
                (0..KEYS).for_each(|at| batch.put(key(at), vec![round]));
                engine.write(batch).expect("written");
            }
        });
        while !writer.is_finished() {
            let reader = engine.snapshot();
            let [first, last] = [0, KEYS - 1].map(|at| reader.get(&key(at)).expect("read"));
            assert_eq!(first, last, "batch_atomic");
        }
    });
}

#[test]
fn reads_take_keys_and_bounds_that_are_too_long_to_store() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path());
    let longest = vec![5; crate::limits::ENGINE_KEY_BYTES_MAX];
    let stored = [vec![5], longest.clone(), vec![6]];
    let mut batch = WriteBatch::new();
    stored.iter().for_each(|key| batch.put(key.clone(), "v"));
    engine.write(batch).unwrap();

    let too_long = [0, 9].map(|last| [&longest[..], &[last]].concat());
    let reader = engine.snapshot();
    assert_eq!(reader.get(&too_long[0]).unwrap(), None);
    let bounds = [&stored[..], &too_long[..], &[vec![7; 70_000]]].concat();
    for (start, end) in bounds.iter().flat_map(|start| bounds.iter().map(move |end| (start, end))) {
        let mut cursor = reader.cursor(start, end, false);
        for key in stored.iter().filter(|key| (start..end).contains(key)) {
            assert!(cursor.advance().unwrap() && cursor.key() == &key[..]);
        }
        assert!(!cursor.advance().unwrap());
    }
}

#[test]
fn blob_files_take_names_that_were_reserved_before() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path());
    let rows = &engine.trees.rows;
    for key in 0..40 {
        let reserved = journal::numbered_entries(&rows.path().join("blobs"), "").unwrap();
        let mut batch = WriteBatch::new();
        batch.put(vec![4, key], vec![key; if key % 3 == 0 { APART_FROM_BYTES as usize } else { 1 }]);
        if key % 2 == 0 { engine.write(batch) } else { engine.write_run(rows, &batch.sorted()) }.unwrap();
        flush(&engine);
        assert!(rows.tree.current_version().blob_files.list_ids().all(|id| reserved.contains(id)));
    }
    assert_eq!(rows.blob_file_count(), 14);
}

#[test]
fn a_run_of_many_small_writes_bypasses_the_memtable_even_where_it_overlaps() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path());
    for value in ["old", "new"] {
        let mut batch = WriteBatch::new();
        (0..LARGE_RUN_WRITES).for_each(|at| batch.put(format!("\x04{at:020}"), value));
        engine.ingest(&batch.sorted()).expect("ingested");
        assert_eq!(memtable_bytes(&engine.trees.rows), 0);
    }
}

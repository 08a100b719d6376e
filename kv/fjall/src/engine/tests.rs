//! What the two trees are for, and what they must not cost.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::Random;
use fjall::KeyspaceCreateOptions;
use fjall::compaction::Leveled;
use kv_conformance::{Model, apply, check, collect, copy_tree};

use super::layout::APART_FROM_BYTES;
use super::*;

const TABLE_BYTES: u64 = Layout::Plain.table_bytes();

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
        (0..64_000).for_each(|at| batch.put(format!("\x04{at:020}"), value));
        engine.ingest(&batch.sorted()).expect("ingested");
        assert_eq!(memtable_bytes(&engine.trees.rows), 0);
    }
}

/// Journals that were sealed but whose memtables were not written out when the process was killed: fjall keeps writers waiting
/// while four or more such memtables are there, and only flushes end that.
#[test]
#[allow(clippy::disallowed_methods, reason = "puts together what a killed process leaves of fjall's own files")]
#[ignore = "slow"]
fn fjall_takes_writes_after_a_kill_that_left_many_sealed_journals() {
    const JOURNAL_BYTES: u64 = 65 << 20;
    let (life, killed) = (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let options = FjallOptions { memtable_bytes: 64 << 20, ..FjallOptions::default() };
    let journals = |dir: &std::path::Path| -> Vec<std::path::PathBuf> {
        let entries = std::fs::read_dir(dir).expect("a store").flatten().map(|entry| entry.path());
        entries.filter(|path| path.extension().is_some_and(|extension| extension == "jnl")).collect()
    };
    let mut model = Model::new();
    {
        let engine = FjallEngine::open(life.path(), options).expect("opens");
        copy_tree(life.path(), killed.path());
        std::fs::remove_file(killed.path().join("SYNCED")).expect("it would not list the journals");
        let value = Bytes::from(vec![7; 1 << 20]);
        let mut written = 0;
        while written < 6 * JOURNAL_BYTES {
            let mut batch = WriteBatch::new();
            batch.put(written.to_be_bytes().to_vec(), value.clone());
            apply(&mut model, &batch);
            engine.write(batch).expect("writes");
            written += value.len() as u64;
            // A link survives fjall's removal of a journal whose memtable is written out.
            for journal in journals(life.path()) {
                let kept = killed.path().join(journal.file_name().expect("a journal has a name"));
                let Some(listed) = inode(&journal) else { continue };
                if inode(&kept) != Some(listed) {
                    let _ = std::fs::remove_file(&kept);
                    // It may be gone just now, but not unseen: writing it took longer than from one write to the next.
                    let _ = std::fs::hard_link(&journal, &kept);
                }
            }
        }
    }
    assert!(journals(killed.path()).len() >= 5, "{:?}", journals(killed.path()));
    let engine = FjallEngine::open(killed.path(), options).expect("opens as after a kill");
    let mut batch = WriteBatch::new();
    batch.put(&b"later"[..], &b"x"[..]);
    apply(&mut model, &batch);
    engine.write(batch).expect("writes");
    check(&*engine.snapshot(), &model, b"", b"");
}

#[allow(clippy::disallowed_methods, reason = "as above")]
fn inode(path: &std::path::Path) -> Option<u64> {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata(path).map(|metadata| metadata.ino()).ok()
}

/// So many mebibytes of keys that begin with a byte.
fn run_of(prefix: u8, mebibytes: u32, filling: u8) -> WriteBatch {
    let mut batch = WriteBatch::new();
    (0..mebibytes << 10).for_each(|at| batch.put([&[prefix][..], &at.to_be_bytes()].concat(), vec![filling; 1 << 10]));
    batch
}

#[test]
fn ingested_runs_keep_their_place_among_writes_over_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let open = || FjallEngine::open(directory.path(), FjallOptions::default()).expect("it opens");
    let (mut engine, mut model) = (open(), Model::new());
    for (filling, is_ingested) in (1..).zip([false, true, true, false]) {
        let (batch, reader) = (run_of(4, 8 - u32::from(filling), filling), engine.snapshot());
        if is_ingested { engine.ingest(&batch.clone().sorted()) } else { engine.write(batch.clone()) }
            .expect("written");
        check(&*reader, &model, &[4, 0, 0, 0, 0], b"");
        apply(&mut model, &batch);
        check(&*engine.snapshot(), &model, &[4, 0, 0, 0, 0], b"");
        drop((reader, engine));
        engine = open();
        check(&*engine.snapshot(), &model, &[4, 0, 0, 0, 0], b"");
    }
}

#[test]
fn dropped_tables_stay_for_their_readers_and_take_nothing_else_along() {
    let directory = tempfile::tempdir().expect("a directory");
    let open = || FjallEngine::open(directory.path(), FjallOptions::default()).expect("it opens");
    let count = |reader: &dyn Reader| [4, 5].map(|prefix| collect(reader, &[prefix], &[prefix + 1], false).len());
    let engine = open();
    engine.ingest(&run_of(5, 1, 0).sorted()).expect("written");
    // In the journal, and then in a table that stays for a key beyond the span.
    let mut mixed = run_of(4, 1, 0);
    mixed.put(&b"\x06"[..], "x");
    engine.write(mixed).expect("written");
    engine.ingest(&run_of(4, 5, 1).sorted()).expect("written");
    let before = engine.snapshot();
    engine.drop_tables(&[4], &[5]).expect("dropped");
    assert_eq!((count(&*before), count(&*engine.snapshot())), ([5_120, 1_024], [1_024, 1_024]));
    drop((before, engine));
    assert_eq!(count(&*open().snapshot()), [1_024, 1_024]);
}

/// A store that the previous release may have to open again must not use the codec that it lacks.
#[test]
fn only_the_compressed_layout_compresses() {
    for layout in [Layout::Plain, Layout::Compressed] {
        let directory = tempfile::tempdir().expect("a directory");
        drop(
            FjallEngine::open(directory.path(), FjallOptions { layout, ..FjallOptions::default() }).expect("it opens"),
        );

        // The layout of an existing store does not follow the options.
        let options = FjallOptions { layout: Layout::Compressed, ..FjallOptions::default() };
        let engine = FjallEngine::open(directory.path(), options).expect("it opens");
        let mut batch = run_of(4, 2, 7);
        batch.put(vec![5], vec![7; 2 << 20]);
        engine.write(batch).expect("written");
        let journal = journal::read_batches(&journal::path(directory.path(), 0), 0).expect("read");
        assert!(journal.last().is_some_and(|batch| batch.end > 4 << 20));

        flush(&engine);
        let rows = &engine.trees.rows.tree;
        rows.major_compact(TABLE_BYTES, u64::MAX).expect("compacted");
        let bytes = rows.disk_space();
        assert!(if layout == Layout::Plain { bytes > 4 << 20 } else { bytes < 1 << 20 }, "{layout:?}: {bytes} bytes");
    }
}

//! What the conformance suite cannot see: files, disk space and the cost of reads.
#![allow(clippy::disallowed_methods, reason = "these tests look at RocksDB's files")]

use clock::Random;
use kv_conformance::collect;

use super::*;

fn open_in(path: &Path) -> RocksEngine {
    RocksEngine::open(path, &EngineOptions::default(), None).unwrap()
}

fn key(table: u8, row: u32) -> Vec<u8> {
    [&[keys::TABLE, table][..], format!("{row:08}").as_bytes(), &[0, 1, 7]].concat()
}

/// Eight mebibytes of rows that cannot be compressed.
fn load(engine: &RocksEngine, table: u8) {
    let random = Random::from_seed(table.into());
    let mut batch = WriteBatch::new();
    for row in 0..8 << 10 {
        batch.put(key(table, row), Vec::from_iter((0..128).flat_map(|_| random.next_u64().to_le_bytes())));
    }
    engine.ingest(&batch.sorted()).unwrap();
}

/// Ticks as on a full disk, until the files have shrunk.
fn await_size(engine: &RocksEngine, bytes_max: u64) {
    for _ in 0..6_000 {
        engine.compact_if_due(false).unwrap();
        engine.probe().unwrap();
        if engine.stats().disk_bytes <= bytes_max {
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    panic!("the store still has {} bytes", engine.stats().disk_bytes);
}

#[test]
fn the_runs_of_a_load_become_files_at_the_bottom() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_in(directory.path());
    (1..=3).for_each(|table| load(&engine, table));

    let bottom = properties::num_files_at_level(options::LEVELS - 1);
    assert_eq!((engine.database.property(Family::Rows, bottom), engine.stats().level0_runs), (3, 0));
}

#[test]
fn deleted_rows_return_their_space_without_further_writes() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_in(directory.path());
    (1..=2).for_each(|table| load(&engine, table));

    for first in (0..8 << 10).step_by(512) {
        let mut batch = WriteBatch::new();
        (first..first + 512).for_each(|row| batch.delete(key(1, row)));
        engine.write(batch).unwrap();
        engine.note_garbage(&key(1, first), &keys::next(&key(1, first + 511)), 512 << 10);
    }
    await_size(&engine, 9 << 20);
    assert_eq!(collect(&*engine.snapshot(), b"", b"", false).len(), 8 << 10);
}

#[test]
fn a_dropped_span_stays_for_its_readers_and_then_returns_its_space() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_in(directory.path());
    (1..=2).for_each(|table| load(&engine, table));
    let count = |reader: &dyn Reader| collect(reader, b"", b"", false).len();

    let before = engine.snapshot();
    engine.drop_tables(&[keys::TABLE, 1], &[keys::TABLE, 2]).unwrap();
    assert_eq!((count(&*before), count(&*engine.snapshot())), (16 << 10, 8 << 10));

    drop(before);
    await_size(&engine, 9 << 20);
}

#[test]
fn a_damaged_table_fails_its_reads_and_then_the_store() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_in(directory.path());
    load(&engine, 1);

    let table = engine.database.rocksdb.live_files().unwrap().into_iter().max_by_key(|file| file.size).unwrap();
    let path = directory.path().join(kv_engine::ROCKSDB_DIRECTORY).join(table.name.trim_start_matches('/'));
    let file = std::fs::File::options().write(true).open(path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, &[0; 64], 4 << 20).unwrap();
    engine.probe().unwrap();

    let reader = engine.snapshot();
    let prefixes = (0..8 << 10).map(|row| key(1, row)[..12].to_vec());
    assert!(prefixes.map(|prefix| reader.head(&prefix)).any(|head| head.map(|head| head.first.unwrap()).is_err()));
    assert!(format!("{:?}", engine.probe().unwrap_err()).contains("is damaged"));
}

#[test]
fn a_store_that_lacks_a_file_is_refused_instead_of_created_again() {
    for name in ["rocksdb/CURRENT", "SYNC_COUNT"] {
        let directory = tempfile::tempdir().unwrap();
        load(&open_in(directory.path()), 1);
        std::fs::remove_file(directory.path().join(name)).unwrap();

        let error = RocksEngine::open(directory.path(), &EngineOptions::default(), None).err().unwrap();
        assert!(format!("{error:?}").contains("is damaged"), "{name}: {error:?}");
    }
}

#[test]
fn an_interrupted_creation_starts_again() {
    let directory = tempfile::tempdir().unwrap();
    drop(open_in(directory.path()));
    std::fs::remove_file(directory.path().join(kv_engine::VERSION_FILE)).unwrap();
    std::fs::remove_file(journal_of(directory.path())).unwrap();

    load(&open_in(directory.path()), 1);
}

fn journal_of(store: &Path) -> std::path::PathBuf {
    let paths = store.join(kv_engine::ROCKSDB_DIRECTORY).read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == journal::EXTENSION)).max().unwrap()
}

#[test]
fn recovery_stops_at_a_hole_that_ends_where_a_record_begins() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_in(directory.path());
    let journal = journal_of(directory.path());

    // Until one record ends with its block, and another follows.
    let random = Random::from_seed(1);
    let mut ends: Vec<usize> = Vec::new();
    while ends.len() < 3 || !ends[ends.len() - 2].is_multiple_of(journal::BLOCK_BYTES) {
        let mut batch = WriteBatch::new();
        batch.put(key(1, ends.len() as u32), vec![7; random.range(0, 5) as usize]);
        engine.write(batch).unwrap();
        ends.push(journal.metadata().unwrap().len() as usize);
    }
    drop(engine);

    let (intact, mut bytes) = (ends.len() - 2, std::fs::read(&journal).unwrap());
    bytes[ends[intact - 1]..ends[intact]].fill(0);
    std::fs::write(journal, bytes).unwrap();
    assert_eq!(collect(&*open_in(directory.path()).snapshot(), b"", b"", false).len(), intact, "prefix_survives");
}

#[test]
fn a_store_that_is_refused_for_a_damaged_journal_is_unchanged() {
    for store_key in [None, Some(StoreKey::generate())] {
        let directory = tempfile::tempdir().unwrap();
        let open = || RocksEngine::open(directory.path(), &EngineOptions::default(), store_key.as_ref());
        let files = || {
            let entries = directory.path().join(kv_engine::ROCKSDB_DIRECTORY).read_dir().unwrap();
            let paths = entries.map(|entry| entry.unwrap().path());
            std::collections::BTreeMap::from_iter(paths.map(|path| (path.clone(), std::fs::read(path).unwrap())))
        };
        let flip_bit = || {
            let journal = journal_of(directory.path());
            let mut bytes = std::fs::read(&journal).unwrap();
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(journal, bytes).unwrap();
        };

        let engine = open().unwrap();
        for row in 0..100 {
            let mut batch = WriteBatch::new();
            batch.put(key(1, row), vec![7; 1 << 10]);
            engine.write(batch).unwrap();
        }
        engine.sync().unwrap();
        drop(engine);

        flip_bit();
        let damaged = files();
        let error = open().err().unwrap();
        assert!(format!("{error:?}").contains("is damaged"), "{error:?}");
        assert!(files() == damaged, "the refusal has changed the files");

        flip_bit();
        assert_eq!(collect(&*open().unwrap().snapshot(), b"", b"", false).len(), 100);
    }
}

#[test]
fn the_large_values_of_a_run_go_to_blob_files() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_in(directory.path());
    let mut batch = WriteBatch::new();
    batch.put(key(1, 0), vec![7; 8 << 20]);
    engine.ingest(&batch.sorted()).unwrap();

    engine.database.rocksdb.flush_cf(engine.database.family(Family::Rows)).unwrap();
    assert!(engine.database.blob_bytes() > 0);
}

#[test]
fn an_encrypted_store_opens_with_zeros_at_the_end_of_its_journal_and_manifest() {
    let directory = tempfile::tempdir().unwrap();
    let store_key = StoreKey::generate();
    let open = |key| RocksEngine::open(directory.path(), &EngineOptions::default(), key);
    let engine = open(Some(&store_key)).unwrap();
    load(&engine, 1);
    drop(engine);

    // Among so many blocks of noise, some begin with a recyclable record type.
    let paths = directory.path().join(kv_engine::ROCKSDB_DIRECTORY).read_dir().unwrap();
    let manifests =
        paths.map(|entry| entry.unwrap().path()).filter(|path| path.to_string_lossy().contains("MANIFEST-"));
    for path in manifests.chain([journal_of(directory.path())]) {
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.set_len(file.metadata().unwrap().len() + 400 * journal::BLOCK_BYTES as u64).unwrap();
    }

    assert!(format!("{:?}", open(None).err().unwrap()).contains("it is encrypted"));
    assert_eq!(collect(&*open(Some(&store_key)).unwrap().snapshot(), b"", b"", false).len(), 8 << 10);
}

#[test]
fn reused_iterators_return_exactly_their_spans_across_runs_of_tombstones() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, random) = (open_in(directory.path()), Random::from_seed(1));
    let key =
        |index: u64, row: u64| [keys::index_prefix(7, index), format!("{row:04}").into_bytes(), vec![0, 1]].concat();
    let is_live = |row: &u64| row / 100 % 3 != 1 && !row.is_multiple_of(7);

    for deletes in [false, true] {
        let mut batch = WriteBatch::new();
        for (index, row) in (1..=3).flat_map(|index| (0..1_000).map(move |row| (index, row))) {
            match deletes {
                false => batch.put(key(index, row), row.to_string()),
                true if !is_live(&row) => batch.delete(key(index, row)),
                true => {}
            }
        }
        engine.write(batch).unwrap();
    }

    let reader = engine.snapshot();
    for _ in 0..500 {
        let (index, start) = (random.range(1, 4), random.range(0, 1_000));
        let end = (start + random.range(1, 400)).min(1_000);
        let mut cursor = reader.cursor(&key(index, start), &key(index, end), false);
        // Some cursors are dropped early, and leave their iterators in the middle.
        let wanted = random.range(1, 500) as usize;
        for row in (start..end).filter(is_live).map(Some).chain([None]).take(wanted) {
            let found = cursor.advance().unwrap().then(|| (cursor.key().to_vec(), cursor.value().to_vec()));
            assert_eq!(found, row.map(|row| (key(index, row), row.to_string().into_bytes())));
        }
    }
}

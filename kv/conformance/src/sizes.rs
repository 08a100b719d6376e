//! Keys of the greatest length, values of many megabytes, and the estimated sizes of spans.

use clock::Random;
use kv_engine::{Engine, EngineOptions, WriteBatch};
use kv_types::keys;
use kv_types::limits::ENGINE_KEY_BYTES_MAX;

use crate::{Model, Open, apply, check, noise, small_options};

const LARGE_BYTES: u64 = 8 << 20;

/// Reads accept keys and bounds that are too long to be stored.
pub fn takes_bounds_longer_than_keys(open: Open) {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path(), &small_options()).expect("it opens");
    let longest = vec![5; ENGINE_KEY_BYTES_MAX];
    let stored = [vec![5], longest.clone(), vec![6]];

    let mut batch = WriteBatch::new();
    stored.iter().for_each(|key| batch.put(key.clone(), "v"));
    let mut model = Model::new();
    apply(&mut model, &batch);
    engine.write(batch).expect("writes");

    let too_long = [0, 9].map(|last| [&longest[..], &[last]].concat());
    let bounds = [&stored[..], &too_long[..], &[vec![7; 70_000]]].concat();
    let reader = engine.snapshot();
    for (start, end) in bounds.iter().flat_map(|start| bounds.iter().map(move |end| (start, end))) {
        check(&*reader, &model, start, end);
    }
}

/// A cursor that looks beside a large value does not read that value from its file. Only Linux counts a thread's reads.
pub fn skips_large_neighbors(open: Open) {
    if !cfg!(target_os = "linux") {
        return;
    }

    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path(), &small_options()).expect("it opens");
    let random = Random::from_seed(5);
    put(&*engine, "a", noise(&random, 5));
    put(&*engine, "c", noise(&random, LARGE_BYTES as usize));

    // Until it is in a file.
    while bytes_read_by(|| assert!(engine.snapshot().get(b"c").expect("reads").is_some())) < LARGE_BYTES {
        put(&*engine, "z", noise(&random, 64 << 10));
        engine.sync().expect("syncs");
    }

    let read = bytes_read_by(|| {
        for _ in 0..20 {
            assert!(!engine.snapshot().cursor(b"b", b"c", false).advance().expect("reads"));
            assert!(!engine.snapshot().cursor(b"d", b"e", true).advance().expect("reads"));
        }
    });
    assert!(read < LARGE_BYTES, "{read} bytes were read to find nothing");
}

/// Estimates follow the data, in files and in memory, and read little of it.
pub fn estimates_spans(open: Open) {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = open(directory.path(), &EngineOptions::default()).expect("it opens");
    let random = Random::from_seed(6);
    let key = |table: u8, row: u32| [&[keys::TABLE, table][..], &row.to_be_bytes()].concat();
    let rows = |table: u8, count: u32| {
        let mut batch = WriteBatch::new();
        (0..count).for_each(|row| batch.put(key(table, row), noise(&random, 1_000)));
        batch
    };
    engine.ingest(&rows(1, 20_000).sorted()).expect("ingests");
    engine.write(rows(2, 4_000)).expect("writes");

    let reader = engine.snapshot();
    let estimate = || {
        let sizes = reader.span_sizes(&key(0, 0), &key(9, 0)).expect("estimates");
        let kilobytes = |table: u8, from: u32, to: u32| sizes(&key(table, from), &key(table, to)) / 1_000;
        for (from, to) in [(0, 20_000), (3_000, 3_500), (19_000, 20_000)] {
            let (expected, found) = (u64::from(to - from), kilobytes(1, from, to));
            assert!(found.abs_diff(expected) < expected / 5, "{found} kB in {expected} rows");
        }
        // RocksDB estimates a memtable from the upper levels of its skip list.
        assert!((1_000..16_000).contains(&kilobytes(2, 0, 4_000)));
        assert_eq!(kilobytes(3, 0, 4_000), 0);
    };
    if cfg!(target_os = "linux") {
        assert!(bytes_read_by(estimate) < 1 << 20);
    }
}

fn put(engine: &dyn Engine, key: &'static str, value: Vec<u8>) {
    let mut batch = WriteBatch::new();
    batch.put(key, value);
    engine.write(batch).expect("writes");
}

fn bytes_read_by(work: impl FnOnce()) -> u64 {
    let total = || -> u64 {
        let counters = std::fs::read_to_string("/proc/thread-self/io").expect("the system counts");
        let read = counters.lines().find_map(|line| line.strip_prefix("rchar: "));
        read.and_then(|bytes| bytes.parse().ok()).expect("a number")
    };

    let before = total();
    work();
    total() - before
}

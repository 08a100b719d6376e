//! The longest read while a store of many tiny files flushes and compacts. A store of a terabyte has about 16,000 files.
//!
//! `cargo bench -p kv-rocksdb --features rocksdb --bench many_files [FILES]`
#![allow(clippy::disallowed_methods, reason = "a benchmark measures")]

use std::error::Error;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kv_engine::{Engine, EngineOptions, ROCKSDB_DIRECTORY, WriteBatch};
use kv_types::keys;
use rocksdb::{DB, IngestExternalFileOptions, Options, SstFileWriter};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const DEFAULT_FILES: u32 = 65_000;
const DURATION: Duration = Duration::from_secs(20);

/// The prefix of a key's versions. It has no zero bytes to escape.
fn prefix(number: u32, suffix: u32) -> Vec<u8> {
    [&[keys::TABLE][..], format!("{number:08}/{suffix:06}").as_bytes(), &[0, 1]].concat()
}

/// Gives each number a file with one key.
fn add_files(store: &Path, files: u32) -> Result<()> {
    let (directory, mut options) = (store.join(ROCKSDB_DIRECTORY), Options::default());
    options.set_max_open_files(500);
    let database = DB::open_cf(&options, &directory, DB::list_cf(&options, &directory)?)?;

    let mut paths = Vec::new();
    for number in 0..files {
        let (mut file, path) = (SstFileWriter::create(&options), store.join(format!("{number}.sst")));
        file.open(&path)?;
        file.put(prefix(number, 0), b"value")?;
        file.finish()?;
        paths.push(path);
    }

    let mut ingestion = IngestExternalFileOptions::default();
    ingestion.set_move_files(true);
    let rows = database.cf_handle("rows").ok_or("the store has no rows")?;
    for paths in paths.chunks(500) {
        database.ingest_external_file_cf_opts(rows, &ingestion, paths.to_vec())?;
    }
    Ok(())
}

/// Reads one key of a random file at a time. Returns the time of each read.
fn read_until(engine: &dyn Engine, files: u32, is_done: &AtomicBool) -> Result<Vec<Duration>> {
    let (random, mut times) = (clock::Random::from_seed(1), Vec::new());
    while !is_done.load(Ordering::Relaxed) {
        let (key, begun) = (prefix((random.next_u64() % u64::from(files)) as u32, 0), Instant::now());
        engine.snapshot().head(&key)?.own.ok_or("a key is missing")?;
        times.push(begun.elapsed());
    }
    Ok(times)
}

/// Overwrites keys among the first files, so that each compaction replaces only a few. Returns the mebibytes written.
fn write_for(engine: &dyn Engine, duration: Duration) -> Result<u32> {
    let (random, begun, mut mebibytes) = (clock::Random::from_seed(2), Instant::now(), 0);
    while begun.elapsed() < duration {
        let mut batch = WriteBatch::new();
        for suffix in 1..=1_024 {
            let value = Vec::from_iter((0..128).flat_map(|_| random.next_u64().to_le_bytes()));
            batch.put(prefix(mebibytes % 100, suffix), value);
        }
        engine.write(batch)?;
        mebibytes += 1;
        std::thread::sleep(Duration::from_millis(30));
    }
    Ok(mebibytes)
}

fn main() -> Result<()> {
    let files =
        std::env::args().find_map(|argument| argument.parse().ok().filter(|files| *files > 0)).unwrap_or(DEFAULT_FILES);
    let (store, options) = (tempfile::tempdir()?, EngineOptions::default());
    drop(kv_rocksdb::open(store.path(), &options, None)?);
    add_files(store.path(), files)?;

    let begun = Instant::now();
    let engine = kv_rocksdb::open(store.path(), &options, None)?;
    let (files_before, bytes_before) = (engine.stats().files, engine.stats().disk_bytes);
    println!("opened {files_before} files in {:.1?}", begun.elapsed());

    let is_done = AtomicBool::new(false);
    let (written, times) = std::thread::scope(|scope| {
        let reader = scope.spawn(|| read_until(&*engine, files, &is_done));
        let written = write_for(&*engine, DURATION);
        is_done.store(true, Ordering::Relaxed);
        (written, reader.join().expect("the reader does not panic"))
    });

    let (written, mut times, stats) = (written?, times?, engine.stats());
    // The writes replace the same 100 MiB of noise.
    let grown_mebibytes = (stats.disk_bytes - bytes_before) >> 20;
    assert!(grown_mebibytes > 50, "nothing was flushed");
    assert!(grown_mebibytes < u64::from(written) * 3 / 4, "nothing was compacted");
    times.sort();
    let quantile = |share: f64| times[((times.len() - 1) as f64 * share) as usize];
    println!("wrote {written} MiB; then {} files of {} MiB", stats.files, stats.disk_bytes >> 20);
    println!(
        "{} reads: median {:.0?}, 99.9th percentile {:.1?}, longest {:.1?}",
        times.len(),
        quantile(0.5),
        quantile(0.999),
        quantile(1.0)
    );
    Ok(())
}

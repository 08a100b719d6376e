use std::sync::atomic::AtomicBool;

use clock::Timestamp;
use proptest::prelude::*;

use super::*;
use crate::engine::{MemoryEngine, Overlay};

fn engine_key(row: u8, version: u64) -> Bytes {
    match version {
        0 => key::prefix(&[keys::TABLE, row]).into(),
        _ => key::version(&[keys::TABLE, row], Timestamp::new(version, 0)),
    }
}

/// Rows, versions (0 for the intent) and values.
type Writes = Vec<(u8, u64, Option<u8>)>;

fn batch(writes: &Writes) -> WriteBatch {
    let op = |&(row, version, value): &(u8, u64, Option<u8>)| WriteOp {
        key: engine_key(row, version),
        value: value.map(|value| vec![value].into()),
    };
    WriteBatch { ops: writes.iter().map(op).collect() }
}

fn writes() -> impl Strategy<Value = Writes> {
    prop::collection::vec((0..3_u8, 0..4_u64, any::<Option<u8>>()), 0..4)
}

/// By the reader's cursor, which knows no cache.
fn walked(reader: &dyn Reader, prefix: &[u8]) -> Head {
    let (mut cursor, mut head) = (reader.cursor(prefix, &key::span_end_of_prefix(prefix), true), Head::default());
    while cursor.advance().unwrap() {
        match &cursor.key()[prefix.len()..] {
            [] => head.own = Some(cursor.value_bytes()),
            suffix => head.first = Some((Bytes::copy_from_slice(suffix), cursor.value_bytes())),
        }
    }
    head
}

#[test]
fn a_lock_is_seen_by_those_who_come_after_it() {
    let (engine, key) =
        (CachedEngine::new(Arc::new(MemoryEngine::new()), 1 << 20, 7), keys::replicated_locks(b"\x04a"));
    let mut former = None;
    for value in [Some(Bytes::from("held")), None] {
        let before = engine.snapshot();
        assert_eq!(before.get(&key).unwrap(), former);
        engine.write(WriteBatch { ops: vec![WriteOp { key: key.clone(), value: value.clone() }] }).unwrap();
        assert_eq!((before.get(&key).unwrap(), &engine.snapshot().get(&key).unwrap()), (former, &value));
        former = value;
    }
}

proptest! {
    #[test]
    fn readers_of_any_age_get_what_their_snapshots_hold(
        steps in prop::collection::vec((writes(), writes(), any::<prop::sample::Index>(), 0..3_u8), 1..40),
    ) {
        let engine = CachedEngine::new(Arc::new(MemoryEngine::new()), 1 << 20, 7);
        let mut readers = Vec::new();
        for (written, pending, which, row) in steps {
            // Readers come and ask in the middle of the write, too.
            let begun = engine.cache.begin(&batch(&written));
            readers.push(engine.snapshot());
            which.get(&readers).head(&engine_key(row, 0)).unwrap();
            engine.cache.end(begun, engine.engine.write(batch(&written))).unwrap();
            readers.push(engine.snapshot());
            for reader in [which.get(&readers), &readers[readers.len() - 1]] {
                let (prefix, mut overlay) = (engine_key(row, 0), Overlay::new(&**reader));
                prop_assert_eq!(reader.head(&prefix).unwrap(), walked(&**reader, &prefix));
                overlay.prefetch(engine_key(0, 0), engine_key(2, 2), which.index(9)).unwrap();
                overlay.prefetch_heads(&[0, 1, 2].map(|row| engine_key(row, 0))[which.index(4)..]).unwrap();
                for WriteOp { key, value } in batch(&pending).ops {
                    match value {
                        Some(value) => overlay.put(key, value),
                        None => overlay.delete(key),
                    }
                }
                prop_assert_eq!(overlay.head(&prefix).unwrap(), walked(&overlay, &prefix));
            }
        }
    }
}

#[test]
fn a_key_that_was_read_stays_known_over_its_writes() {
    let engine = CachedEngine::new(Arc::new(MemoryEngine::new()), 1 << 20, 7);
    let known = |row| {
        let prefix = engine_key(row, 0);
        let shard = engine.cache.shards[engine.cache.shard_of(&prefix)].lock();
        shard.entries.peek(&prefix[..]).map(|entry| entry.head.first.clone().map(|(_, value)| value[0]))
    };
    engine.snapshot().head(&engine_key(1, 0)).unwrap();
    engine.write(batch(&vec![(1, 1, Some(10)), (2, 1, Some(20))])).unwrap();
    assert_eq!((known(1), known(2)), (Some(Some(10)), None));
    engine.drop_tables(&[keys::TABLE], &[]).unwrap();
    assert_eq!(known(1), None);
}

#[test]
fn a_large_run_has_the_keys_in_its_span_forgotten_and_no_others() {
    let engine = CachedEngine::new(Arc::new(MemoryEngine::new()), 1 << 20, 7);
    let (before, prefixes) = (engine.snapshot(), [0, 1, 2, 3, 4].map(|row| engine_key(row, 0)));
    prefixes.iter().for_each(|prefix| drop(before.head(prefix)));
    let mut run = batch(&vec![(1, 1, Some(10))]);
    run.put(engine_key(3, 1), vec![0; SMALL_RUN_BYTES]);
    engine.ingest(&run.sorted()).unwrap();
    // An earlier reader must not enter what it sees.
    prefixes.iter().for_each(|prefix| assert_eq!(before.head(prefix).unwrap(), Head::default()));
    let is_known =
        |prefix: &Bytes| engine.cache.shards[engine.cache.shard_of(prefix)].lock().entries.contains_key(&prefix[..]);
    assert_eq!(prefixes.each_ref().map(is_known), [true, false, false, false, true]);
}

#[test]
fn a_small_run_changes_what_is_known_of_its_keys() {
    let engine = CachedEngine::new(Arc::new(MemoryEngine::new()), 1 << 20, 7);
    let prefixes = [1, 2, 3].map(|row| engine_key(row, 0));
    prefixes.iter().for_each(|prefix| drop(engine.snapshot().head(prefix)));
    engine.ingest(&batch(&vec![(1, 1, Some(10)), (3, 1, Some(30))]).sorted()).unwrap();
    let known = |prefix: &Bytes| {
        let shard = engine.cache.shards[engine.cache.shard_of(prefix)].lock();
        shard.entries.peek(&prefix[..]).map(|entry| entry.head.first.as_ref().map(|(_, value)| value[0]))
    };
    assert_eq!(prefixes.each_ref().map(known), [Some(Some(10)), Some(None), Some(Some(30))]);
}

#[test]
#[allow(clippy::disallowed_methods, reason = "the race of real threads is what is tested")]
fn writers_of_one_key_race_each_other_and_a_reader() {
    let (engine, is_over) = (CachedEngine::new(Arc::new(MemoryEngine::new()), 1 << 20, 7), AtomicBool::new(false));
    std::thread::scope(|threads| {
        let write = |value| (0..5_000).for_each(|at| engine.write(batch(&vec![(1, at % 2, Some(value))])).unwrap());
        let other = threads.spawn(move || write(1));
        threads.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                let (reader, prefix) = (engine.snapshot(), engine_key(1, 0));
                assert_eq!(reader.head(&prefix).unwrap(), walked(&*reader, &prefix));
            }
        });
        write(2);
        other.join().unwrap();
        is_over.store(true, Ordering::Relaxed);
    });
}

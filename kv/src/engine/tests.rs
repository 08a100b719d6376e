//! The memory engine, buffers and overlays against a plain ordered map, also through losses of power.

use bytes::Bytes;
use kv_conformance::{Model, apply, check, collect};
use kv_fjall::{FjallEngine, FjallOptions};
use proptest::prelude::*;

use super::*;

/// On both sides of where rows begin.
fn key() -> impl Strategy<Value = Vec<u8>> {
    let rest = prop::collection::vec(prop_oneof![Just(0u8), Just(7), Just(255)], 0..3);
    (crate::keys::SYSTEM..=crate::keys::TABLE, rest).prop_map(|(first, rest)| [vec![first], rest].concat())
}

fn batch() -> impl Strategy<Value = WriteBatch> {
    let op = (key(), prop::option::weighted(0.7, prop::collection::vec(any::<u8>(), 0..4)));
    prop::collection::vec(op, 0..6).prop_map(|ops| WriteBatch {
        ops: ops.into_iter().map(|(key, value)| WriteOp { key: key.into(), value: value.map(Bytes::from) }).collect(),
    })
}

/// Writes the batches; readers taken on the way must go on seeing what they saw.
fn conforms(engine: &dyn Engine, batches: &[WriteBatch], start: &[u8], end: &[u8]) {
    let mut model = Model::new();
    let mut readers = vec![(engine.snapshot(), model.clone())];
    for batch in batches {
        let reader = engine.snapshot();
        let mut overlay = Overlay::new(&*reader);
        overlay.prefetch(start.to_vec().into(), end.to_vec().into(), 3).expect("reads");
        for op in batch.ops.iter().cloned() {
            match op.value {
                Some(value) => overlay.put(op.key, value),
                None => overlay.delete(op.key),
            }
        }
        apply(&mut model, batch);
        check(&overlay, &model, start, end);
        check(&overlay, &model, b"", b"");
        let from_overlay = overlay.into_batch();
        assert!(from_overlay.ops.windows(2).all(|pair| pair[0].key < pair[1].key));
        drop(reader);
        engine.write(batch.clone()).expect("writes");
        readers.push((engine.snapshot(), model.clone()));
        if readers.len() > 3 {
            readers.remove(1);
        }
    }
    for (reader, model) in &readers {
        check(&**reader, model, start, end);
        check(&**reader, model, b"", b"");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn memory_conforms(batches in prop::collection::vec(batch(), 0..12), start in key(), end in key()) {
        conforms(&MemoryEngine::new(), &batches, &start, &end);
    }

    #[test]
    fn a_buffer_conforms(
        batches in prop::collection::vec(batch(), 0..24),
        (start, end) in (key(), key()),
        capacity_bytes in 0usize..4_000,
    ) {
        conforms(&BufferedEngine::new(MemoryEngine::new(), capacity_bytes), &batches, &start, &end);
    }

    #[test]
    fn a_crash_behind_a_buffer_loses_a_suffix_too(
        batches in prop::collection::vec((batch(), prop::bool::weighted(0.1)), 0..24),
        capacity_bytes in 0usize..4_000,
        surviving in 0usize..12,
    ) {
        let below = MemoryEngine::new();
        let (engine, mut model) = (BufferedEngine::new(below.clone(), capacity_bytes), Model::new());
        let mut states = vec![model.clone()];
        for (batch, sync) in batches {
            apply(&mut model, &batch);
            engine.write(batch).expect("writes");
            if sync {
                engine.sync().expect("syncs");
                states.clear();
            }
            states.push(model.clone());
        }
        let found = Model::from_iter(collect(&*below.crash(surviving).snapshot(), b"", b"", false));
        prop_assert!(states.contains(&found), "prefix_survives");
    }

    #[test]
    fn a_crash_loses_a_suffix_of_what_was_not_synced(
        batches in prop::collection::vec((batch(), prop::bool::weighted(0.2)), 0..12),
        surviving in 0usize..12,
    ) {
        let engine = MemoryEngine::new();
        let _reader = engine.snapshot();
        let mut states = vec![Model::new()];
        for (batch, sync) in &batches {
            engine.write(batch.clone()).expect("writes");
            let mut next = states.last().expect("one state at least").clone();
            apply(&mut next, batch);
            states.push(next);
            if *sync {
                engine.sync().expect("syncs");
                states = vec![states.pop().expect("one state at least")];
            }
        }
        prop_assert_eq!(engine.unsynced_batches(), states.len() - 1);
        let found = engine.crash(surviving);
        check(&*found.snapshot(), &states[surviving.min(states.len() - 1)], b"", b"");
        prop_assert_eq!(found.unsynced_batches(), 0);
    }
}

#[test]
fn a_buffer_that_was_not_flushed_is_still_read_and_takes_no_more() {
    let (below, mut batch) = (MemoryEngine::new(), WriteBatch::new());
    let failure = CallOutcome::Fails { error: std::io::ErrorKind::StorageFull, survives: false };
    below.interfere(Some(std::sync::Arc::new(move |_| failure)));
    batch.put("key", "value");
    let engine = BufferedEngine::new(below, 1 << 20);
    engine.write(batch.clone()).expect("it is only buffered");
    assert!(engine.sync().is_err() && engine.write(batch).is_err());
    assert_eq!(engine.snapshot().get(b"key").expect("reads"), Some("value".into()));
}

#[test]
fn writers_through_and_past_a_buffer_see_their_own_batches_and_others_whole() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine =
        BufferedEngine::new(FjallEngine::open(directory.path(), FjallOptions::default()).expect("opens"), 4_000);
    let write = |keys: u8| {
        for round in (0..300u32).map(|round| round.to_be_bytes().to_vec()) {
            let mut batch = WriteBatch::new();
            (0..keys).for_each(|key| batch.put(vec![keys, key], round.clone()));
            engine.write(batch).expect("writes");
            let reader = engine.snapshot();
            assert_eq!(reader.get(&[keys, 0]).expect("reads"), Some(round.into()));
            for found in
                collect(&*reader, b"\x01", b"", false).chunk_by(|one, next| one.1 == next.1 && one.0[0] == next.0[0])
            {
                assert_eq!(found.len(), usize::from(found[0].0[0]), "batch_atomic");
            }
        }
    };
    std::thread::scope(|threads| [2, 3, 20].into_iter().for_each(|keys| drop(threads.spawn(move || write(keys)))));
}

#[test]
fn the_memory_engine_and_a_buffer_pass_the_conformance_suite() {
    kv_conformance::matches_a_map(&MemoryEngine::new(), 1);
    kv_conformance::matches_a_map(&BufferedEngine::new(MemoryEngine::new(), 4_000), 2);
}

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use prost::Message;

use super::*;
use crate::api::PutRun;
use crate::engine::{Engine, MemoryEngine, Overlay};
use crate::keys;
use crate::mvcc::{Unwritten, WriteMode, write};

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// Their keys have zeros to be escaped, and are prefixes of each other.
fn rows() -> impl Strategy<Value = Rows> {
    let key = prop::collection::vec(prop::sample::select(&[0, 1, 0xff][..]), 0..5);
    let key = key.prop_map(|rest| [&[keys::TABLE][..], &rest].concat());
    prop::collection::btree_map(key, prop::collection::vec(any::<u8>(), 0..3), 0..80)
}

fn entries(rows: &Rows) -> impl Iterator<Item = Entry<'_>> {
    rows.iter().map(|(key, value)| (&key[..], &value[..]))
}

fn write_each<'a>(overlay: &mut Overlay<'_>, entries: impl Iterator<Item = Entry<'a>>, at: Timestamp) -> MvccStats {
    let mut stats = MvccStats::default();
    for (key, value) in entries {
        let mode = WriteMode::Committed { commit_timestamp: at, relaxed: false, txn: None };
        write(overlay, &mut stats, key, Some(Bytes::copy_from_slice(value)), mode).unwrap();
    }
    stats
}

proptest! {
    #[test]
    fn a_replica_makes_of_runs_what_writes_would_have_made(old in rows(), new in rows(), run_rows in 1..80_usize) {
        let (engine, at) = (MemoryEngine::new(), Timestamp::new(5, 1));
        let empty = engine.snapshot();
        let mut overlay = Overlay::new(&*empty);
        write_each(&mut overlay, entries(&old), Timestamp::new(3, 0));
        engine.write(overlay.into_batch()).unwrap();

        let (reader, mut ingested, mut stats) = (engine.snapshot(), Ingested::at(at), MvccStats::default());
        let is_old = |(key, _): &Entry<'_>| old.contains_key(*key);
        for some in Vec::from_iter(entries(&new)).chunks(run_rows) {
            let run = Ingest::of(some.iter().copied()).unwrap();
            prop_assert!(ingested.may_add(&run));
            let existing = ingested.add(&*reader, &run, &mut stats).unwrap();
            prop_assert_eq!(existing, Vec::from_iter(some.iter().copied().filter(is_old)));
        }

        let mut overlay = Overlay::new(&*reader);
        prop_assert_eq!(stats, write_each(&mut overlay, entries(&new).filter(|entry| !is_old(entry)), at));
        let replicated = Ingested::decode(&ingested.encode_to_vec()[..]).unwrap();
        let (batch, (start, end)) = (replicated.to_batch(), replicated.span().unwrap_or_default());
        prop_assert!(batch.ops.iter().all(|op| start <= op.key && op.key < end));
        prop_assert_eq!(batch, overlay.into_batch());
    }
}

#[test]
fn a_run_must_lie_above_those_before_it() {
    let run = |keys: &[u8]| Ingest::of(keys.chunks(1).map(|key| (key, key))).unwrap();
    let mut ingested = Ingested::at(Timestamp::new(5, 0));
    ingested.add(&*MemoryEngine::new().snapshot(), &run(&[4, 6]), &mut MvccStats::default()).unwrap();
    assert_eq!(
        [&[5][..], &[6, 7], &[8, 7], &[7]].map(|keys| ingested.may_add(&run(keys))),
        [false, false, false, true]
    );
}

proptest! {
    #[test]
    fn a_replica_makes_of_a_run_the_intents_that_puts_would_have_left(new in rows(), padding in 0..200_usize) {
        let new: Rows = new.into_iter().map(|(key, value)| (key, value.repeat(padding))).collect();
        let Some(run) = Ingest::of(entries(&new)) else { return Ok(()) };
        let (write_timestamp, ignored) = (Timestamp::new(5, 1), vec![Default::default()]);
        let held_since = Some(Timestamp::new(4, 0));
        let txn = TxnMeta { anchor: "a".into(), write_timestamp, sequence: 9, ignored, held_since, ..TxnMeta::default() };
        let (reader, mut stats, mut expected) = (MemoryEngine::new().snapshot(), MvccStats::default(), MvccStats::default());
        let mut overlay = Overlay::new(&*reader);
        for (key, value) in &new {
            let mode = WriteMode::Intent { txn: &txn, sequence: 9 };
            write(&mut overlay, &mut expected, key, Some(value.clone().into()), mode).unwrap();
        }
        new.keys().for_each(|key| Unwritten::default().count_key(&mut stats, key));
        let replicated = Ingested::decode(&Ingested::intents(txn, run, false, &mut stats).encode_to_vec()[..]).unwrap();
        prop_assert_eq!((replicated.to_batch(), stats), (overlay.into_batch(), expected));
    }

    #[test]
    fn a_mixed_run_gives_each_intent_its_own_sequence_number(
        new in rows(),
        details in prop::collection::vec((any::<u32>(), 0..33_u32, any::<bool>()), 80),
        anchor_bytes in 1..200_usize,
    ) {
        let writes = Vec::from_iter(entries(&new).zip(details).map(|((key, value), (sequence, shift, deletes))| RunWrite {
            key,
            value: (!deletes).then_some(value),
            sequence: sequence.checked_shr(shift).unwrap_or(0),
            read_at: None,
            expects_absent: false,
            locked_at: deletes.then_some(shift),
        }));
        let Some(put) = PutRun::mixed(writes.iter().copied()) else { return Ok(()) };
        let (anchor, write_timestamp) = (vec![7; anchor_bytes].into(), Timestamp::new(5, 1));
        let txn = TxnMeta { anchor, write_timestamp, relaxed: true, gateway: 3, isolation: 1, ..TxnMeta::default() };

        let (reader, mut stats, mut expected) = (MemoryEngine::new().snapshot(), MvccStats::default(), MvccStats::default());
        let mut overlay = Overlay::new(&*reader);
        for RunWrite { key, value, sequence, .. } in writes {
            let mode = WriteMode::Intent { txn: &txn, sequence };
            write(&mut overlay, &mut expected, key, value.map(Bytes::copy_from_slice), mode).unwrap();
            Unwritten::default().count_key(&mut stats, key);
        }
        let replicated = Ingested::decode(&Ingested::intents(txn, put.run, true, &mut stats).encode_to_vec()[..]).unwrap();
        prop_assert_eq!((replicated.to_batch(), stats), (overlay.into_batch(), expected));
    }
}

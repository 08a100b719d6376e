use clock::{Random, Timestamp};

use super::*;
use crate::engine::{Engine, MemoryEngine, WriteBatch};

const VALUE_BYTES: usize = 100;

/// One tenant has most rows, behind a long prefix, among hundreds that have few.
fn skewed_keys() -> Vec<Bytes> {
    let random = Random::from_seed(1);
    let mut keys = Vec::new();
    for tenant in 0..400 {
        let prefix = [&[keys::TABLE][..], &random.next_u128().to_be_bytes(), &[0, 0xff, 0]].concat();
        let rows: u32 = if tenant == 7 { 8_000 } else { 5 };
        keys.extend((0..rows).map(|row| Bytes::from([&prefix[..], &row.to_be_bytes()].concat())));
    }
    keys.sort();
    keys
}

fn engine_with(keys: &[Bytes]) -> MemoryEngine {
    let (engine, mut batch) = (MemoryEngine::new(), WriteBatch::new());
    keys.iter().for_each(|key| batch.put(key::version(key, Timestamp::MIN), vec![0; VALUE_BYTES]));
    engine.write(batch).expect("written");
    engine
}

fn all_tables() -> Span {
    Span { start: Bytes::from_static(&[keys::TABLE]), end: Bytes::from_static(keys::MAX) }
}

/// The indexes of the keys that lie in the parts.
fn chosen(keys: &[Bytes], parts: &[Span]) -> Vec<usize> {
    let index = |bound: &Bytes| keys.partition_point(|key| key < bound);
    parts.iter().flat_map(|part| index(&part.start)..index(&part.end)).collect()
}

#[test]
fn every_key_is_chosen_equally_often_and_every_sample_has_the_expected_size() {
    let keys = skewed_keys();
    let (reader, range) = (engine_with(&keys).snapshot(), all_tables());
    let (part_bytes, parts_in_stride) = (1_000, 10);

    // These phases tile the stride with windows, so each key is in exactly one sample.
    let mut times = vec![0; keys.len()];
    for phase in (0..parts_in_stride).map(|part| 377 + part * part_bytes) {
        let sampling = Sampling { part_bytes, stride_bytes: parts_in_stride * part_bytes, phase };
        let sampled = sample(&*reader, (&range, 1_000_000), range.clone(), sampling).expect("sampled");

        assert!(sampled.parts.windows(2).all(|pair| pair[0].end < pair[1].start));
        let chosen = chosen(&keys, &sampled.parts);
        assert!((850..1_150).contains(&chosen.len()), "{} of {} keys", chosen.len(), keys.len());
        chosen.into_iter().for_each(|index| times[index] += 1);
    }
    assert!(times.iter().all(|times| *times == 1), "sample_is_uniform: a key was not chosen at exactly one phase");
}

#[test]
fn a_span_is_measured_as_its_share_of_the_range() {
    let keys = skewed_keys();
    let span = Span { start: keys[0].clone(), end: keys[keys.len() / 4].clone() };
    let sampled = sample(&*engine_with(&keys).snapshot(), (&all_tables(), 4_000), span.clone(), Sampling::default());

    let Sampled { parts, bytes, end } = sampled.expect("sampled");
    assert!(parts.is_empty() && end == span.end);
    assert!((950..1_050).contains(&bytes), "{bytes}");
}

#[test]
fn a_key_between_two_others_is_found_unless_they_are_adjacent() {
    let close = ([&[1][..], &[0xff; 12]].concat(), [&[2][..], &[0; 12]].concat());
    for (start, end) in [(&b"a"[..], &b"b"[..]), (b"", b"\x01"), (b"ab", b"ab\x00\x00"), (&close.0, &close.1)] {
        let middle = key_between(start, end).expect("there is one");
        assert!(start < &middle[..] && &middle[..] < end);
    }
    assert_eq!(key_between(b"ab", b"ab\x00"), None);
}

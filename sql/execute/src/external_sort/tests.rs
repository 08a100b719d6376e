use super::*;
use crate::temp_file::tests::MARKER;

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

/// Sorts entries with these keys, and sees that none is lost. Answers in how many ordered stretches they came out, and how many of
/// them before the end.
async fn sort(keys: impl Iterator<Item = u32>, run_bytes: usize) -> (usize, usize) {
    let mut sort = ExternalSort::new(Tasks::deterministic(tokio::runtime::Handle::current()), run_bytes, false);
    let drain = async |sort: &mut ExternalSort, out: &mut Entries| {
        while let Some(batch) = sort.next().await.unwrap() {
            out.extend(batch.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));
        }
    };
    let entry = |(place, key): (usize, u32)| (key.to_be_bytes().to_vec(), vec![place as u8; place % 50]);
    let (mut given, mut out): (Entries, _) = (keys.enumerate().map(entry).collect(), Vec::new());
    for (key, value) in &given {
        sort.push(key, value);
        if sort.is_full() {
            drain(&mut sort, &mut out).await;
        }
    }
    let early = out.len();
    sort.end();
    drain(&mut sort, &mut out).await;
    let stretches = out.chunk_by(|one, next| one.0 <= next.0).count();
    given.sort();
    out.sort();
    assert_eq!(out, given);
    (stretches, early)
}

/// Each about twice.
fn shuffled() -> impl Iterator<Item = u32> {
    (0..10_000).map(|place| place * 1_237 % 5_003)
}

#[tokio::test]
async fn all_comes_out_in_order_from_one_run_or_many() {
    assert_eq!(sort(0..0, 100).await, (0, 0));
    for run_bytes in [1 << 20, 200_000, 5_000] {
        assert_eq!(sort(shuffled(), run_bytes).await, (1, 0));
    }
}

#[tokio::test]
async fn what_comes_in_order_is_not_held_back() {
    assert_eq!(sort(0..100, 1).await, (1, 100));
    assert_eq!(sort((100..200).chain(0..50).chain(0..50), 1).await, (2, 100));
}

#[tokio::test]
async fn the_order_begins_anew_when_the_file_is_full() {
    assert_eq!(sort(shuffled(), 1_500).await.0, 3);
}

#[tokio::test]
async fn sort_runs_are_encrypted_in_every_file() {
    for is_encrypted in [false, true] {
        let mut sort = ExternalSort::new(Tasks::deterministic(tokio::runtime::Handle::current()), 50_000, is_encrypted);
        let entry = |key: u32| (key.to_be_bytes().to_vec(), MARKER.as_bytes().to_vec());

        for _file in 0..2 {
            for (key, value) in shuffled().map(entry) {
                sort.push(&key, &value);
                assert!(!sort.is_full() || sort.next().await.unwrap().is_none());
            }
            assert_eq!(sort.state.file.runs[0].file.shows_marker(), !is_encrypted);

            sort.end();
            let mut sorted = Entries::new();
            while let Some(batch) = sort.next().await.unwrap() {
                sorted.extend(batch.iter().map(|(key, value)| (key.to_vec(), value.to_vec())));
            }

            let mut expected = Entries::from_iter(shuffled().map(entry));
            expected.sort();
            assert!(sorted == expected);
        }
    }
}

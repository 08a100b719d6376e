use std::collections::BTreeMap;

use arrow::array::{ArrayRef, RecordBatch, StringArray};

use super::*;
use crate::temp_file::tests::MARKER;

fn space(is_encrypted: bool) -> SpillSpace {
    SpillSpace::for_tests(is_encrypted)
}

fn shows_marker(bytes: &PagedBytes) -> bool {
    bytes.disk.as_ref().unwrap().file.file.shows_marker()
}

#[test]
fn a_hash_file_behaves_like_a_map() {
    for is_encrypted in [false, true] {
        let random = clock::Random::from_seed(1);
        let mut file = HashFile::create(&space(is_encrypted)).unwrap();
        let mut model = BTreeMap::new();
        for step in 0..20_000 {
            let number = random.range(0, 6_000) as usize;
            let key = format!("{}{}", number.to_string().repeat(number % 20), MARKER.repeat(number % 2)).into_bytes();
            assert_eq!(file.get(&key).unwrap(), model.get(&key).copied());
            assert_eq!(file.update(&key, |_| [step, number]).unwrap(), model.insert(key, [step, number]));
        }
        assert_eq!(shows_marker(&file.entries), !is_encrypted);
    }
}

#[test]
fn spilled_rows_are_encrypted() {
    for is_encrypted in [false, true] {
        let space = space(is_encrypted);
        let mut bytes = PagedBytes::default();
        let mut rows = Vec::new();
        for number in 0..10_000 {
            let row = format!("{MARKER}{number}").into_bytes();
            let start = bytes.len();
            bytes.tail.extend_from_slice(&row);
            bytes.spill(Some(&space)).unwrap();
            rows.push((start..bytes.len(), row));
        }

        assert!(rows.into_iter().all(|(range, row)| bytes.read(range, |stored| stored == row).unwrap()));
        assert_eq!(shows_marker(&bytes), !is_encrypted);
    }
}

#[test]
fn spilled_batches_are_encrypted() {
    let batches = [1, 1_000, 10].map(|rows| {
        let column: ArrayRef = Arc::new(StringArray::from(vec![MARKER; rows]));
        RecordBatch::try_from_iter([("secret", column)]).unwrap()
    });

    for is_encrypted in [false, true] {
        let mut file = BatchFile::create(&space(is_encrypted)).unwrap();
        let spilled = batches.each_ref().map(|batch| file.write(batch).unwrap());
        assert_eq!(spilled.map(|spilled| file.read(spilled).unwrap()), batches);
        assert_eq!(file.0.file.shows_marker(), !is_encrypted);
    }
}

#[test]
fn files_share_a_quota_until_they_are_dropped() {
    for is_encrypted in [false, true] {
        let space = space(is_encrypted).part(&Pool::new(0), Some(100));
        let write = || SpillFile::create(&space).and_then(|mut file| file.append(&[0; 60]).map(|()| file));
        let first = write().unwrap();
        assert_eq!(write().err().unwrap().code, "53400");

        drop(first);
        assert!(write().is_ok());
        assert!(space.quotas.iter().all(|quota| quota.used_bytes.load(Ordering::Relaxed) == 0));
    }
}

use std::collections::BTreeMap;

use super::*;

fn space() -> SpillSpace {
    SpillSpace::new(Pool::new(0))
}

#[test]
fn a_hash_file_behaves_like_a_map() {
    let random = clock::Random::from_seed(1);
    let mut file = HashFile::create(&space()).unwrap();
    let mut model = BTreeMap::new();
    for step in 0..20_000 {
        let number = random.range(0, 6_000) as usize;
        let key = number.to_string().repeat(number % 20).into_bytes();
        assert_eq!(file.get(&key).unwrap(), model.get(&key).copied());
        assert_eq!(file.update(&key, |_| [step, number]).unwrap(), model.insert(key, [step, number]));
    }
}

#[test]
fn files_share_a_quota_until_they_are_dropped() {
    let space = space().part(&Pool::new(0), Some(100));
    let write = || SpillFile::create(&space).and_then(|mut file| file.append(&[0; 60]).map(|()| file));
    let first = write().unwrap();
    assert_eq!(write().err().unwrap().code, "53400");

    drop(first);
    assert!(write().is_ok());
    assert!(space.quotas.iter().all(|quota| quota.used_bytes.load(Ordering::Relaxed) == 0));
}

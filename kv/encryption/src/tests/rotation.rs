//! Rotation, interrupted at every operation.

use super::*;
use crate::{Access, EncryptionError, HEADER_BYTES, Marker, rotate};

const ENTRIES: u64 = 12;

#[tokio::test]
async fn rotation_resumes_after_power_loss_at_every_operation() {
    let whole = Store::new(0, 3).await;
    let before = whole.disks.each_ref().map(SimDir::operations);
    whole.rotate(1, 2).unwrap();

    for (failing, before) in before.into_iter().enumerate() {
        for operations in 0..whole.disks[failing].operations() - before {
            for seed in 0..4 {
                let mut store = Store::new(operations * 4 + seed, 3).await;
                lose_power_after(&store.disks[failing], operations);
                store.rotate(1, 2).unwrap_err();
                store.restart(if seed % 2 == 0 { SimDir::crash } else { SimDir::kill });
                store.verify_if_ready();

                // The second attempt is interrupted too, and the third may go back to the first key.
                lose_power_after(&store.disks[(failing + 1) % 3], seed);
                let _ = store.rotate(1, 2);
                store.restart(SimDir::crash);
                store.verify_if_ready();

                let (from, to) = if seed == 3 { (2, 1) } else { (1, 2) };
                store.rotate(from, to).unwrap();
                store.restart(SimDir::crash);
                store.verify(to, from);
            }
        }
    }
}

#[tokio::test]
async fn rotation_resumes_after_a_failed_sync() {
    for seed in 0..18 {
        let mut store = Store::new(seed, 1).await;
        store.disks[seed as usize % 3].set_faults(SimFaults { sync_error: 1.0, ..SimFaults::default() });
        store.rotate(1, 2).unwrap_err();

        store.restart(SimDir::kill);
        store.rotate(1, 2).unwrap();
        store.restart(SimDir::crash);
        store.verify(2, 1);
    }
}

#[tokio::test]
async fn many_files_rotate_repeatedly_and_the_log_gets_new_file_keys() {
    let store = Store::new(0, 200).await;
    let log_keys = |number: u8| {
        let files = contents(&store.disks[2]).into_values();
        Vec::from_iter(files.filter_map(|bytes| Some(*key(number).open_header(&bytes).ok()?.as_bytes())))
    };

    for from in 1..4 {
        let old_keys = log_keys(from);
        store.rotate(from, from + 1).unwrap();
        assert!(!old_keys.is_empty() && log_keys(from + 1).iter().all(|new| !old_keys.contains(new)));
        store.verify(from + 1, from);
    }
}

#[tokio::test]
async fn a_wrong_key_or_a_damaged_header_stops_rotation_before_any_write() {
    let store = Store::new(0, 3).await;
    let before = store.disks.each_ref().map(SimDir::operations);
    assert!(matches!(store.rotate(3, 2), Err(EncryptionError::WrongKey { .. })));

    store.disks[1].corrupt("2.sst", 40, 1).unwrap();
    assert_eq!(store.rotate(1, 2).unwrap_err().to_string(), "cannot read the key of 2.sst");
    assert_eq!(store.disks.each_ref().map(SimDir::operations), before);
}

#[tokio::test]
async fn the_log_ignores_an_unfinished_copy() {
    let store = Store::new(0, 0).await;
    put(&store.disks[2], "0000000000000001.wal.rotating", &[7; 9000]);
    log::verify(&log::open(encrypted(&store.disks[2], &key(1))).unwrap(), ENTRIES);

    store.rotate(1, 2).unwrap();
    store.verify(2, 1);
}

struct Store {
    /// The data directory, the engine's and the log's.
    disks: [SimDir; 3],
    /// The key of each engine file.
    file_keys: BTreeMap<String, [u8; 32]>,
}

impl Store {
    /// A store under key 1, with the remains of interrupted creations.
    async fn new(seed: u64, engine_files: usize) -> Store {
        let [data, engine, log] = [0, 1, 2].map(|number| disk(seed * 3 + number));
        Marker::create(&data, &key(1)).unwrap();

        let mut file_keys = BTreeMap::new();
        for number in 0..engine_files {
            let (name, (file_key, header)) = (format!("{number}.sst"), key(1).new_header());
            put(&engine, &name, &[&header[..], name.as_bytes()].concat());
            file_keys.insert(name, *file_key.as_bytes());
        }

        log::append(encrypted(&log, &key(1)), 0, ENTRIES).await;
        for dir in [&engine, &log] {
            put(dir, "a0.wal", &[]);
            put(dir, "a1.wal", &key(1).new_header().1[..50]);
            put(dir, "a2.wal", &key(1).new_header().1[..100]);
        }
        Store { disks: [data, engine, log], file_keys }
    }

    fn rotate(&self, from: u8, to: u8) -> Result<(), EncryptionError> {
        let [data, engine, log] = &self.disks;
        rotate(data, engine, &(Arc::new(log.clone()) as Arc<dyn Dir>), &key(from), &key(to))
    }

    fn restart(&mut self, how: fn(&SimDir) -> SimDir) {
        self.disks = self.disks.each_ref().map(how);
    }

    fn check(&self, number: u8) -> Result<Access, EncryptionError> {
        Marker::read(&self.disks[0]).unwrap().unwrap().check(Some(&key(number)), None)
    }

    /// If the marker accepts one key alone, that key opens everything.
    fn verify_if_ready(&self) {
        for (number, other) in [(1, 2), (2, 1)] {
            if self.check(number).is_ok() {
                self.verify(number, other);
            }
        }
    }

    fn verify(&self, number: u8, retired: u8) {
        assert_eq!(self.check(number).unwrap(), Access::Ready);
        assert!(self.check(retired).is_err());

        let (engine, log) = (contents(&self.disks[1]), contents(&self.disks[2]));
        for (name, file_key) in &self.file_keys {
            assert_eq!(key(number).open_header(&engine[name]).unwrap().as_bytes(), file_key);
            assert_eq!(&engine[name][HEADER_BYTES..], name.as_bytes());
            assert!(engine[name][..512].chunks(256).any(|slot| slot == [0; 256]), "the old slot is erased");
        }

        assert!(engine.values().chain(log.values()).all(|bytes| key(retired).open_header(bytes).is_err()));
        assert!(log.keys().all(|name| name.ends_with(".wal")));
        log::verify(&log::open(encrypted(&self.disks[2].copy(), &key(number))).unwrap(), ENTRIES);
    }
}

//! The real Raft log over an encrypted directory.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use clock::Tasks;
use parking_lot::Mutex;
use raft_groups::{GroupId, LogEntry, LogPosition, Wal, WalError, WalOptions};

use super::*;
use crate::encrypted_dir::unit::{SALT_BYTES, STORED_UNIT_BYTES};
use crate::{HEADER_BYTES, copy_files};

const SECRET: &[u8] = b"a secret value. ";
/// Entries that are not purged.
const RETAINED: u64 = 4;

#[tokio::test]
async fn acknowledged_entries_survive_power_loss_at_every_operation() {
    let whole = disk(0);
    assert_eq!(append(encrypted(&whole, &key(1)), 0, 24).await, 24);
    assert!(whole.list().unwrap().len() < 5, "segments are recycled");

    for operations in 0..whole.operations() {
        for seed in 0..4 {
            let mut disk = disk(operations * 4 + seed);
            lose_power_after(&disk, operations);
            let mut acknowledged = append(encrypted(&disk, &key(1)), 0, 24).await;
            disk = if seed == 0 { disk.kill() } else { disk.crash() };

            // Power fails again during recovery, and soon after it.
            for operations in [0, 1, 2 + seed, 6 + seed] {
                lose_power_after(&disk, operations);
                acknowledged = append(encrypted(&disk, &key(1)), acknowledged, 3).await;
                disk = disk.crash();
            }

            verify(&open(encrypted(&disk, &key(1))).unwrap(), acknowledged);
        }
    }
}

#[tokio::test]
async fn acknowledged_entries_survive_failed_writes_and_syncs() {
    for seed in 0..30 {
        let mut disk = disk(seed);
        let mut acknowledged = 0;
        for round in 0..6 {
            disk.set_faults(SimFaults { write_error: 0.04, sync_error: 0.04, ..SimFaults::default() });
            acknowledged = append(encrypted(&disk, &key(1)), acknowledged, 10).await;
            disk = if round % 2 == 0 { disk.kill() } else { disk.crash() };
        }
        verify(&open(encrypted(&disk, &key(1))).unwrap(), acknowledged);
    }
}

#[tokio::test]
async fn a_wrong_key_is_an_error_and_changes_no_byte() {
    let disk = disk(0);
    append(encrypted(&disk, &key(1)), 0, 10).await;
    let before = disk.operations();

    let Err(WalError::Io { source, .. }) = open(encrypted(&disk, &key(2))) else { panic!("the log opened") };
    assert!(source.to_string().contains(&key(1).id().to_string()));
    assert_eq!(disk.operations(), before);
}

#[tokio::test]
async fn damage_is_an_error_unless_it_could_be_a_torn_tail() {
    let disk = disk(0);
    append(encrypted(&disk, &key(1)), 0, 3).await;
    let (_, end) = open(encrypted(&disk, &key(1))).unwrap().synced_end();
    let [name] = &disk.list().unwrap()[..] else { panic!("three entries fit one segment") };
    let damaged_at = |offset: usize| {
        let copy = disk.copy();
        copy.corrupt(name, offset as u64, 1).unwrap();
        open(encrypted(&copy, &key(1)))
    };
    let unit = |offset: u64| HEADER_BYTES + offset as usize / 512 * STORED_UNIT_BYTES;

    assert!(matches!(damaged_at(40), Err(WalError::Io { .. })), "the wrapped key");
    assert!(matches!(damaged_at(unit(0)), Err(WalError::Corrupt { .. })), "the segment's header");
    assert!(matches!(damaged_at(unit(4096)), Err(WalError::Corrupt { .. })), "the first batch");
    assert_eq!(verify(&damaged_at(unit(end - 1)).unwrap(), 2), 2, "the last batch");
}

#[tokio::test]
async fn conversion_keeps_the_log_position() {
    let (plain, converted) = (disk(0), disk(1));
    append(Arc::new(plain.clone()), 0, 20).await;
    copy_files(&plain, &*encrypted(&converted, &key(1))).unwrap();

    let wal = open(encrypted(&converted, &key(1))).unwrap();
    verify(&wal, 20);
    assert_eq!(wal.synced_end(), open(Arc::new(plain)).unwrap().synced_end());
}

#[tokio::test]
async fn no_plaintext_on_disk() {
    let has = |bytes: &[u8], part: &[u8]| bytes.windows(part.len()).any(|window| window == part);
    let plain = disk(0);
    append(Arc::new(plain.clone()), 0, 3).await;
    assert!(contents(&plain).values().any(|bytes| has(bytes, SECRET)));

    let writes = history().await;
    let mut secrets = vec![SECRET.to_vec(), vec![1; 32]];
    secrets.extend(writes.iter().filter_map(|(_, bytes)| Some(key(1).open_header(bytes).ok()?.as_bytes().to_vec())));
    assert!(secrets.len() > 2);
    assert!(!writes.iter().any(|(_, bytes)| secrets.iter().any(|secret| has(bytes, secret))));
}

#[tokio::test]
async fn nonce_once() {
    let writes = history().await;

    // The salt determines the key, and the offset the nonce.
    let mut sealed = BTreeMap::new();
    for (offset, bytes) in writes.iter().filter(|(offset, _)| *offset >= HEADER_BYTES as u64) {
        for (offset, unit) in (*offset..).step_by(STORED_UNIT_BYTES).zip(bytes.chunks(STORED_UNIT_BYTES)) {
            let first = *sealed.entry((&unit[..SALT_BYTES], offset)).or_insert(unit);
            assert!(first == unit, "nonce_once: two ciphertexts at byte {offset} share a key");
        }
    }

    let offsets: BTreeSet<u64> = sealed.keys().map(|(_, offset)| *offset).collect();
    assert!(sealed.len() > 5 * offsets.len(), "offsets are reused");
}

pub(super) fn open(dir: Arc<dyn Dir>) -> Result<Wal, WalError> {
    let options = WalOptions { segment_bytes: 10 << 10, max_segments: 8, cache_bytes: 0 };
    Wal::open(dir, options, Tasks::deterministic(tokio::runtime::Handle::current()))
}

/// Opens and verifies the log, then appends `count` entries or until the disk fails. Returns how many entries, purged
/// ones included, must survive.
pub(super) async fn append(dir: Arc<dyn Dir>, mut acknowledged: u64, count: u64) -> u64 {
    let wal = match open(dir) {
        Ok(wal) => wal,
        Err(WalError::Io { source, .. }) if source.raw_os_error().is_some() => return acknowledged,
        Err(error) => panic!("{error:?}"),
    };
    acknowledged = verify(&wal, acknowledged);

    let group = wal.group(GroupId(1));
    for index in acknowledged..acknowledged + count {
        let (answer, answered) = tokio::sync::oneshot::channel();
        group.append(vec![entry(index)], Box::new(move |outcome| drop(answer.send(outcome))));
        if index >= RETAINED {
            group.purge(entry(index - RETAINED).position);
        }
        match answered.await.unwrap() {
            Ok(()) => acknowledged = index + 1,
            Err(WalError::Io { .. } | WalError::Halted) => break,
            Err(error) => panic!("{error:?}"),
        }
    }

    wal.close().await;
    acknowledged
}

/// Checks every entry, and returns the next index.
pub(super) fn verify(wal: &Wal, acknowledged: u64) -> u64 {
    let group = wal.group(GroupId(1));
    let after = |position: Option<LogPosition>| position.map_or(0, |position| position.index + 1);
    let (first, next) = (after(group.state().purged), after(group.state().last));
    assert!(next >= acknowledged, "{acknowledged} entries were acknowledged, and {next} survive");

    assert!(group.read(first..next).unwrap() == Vec::from_iter((first..next).map(entry)));
    next
}

fn entry(index: u64) -> LogEntry {
    let payload = Bytes::from(SECRET.repeat(1 + index as usize * 37 % 90));
    LogEntry { position: LogPosition::new(1, 1, index), payload }
}

type Writes = Vec<(u64, Vec<u8>)>;

/// Every write of a log that recycles its segments and restarts after power losses.
async fn history() -> Writes {
    let writes = Arc::new(Mutex::new(Vec::new()));
    let mut disk = disk(0);
    let mut acknowledged = 0;

    for operations in [90, 0, 7, 12, 90] {
        lose_power_after(&disk, operations);
        let recorded = Arc::new(Recorded { inner: disk.clone(), writes: writes.clone() });
        acknowledged = append(EncryptedDir::wrap(recorded, key(1)), acknowledged, 50).await;
        disk = disk.crash();
    }
    std::mem::take(&mut writes.lock())
}

/// A directory or file that records its writes.
struct Recorded<T> {
    inner: T,
    writes: Arc<Mutex<Writes>>,
}

impl Dir for Recorded<SimDir> {
    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Recorded { inner: self.inner.open(name)?, writes: self.writes.clone() }))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        self.inner.create(name)?;
        self.open(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn sync(&self) -> io::Result<()> {
        self.inner.sync()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.inner.free_bytes()
    }

    fn capacity_bytes(&self) -> io::Result<u64> {
        self.inner.capacity_bytes()
    }
}

impl File for Recorded<Arc<dyn File>> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.inner.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.writes.lock().push((offset, bytes.to_vec()));
        self.inner.write_at(offset, bytes)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.inner.allocate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.inner.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.inner.sync_all()
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }
}

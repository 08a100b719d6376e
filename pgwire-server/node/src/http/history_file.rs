//! Keeps the console's charts and events across restarts, in `<data>/console/history`.
//!
//! ```text
//!   record: length u32 │ CRC-32C u32 │ what the monitor has saved │ zeros to the end of a sector        little-endian
//! ```
//!
//! The first record has all that is known, and each further one a sample. Those are not synced, and reading ends at the first damaged
//! one. A file that cannot be read is replaced.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clock::Tasks;
use kv::node::Admin;
use kv::version::Feature;
use kv_encryption::{EncryptedDir, StoreKey};
use meridian_console::{Monitor, REPORT_INTERVAL};
use raft_groups::disk::{Dir, File, OsDir, SECTOR_BYTES};

const SAVED_HISTORY: Feature = Feature::v6("saving the console's history");

/// Its directory in the data directory.
const DIRECTORY: &str = "console";
const NAME: &str = "history";
const NEW_NAME: &str = "history.new";

/// The file is written anew after an hour's records.
const RECORDS_MAX: usize = 720;
const HEADER_BYTES: usize = 8;

/// Restores the history, and then saves each sample. It runs apart from the sampling, which a stalled disk must not stop.
pub(crate) async fn keep(
    monitor: Arc<Monitor>,
    admin: Arc<dyn Admin>,
    data: PathBuf,
    key: Option<StoreKey>,
    tasks: Tasks,
) {
    while admin.cluster_version() < SAVED_HISTORY.since {
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
    let open_dir = move || -> io::Result<Arc<dyn Dir>> {
        let dir: Arc<dyn Dir> = Arc::new(OsDir::open(data.join(DIRECTORY))?);
        Ok(key.iter().fold(dir, |dir, key| EncryptedDir::wrap(dir, key.clone())))
    };

    let open = open_dir.clone();
    for record in tasks.blocking(move || read(&*open()?)).await.unwrap_or_default() {
        if let Err(error) = monitor.restore(&record) {
            tracing::warn!(%error, "a part of the console's history was not restored");
        }
    }

    let (mut writer, mut saved_seconds, mut is_failing) = (None::<Writer>, 0, false);
    loop {
        let previous = writer.take().filter(|writer| writer.records < RECORDS_MAX);
        let (through_seconds, record) = monitor.save(if previous.is_some() { saved_seconds } else { 0 }).await;
        saved_seconds = through_seconds;

        let open = open_dir.clone();
        let write = move || match previous {
            Some(writer) => writer.append(&record),
            None => Writer::replace(&*open()?, &record),
        };
        match tasks.blocking(write).await {
            Ok(next) => writer = Some(next),
            Err(error) if !is_failing => tracing::warn!(%error, "the console's history is not being saved"),
            Err(_) => {}
        }
        is_failing = writer.is_none();
    }
}

/// Deletes the history of a data directory, whose encryption is about to change.
#[allow(clippy::disallowed_methods, reason = "a real data directory, which no node is using")]
pub(crate) fn discard(data: &Path) -> io::Result<()> {
    if data.join(DIRECTORY).try_exists()? { std::fs::remove_dir_all(data.join(DIRECTORY)) } else { Ok(()) }
}

fn read(dir: &dyn Dir) -> io::Result<Vec<Vec<u8>>> {
    let file = dir.open(NAME)?;
    let mut bytes = vec![0; file.len()? as usize];
    file.read_at(0, &mut bytes)?;

    let mut rest = &bytes[..];
    let next = || {
        let (header, body) = rest.split_at_checked(HEADER_BYTES)?;
        let record = body.get(..u32::from_le_bytes(*header.first_chunk()?) as usize)?;
        rest = rest.get(stored_bytes(record)..)?;
        (!record.is_empty() && header == header_of(record)).then(|| record.to_vec())
    };
    Ok(std::iter::from_fn(next).collect())
}

/// Records share no sector, so a torn write cannot damage an earlier one.
fn stored_bytes(record: &[u8]) -> usize {
    (HEADER_BYTES + record.len()).next_multiple_of(SECTOR_BYTES)
}

fn header_of(record: &[u8]) -> Vec<u8> {
    [record.len() as u32, crc32c::crc32c(record)].map(u32::to_le_bytes).concat()
}

struct Writer {
    file: Arc<dyn File>,
    end: u64,
    records: usize,
}

impl Writer {
    fn replace(dir: &dyn Dir, record: &[u8]) -> io::Result<Writer> {
        if dir.list()?.iter().any(|name| name == NEW_NAME) {
            dir.remove(NEW_NAME)?;
        }
        let writer = Writer { file: dir.create(NEW_NAME)?, end: 0, records: 0 }.append(record)?;
        writer.file.sync_all()?;
        dir.rename(NEW_NAME, NAME)?;
        dir.sync().map(|()| writer)
    }

    fn append(self, record: &[u8]) -> io::Result<Writer> {
        let mut framed = [&header_of(record), record].concat();
        framed.resize(stored_bytes(record), 0);
        self.file.write_at(self.end, &framed)?;
        Ok(Writer { end: self.end + framed.len() as u64, records: self.records + 1, ..self })
    }
}

#[cfg(test)]
mod tests {
    use raft_groups::disk::SimDir;

    use super::*;

    #[test]
    fn records_are_read_up_to_the_first_damaged_one() {
        for key in [None, Some(StoreKey::generate())] {
            let disk = Arc::new(SimDir::new(clock::Random::from_seed(1)));
            let plain: Arc<dyn Dir> = disk.clone();
            let dir = key.into_iter().fold(plain, EncryptedDir::wrap);
            let records = [vec![1; 700], vec![2; 30], vec![3; 2_000]];

            Writer::replace(&*dir, b"replaced").unwrap();
            Writer::replace(&*dir, &records[0]).unwrap().append(&records[1]).unwrap().append(&records[2]).unwrap();
            assert_eq!(read(&*dir).unwrap(), records);

            disk.corrupt(NAME, disk.open(NAME).unwrap().len().unwrap() - 100, 1).unwrap();
            assert_eq!(read(&*dir).unwrap(), records[..2]);
        }
    }

    #[test]
    fn the_framing_is_stable() {
        assert_eq!(header_of(b"123456789"), [9, 0, 0, 0, 0x83, 0x92, 0x06, 0xe3]);
    }
}

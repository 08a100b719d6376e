//! Repair of files whose header a crash has torn.
//!
//! RocksDB tolerates the empty files that a crash leaves, but fails on a WAL whose header it cannot read.

#![allow(clippy::disallowed_methods, reason = "RocksDB uses the real file system, and never runs in the simulator")]

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use kv_encryption::{HEADER_BYTES, HeaderError, StoreKey};

use super::cipher::FileCipher;

/// Before RocksDB opens `directory`: empties the files whose creation was interrupted before their header was durable.
/// By `key_before_data`, they are no longer than a header and hold no data.
///
/// REQUIRES: no process has the database open.
///
/// # Errors
///
/// [`io::ErrorKind::InvalidData`], with no file changed, if the database is not encrypted under `key`.
pub(crate) fn repair_unfinished_files(directory: &Path, key: &StoreKey) -> io::Result<()> {
    // In a database without encryption, intact files look torn. CURRENT gets its name only once it is durable, so its
    // header is never torn. Without it, RocksDB starts afresh and reads no file.
    let current = directory.join("CURRENT");
    if !current.try_exists()? {
        return Ok(());
    }
    FileCipher::open(key, &read_header(&current)?).map_err(|cause| {
        io::Error::new(io::ErrorKind::InvalidData, format!("cannot decrypt {}: {cause}", current.display()))
    })?;

    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !entry.file_name().to_str().is_some_and(is_numbered_file) {
            continue;
        }

        let path = entry.path();
        let has_no_data = (1..=HEADER_BYTES as u64).contains(&entry.metadata()?.len());
        if has_no_data && matches!(FileCipher::open(key, &read_header(&path)?), Err(HeaderError::Damaged)) {
            tracing::info!(path = %path.display(), "emptying a file whose creation was interrupted");
            File::options().write(true).truncate(true).open(&path)?.sync_all()?;
        }
    }
    Ok(())
}

/// Whether RocksDB creates a file under this name. It gives its other names only to complete files.
fn is_numbered_file(name: &str) -> bool {
    let number = match name.split_once('.') {
        Some((stem, "dbtmp")) => stem.strip_prefix("OPTIONS-").or(Some(stem)),
        Some((stem, "log" | "sst" | "blob")) => Some(stem),
        Some(_) => None,
        None => name.strip_prefix("MANIFEST-"),
    };
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}

/// Returns fewer bytes than a header if the file has no more.
fn read_header(path: &Path) -> io::Result<Vec<u8>> {
    let mut header = Vec::with_capacity(HEADER_BYTES);
    File::open(path)?.take(HEADER_BYTES as u64).read_to_end(&mut header)?;
    Ok(header)
}

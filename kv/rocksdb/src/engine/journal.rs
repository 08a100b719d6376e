//! Cuts RocksDB's journal at its first damaged record, before RocksDB recovers it.
//!
//! A power loss can leave zeros in place of some pages, and keep later ones. RocksDB mishandles both forms of such a hole:
//!
//! - It takes a record header of zeros for padding, and goes on with the next block. If a record begins there, later batches survive
//!   without earlier ones (`prefix_survives`).
//! - In an encrypted file, zeros decrypt to noise. Its reader loops for ever on a header that happens to have a recyclable type.
//!
//! If the cut takes synced writes, the [sync count](super::sync_count) refuses the store, and the cut is undone. The manifest has
//! the same format, and gets the same repair for an unsynced end that is all zeros.
#![allow(clippy::disallowed_methods, reason = "RocksDB's own files, which are behind the engine's interface")]

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use kv_encryption::{HEADER_BYTES, StoreKey};

use crate::encryption::FileCipher;

pub(super) const EXTENSION: &str = "log";

/// No record crosses the end of a block. Fewer bytes than a header at that end are padding.
pub(super) const BLOCK_BYTES: usize = 32 << 10;

/// A checksum of four bytes, a length of two, and a type.
const RECORD_HEADER_BYTES: usize = 7;

/// RocksDB stores a CRC-32C rotated, and with this added.
const CHECKSUM_MASK: u32 = 0xa282_ead8;

/// The ends that were cut off a store's files. Unless the cuts are kept, dropping this puts them back.
#[derive(Default)]
pub(super) struct Cuts {
    tails: Vec<Tail>,
}

/// The bytes of a file from its first damaged record on.
struct Tail {
    path: PathBuf,
    offset: u64,
    bytes: Vec<u8>,
}

impl Cuts {
    /// Cuts a journal after its last intact record.
    pub fn repair_journal(&mut self, path: &Path, key: Option<&StoreKey>) -> io::Result<()> {
        Tail::of(path, key)?.map_or(Ok(()), |tail| self.cut(tail))
    }

    /// Cuts a manifest whose last write never reached the disk. Other damage is left for RocksDB to report.
    pub fn repair_manifest(&mut self, path: &Path, key: Option<&StoreKey>) -> io::Result<()> {
        let unwritten = Tail::of(path, key)?.filter(|tail| tail.bytes.iter().all(|byte| *byte == 0));
        unwritten.map_or(Ok(()), |tail| self.cut(tail))
    }

    pub fn is_empty(&self) -> bool {
        self.tails.is_empty()
    }

    /// Makes the cuts final. REQUIRES: RocksDB has not opened the files for writing yet.
    pub fn keep(mut self) {
        self.tails.clear();
    }

    fn cut(&mut self, tail: Tail) -> io::Result<()> {
        let file = File::options().write(true).open(&tail.path)?;
        file.set_len(tail.offset)?;
        self.tails.push(tail);
        file.sync_all()
    }
}

impl Drop for Cuts {
    fn drop(&mut self) {
        for tail in &self.tails {
            if let Err(error) = tail.restore() {
                tracing::error!(path = %tail.path.display(), %error, "failed to restore the damaged end of a file");
            }
        }
    }
}

impl Tail {
    /// `None` if the file is intact.
    fn of(path: &Path, key: Option<&StoreKey>) -> io::Result<Option<Tail>> {
        let mut file = File::open(path)?;
        let Some(offset) = find_damage(&file, key)? else { return Ok(None) };

        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(offset))?;
        file.read_to_end(&mut bytes)?;
        Ok(Some(Tail { path: path.to_owned(), offset, bytes }))
    }

    fn restore(&self) -> io::Result<()> {
        let file = File::options().write(true).open(&self.path)?;
        file.write_all_at(&self.bytes, self.offset)?;
        file.sync_all()
    }
}

/// The offset of the first record that is incomplete or fails its checksum.
fn find_damage(file: &File, key: Option<&StoreKey>) -> io::Result<Option<u64>> {
    let read = |bytes: usize| {
        let mut buffer = Vec::with_capacity(bytes);
        file.take(bytes as u64).read_to_end(&mut buffer).map(|_| buffer)
    };

    // RocksDB itself accepts an empty file, and reports a bad header.
    let cipher = match key {
        Some(key) => match FileCipher::open(key, &read(HEADER_BYTES)?) {
            Ok(cipher) => Some(cipher),
            Err(_) => return Ok(None),
        },
        None => None,
    };

    let mut offset = if cipher.is_some() { HEADER_BYTES as u64 } else { 0 };
    loop {
        let mut block = read(BLOCK_BYTES)?;
        if let Some(cipher) = &cipher {
            cipher.decrypt(offset, &mut block);
        }

        let intact = intact_bytes(&block);
        if block.len() < BLOCK_BYTES || BLOCK_BYTES - intact >= RECORD_HEADER_BYTES {
            return Ok((intact < block.len()).then_some(offset + intact as u64));
        }
        offset += BLOCK_BYTES as u64;
    }
}

/// The length of the intact records at the start of a block.
fn intact_bytes(block: &[u8]) -> usize {
    let mut at = 0;
    while let Some(&[a, b, c, d, low, high, _]) = block.get(at..at + RECORD_HEADER_BYTES) {
        let end = at + RECORD_HEADER_BYTES + usize::from(u16::from_le_bytes([low, high]));
        // The checksum covers the type and the payload.
        let checksum = block.get(at + RECORD_HEADER_BYTES - 1..end).map(crc32c::crc32c);
        if checksum.map(|crc| crc.rotate_right(15).wrapping_add(CHECKSUM_MASK))
            != Some(u32::from_le_bytes([a, b, c, d]))
        {
            break;
        }
        at = end;
    }
    at
}

//! The temporary file behind every spill, sort run and cached column, optionally encrypted.
//!
//! ```text
//!   spill, DataFusion's spills, external_sort, column_cache ─▶ TempFile ─┬────────────▶ disk
//!                                                                        └─ encryption ─▶ disk
//! ```
//!
//! Invariants:
//! - `no_plaintext_on_disk`: this crate writes to disk only through [`TempFile`], and an encrypted one writes only ciphertext.
//!
//! A file is never synced, and is deleted when dropped. All calls block. Knows nothing of quotas.

mod encryption;
#[cfg(test)]
pub(crate) mod tests;

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use parking_lot::RwLock;
use tempfile::TempPath;

use encryption::{EncryptedPages, PAGE_BYTES};

/// Bytes that are read and written by offset.
#[derive(Debug)]
pub(crate) struct TempFile {
    handle: Handle,
    /// Locked during I/O, so that no reader sees a page that is being rewritten.
    encrypted: Option<Box<RwLock<EncryptedPages>>>,
}

#[derive(Debug)]
enum Handle {
    Open(File),
    Closed(TempPath),
}

impl TempFile {
    /// A file without a name, so that no crash leaves it behind.
    pub fn unnamed(directory: &Path, is_encrypted: bool) -> io::Result<Self> {
        TempFile::new(Handle::Open(tempfile::tempfile_in(directory)?), is_encrypted)
    }

    /// A file that holds a descriptor only during a read or write. A crash leaves it behind, but not its key.
    pub fn named(directory: &Path, is_encrypted: bool) -> io::Result<Self> {
        let path = tempfile::Builder::new().prefix("meridian-spill-").tempfile_in(directory)?.into_temp_path();
        TempFile::new(Handle::Closed(path), is_encrypted)
    }

    /// Fills `bytes`. REQUIRES: all of them have been written.
    ///
    /// Fails with `InvalidData` if the file is encrypted and has changed on disk.
    pub fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.with_file(|file| match &self.encrypted {
            None => file.read_exact_at(bytes, offset),
            Some(pages) => pages.read().read(file, bytes, offset),
        })
    }

    /// Writes all of `bytes`. A failure can lose the other bytes up to the nearest [aligned](TempFile::align) offsets.
    pub fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.with_file(|file| match &self.encrypted {
            None => file.write_all_at(bytes, offset),
            Some(pages) => pages.write().write(file, bytes, offset),
        })
    }

    /// The first offset from this one on at which a write touches no earlier byte.
    pub fn align(&self, offset: u64) -> u64 {
        if self.encrypted.is_some() { offset.next_multiple_of(PAGE_BYTES as u64) } else { offset }
    }

    /// Gives up the contents of a range, so that a write to a part of it neither reads nor depends on the rest.
    pub fn discard(&self, range: Range<u64>) {
        if let Some(pages) = &self.encrypted {
            pages.write().discard(range);
        }
    }

    /// The free space on its disk.
    pub fn free_disk_bytes(&self) -> io::Result<u64> {
        let disk = self.with_file(|file| Ok(rustix::fs::fstatvfs(file)?))?;
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    fn new(handle: Handle, is_encrypted: bool) -> io::Result<Self> {
        let pages = is_encrypted.then(EncryptedPages::new).transpose()?;
        Ok(TempFile { handle, encrypted: pages.map(|pages| Box::new(RwLock::new(pages))) })
    }

    #[allow(clippy::disallowed_methods, reason = "temporary files bypass the simulated disk")]
    fn with_file<T>(&self, access: impl FnOnce(&File) -> io::Result<T>) -> io::Result<T> {
        match &self.handle {
            Handle::Open(file) => access(file),
            Handle::Closed(path) => access(&OpenOptions::new().read(true).write(true).open(path)?),
        }
    }
}

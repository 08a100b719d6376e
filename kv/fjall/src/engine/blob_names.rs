//! Makes the names of blob files durable before lsm-tree uses them.
//!
//! lsm-tree syncs a new blob file and then the manifest that refers to it, but not the file's directory, and a flush has
//! no hook in between. It numbers the files consecutively and reuses one that exists. So the next files are created here,
//! empty, and their directory is synced. Every release deletes the unused ones when it opens the store.
#![allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's interface")]

use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use fjall::Keyspace;
use parking_lot::Mutex;

use super::journal::numbered_entries;

/// Unused files after a refill, at least. Each flush or ingestion takes one, and one more for each 64 MiB of large values.
const SPARE_FILES: u64 = 16;

/// The reserved blob file names of one tree.
pub(super) struct BlobNames {
    directory: PathBuf,
    /// The number after the last reserved one.
    end: Mutex<u64>,
}

impl BlobNames {
    /// Reserves the first names for a tree that separates values.
    pub fn reserve(tree: &Keyspace) -> io::Result<Self> {
        let directory = tree.path().join("blobs");
        let first = numbered_entries(&directory, "")?.last().map_or(0, |last| last + 1);
        let end = first + 2 * SPARE_FILES;
        let names = BlobNames { directory, end: Mutex::new(end) };
        names.create(first..end)?;
        Ok(names)
    }

    /// Reserves more names if few are left.
    pub fn refill(&self) -> io::Result<()> {
        let mut end = self.end.lock();
        // lsm-tree has either filled or deleted a file that it has used.
        let is_unused =
            |number: u64| self.directory.join(number.to_string()).metadata().is_ok_and(|file| file.len() == 0);
        while !(*end - SPARE_FILES..*end).all(is_unused) {
            self.create(*end..*end + SPARE_FILES)?;
            *end += SPARE_FILES;
        }
        Ok(())
    }

    fn create(&self, numbers: Range<u64>) -> io::Result<()> {
        for number in numbers {
            File::options().write(true).create(true).truncate(false).open(self.directory.join(number.to_string()))?;
        }
        File::open(&self.directory)?.sync_all()
    }
}

//! DataFusion's spill files, open only during a single read or write.
//!
//! A large sort in little memory makes thousands of files. DataFusion's own implementation holds a descriptor for each,
//! which would leave none for the storage engine.

#![allow(clippy::disallowed_methods, reason = "temporary query files bypass the simulated disk")]

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::disk_manager::{DiskManager, DiskManagerBuilder};
use datafusion::execution::{SpillFile, SpillWriter, TempFileFactory};
use futures::stream::BoxStream;
use tempfile::TempPath;

/// Large enough that reopening the file costs little beside the transfer.
const CHUNK_BYTES: usize = 128 << 10;

/// A disk manager whose writes fail with [`io::ErrorKind::FileTooLarge`] once its files together exceed the limit.
pub(super) fn disk_manager(limit_bytes: u64) -> DiskManagerBuilder {
    DiskManager::builder().with_temp_file_factory(Arc::new(Quota { limit_bytes, used_bytes: Arc::default() }))
}

/// The disk space that a set of files shares.
#[derive(Clone)]
struct Quota {
    limit_bytes: u64,
    used_bytes: Arc<AtomicU64>,
}

/// A file that is deleted when dropped.
struct TempFile {
    path: TempPath,
    bytes: AtomicU64,
    quota: Quota,
}

#[derive(Clone)]
struct SharedFile(Arc<TempFile>);

struct Writer(BufWriter<SharedFile>);

impl TempFileFactory for Quota {
    fn create_temp_file(&self, _description: &str) -> Result<Arc<dyn SpillFile>> {
        let path = tempfile::Builder::new().prefix("meridian-spill-").tempfile()?.into_temp_path();
        Ok(Arc::new(SharedFile(Arc::new(TempFile { path, bytes: AtomicU64::new(0), quota: self.clone() }))))
    }
}

impl TempFile {
    /// Reads a chunk and advances the offset. `None` at the end of the file.
    fn read(&self, offset: &mut u64) -> io::Result<Option<Bytes>> {
        let mut chunk = vec![0; CHUNK_BYTES];
        let length = File::open(&self.path)?.read_at(&mut chunk, *offset)?;
        chunk.truncate(length);
        *offset += length as u64;
        Ok((length > 0).then(|| Bytes::from(chunk)))
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        self.quota.used_bytes.fetch_sub(self.bytes.load(Ordering::Relaxed), Ordering::Relaxed);
    }
}

impl SpillFile for SharedFile {
    fn size(&self) -> Option<u64> {
        Some(self.0.bytes.load(Ordering::Relaxed))
    }

    fn read_stream(&self) -> Result<BoxStream<'static, Result<Bytes>>> {
        let file = Arc::clone(&self.0);
        let mut offset = 0;
        let chunks = std::iter::from_fn(move || file.read(&mut offset).map_err(DataFusionError::IoError).transpose());
        Ok(Box::pin(futures::stream::iter(chunks)))
    }

    fn open_writer(&self) -> Result<Box<dyn SpillWriter>> {
        Ok(Box::new(Writer(BufWriter::with_capacity(CHUNK_BYTES, self.clone()))))
    }
}

impl Write for SharedFile {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let TempFile { path, bytes, quota } = &*self.0;
        let length = data.len() as u64;
        bytes.fetch_add(length, Ordering::Relaxed);
        if quota.used_bytes.fetch_add(length, Ordering::Relaxed) + length > quota.limit_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }

        OpenOptions::new().append(true).open(path)?.write_all(data)?;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Write for Writer {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.write(data)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl SpillWriter for Writer {
    fn finish(&mut self) -> Result<()> {
        Ok(self.flush()?)
    }
}

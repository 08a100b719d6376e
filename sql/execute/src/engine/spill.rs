//! DataFusion's spill files, open only during a single read or write.
//!
//! A large sort in little memory makes thousands of files. DataFusion's own implementation holds a descriptor for each,
//! which would leave none for the storage engine.

#![allow(clippy::disallowed_methods, reason = "temporary query files bypass the simulated disk")]

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::disk_manager::{DiskManager, DiskManagerBuilder};
use datafusion::execution::{SpillFile, SpillWriter, TempFileFactory};
use futures::stream::BoxStream;
use tempfile::TempPath;

use crate::spill::{DiskUsage, SpillSpace};

/// Large enough that reopening the file costs little beside the transfer.
const CHUNK_BYTES: usize = 128 << 10;

/// A disk manager whose files count against the quotas of `space`.
pub(super) fn disk_manager(space: &SpillSpace) -> DiskManagerBuilder {
    DiskManager::builder().with_temp_file_factory(Arc::new(space.clone()))
}

/// A file that is deleted when dropped.
struct TempFile {
    path: TempPath,
    usage: DiskUsage,
}

#[derive(Clone)]
struct SharedFile(Arc<TempFile>);

struct Writer(BufWriter<SharedFile>);

impl TempFileFactory for SpillSpace {
    fn create_temp_file(&self, _description: &str) -> Result<Arc<dyn SpillFile>> {
        let path = tempfile::Builder::new().prefix("meridian-spill-").tempfile()?.into_temp_path();
        Ok(Arc::new(SharedFile(Arc::new(TempFile { path, usage: self.usage() }))))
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

impl SpillFile for SharedFile {
    fn size(&self) -> Option<u64> {
        Some(self.0.usage.bytes())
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
        let TempFile { path, usage } = &*self.0;
        usage.grow(data.len() as u64)?;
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

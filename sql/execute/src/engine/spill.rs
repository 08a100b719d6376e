//! DataFusion's spill files, open only during a single read or write.
//!
//! A large sort in little memory makes thousands of files. DataFusion's own implementation holds a descriptor for each,
//! which would leave none for the storage engine.

#[cfg(test)]
mod tests;

use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use bytes::Bytes;
use datafusion::error::Result;
use datafusion::execution::disk_manager::{DiskManager, DiskManagerBuilder};
use datafusion::execution::{SpillWriter, TempFileFactory};
use futures::stream::BoxStream;
use parking_lot::RwLock;

use super::to_datafusion;
use crate::spill::{SpillFile, SpillSpace};

/// Large enough that reopening the file costs little beside the transfer.
const CHUNK_BYTES: usize = 128 << 10;

/// A disk manager whose files count against the quotas of `space`.
pub(super) fn disk_manager(space: &SpillSpace) -> DiskManagerBuilder {
    DiskManager::builder().with_temp_file_factory(Arc::new(space.clone()))
}

/// DataFusion may read a file while it is still being written.
#[derive(Clone)]
struct SharedFile(Arc<RwLock<SpillFile>>);

struct Writer(BufWriter<SharedFile>);

impl TempFileFactory for SpillSpace {
    fn create_temp_file(&self, _description: &str) -> Result<Arc<dyn datafusion::execution::SpillFile>> {
        Ok(Arc::new(SharedFile::create(self)?))
    }
}

impl SharedFile {
    fn create(space: &SpillSpace) -> Result<Self> {
        let file = SpillFile::create_named(space).map_err(to_datafusion)?;
        Ok(SharedFile(Arc::new(RwLock::new(file))))
    }

    /// Reads a chunk and advances the offset. `None` at the end of the file.
    fn read_chunk(&self, offset: &mut usize) -> Result<Option<Bytes>> {
        let file = self.0.read();
        let mut chunk = vec![0; CHUNK_BYTES.min(file.len() - *offset)];
        if chunk.is_empty() {
            return Ok(None);
        }

        file.read(*offset, &mut chunk).map_err(to_datafusion)?;
        *offset += chunk.len();
        Ok(Some(chunk.into()))
    }
}

impl datafusion::execution::SpillFile for SharedFile {
    fn size(&self) -> Option<u64> {
        Some(self.0.read().len() as u64)
    }

    fn read_stream(&self) -> Result<BoxStream<'static, Result<Bytes>>> {
        let file = self.clone();
        let mut offset = 0;
        let chunks = std::iter::from_fn(move || file.read_chunk(&mut offset).transpose());
        Ok(Box::pin(futures::stream::iter(chunks)))
    }

    fn open_writer(&self) -> Result<Box<dyn SpillWriter>> {
        Ok(Box::new(Writer(BufWriter::with_capacity(CHUNK_BYTES, self.clone()))))
    }
}

impl Write for SharedFile {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.write().append(data).map_err(io::Error::other)?;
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

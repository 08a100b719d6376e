//! The file that has the columns for which the cache has no memory.
//!
//! ```text
//!   blocks   0   1   2   3   4   5   6        an extent is any blocks, and gives them back when its last reader lets go of it
//!            a   a   b   ·   a   b   ·        ·: free
//! ```
//!
//! The file has no name, so no crash leaves it behind, and is never synced. What is read is checked against a checksum in memory.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::temp_file::TempFile;

pub(super) const BLOCK_BYTES: usize = 8 << 10;

/// Where the column cache may keep a file without a name, and how large.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnFileRoom {
    /// It exists.
    pub directory: PathBuf,
    /// How large the file may grow.
    pub capacity_bytes: u64,
    /// How much it leaves free on that disk, whoever else has filled it.
    pub free_bytes_min: u64,
}

/// See the module. Reads and writes block.
#[derive(Debug)]
pub(crate) struct ColumnFile {
    pub(super) file: TempFile,
    capacity_blocks: u32,
    free_bytes_min: u64,
    blocks: Mutex<Blocks>,
}

#[derive(Debug, Default)]
struct Blocks {
    /// From this one on, none was ever used.
    end: u32,
    /// Those before it that are not in use.
    free: Vec<u32>,
}

impl Blocks {
    fn used(&self) -> usize {
        self.end as usize - self.free.len()
    }
}

/// Some bytes in the file.
#[derive(Debug)]
pub(crate) struct Extent {
    file: Arc<ColumnFile>,
    blocks: Vec<u32>,
    length: usize,
    checksum: u32,
}

impl ColumnFile {
    /// An empty one.
    pub fn create(room: &ColumnFileRoom, is_encrypted: bool) -> io::Result<Arc<Self>> {
        let ColumnFileRoom { ref directory, capacity_bytes, free_bytes_min } = *room;
        let capacity_blocks = u32::try_from(capacity_bytes / BLOCK_BYTES as u64).unwrap_or(u32::MAX);
        Ok(Arc::new(ColumnFile {
            file: TempFile::unnamed(directory, is_encrypted)?,
            capacity_blocks,
            free_bytes_min,
            blocks: Mutex::default(),
        }))
    }

    /// Whether less than half of it is in use.
    pub fn has_much_room(&self) -> bool {
        self.blocks.lock().used() < self.capacity_blocks as usize / 2
    }

    /// Whether it could take so many more bytes.
    pub fn has_room_for(&self, bytes: usize) -> bool {
        self.blocks.lock().used() + bytes.div_ceil(BLOCK_BYTES) <= self.capacity_blocks as usize
    }

    /// Fails with `StorageFull` where it has not the room, or its disk is nearly full.
    pub fn write(self: &Arc<Self>, bytes: &[u8]) -> io::Result<Extent> {
        if self.file.free_disk_bytes()? < self.free_bytes_min {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let blocks = self.allocate(bytes.len().div_ceil(BLOCK_BYTES)).ok_or(io::ErrorKind::StorageFull)?;
        let extent = Extent { file: self.clone(), blocks, length: bytes.len(), checksum: crc32c::crc32c(bytes) };

        for (piece, offset) in extent.pieces() {
            // The blocks' previous contents may be damaged, which must not fail this write.
            self.file.discard(offset..offset + piece.len().next_multiple_of(BLOCK_BYTES) as u64);
            self.file.write_at(&bytes[piece], offset)?;
        }
        Ok(extent)
    }

    fn allocate(&self, count: usize) -> Option<Vec<u32>> {
        let mut blocks = self.blocks.lock();
        if blocks.used() + count > self.capacity_blocks as usize {
            return None;
        }
        let (left, end) = (blocks.free.len().saturating_sub(count), blocks.end);
        let mut taken = blocks.free.split_off(left);
        blocks.end += (count - taken.len()) as u32;
        taken.extend(end..blocks.end);
        Some(taken)
    }
}

impl Extent {
    /// Fails with `InvalidData` where the file has other bytes than were written.
    pub fn read(&self) -> io::Result<Bytes> {
        let mut bytes = vec![0; self.length];
        self.pieces().try_for_each(|(piece, offset)| self.file.file.read_at(&mut bytes[piece], offset))?;
        if crc32c::crc32c(&bytes) != self.checksum {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the checksum of a column does not match"));
        }
        Ok(bytes.into())
    }

    /// What it takes of memory.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.blocks[..])
    }

    /// Which of its bytes lie together in the file, and where.
    fn pieces(&self) -> impl Iterator<Item = (Range<usize>, u64)> {
        let mut end = 0;
        self.blocks.chunk_by(|one, next| one + 1 == *next).map(move |blocks| {
            let start = end;
            end = self.length.min(start + blocks.len() * BLOCK_BYTES);
            (start..end, u64::from(blocks[0]) * BLOCK_BYTES as u64)
        })
    }
}

impl Drop for Extent {
    fn drop(&mut self) {
        self.file.blocks.lock().free.extend(&self.blocks);
    }
}

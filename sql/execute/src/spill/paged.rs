//! A growing sequence of bytes whose older part may be on disk.

use std::ops::Range;

use parking_lot::Mutex;

use super::{Result, SpillFile, SpillSpace};

const BLOCK_BYTES: usize = 4 << 10;

/// Enough for a few sequential readers, such as both ends of a window frame.
const CACHED_BLOCKS: usize = 4;

/// After the first spill, the tail is written whenever it reaches this size.
const TAIL_BYTES: usize = 64 << 10;

/// Records are appended to the tail and spilled whole. No read or write may span two of them.
#[derive(Default)]
pub(crate) struct PagedBytes {
    /// The bytes that are in memory.
    pub tail: Vec<u8>,
    spilled_bytes: usize,
    pub(super) disk: Option<Box<Disk>>,
}

pub(super) struct Disk {
    pub(super) file: SpillFile,
    /// Parts of the file with their offsets, the most recently used first.
    blocks: Mutex<[(usize, Vec<u8>); CACHED_BLOCKS]>,
}

impl PagedBytes {
    #[inline]
    pub fn len(&self) -> usize {
        self.spilled_bytes + self.tail.len()
    }

    pub fn clear(&mut self) {
        self.tail.clear();
        self.spilled_bytes = 0;
        self.disk = None;
    }

    /// Writes the tail to disk if it is large and a file exists. Given a space, it first creates the file.
    #[inline]
    pub fn spill(&mut self, space: Option<&SpillSpace>) -> Result<()> {
        if let (None, Some(space)) = (&self.disk, space) {
            self.disk = Some(Box::new(Disk { file: SpillFile::create(space)?, blocks: Mutex::default() }));
        }
        if let Some(disk) = &mut self.disk
            && self.tail.len() >= TAIL_BYTES
        {
            disk.file.append(&self.tail)?;
            self.spilled_bytes += std::mem::take(&mut self.tail).len();
        }
        Ok(())
    }

    #[inline]
    pub fn read<T>(&self, range: Range<usize>, read: impl FnOnce(&[u8]) -> T) -> Result<T> {
        match &self.disk {
            Some(disk) if range.start < self.spilled_bytes => disk.read(range, read),
            _ => Ok(read(&self.tail[range.start - self.spilled_bytes..range.end - self.spilled_bytes])),
        }
    }

    #[inline]
    pub fn push_number(&mut self, number: usize) {
        self.tail.extend_from_slice(&number.to_ne_bytes());
    }

    #[inline]
    pub fn number(&self, offset: usize) -> Result<usize> {
        let mut number = [0; size_of::<usize>()];
        self.read(offset..offset + number.len(), |bytes| number.copy_from_slice(bytes))?;
        Ok(usize::from_ne_bytes(number))
    }

    pub fn set_number(&mut self, offset: usize, number: usize) -> Result<()> {
        let bytes = number.to_ne_bytes();
        match &mut self.disk {
            Some(disk) if offset < self.spilled_bytes => {
                disk.blocks.get_mut().iter_mut().for_each(|(_, block)| block.clear());
                disk.file.overwrite(offset, &bytes)?;
            }
            _ => self.tail[offset - self.spilled_bytes..][..bytes.len()].copy_from_slice(&bytes),
        }
        Ok(())
    }
}

impl Disk {
    #[cold]
    fn read<T>(&self, range: Range<usize>, read: impl FnOnce(&[u8]) -> T) -> Result<T> {
        let mut blocks = self.blocks.lock();
        let cached = blocks.iter().position(|(start, block)| *start <= range.start && range.end <= start + block.len());
        blocks[..=cached.unwrap_or(CACHED_BLOCKS - 1)].rotate_right(1);

        let (start, block) = &mut blocks[0];
        if cached.is_none() {
            *start = range.start - range.start % BLOCK_BYTES;
            block.resize(range.end.next_multiple_of(BLOCK_BYTES).min(self.file.len()) - *start, 0);
            self.file.read(*start, block).inspect_err(|_| block.clear())?;
        }
        Ok(read(&block[range.start - *start..range.end - *start]))
    }
}

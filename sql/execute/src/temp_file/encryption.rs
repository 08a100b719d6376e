//! Encrypts the pages of one temporary file with AES-256-GCM.
//!
//! ```text
//!   memory   key │ nonce, tag │ nonce, tag │   none    │ nonce, tag │      24 bytes a page
//!   disk         │ ciphertext │ ciphertext │ unwritten │ ciphertext │      4 KiB a page
//! ```
//!
//! The file dies with its process, so the key, the nonces and the tags stay in memory. Offsets and sizes on disk are
//! therefore those of the plaintext, and a page that was moved or is out of date fails authentication like a damaged one.
//!
//! Invariants:
//! - `nonce_once`: each file has a random key, and each encryption of a page takes the next value of the file's counter,
//!   even if the write then fails. Keys come from the operating system, since `clock::Random` is predictable.

use std::fs::File;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::{fmt, io};

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, Tag, UnboundKey};
use ring::rand::{SecureRandom, SystemRandom};

pub(super) const PAGE_BYTES: usize = 4 << 10;

/// The most that one system call transfers. It bounds the buffer of a large read or write.
const CHUNK_BYTES: usize = 32 * PAGE_BYTES;

/// All that is needed to read a file's pages.
pub(super) struct EncryptedPages {
    key: LessSafeKey,
    next_counter: NonZeroU64,
    /// By page number; `None` for a page without contents.
    seals: Vec<Option<Seal>>,
}

/// Authenticates the newest contents of a page.
#[derive(Clone, Copy)]
struct Seal {
    counter: NonZeroU64,
    tag: Tag,
}

/// A part of a read or write, in adjacent pages.
struct Chunk {
    first_page: usize,
    /// Its position relative to the start of the first page.
    in_pages: Range<usize>,
    /// Its position in the caller's buffer.
    in_buffer: Range<usize>,
}

impl EncryptedPages {
    /// For an empty file, with a new key.
    pub fn new() -> io::Result<Self> {
        let mut key = [0; 32];
        SystemRandom::new().fill(&mut key).map_err(|_| io::Error::other("the system's random source failed"))?;

        let key = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key).expect("the key has 256 bits"));
        Ok(EncryptedPages { key, next_counter: NonZeroU64::MIN, seals: Vec::new() })
    }

    pub fn read(&self, file: &File, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        let mut pages = Vec::new();
        for Chunk { first_page, in_pages, in_buffer } in chunks(offset, bytes.len()) {
            pages.resize(in_pages.end.next_multiple_of(PAGE_BYTES), 0);
            self.read_pages(file, &mut pages, first_page)?;
            bytes[in_buffer].copy_from_slice(&pages[in_pages]);
        }
        Ok(())
    }

    pub fn write(&mut self, file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut pages = Vec::new();
        for Chunk { first_page, in_pages, in_buffer } in chunks(offset, bytes.len()) {
            pages.clear();
            pages.resize(in_pages.end.next_multiple_of(PAGE_BYTES), 0);

            // A page that is only partly overwritten keeps its other bytes.
            for (index, page) in pages.chunks_mut(PAGE_BYTES).enumerate() {
                let is_replaced = in_pages.start <= index * PAGE_BYTES && (index + 1) * PAGE_BYTES <= in_pages.end;
                if !is_replaced && self.seal_of(first_page + index).is_some() {
                    self.read_pages(file, page, first_page + index)?;
                }
            }

            pages[in_pages].copy_from_slice(&bytes[in_buffer]);
            self.write_pages(file, &mut pages, first_page)?;
        }
        Ok(())
    }

    /// Forgets the pages that lie wholly within a range.
    pub fn discard(&mut self, range: Range<u64>) {
        let first_page = range.start.div_ceil(PAGE_BYTES as u64) as usize;
        let end_page = self.seals.len().min((range.end / PAGE_BYTES as u64) as usize);
        if let Some(seals) = self.seals.get_mut(first_page..end_page) {
            seals.fill(None);
        }
    }

    fn seal_of(&self, page: usize) -> Option<Seal> {
        *self.seals.get(page)?
    }

    fn read_pages(&self, file: &File, pages: &mut [u8], first_page: usize) -> io::Result<()> {
        file.read_exact_at(pages, offset_of(first_page))?;

        for (number, page) in (first_page..).zip(pages.chunks_mut(PAGE_BYTES)) {
            let failure = || io::Error::new(io::ErrorKind::InvalidData, format!("page {number} failed authentication"));
            let Seal { counter, tag } = self.seal_of(number).ok_or_else(failure)?;
            self.key.open_in_place_separate_tag(nonce(counter), Aad::empty(), tag, page, 0..).map_err(|_| failure())?;
        }
        Ok(())
    }

    fn write_pages(&mut self, file: &File, pages: &mut [u8], first_page: usize) -> io::Result<()> {
        let seals = Vec::from_iter(pages.chunks_mut(PAGE_BYTES).map(|page| Some(self.encrypt(page))));
        file.write_all_at(pages, offset_of(first_page))?;

        let end_page = first_page + seals.len();
        self.seals.resize(self.seals.len().max(end_page), None);
        self.seals[first_page..end_page].copy_from_slice(&seals);
        Ok(())
    }

    fn encrypt(&mut self, page: &mut [u8]) -> Seal {
        let counter = self.next_counter;
        self.next_counter = counter.checked_add(1).expect("no process writes 2^64 pages");

        let tag = self.key.seal_in_place_separate_tag(nonce(counter), Aad::empty(), page);
        Seal { counter, tag: tag.expect("a page is below the size limit of AES-GCM") }
    }
}

impl fmt::Debug for EncryptedPages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EncryptedPages").field("pages", &self.seals.len()).finish_non_exhaustive()
    }
}

fn nonce(counter: NonZeroU64) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce[..size_of::<u64>()].copy_from_slice(&counter.get().to_le_bytes());
    Nonce::assume_unique_for_key(nonce)
}

fn offset_of(page: usize) -> u64 {
    page as u64 * PAGE_BYTES as u64
}

/// Splits a read or write at page boundaries.
fn chunks(offset: u64, length: usize) -> impl Iterator<Item = Chunk> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let position = offset + done as u64;
        let skipped = (position % PAGE_BYTES as u64) as usize;
        let count = (length - done).min(CHUNK_BYTES - skipped);
        done += count;

        let first_page = (position / PAGE_BYTES as u64) as usize;
        (count > 0).then_some(Chunk { first_page, in_pages: skipped..skipped + count, in_buffer: done - count..done })
    })
}

//! Reads fjall's journal files without changing them.
//!
//! ```text
//!   batch   01 · items (4) · sequence number (8) · item … · 03 · XXH3 of the items (8) · "FJL" 03
//!   item    02 · kind · compression · tree (8) · key length (2) · value length (4) · stored length (4) · key · value
//! ```
//!
//! Integers are little-endian. No checksum covers the sequence number, which decides whether a batch is replayed.
#![allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's interface")]

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use bytes::Buf;
use xxhash_rust::xxh3::Xxh3Default;

const START_TAG: u8 = 1;
const ITEM_TAG: u8 = 2;
const END_TAG: u8 = 3;
const END_MAGIC: u32 = u32::from_be_bytes(*b"FJL\x03");

/// fjall starts the next journal only when the current one is longer than this.
pub(super) const SEALED_BYTES_MIN: u64 = 64_000_000;

/// A complete batch whose items match their checksum.
pub(super) struct Batch {
    pub seqno: u64,
    pub checksum: u64,
    /// The trees that it writes to.
    pub trees: Vec<u64>,
    /// The offset just past it.
    pub end: u64,
}

pub(super) fn path(store: &Path, id: u64) -> PathBuf {
    store.join(format!("{id}.jnl"))
}

/// The IDs of a store's journals, oldest first.
pub(super) fn list(store: &Path) -> io::Result<Vec<u64>> {
    numbered_entries(store, ".jnl")
}

/// The numbers of a directory's entries that are named by a number and this suffix, in order. None if it does not exist.
pub(super) fn numbered_entries(directory: &Path, suffix: &str) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    if directory.try_exists()? {
        for entry in std::fs::read_dir(directory)? {
            let name = entry?.file_name();
            numbers.extend(name.to_str().and_then(|name| name.strip_suffix(suffix)?.parse::<u64>().ok()));
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// The batches from an offset up to the first one that is incomplete or damaged.
pub(super) fn read_batches(path: &Path, mut offset: u64) -> io::Result<Vec<Batch>> {
    let mut input = open_at(path, offset)?;
    let mut batches = Vec::new();
    loop {
        match read_batch(&mut input, offset) {
            Ok(Some(batch)) => {
                offset = batch.end;
                batches.push(batch);
            }
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => return Err(error),
            Ok(None) | Err(_) => return Ok(batches),
        }
    }
}

/// Whether any batch ends after an offset. If none does, at most an interrupted write follows it.
pub(super) fn has_batch_end_after(path: &Path, offset: u64) -> io::Result<bool> {
    let mut input = open_at(path, offset)?;
    let mut window = 0_u32;
    loop {
        let chunk = input.fill_buf()?;
        let length = chunk.len();
        if length == 0 {
            return Ok(false);
        }
        // Most of a preallocated journal is zeros, for which one byte stands as well as all.
        let is_zeros = chunk[0] == 0 && chunk[1..] == chunk[..length - 1];
        for byte in &chunk[..if is_zeros { 1 } else { length }] {
            window = (window << 8) | u32::from(*byte);
            if window == END_MAGIC {
                return Ok(true);
            }
        }
        input.consume(length);
    }
}

fn open_at(path: &Path, offset: u64) -> io::Result<BufReader<File>> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    Ok(BufReader::with_capacity(64 << 10, file))
}

fn read_batch(input: &mut BufReader<File>, offset: u64) -> io::Result<Option<Batch>> {
    let header: [u8; 13] = read_array(input)?;
    let mut fields = &header[..];
    if fields.get_u8() != START_TAG {
        return Ok(None);
    }
    let items = fields.get_u32_le();
    let seqno = fields.get_u64_le();

    let mut hasher = Xxh3Default::new();
    let mut trees = Vec::new();
    let mut end = offset + header.len() as u64;
    for _ in 0..items {
        let Some((tree, bytes)) = read_item(input, &mut hasher)? else { return Ok(None) };
        end += bytes;
        if trees.last() != Some(&tree) {
            trees.push(tree);
        }
    }

    let trailer: [u8; 13] = read_array(input)?;
    let mut fields = &trailer[..];
    let checksum = hasher.digest();
    let is_intact = (fields.get_u8(), fields.get_u64_le(), fields.get_u32()) == (END_TAG, checksum, END_MAGIC);
    Ok(is_intact.then_some(Batch { seqno, checksum, trees, end: end + trailer.len() as u64 }))
}

/// Hashes an item, and returns its tree and size. Allocates nothing, because its lengths may be damaged.
fn read_item(input: &mut BufReader<File>, hasher: &mut Xxh3Default) -> io::Result<Option<(u64, u64)>> {
    let header: [u8; 21] = read_array(input)?;
    if header[0] != ITEM_TAG {
        return Ok(None);
    }
    hasher.update(&header);
    let tree = (&header[3..]).get_u64_le();
    let body_bytes = usize::from((&header[11..]).get_u16_le()) + (&header[17..]).get_u32_le() as usize;

    let mut left = body_bytes;
    while left > 0 {
        let chunk = input.fill_buf()?;
        let length = chunk.len().min(left);
        if length == 0 {
            return Ok(None);
        }
        hasher.update(&chunk[..length]);
        input.consume(length);
        left -= length;
    }
    Ok(Some((tree, (header.len() + body_bytes) as u64)))
}

fn read_array<const N: usize>(input: &mut BufReader<File>) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}

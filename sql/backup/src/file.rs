//! The format of every file in a backup. Integers are big-endian.
//!
//! ```text
//!   file    "MRDNBKUP" · version (2) · body · XXH3-64 of all that (8)
//!   body    blocks, optionally sealed with a key of `sql_destination`
//!   block   compressed length (4) · uncompressed length (4) · Zstandard frame
//! ```
//!
//! The checksum covers the encrypted bytes, which tells damage from a wrong passphrase.

use bytes::{Buf, BufMut, Bytes};
use sql_destination::is_sealed;
use sql_error::SqlError;
use xxhash_rust::xxh3::xxh3_64;

const MAGIC: &[u8] = b"MRDNBKUP";
const VERSION: u16 = 1;

const HEADER_BYTES: usize = MAGIC.len() + size_of::<u16>();
const CHECKSUM_BYTES: usize = size_of::<u64>();

const COMPRESSION_LEVEL: i32 = 1;

/// Above a page that ends with the largest possible row. It bounds what a malformed file can allocate.
const BLOCK_BYTES_MAX: usize = 128 << 20;

/// Why a file cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    Damaged(&'static str),
    UnknownVersion(u16),
}

/// Whether a file may contain unencrypted data.
///
/// Leases and completion markers contain none. Restores and retention write them even for unencrypted backups.
pub fn has_plaintext(file: &Bytes) -> bool {
    let body = file.get(HEADER_BYTES..file.len().saturating_sub(CHECKSUM_BYTES)).filter(|_| file.starts_with(MAGIC));
    body.map_or(!file.is_empty(), |body| !body.is_empty() && !is_sealed(body))
}

/// The file with this body.
pub(crate) fn wrap(body: &[u8]) -> Bytes {
    let mut file = Vec::with_capacity(HEADER_BYTES + body.len() + CHECKSUM_BYTES);
    file.put_slice(MAGIC);
    file.put_u16(VERSION);
    file.put_slice(body);

    let checksum = xxh3_64(&file);
    file.put_u64(checksum);
    file.into()
}

/// Checks a file and returns its body.
pub(crate) fn body_of(file: &Bytes) -> Result<Bytes, Defect> {
    const TRUNCATED: Defect = Defect::Damaged("it is truncated");

    let (content, checksum) = file.split_last_chunk().ok_or(TRUNCATED)?;
    let mut rest = content.strip_prefix(MAGIC).ok_or(Defect::Damaged("it is not a Meridian backup file"))?;
    if xxh3_64(content) != u64::from_be_bytes(*checksum) {
        return Err(Defect::Damaged("its checksum is wrong"));
    }

    match rest.try_get_u16().or(Err(TRUNCATED))? {
        VERSION => Ok(file.slice_ref(rest)),
        other => Err(Defect::UnknownVersion(other)),
    }
}

/// Compresses `content` as the next block.
pub(crate) fn append_block(mut blocks: Vec<u8>, content: &[u8]) -> Result<Vec<u8>, SqlError> {
    assert!(content.len() <= BLOCK_BYTES_MAX, "success_is_complete: a block is too large to be read back");
    let frame = zstd::bulk::compress(content, COMPRESSION_LEVEL).map_err(SqlError::internal)?;

    blocks.put_u32(frame.len() as u32);
    blocks.put_u32(content.len() as u32);
    blocks.extend_from_slice(&frame);
    Ok(blocks)
}

/// The content of the first block, and the other blocks; `None` if it is malformed.
pub(crate) fn split_block(mut blocks: Bytes) -> Option<(Bytes, Bytes)> {
    let frame_bytes = blocks.try_get_u32().ok()? as usize;
    let content_bytes = blocks.try_get_u32().ok()? as usize;
    let content = zstd::bulk::decompress(blocks.get(..frame_bytes)?, content_bytes.min(BLOCK_BYTES_MAX)).ok()?;
    (content.len() == content_bytes).then(|| (content.into(), blocks.slice(frame_bytes..)))
}

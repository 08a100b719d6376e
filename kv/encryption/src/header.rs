//! The header of every encrypted file, which holds the file's key wrapped by the store key.
//!
//! ```text
//!   header   slot at 0 │ slot at 256 │ zeros up to 4096
//!   slot     magic 8 │ version 4 │ key ID 8 │ nonce 12 │ wrapped file key 32 │ tag 16 │ crc32c 4
//! ```
//!
//! Numbers are little-endian. One slot is in use and the other is zeros, except while a rotation moves the key from
//! one to the other: the only copy of a file key is never overwritten. The checksum tells damage from another key.

use std::io;

use raft_groups::disk::{File, SECTOR_BYTES};
use ring::aead::{Aad, NONCE_LEN, Nonce};

use crate::key::{FileKey, KEY_BYTES, KeyId, StoreKey, random_bytes};
use crate::mutation::{self, Mutant};

/// Length of a file's header. A whole page, so that the data behind it stays aligned.
pub const HEADER_BYTES: usize = 4096;

const MAGIC: [u8; 8] = *b"MeriKey\n";
const VERSION: u32 = 1;
const SLOT_OFFSETS: [usize; 2] = [0, 256];

const VERSION_AT: usize = MAGIC.len();
const ID_AT: usize = VERSION_AT + 4;
const NONCE_AT: usize = ID_AT + 8;
const KEY_AT: usize = NONCE_AT + NONCE_LEN;
const TAG_AT: usize = KEY_AT + KEY_BYTES;
const CRC_AT: usize = TAG_AT + 16;
const SLOT_BYTES: usize = CRC_AT + 4;

type Slot = [u8; SLOT_BYTES];

/// Why a header gave no file key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// There is no header, or it is damaged.
    #[error("the encryption header is missing or damaged")]
    Damaged,
    /// The header is intact, and another store key wraps it.
    #[error("the file is encrypted with key {found}, not with key {expected}")]
    OtherKey {
        /// The key that was tried.
        expected: KeyId,
        /// The key that the header names.
        found: KeyId,
    },
    /// The header was written by a release with another format.
    #[error("the encryption header has format version {0}, and this release reads version {VERSION}")]
    FormatVersion(u32),
}

impl From<HeaderError> for io::Error {
    fn from(error: HeaderError) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

impl StoreKey {
    /// A fresh random file key, and the header that holds it wrapped. All content lies in the first 512 bytes.
    pub fn new_header(&self) -> (FileKey, [u8; HEADER_BYTES]) {
        let file_key = FileKey(random_bytes());
        let mut header = [0; HEADER_BYTES];
        header[..SLOT_BYTES].copy_from_slice(&seal_slot(self, &file_key, random_bytes()));
        (file_key, header)
    }

    /// The file key in a header, of which the first 512 bytes suffice.
    ///
    /// # Errors
    /// [`HeaderError`], which tells a missing or damaged header from that of another key.
    pub fn open_header(&self, header: &[u8]) -> Result<FileKey, HeaderError> {
        find_slot(self, header).map(|(_, file_key)| file_key)
    }
}

/// The first sector of a file, as it was read.
pub(crate) struct StoredHeader {
    sector: [u8; SECTOR_BYTES],
    has_data: bool,
}

impl StoredHeader {
    pub(crate) fn read(file: &dyn File) -> io::Result<StoredHeader> {
        let len = file.len()?;
        let mut sector = [0; SECTOR_BYTES];
        file.read_at(0, &mut sector[..len.min(SECTOR_BYTES as u64) as usize])?;
        Ok(StoredHeader { sector, has_data: len > HEADER_BYTES as u64 })
    }

    /// The file's key; `None` if its creation was interrupted before the header was complete.
    pub(crate) fn open(&self, key: &StoreKey) -> Result<Option<FileKey>, HeaderError> {
        match key.open_header(&self.sector) {
            Ok(file_key) => Ok(Some(file_key)),
            Err(HeaderError::Damaged) if !self.has_data => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// As [`StoredHeader::open`], for a file that a rotation may or may not have reached.
    pub(crate) fn open_either(&self, previous: &StoreKey, key: &StoreKey) -> Result<Option<FileKey>, HeaderError> {
        self.open(key).or_else(|_| self.open(previous))
    }

    /// Leaves `file`, from which this header was read, with its key wrapped by `key` alone. Durable on return.
    pub(crate) fn rewrap(&self, file: &dyn File, previous: &StoreKey, key: &StoreKey) -> io::Result<()> {
        if self.open_either(previous, key)?.is_none() {
            return Ok(());
        }

        // An interrupted run may have left the new slot unsynced, so the same bytes are written again.
        let (place, slot) = match find_slot(key, &self.sector) {
            Ok((place, _)) => (place, *slot_at(&self.sector, place).expect("the slot was just opened")),
            Err(_) => {
                let (place, file_key) = find_slot(previous, &self.sector)?;
                let free = if mutation::is(Mutant::RewrapOverwritesKey) { place } else { 1 - place };
                (free, seal_slot(key, &file_key, random_bytes()))
            }
        };

        // The slots share a sector, so the second write cannot reach the disk without the first. If either write stops
        // halfway, the other slot is whole.
        file.write_at(SLOT_OFFSETS[place] as u64, &slot)?;
        file.write_at(SLOT_OFFSETS[1 - place] as u64, &[0; SLOT_BYTES])?;
        file.sync_data()
    }
}

pub(crate) fn seal_slot(key: &StoreKey, file_key: &FileKey, nonce: [u8; NONCE_LEN]) -> Slot {
    let mut slot = [0; SLOT_BYTES];
    slot[..VERSION_AT].copy_from_slice(&MAGIC);
    slot[VERSION_AT..ID_AT].copy_from_slice(&VERSION.to_le_bytes());
    slot[ID_AT..NONCE_AT].copy_from_slice(&key.id().0);
    slot[NONCE_AT..KEY_AT].copy_from_slice(&nonce);

    let mut wrapped = *file_key.as_bytes();
    let (nonce, associated) = (Nonce::assume_unique_for_key(nonce), Aad::from(&slot[..NONCE_AT]));
    let tag = key.wrapping_cipher().seal_in_place_separate_tag(nonce, associated, &mut wrapped);
    slot[KEY_AT..TAG_AT].copy_from_slice(&wrapped);
    slot[TAG_AT..CRC_AT].copy_from_slice(tag.expect("a key is within GCM's length limit").as_ref());

    let crc = crc32c::crc32c(&slot[..CRC_AT]);
    slot[CRC_AT..].copy_from_slice(&crc.to_le_bytes());
    slot
}

/// The number of the slot that `key` opens, and the file key in it.
fn find_slot(key: &StoreKey, header: &[u8]) -> Result<(usize, FileKey), HeaderError> {
    let mut failure = HeaderError::Damaged;
    for place in 0..SLOT_OFFSETS.len() {
        match slot_at(header, place).map(|slot| open_slot(key, slot)) {
            Some(Ok(file_key)) => return Ok((place, file_key)),
            Some(Err(HeaderError::Damaged)) | None => {}
            Some(Err(error)) => failure = error,
        }
    }
    Err(failure)
}

fn slot_at(header: &[u8], place: usize) -> Option<&Slot> {
    header.get(SLOT_OFFSETS[place]..)?.first_chunk()
}

fn open_slot(key: &StoreKey, slot: &Slot) -> Result<FileKey, HeaderError> {
    if !slot.starts_with(&MAGIC) || crc32c::crc32c(&slot[..CRC_AT]) != u32::from_le_bytes(field(slot, CRC_AT)) {
        return Err(HeaderError::Damaged);
    }

    let version = u32::from_le_bytes(field(slot, VERSION_AT));
    if version != VERSION {
        return Err(HeaderError::FormatVersion(version));
    }

    let found = KeyId(field(slot, ID_AT));
    if found != key.id() {
        return Err(HeaderError::OtherKey { expected: key.id(), found });
    }

    let mut wrapped: [u8; CRC_AT - KEY_AT] = field(slot, KEY_AT);
    let (nonce, associated) = (Nonce::assume_unique_for_key(field(slot, NONCE_AT)), Aad::from(&slot[..NONCE_AT]));
    let opened = key.wrapping_cipher().open_in_place(nonce, associated, &mut wrapped);
    Ok(FileKey(field(opened.map_err(|_| HeaderError::Damaged)?, 0)))
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    *bytes[at..].first_chunk().expect("a field lies within its slot")
}

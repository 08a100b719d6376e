//! An open file of an encrypted directory.
//!
//! ```text
//!   write ─┬─ whole units, where the last write ended ─▶ append:  same key, no read, no allocation
//!          └─ any other: the first, or after recycling ─▶ replace: fresh key, reads the units that it covers
//! ```
//!
//! Recovery writes the log's last batch again, which may have been acknowledged. A stored unit spans two sectors, so a
//! torn write of a new ciphertext would destroy it. `replace` therefore gives an unchanged unit its old bytes.
//!
//! An empty file has no header. It gets one, and a sync, before its first data (`key_before_data`).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use raft_groups::disk::File;

use super::unit::{Opener, STORED_UNIT_BYTES, Sealer, UNIT_BYTES, plaintext_len, stored_len};
use crate::header::{HEADER_BYTES, HeaderError, StoredHeader};
use crate::key::{FileKey, StoreKey, random_bytes};
use crate::mutation::{self, Mutant};

const UNIT: u64 = UNIT_BYTES as u64;
/// Plaintext bytes in one read or append of the inner file, which bounds the buffers.
const CHUNK_BYTES: usize = 512 * UNIT_BYTES;

/// Lock order: `writer`, then `file_key`.
pub(super) struct EncryptedFile {
    inner: Arc<dyn File>,
    store_key: StoreKey,
    writer: Mutex<Writer>,
    /// `None` while no header is known. Locked exclusively while units are replaced, so that no read sees half of one.
    /// Appends and syncs do not lock it, so they never delay a read.
    file_key: RwLock<Option<FileKey>>,
}

#[derive(Default)]
struct Writer {
    /// The key of the last write, if that succeeded, changed something and ended with a whole unit.
    sealer: Option<Sealer>,
    buffer: Vec<u8>,
}

impl EncryptedFile {
    pub(super) fn empty(inner: Arc<dyn File>, store_key: StoreKey) -> Arc<dyn File> {
        Arc::new(EncryptedFile { inner, store_key, writer: Mutex::default(), file_key: RwLock::new(None) })
    }

    pub(super) fn open(inner: Arc<dyn File>, store_key: StoreKey) -> io::Result<Arc<dyn File>> {
        let file_key = match StoredHeader::read(&*inner)?.open(&store_key) {
            Err(_) if mutation::is(Mutant::WrongKeyTruncates) => Some(FileKey(random_bytes())),
            opened => opened?,
        };

        // The header of a file without data is replaced at the first write, perhaps through another handle.
        let has_data = inner.len()? > HEADER_BYTES as u64;
        let file_key = RwLock::new(file_key.filter(|_| has_data));
        Ok(Arc::new(EncryptedFile { inner, store_key, writer: Mutex::default(), file_key }))
    }

    /// The key of a file that has data, which another handle may have written.
    fn key_for_reading(&self, known: Option<&FileKey>) -> io::Result<FileKey> {
        match known {
            Some(key) => Ok(key.clone()),
            None => Ok(StoredHeader::read(&*self.inner)?.open(&self.store_key)?.ok_or(HeaderError::Damaged)?),
        }
    }

    /// The file's key, durable on return. A header without data may be torn or unsynced, so it is never trusted.
    fn key_for_writing<'a>(&self, known: &'a mut Option<FileKey>) -> io::Result<&'a FileKey> {
        if self.inner.len()? > HEADER_BYTES as u64 {
            let key = self.key_for_reading(known.as_ref())?;
            return Ok(known.insert(key));
        }

        let (key, header) = self.store_key.new_header();
        self.inner.write_at(0, &header)?;
        if !mutation::is(Mutant::DataBeforeKey) {
            self.inner.sync_data()?;
        }
        Ok(known.insert(key))
    }

    /// Writes whole units where the sealer's last write ended.
    fn append(&self, sealer: &mut Sealer, buffer: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
        for chunk in bytes.chunks(CHUNK_BYTES) {
            let first = sealer.next_index;
            buffer.clear();
            for (index, plaintext) in (first..).zip(chunk.chunks(UNIT_BYTES)) {
                sealer.seal(index, plaintext, buffer);
            }
            self.inner.write_at(stored_len(first * UNIT), buffer)?;
        }
        Ok(())
    }

    /// Writes any bytes under a fresh key, and returns the sealer if an append may follow.
    /// REQUIRES: the file has no short unit before the one at `offset`.
    fn replace(&self, key: &FileKey, offset: u64, bytes: &[u8]) -> io::Result<Option<Sealer>> {
        let len = self.len()?;
        let end = offset + bytes.len() as u64;
        let (start, stop) = (offset - offset % UNIT, end.next_multiple_of(UNIT).min(len.max(end)));

        let old = self.read_stored(start, stop.min(len))?;
        let mut old_plaintext = vec![0; (stop - start) as usize];
        decrypt(&mut Opener::new(key), start, &mut old.clone(), start, &mut old_plaintext);
        let mut plaintext = old_plaintext.clone();
        plaintext[(offset - start) as usize..][..bytes.len()].copy_from_slice(bytes);

        let mut sealer = Sealer::new(key, random_bytes());
        let mut old_units = old.chunks(STORED_UNIT_BYTES);
        let mut stored = Vec::with_capacity((stored_len(stop) - stored_len(start)) as usize);
        let units = plaintext.chunks(UNIT_BYTES).zip(old_plaintext.chunks(UNIT_BYTES));
        for (index, (unit, old_unit)) in (start / UNIT..).zip(units) {
            let grows = index * UNIT + unit.len() as u64 > len;
            let is_unchanged = !grows && unit == old_unit && !mutation::is(Mutant::RewriteReseals);
            // Zeros survive a torn write anyway, and keeping a unit that was never written would reveal them.
            let is_zeros = unit.iter().all(|byte| *byte == 0);
            match old_units.next() {
                Some(old) if is_unchanged && !is_zeros => stored.extend_from_slice(old),
                _ => sealer.seal(index, unit, &mut stored),
            }
        }
        self.inner.write_at(stored_len(start), &stored)?;

        let may_append = (end > len || plaintext != old_plaintext) && end.is_multiple_of(UNIT);
        sealer.next_index = end / UNIT;
        Ok(may_append.then_some(sealer))
    }

    /// Pads a short last unit with zeros, to its full length but not beyond `limit`, before the file grows.
    fn pad_last_unit(&self, key: &FileKey, limit: u64) -> io::Result<()> {
        let len = self.len()?;
        let padding = len.next_multiple_of(UNIT).min(limit).saturating_sub(len);
        if padding > 0 {
            self.replace(key, len, &[0; UNIT_BYTES][..padding as usize])?;
        }
        Ok(())
    }

    /// The stored units from `start`, a unit's boundary, to `stop`, a boundary or the end of the file.
    fn read_stored(&self, start: u64, stop: u64) -> io::Result<Vec<u8>> {
        if stop <= start {
            return Ok(Vec::new());
        }

        let mut stored = vec![0; (stored_len(stop) - stored_len(start)) as usize];
        self.inner.read_at(stored_len(start), &mut stored)?;
        Ok(stored)
    }
}

impl File for EncryptedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        if buffer.is_empty() {
            return Ok(());
        }

        let known = self.file_key.read();
        let len = self.len()?;
        if offset.saturating_add(buffer.len() as u64) > len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        let key = self.key_for_reading(known.as_ref())?;
        let mut opener = Opener::new(&key);
        for (offset, chunk) in (offset..).step_by(CHUNK_BYTES).zip(buffer.chunks_mut(CHUNK_BYTES)) {
            let start = offset - offset % UNIT;
            let stop = (offset + chunk.len() as u64).next_multiple_of(UNIT).min(len);
            decrypt(&mut opener, start, &mut self.read_stored(start, stop)?, offset, chunk);
        }
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }

        // The sealer is put back only on success: after a failure, the file's last unit may be short.
        let mut writer = self.writer.lock();
        let mut sealer = writer.sealer.take().filter(|_| bytes.len().is_multiple_of(UNIT_BYTES));
        if let Some(sealer) = sealer.as_mut().filter(|_| mutation::is(Mutant::RecycledKeepsKey)) {
            sealer.next_index = offset / UNIT;
        }

        writer.sealer = match sealer {
            Some(mut sealer) if sealer.next_index * UNIT == offset => {
                self.append(&mut sealer, &mut writer.buffer, bytes)?;
                Some(sealer)
            }
            _ => {
                let mut known = self.file_key.write();
                let key = self.key_for_writing(&mut known)?;
                self.pad_last_unit(key, offset - offset % UNIT)?;
                self.replace(key, offset, bytes)?
            }
        };
        Ok(())
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let _writer = self.writer.lock();
        if len <= self.len()? {
            return Ok(());
        }

        let mut known = self.file_key.write();
        let key = self.key_for_writing(&mut known)?;
        self.pad_last_unit(key, len)?;
        self.inner.allocate(stored_len(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.inner.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.inner.sync_all()
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len().map(plaintext_len)
    }

    fn simulated_sync_delay(&self) -> Duration {
        self.inner.simulated_sync_delay()
    }

    fn simulates_stall(&self) -> bool {
        self.inner.simulates_stall()
    }
}

/// Fills `out` with the plaintext from `offset` on, given the stored units from `start`, the boundary at or before it.
/// Bytes that no authentic unit covers become zeros.
fn decrypt(opener: &mut Opener<'_>, start: u64, stored: &mut [u8], offset: u64, out: &mut [u8]) {
    out.fill(0);

    for (index, unit) in (start / UNIT..).zip(stored.chunks_mut(STORED_UNIT_BYTES)) {
        let Some(plaintext) = opener.open(index, unit) else { continue };
        let from = &plaintext[offset.saturating_sub(index * UNIT) as usize..];
        let to = &mut out[(index * UNIT).saturating_sub(offset) as usize..];

        let count = from.len().min(to.len());
        to[..count].copy_from_slice(&from[..count]);
    }
}

//! Copying files between directories, which encrypts or decrypts them if one is an `EncryptedDir`.

use std::io;

use raft_groups::disk::{Dir, File};

const CHUNK_BYTES: u64 = 1 << 20;

/// Copies every file with its name, length and contents, and syncs the files and the directory.
///
/// # Errors
/// `AlreadyExists` if `to` has a file of the same name; otherwise those of the directories. Some files may then have
/// been copied, one of them in part.
pub fn copy_files(from: &dyn Dir, to: &dyn Dir) -> io::Result<()> {
    for name in from.list()? {
        let copy = || copy_file(&*from.open(&name)?, &*to.create(&name)?);
        copy().map_err(|error| io::Error::new(error.kind(), format!("cannot copy {name}: {error}")))?;
    }
    to.sync()
}

/// Copies the contents into an empty file, and syncs it.
pub(crate) fn copy_file(from: &dyn File, to: &dyn File) -> io::Result<()> {
    let len = from.len()?;
    let mut buffer = vec![0; len.min(CHUNK_BYTES) as usize];

    for offset in (0..len).step_by(CHUNK_BYTES as usize) {
        let chunk = &mut buffer[..(len - offset).min(CHUNK_BYTES) as usize];
        from.read_at(offset, chunk)?;
        to.write_at(offset, chunk)?;
    }
    to.sync_all()
}

//! Keeps a node's files from the machine's other users.
//!
//! The umask covers every file that the process creates, including those of the storage engine and of queries that spill to disk.
//! Existing stores are restricted at startup.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// The mode bits that are denied by default.
const OWNER_ONLY: u32 = 0o077;
/// Those that are denied if the data directory has mode 0750, which lets a group read the store as in PostgreSQL.
const GROUP_READS: u32 = 0o027;
/// Marks a directory that many users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Makes all files that the process creates from now on private to its user.
pub(super) fn create_private_files() {
    set_umask(OWNER_ONLY);
}

/// Restricts access to a data directory, if it exists, and to all files that the process creates from now on.
pub(super) fn protect_store(data: &Path) {
    let mode = fs::metadata(data).ok().filter(fs::Metadata::is_dir).map(|metadata| metadata.permissions().mode());
    let denied = if mode.is_some_and(|mode| mode & 0o777 == 0o750) { GROUP_READS } else { OWNER_ONLY };
    set_umask(denied);
    let Some(mode) = mode else { return };

    // A mounted volume may belong to another user or have no modes, which must not stop the node.
    let report = |path: &Path, result: io::Result<()>| {
        if let Err(error) = result {
            tracing::warn!(%error, path = %path.display(), "failed to restrict access: other users may read the data");
        }
    };
    if mode & STICKY == 0 {
        report(data, restrict(data, denied));
    }
    // Only these hold rows. The directory may also contain files that are not ours.
    if pgwire_server::node::Storage::exists(data) {
        for path in ["engine", "log"].map(|name| data.join(name)).into_iter().filter(|path| path.exists()) {
            report(&path, restrict_tree(&path, denied));
        }
    }
}

/// Prepares to write a store's files in place of its node, which could not open those of another user.
pub(super) fn act_as_owner(data: &Path) -> anyhow::Result<()> {
    let Ok(log) = fs::metadata(data.join("log")) else {
        create_private_files();
        return Ok(());
    };

    // SAFETY: geteuid(2) takes no arguments and cannot fail.
    let user = unsafe { libc::geteuid() };
    anyhow::ensure!(
        log.uid() == user,
        "its files belong to the user with ID {}: run this command as that user",
        log.uid()
    );
    protect_store(data);
    Ok(())
}

fn set_umask(denied: u32) {
    // SAFETY: umask(2) takes no pointers and cannot fail.
    unsafe { libc::umask(denied as libc::mode_t) };
}

fn restrict(path: &Path, denied: u32) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & denied == 0 { Ok(()) } else { fs::set_permissions(path, Permissions::from_mode(mode & !denied)) }
}

/// Does not follow symbolic links below `directory`.
fn restrict_tree(directory: &Path, denied: u32) -> io::Result<()> {
    restrict(directory, denied)?;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            restrict_tree(&entry.path(), denied)?;
        } else if kind.is_file() {
            restrict(&entry.path(), denied)?;
        }
    }
    Ok(())
}

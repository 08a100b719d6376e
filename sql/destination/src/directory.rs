//! A directory of this node. `object_store` does not sync the files that it writes, so writing is done here.
#![allow(clippy::disallowed_methods, reason = "the simulator uses MemoryStore instead")]

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clock::Tasks;
use futures::future::BoxFuture;
use object_store::local::LocalFileSystem;
use sql_error::{SqlError, code};

use crate::destination::Backend;
use crate::request::{FileRequest, FileResponse, Operation, sql_error};

pub(crate) struct Directory {
    pub root: PathBuf,
    pub tasks: Tasks,
}

impl Backend for Directory {
    fn execute<'a>(&'a self, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>> {
        Box::pin(async move {
            let root = self.root.clone();
            let (store, root) = self.tasks.blocking(move || open(&root)).await.map_err(io_error)?;
            if request.operation() != Operation::Put {
                return request.run(&store).await.map_err(sql_error);
            }

            let path = request.path().and_then(|path| store.path_to_filesystem(&path)).map_err(sql_error)?;
            let data = request.data.clone();
            self.tasks.blocking(move || write_durably(&root, &path, &data)).await.map_err(io_error)?;
            Ok(FileResponse::default())
        })
    }
}

/// Returns the store and its canonical path.
fn open(root: &Path) -> io::Result<(LocalFileSystem, PathBuf)> {
    if !root.is_dir() {
        create_private(root)?;
        File::open(root.join(".."))?.sync_all()?;
    }
    let root = root.canonicalize()?;
    Ok((LocalFileSystem::new_with_prefix(&root)?.with_automatic_cleanup(true), root))
}

fn write_durably(root: &Path, path: &Path, data: &[u8]) -> io::Result<()> {
    let directory = path.parent().ok_or(ErrorKind::InvalidInput)?;
    create_private(directory)?;

    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(data)?;
    file.as_file().sync_all()?;
    file.persist(path)?;

    // A concurrent writer may have created any of these without having synced it yet.
    for ancestor in directory.ancestors().take_while(|ancestor| ancestor.starts_with(root)) {
        File::open(ancestor)?.sync_all()?;
    }
    Ok(())
}

fn create_private(directory: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)
}

fn io_error(error: io::Error) -> SqlError {
    match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => SqlError::denied(error.to_string()),
        _ => SqlError::new(code::IO_ERROR, error.to_string()),
    }
}

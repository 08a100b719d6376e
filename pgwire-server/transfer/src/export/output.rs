//! The destination of an export. A file is written under a temporary name, so a failure leaves no partial file.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use tempfile::NamedTempFile;

/// Buffered; its user must flush it.
pub(super) type Writer = BufWriter<Box<dyn Write + Send>>;

pub(super) struct Output {
    path: PathBuf,
    overwrite: bool,
    /// `None` for standard output.
    temporary: Option<NamedTempFile>,
}

impl Output {
    pub fn create(path: &Path, overwrite: bool) -> Result<Output> {
        let mut output = Output { path: path.to_owned(), overwrite, temporary: None };
        if path == Path::new("-") {
            return Ok(output);
        }

        if let Ok(existing) = path.symlink_metadata() {
            ensure!(existing.is_file(), "{path:?} is not a regular file; pass - to write to standard output");
            ensure!(overwrite, "{path:?} exists; pass --overwrite to replace it");
        }
        let temporary = NamedTempFile::with_prefix_in(".meridian-export-", directory_of(path));
        output.temporary = Some(temporary.with_context(|| format!("cannot create {path:?}"))?);
        Ok(output)
    }

    pub fn writer(&self) -> io::Result<Writer> {
        let sink: Box<dyn Write + Send> = match &self.temporary {
            Some(temporary) => Box::new(temporary.as_file().try_clone()?),
            None => Box::new(io::stdout()),
        };
        Ok(BufWriter::new(sink))
    }

    /// Makes the file durable under its name.
    pub fn publish(self) -> io::Result<()> {
        let Some(temporary) = self.temporary else { return Ok(()) };
        temporary.as_file().sync_all()?;
        match self.overwrite {
            true => temporary.persist(&self.path)?,
            false => temporary.persist_noclobber(&self.path)?,
        };
        File::open(directory_of(&self.path))?.sync_all()
    }
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

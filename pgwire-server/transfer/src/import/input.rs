//! Opens the file of an import, and detects its format.
//!
//! Both formats are read more than once, so pipes and compressed files are copied to a temporary file.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use anyhow::{Context, Result, bail};
use flate2::read::MultiGzDecoder;

use super::encoding::head;
use crate::format::{Format, has_extension};

/// The uncompressed contents of a file, or of standard input for `-`.
pub(super) fn open(path: &Path) -> Result<File> {
    let mut file = match path.to_str() {
        Some("-") => temporary_copy(io::stdin())?,
        _ if path.is_file() => File::open(path)?,
        _ => temporary_copy(File::open(path)?)?,
    };
    if !head(&mut file)?.starts_with(&[0x1F, 0x8B]) {
        return Ok(file);
    }

    match temporary_copy(MultiGzDecoder::new(file)) {
        Err(error)
            if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::InvalidData | ErrorKind::UnexpectedEof) =>
        {
            Err(error).context("the gzip file is damaged or incomplete")
        }
        copy => copy.context("cannot decompress into a temporary file"),
    }
}

pub(super) fn detect_format(file: &mut File, path: &Path, given: Option<Format>) -> Result<Format> {
    let path = if has_extension(path, "gz") { path.with_extension("") } else { path.to_owned() };
    let is_named_csv = has_extension(&path, "csv") || has_extension(&path, "tsv");
    let head = head(file)?;

    match (given, &head[..]) {
        (_, []) => bail!("the file is empty"),
        (Some(format), _) => Ok(format),
        // A CSV header can start with these letters too, but has no zero bytes.
        (_, [b'P', b'A', b'R', b'1', ..]) if !is_named_csv || head.contains(&0) => Ok(Format::Parquet),
        (_, [b'P', b'K', 3, 4, ..] | [0xD0, 0xCF, 0x11, 0xE0, ..]) => {
            bail!("the file is a workbook or a ZIP archive; save the sheet as CSV, or unpack the archive")
        }
        (_, [0x1F, 0x8B, ..] | [0x28, 0xB5, 0x2F, 0xFD, ..] | [0xFD, b'7', b'z', b'X', b'Z', ..]) => {
            bail!("the file is compressed; decompress it first")
        }
        _ if head.get(257..).is_some_and(|rest| rest.starts_with(b"ustar")) && head.contains(&0) => {
            bail!("the file is a tar archive; unpack it first")
        }
        _ => Ok(Format::of_path(&path)),
    }
}

fn temporary_copy(mut input: impl Read) -> io::Result<File> {
    let mut copy = tempfile::tempfile()?;
    io::copy(&mut input, &mut copy)?;
    Ok(copy)
}

//! File formats, and the flag values that both commands take.

use std::path::Path;

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Csv,
    Parquet,
}

impl Format {
    /// The format that a file's name suggests.
    pub fn of_path(path: &Path) -> Format {
        if has_extension(path, "parquet") || has_extension(path, "pq") { Format::Parquet } else { Format::Csv }
    }
}

pub(crate) fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

/// Parses the value of `--delimiter`.
pub(crate) fn parse_delimiter(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n ".contains(byte) && !byte.is_ascii_alphanumeric() => Ok(*byte),
        _ => Err("expected `tab` or one ASCII character other than a letter, digit, space or double quote"),
    }
}

//! `meridian import`.

mod arrow_text;
mod csv_layout;
mod csv_records;
mod csv_source;
mod dates;
mod encoding;
mod load;
mod mapping;
mod numbers;
mod parquet_file;
mod parquet_scan;
mod parquet_source;
mod values;

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use meridian_client::ConnectionFlags;

use crate::format::Format;
use crate::progress::counted;
use crate::server::{self, Table, printable};
use csv_layout::CsvFlags;
use csv_source::CsvSource;
use load::Source;
use mapping::ColumnFlags;
use parquet_source::ParquetSource;
use values::ValueFlags;

/// The arguments of `meridian import`.
#[derive(Debug, Args)]
pub struct Import {
    /// CSV or Parquet file, or - for standard input.
    file: PathBuf,
    /// Existing table that gets the rows, written as in SQL.
    #[arg(long, short, value_name = "NAME")]
    table: String,
    /// Delete the table's rows first, in the same transaction. This locks the table, and loads fastest.
    #[arg(long)]
    truncate: bool,
    /// Format of the file. [default: detected]
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Time zone of timestamps that have no offset. [default: the session's]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    #[command(flatten)]
    columns: ColumnFlags,
    #[command(flatten)]
    values: ValueFlags,
    #[command(flatten)]
    csv: CsvFlags,
    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Import {
    /// Loads all rows of the file, or none.
    ///
    /// # Errors
    /// When the file is unreadable or ambiguous, or the server rejects a row.
    pub async fn run(&self) -> Result<()> {
        let file = open(&self.file).with_context(|| format!("cannot read {:?}", self.file))?;
        let client = self.connection.connect().await?;
        let table = Table::find(&client, &self.table).await?;
        server::set(&client, "DateStyle", self.values.dates.date_style()).await?;
        if let Some(zone) = &self.time_zone {
            server::set(&client, "TimeZone", zone).await?;
        }

        let mut source = self.source(file, &table).context(load::NOTHING_IMPORTED)?;
        let rows = load::load(&client, &table, &mut *source, self.truncate).await?;
        for note in source.notes() {
            eprintln!("note: {note}");
        }
        println!("Imported {} into {}.", counted(rows, "row"), printable(&table.name));
        Ok(())
    }

    fn source(&self, mut file: File, table: &Table) -> Result<Box<dyn Source>> {
        let head = encoding::head(&mut file)?;
        let format = match (self.format, &head[..]) {
            (_, []) => bail!("the file is empty"),
            (Some(format), _) => format,
            (_, [b'P', b'A', b'R', b'1', ..]) => Format::Parquet,
            (_, [b'P', b'K', 3, 4, ..] | [0xD0, 0xCF, 0x11, 0xE0, ..]) => {
                bail!("the file is a workbook or a ZIP archive; save the sheet as CSV, or unpack the archive")
            }
            (_, [0x1F, 0x8B, ..] | [0x28, 0xB5, 0x2F, 0xFD, ..] | [0xFD, b'7', b'z', b'X', b'Z', ..]) => {
                bail!("the file is compressed; decompress it first")
            }
            _ => Format::of_path(&self.file),
        };

        if format == Format::Csv {
            return Ok(Box::new(CsvSource::open(file, table, &self.csv, &self.columns, self.values)?));
        }
        ensure!(self.csv == CsvFlags::default(), "the CSV options do not apply to a Parquet file");
        Ok(Box::new(ParquetSource::open(file, table, &self.columns, self.values)?))
    }
}

/// Both formats are read more than once, so a pipe is copied to a temporary file.
fn open(path: &Path) -> io::Result<File> {
    let mut input: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ if path.is_file() => return File::open(path),
        _ => Box::new(File::open(path)?),
    };

    let mut copy = tempfile::tempfile()?;
    io::copy(&mut input, &mut copy)?;
    copy.rewind()?;
    Ok(copy)
}

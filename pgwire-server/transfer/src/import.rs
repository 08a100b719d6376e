//! `meridian import`.

mod arrow_text;
mod csv_layout;
mod csv_records;
mod csv_source;
mod dates;
mod encoding;
mod input;
mod load;
mod mapping;
mod numbers;
mod parquet_file;
mod parquet_scan;
mod parquet_source;
mod values;

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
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
    /// CSV or Parquet file, optionally compressed with gzip, or - for standard input.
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
        let file = input::open(&self.file).with_context(|| format!("cannot read {:?}", self.file))?;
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
        for warning in source.warnings() {
            eprintln!("warning: {warning}");
        }
        println!("Imported {} into {}.", counted(rows, "row"), printable(&table.name));
        Ok(())
    }

    fn source(&self, mut file: File, table: &Table) -> Result<Box<dyn Source>> {
        let format = input::detect_format(&mut file, &self.file, self.format)?;
        if format == Format::Csv {
            return Ok(Box::new(CsvSource::open(file, table, &self.csv, &self.columns, self.values)?));
        }
        ensure!(self.csv == CsvFlags::default(), "the CSV options do not apply to a Parquet file");
        Ok(Box::new(ParquetSource::open(file, table, &self.columns, self.values)?))
    }
}

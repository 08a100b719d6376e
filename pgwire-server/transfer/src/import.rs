//! `meridian import`.

mod arrow_text;
mod csv_layout;
mod csv_records;
mod csv_source;
mod csv_types;
mod dates;
mod encoding;
mod input;
mod load;
mod mapping;
mod new_table;
mod numbers;
mod parquet_file;
mod parquet_scan;
mod parquet_source;
mod parquet_types;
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
use mapping::{ColumnFlags, Mapping};
use parquet_file::ParquetFile;
use parquet_source::ParquetSource;
use values::ValueFlags;

/// The arguments of `meridian import`.
#[derive(Debug, Args)]
pub struct Import {
    /// CSV or Parquet file, optionally compressed with gzip, or - for standard input.
    file: PathBuf,
    /// Table that gets the rows, written as in SQL.
    #[arg(long, short, value_name = "NAME")]
    table: String,
    /// Create the table if it does not exist, with the file's column names and types that hold all its values.
    #[arg(long)]
    create: bool,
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
        let mut file = input::open(&self.file).with_context(|| format!("cannot read {:?}", self.file))?;
        let format = input::detect_format(&mut file, &self.file, self.format).context(load::NOTHING_IMPORTED)?;
        let mut csv = self.csv.clone();
        ensure!(format == Format::Csv || csv == CsvFlags::default(), "the CSV options do not apply to a Parquet file");

        let client = self.connection.connect().await?;
        server::set(&client, "DateStyle", self.values.dates.date_style()).await?;
        if let Some(zone) = &self.time_zone {
            server::set(&client, "TimeZone", zone).await?;
        }

        let exists = Table::exists(&client, &self.table).await?;
        let (table, preparation) = if exists {
            let table = Table::find(&client, &self.table).await?;
            let preparation = if self.truncate { format!("TRUNCATE {}", table.name) } else { String::new() };
            (table, preparation)
        } else {
            ensure!(
                self.create,
                "relation {:?} does not exist (SQLSTATE 42P01). Pass --create to create the table from the file.",
                self.table
            );
            let name = new_table::parse_name(&client, &self.table).await?;
            self.design_table(name, file.try_clone()?, format, &mut csv).context(load::NOTHING_IMPORTED)?
        };

        let mut source = self.source(file, format, &table, &csv).context(load::NOTHING_IMPORTED)?;
        let rows = load::load(&client, &table, &mut *source, &preparation).await?;

        if !exists {
            println!("{};", printable(&preparation));
        }
        for note in source.notes() {
            eprintln!("note: {note}");
        }
        for warning in source.warnings() {
            eprintln!("warning: {warning}");
        }
        println!("Imported {} into {}.", counted(rows, "row"), printable(&table.name));
        Ok(())
    }

    fn source(&self, file: File, format: Format, table: &Table, csv: &CsvFlags) -> Result<Box<dyn Source>> {
        match format {
            Format::Csv => Ok(Box::new(CsvSource::open(file, table, csv, &self.columns, self.values)?)),
            Format::Parquet => Ok(Box::new(ParquetSource::open(file, table, &self.columns, self.values)?)),
        }
    }

    /// A table for the file, and the statement that creates it. Records the layout of a CSV file in `csv`.
    fn design_table(&self, name: String, file: File, format: Format, csv: &mut CsvFlags) -> Result<(Table, String)> {
        if format == Format::Parquet {
            let file = ParquetFile::open(file)?;
            let names = file.names();
            let draft = new_table::draft(name, self.columns.columns.as_ref().unwrap_or(&names))?;
            let positions = Mapping::new(&draft, &names, &self.columns)?.positions;
            let types = positions.into_iter().map(|position| parquet_types::infer(&file, position));
            return Ok(new_table::define(draft, types.collect::<Result<_>>()?));
        }

        let names = match &self.columns.columns {
            Some(names) => names.clone(),
            None => {
                let (mut text, _) = encoding::to_utf8(file.try_clone()?, csv.encoding)?;
                csv_layout::read_header(&encoding::head(&mut text)?, csv)?
            }
        };
        let draft = new_table::draft(name, &names)?;
        let mut source = self.source(file, format, &draft, csv)?;
        let types = csv_types::infer(&mut *source, self.values)?;
        Ok(new_table::define(draft, types))
    }
}

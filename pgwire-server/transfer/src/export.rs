//! `meridian export`.

mod csv_writer;
mod output;
mod parquet_writer;

use std::path::PathBuf;
use std::pin::pin;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use futures::TryStreamExt;
use meridian_client::ConnectionFlags;
use tokio::signal::unix::{SignalKind, signal};
use tokio_postgres::Client;

use crate::copy_text::{self, Row};
use crate::format::{Format, has_extension};
use crate::progress::{self, counted};
use crate::server::{Table, describe};
use csv_writer::{CsvFlags, CsvWriter};
use output::Output;
use parquet_writer::ParquetWriter;

/// Overrides the role's defaults, so that values are exact and can be read anywhere.
const SETTINGS: &str =
    "SET DateStyle = ISO; SET IntervalStyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex";
const ROWS_PER_UPDATE: u64 = 256;

/// The arguments of `meridian export`.
#[derive(Debug, Args)]
pub struct Export {
    /// File to create, or - for standard output.
    file: PathBuf,
    /// Table or view to export, written as in SQL.
    #[arg(long, short, value_name = "NAME", required_unless_present = "query", conflicts_with = "query")]
    table: Option<String>,
    /// Read-only query to export.
    #[arg(long, short, value_name = "SQL")]
    query: Option<String>,
    /// Read the past: a timestamp or an interval such as -10s, as for AS OF SYSTEM TIME.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    as_of: Option<String>,
    /// Format of the file. [default: parquet if its name ends in .parquet or .pq, otherwise csv]
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Replace the file if it exists.
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    csv: CsvFlags,
    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Export {
    /// Writes the rows of one snapshot. The file appears only once it is complete.
    ///
    /// # Errors
    /// When the query fails, a value does not fit the format, or the file cannot be written.
    pub async fn run(&self) -> Result<()> {
        let format = self.format.unwrap_or_else(|| Format::of_path(&self.file));
        ensure!(
            format == Format::Csv || self.csv == CsvFlags::default(),
            "the CSV options do not apply to a Parquet file"
        );
        let client = self.connection.connect().await?;

        // Returning on a signal removes the temporary file.
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let output = Output::create(&self.file, self.overwrite)?;
        let rows = tokio::select! {
            rows = self.write(&client, format, &output) => rows?,
            _ = interrupt.recv() => bail!("the export was interrupted"),
            _ = terminate.recv() => bail!("the export was interrupted"),
        };

        output.publish().with_context(|| format!("cannot write {:?}", self.file))?;
        eprintln!("Exported {}.", counted(rows, "row"));
        if has_extension(&self.file, "gz") {
            eprintln!("warning: the file is not compressed; export to - and pipe that into gzip");
        }
        Ok(())
    }

    async fn write(&self, client: &Client, format: Format, output: &Output) -> Result<u64> {
        client.batch_execute(SETTINGS).await.map_err(describe)?;

        // One transaction keeps the described columns valid for the COPY.
        let begin = match &self.as_of {
            Some(time) => format!("BEGIN AS OF SYSTEM TIME '{}'", time.replace('\'', "''")),
            None => "BEGIN READ ONLY".to_owned(),
        };
        client.batch_execute(&begin).await.map_err(describe)?;

        let (query, estimated_rows) = match &self.table {
            Some(name) => {
                let table = Table::find(client, name).await?;
                (format!("SELECT * FROM {}", table.name), table.estimated_rows)
            }
            None => (self.query.as_deref().unwrap_or_default().trim_end().trim_end_matches(';').to_owned(), None),
        };

        let statement = client.prepare(&query).await.map_err(describe)?;
        let columns = statement.columns();
        ensure!(!columns.is_empty(), "the query returns no columns");

        let rows = Rows { client, query: &query, width: columns.len(), estimated_rows };
        if format == Format::Parquet {
            let mut writer = ParquetWriter::new(output.writer()?, columns)?;
            let count = rows.for_each(|row| writer.write(&row)).await?;
            return writer.finish().map(|()| count);
        }
        let delimiter = if has_extension(&self.file, "tsv") { b'\t' } else { b',' };
        let mut writer = CsvWriter::new(output.writer()?, columns, &self.csv, delimiter)?;
        let count = rows.for_each(|row| writer.write(&row)).await?;
        writer.finish().map(|()| count)
    }
}

/// The result of a query in an open transaction.
struct Rows<'a> {
    client: &'a Client,
    query: &'a str,
    width: usize,
    estimated_rows: Option<u64>,
}

impl Rows<'_> {
    /// Streams the rows, ends the transaction and returns their number.
    async fn for_each(self, mut write: impl FnMut(Row) -> Result<()>) -> Result<u64> {
        let bar = progress::bar(self.estimated_rows);
        let statement = format!("COPY ({}\n) TO STDOUT", self.query);
        let mut lines = pin!(self.client.copy_out(&statement).await.map_err(describe)?);

        let mut count = 0;
        while let Some(line) = lines.try_next().await.map_err(describe)? {
            let row = copy_text::decode(str::from_utf8(&line)?);
            ensure!(row.len() == self.width, "the columns changed during the export; run it again");
            write(row)?;

            count += 1;
            if count % ROWS_PER_UPDATE == 0 {
                bar.set_position(count);
                bar.set_message(counted(count, "row"));
            }
        }

        self.client.batch_execute("COMMIT").await.map_err(describe)?;
        Ok(count)
    }
}

//! Prints results. Tables are collected first; the other formats are written row by row.

use std::io::{self, BufWriter, IsTerminal, Stdout, Write};

use clap::ValueEnum;
use comfy_table::{CellAlignment, Table};
use serde_json::Value;
use tokio_postgres::types::Type;

use crate::report::printable;
use crate::session::{Column, Event, Row};

/// Lines between the columns and below the header, as in psql.
const TABLE_STYLE: &str = "     -+ |          ";

/// How rows are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Aligned columns.
    #[default]
    Table,
    /// One line for each column of each row.
    Records,
    /// CSV with a header. NULL is an empty field, and the empty string is "".
    Csv,
    /// An array of objects for each result.
    Json,
}

/// Prints the results of one request to standard output.
pub(crate) struct Printer {
    format: Format,
    out: BufWriter<Stdout>,
    is_terminal: bool,
    /// Those of the current result, if it has rows.
    columns: Option<Vec<Column>>,
    table: Table,
    count: usize,
    is_copying: bool,
}

impl Printer {
    pub fn new(format: Format) -> Printer {
        let (out, is_terminal) = (BufWriter::new(io::stdout()), io::stdout().is_terminal());
        Printer { format, out, is_terminal, columns: None, table: Table::new(), count: 0, is_copying: false }
    }

    pub fn print(&mut self, event: Event<'_>) -> io::Result<()> {
        match event {
            Event::Columns(columns) => self.begin(columns),
            Event::Row(row) => self.row(&row),
            Event::CopyOut(data) => {
                self.is_copying = true;
                self.write(data)
            }
            Event::Complete(tag) => {
                self.end(tag)?;
                self.out.flush()?;
                *self = Printer::new(self.format);
                Ok(())
            }
        }
    }

    /// A file or pipe gets the exact bytes.
    pub fn write(&mut self, data: &[u8]) -> io::Result<()> {
        if !self.is_terminal {
            return self.out.write_all(data);
        }
        let fields = Vec::from_iter(String::from_utf8_lossy(data).split('\t').map(printable));
        self.out.write_all(fields.join("\t").as_bytes())
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }

    fn begin(&mut self, columns: Vec<Column>) -> io::Result<()> {
        let names = columns.iter().map(|column| column.name.as_str());
        match self.format {
            Format::Table => {
                self.table.load_preset(TABLE_STYLE).set_header(names.map(printable));
                for (shown, _) in self.table.column_iter_mut().zip(&columns).filter(|(_, column)| is_number(column)) {
                    shown.set_cell_alignment(CellAlignment::Right);
                }
            }
            Format::Csv => self.write(csv_line(names.map(Some)).as_bytes())?,
            Format::Json => self.write(b"[")?,
            Format::Records => {}
        }
        self.columns = Some(columns);
        Ok(())
    }

    fn row(&mut self, row: &Row) -> io::Result<()> {
        self.count += 1;
        let columns = self.columns.as_deref().unwrap_or_default();
        let values = row.iter().map(Option::as_deref);
        let cells = values.clone().map(|value| printable(value.unwrap_or_default()));
        let text = match self.format {
            Format::Table => {
                self.table.add_row(cells);
                return Ok(());
            }
            Format::Records => {
                let mut record = Table::new();
                let lines = columns.iter().zip(cells).map(|(column, cell)| [printable(&column.name), cell]);
                format!("-[ RECORD {} ]\n{}\n", self.count, record.load_preset(TABLE_STYLE).add_rows(lines).trim_fmt())
            }
            Format::Csv => csv_line(values),
            Format::Json => {
                let members = Vec::from_iter(columns.iter().zip(values).map(json_member));
                format!("{}\n  {{{}}}", if self.count > 1 { "," } else { "" }, members.join(", "))
            }
        };
        self.write(text.as_bytes())
    }

    fn end(&mut self, tag: &str) -> io::Result<()> {
        let count = format!("({} {})\n", self.count, if self.count == 1 { "row" } else { "rows" });
        match (self.format, &self.columns) {
            (Format::Table, Some(_)) => writeln!(self.out, "{}\n{count}", self.table.trim_fmt()),
            (Format::Records, Some(_)) => writeln!(self.out, "{count}"),
            (Format::Json, Some(_)) => writeln!(self.out, "\n]"),
            (Format::Csv, Some(_)) => Ok(()),
            _ if self.is_copying => Ok(()),
            (Format::Table | Format::Records, None) => writeln!(self.out, "{}", printable(tag)),
            // Standard output holds only data.
            (Format::Csv | Format::Json, None) => writeln!(io::stderr(), "{}", printable(tag)),
        }
    }
}

fn is_number(column: &Column) -> bool {
    [Type::INT2, Type::INT4, Type::INT8, Type::OID, Type::FLOAT4, Type::FLOAT8, Type::NUMERIC].contains(&column.kind)
}

/// Quotes as `COPY` does, which tells NULL from the empty string.
fn csv_line<'a>(values: impl Iterator<Item = Option<&'a str>>) -> String {
    let field = |text: &str| {
        let needs_quotes = text.is_empty() || text == "\\." || text.contains([',', '"', '\n', '\r']);
        if needs_quotes { format!("\"{}\"", text.replace('"', "\"\"")) } else { text.to_owned() }
    };
    Vec::from_iter(values.map(|value| value.map(field).unwrap_or_default())).join(",") + "\n"
}

fn json_member((column, value): (&Column, Option<&str>)) -> String {
    let value = match value {
        None => "null".to_owned(),
        Some(text) if column.kind == Type::BOOL => (text == "t").to_string(),
        Some(text) if [Type::JSON, Type::JSONB].contains(&column.kind) => text.to_owned(),
        // NaN and the infinities become strings.
        Some(text) if is_number(column) && text.ends_with(|last: char| last.is_ascii_digit()) => text.to_owned(),
        Some(text) => Value::from(text).to_string(),
    };
    format!("{}: {value}", Value::from(column.name.as_str()))
}

//! Writes CSV in which NULL and the empty string differ, as in `COPY`.

use std::io::{self, Write};

use anyhow::{Context, Result, ensure};
use clap::Args;
use tokio_postgres::Column;
use tokio_postgres::types::Type;

use super::output::Writer;
use crate::copy_text::Row;
use crate::format::parse_delimiter;
use crate::progress::counted;
use crate::server::{is_number, is_text};

const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
const WRITE_FAILED: &str = "cannot write the CSV file";

#[derive(Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "CSV")]
pub(super) struct CsvFlags {
    /// Character between fields, or `tab`. [default: tab if the file's name ends in .tsv, otherwise a comma]
    #[arg(long, value_name = "CHAR", value_parser = parse_delimiter)]
    delimiter: Option<u8>,
    /// Leave out the row of column names.
    #[arg(long)]
    no_header: bool,
    /// Text for NULL. [default: an empty field]
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    null: Option<String>,
    /// Put an apostrophe before text that a spreadsheet would read as a formula.
    #[arg(long)]
    escape_formulas: bool,
    /// Start with a byte order mark, by which Excel recognizes UTF-8.
    #[arg(long)]
    bom: bool,
}

pub(super) struct CsvWriter {
    output: Writer,
    delimiter: u8,
    null: String,
    escapes_formulas: bool,
    /// By column.
    types: Vec<Type>,
    blank_rows: u64,
    /// Values that are spelled like NULL, in columns where an import disregards quotes.
    null_lookalikes: u64,
}

impl CsvWriter {
    /// Writes the header.
    pub fn new(output: Writer, columns: &[Column], flags: &CsvFlags, default_delimiter: u8) -> Result<Self> {
        let mut writer = CsvWriter {
            output,
            delimiter: flags.delimiter.unwrap_or(default_delimiter),
            null: flags.null.clone().unwrap_or_default(),
            escapes_formulas: flags.escape_formulas,
            types: vec![Type::TEXT; columns.len()],
            blank_rows: 0,
            null_lookalikes: 0,
        };
        ensure!(
            !writer.needs_quotes(&writer.null),
            "--null cannot have delimiters, quotes, line breaks or outer spaces"
        );

        if flags.bom {
            writer.output.write_all("\u{feff}".as_bytes())?;
        }
        if !flags.no_header {
            writer.write(&columns.iter().map(|column| Some(column.name().to_owned())).collect())?;
        }
        writer.types =
            columns.iter().map(|column| Type::from_oid(column.type_().oid()).unwrap_or(Type::TEXT)).collect();
        Ok(writer)
    }

    pub fn write(&mut self, row: &Row) -> Result<()> {
        self.blank_rows += u64::from(self.null.is_empty() && row.iter().all(Option::is_none));
        for (position, value) in row.iter().enumerate() {
            let end = if position + 1 == row.len() { b'\n' } else { self.delimiter };
            self.null_lookalikes += u64::from(value.as_ref() == Some(&self.null) && !is_text(&self.types[position]));
            self.write_field(value.as_deref(), is_number(&self.types[position])).context(WRITE_FAILED)?;
            self.output.write_all(&[end]).context(WRITE_FAILED)?;
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<()> {
        if self.blank_rows > 0 {
            eprintln!(
                "note: `meridian import` would skip {} with only NULLs; to keep such rows, import with --keep-blank-rows",
                counted(self.blank_rows, "row")
            );
        }
        if self.null_lookalikes > 0 {
            eprintln!(
                "warning: `meridian import` would take {} for NULL; choose a --null that is not in the data",
                counted(self.null_lookalikes, "value")
            );
        }
        self.output.flush().context(WRITE_FAILED)
    }

    fn write_field(&mut self, value: Option<&str>, is_number: bool) -> io::Result<()> {
        let Some(text) = value else { return self.output.write_all(self.null.as_bytes()) };
        let is_escaped = self.escapes_formulas && (!is_number || text == "-Infinity") && is_formula(text);
        if !is_escaped && !text.is_empty() && text != self.null && !self.needs_quotes(text) {
            return self.output.write_all(text.as_bytes());
        }
        write!(self.output, "\"{}{}\"", if is_escaped { "'" } else { "" }, text.replace('"', "\"\""))
    }

    /// Other common delimiters count too, because spreadsheets can split at several. `\.` would end a `COPY`.
    fn needs_quotes(&self, text: &str) -> bool {
        text.bytes().any(|byte| byte == self.delimiter || matches!(byte, b'"' | b'\r' | b'\n' | b',' | b';' | b'\t'))
            || text.trim_matches(is_invisible).len() < text.len()
            || text == "\\."
    }
}

fn is_formula(text: &str) -> bool {
    text.starts_with(['\t', '\r', '\n']) || text.trim_start_matches(is_invisible).starts_with(FORMULA_STARTS)
}

fn is_invisible(character: char) -> bool {
    character.is_whitespace() || character.is_control() || character == '\u{feff}'
}

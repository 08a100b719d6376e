//! Finds a CSV file's delimiter and header, by trying which choice names most of the table's columns.
//! For a new table, the shape of the first lines decides.

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use encoding_rs::Encoding;

use super::csv_records::{Field, Records};
use super::encoding::parse_encoding;
use super::mapping::{find_column, listed};
use crate::format::parse_delimiter;
use crate::server::Table;

const DELIMITERS: [u8; 4] = *b",;\t|";
/// The header is looked for in so many lines.
const SEARCHED_LINES: usize = 50;

#[derive(Clone, Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "CSV")]
pub(super) struct CsvFlags {
    /// Character between fields, or `tab`. [default: detected]
    #[arg(long, value_name = "CHAR", value_parser = parse_delimiter)]
    pub delimiter: Option<u8>,
    /// Encoding, such as windows-1250 or shift_jis. [default: UTF-8, UTF-16 or Windows-1252, detected]
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    pub encoding: Option<&'static Encoding>,
    /// Number of lines above the header. [default: detected]
    #[arg(long, value_name = "N")]
    pub skip_lines: Option<u64>,
    /// The first row is data, in the order of --columns or else of the table.
    #[arg(long)]
    pub no_header: bool,
    /// Text that means NULL, as an empty field does. Can be repeated.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub null: Vec<String>,
    /// Remove spaces around unquoted text.
    #[arg(long)]
    pub trim: bool,
    /// Import lines without values as rows of NULLs, instead of skipping them.
    #[arg(long)]
    pub keep_blank_rows: bool,
}

/// Where a file's table starts.
pub(super) struct Layout {
    pub delimiter: u8,
    /// The line of the header, or of the first row if there is none.
    pub first_line: u64,
}

impl Layout {
    /// Examines the start of a file. `width` is the number of fields, if columns are matched by position.
    pub fn detect(head: &[u8], table: &Table, flags: &CsvFlags, width: Option<usize>) -> Result<Layout> {
        let (records, delimiters) = skip_preamble(head, flags)?;
        match width {
            Some(width) => by_width(&records, &delimiters, width),
            None => by_names(records, &delimiters, table, if flags.skip_lines.is_some() { 1 } else { SEARCHED_LINES }),
        }
    }
}

/// Reads the names for a new table from the first line with values, and records its place and delimiter in `flags`.
pub(super) fn read_header(head: &[u8], flags: &mut CsvFlags) -> Result<Vec<String>> {
    ensure!(!flags.no_header, "--create with --no-header needs --columns");
    let (records, delimiters) = skip_preamble(head, flags)?;
    let line = records.line;
    let delimiter = if let [only] = delimiters[..] { only } else { by_shape(&records)? };

    let mut header = records;
    header.delimiter = delimiter;
    let fields = header.next_record()?.context("the file has no header")?;
    let names = Vec::from_iter(fields.into_iter().map(|field| field.text));

    let is_value = |name: &String| name.contains(char::is_numeric) && !name.contains(char::is_alphabetic);
    ensure!(
        flags.skip_lines.is_some() || !names.iter().any(is_value),
        "line {line}: the header has a number or date, so it may be data; \
         pass --no-header and --columns, or --skip-lines with the number of lines above the header"
    );

    flags.delimiter = Some(delimiter);
    flags.skip_lines = Some(line - 1);
    Ok(names)
}

/// Passes a `sep=` line, skipped lines and blank lines. Returns the rest, and the possible delimiters.
fn skip_preamble<'h>(head: &'h [u8], flags: &CsvFlags) -> Result<(Records<&'h [u8]>, Vec<u8>)> {
    let mut records = Records::new(head, b',')?;
    let declared = records.clone().next_line()?.and_then(|line| declared_delimiter(&line));
    let delimiters = flags.delimiter.or(declared).map_or(DELIMITERS.to_vec(), |only| vec![only]);

    for _ in 0..flags.skip_lines.unwrap_or(0).max(declared.is_some().into()) {
        records.next_line()?.context("--skip-lines goes beyond the file, or beyond its first 256 KiB")?;
    }
    let starts_with_row = flags.no_header && flags.keep_blank_rows;
    while !starts_with_row && records.clone().next_line()?.is_some_and(|line| line.trim_ascii().is_empty()) {
        records.next_line()?;
    }

    Ok((records, delimiters))
}

/// The delimiter that splits the first record, and most of the following ones alike.
fn by_shape(records: &Records<&[u8]>) -> Result<u8> {
    let line = records.line;
    let mut candidates = Vec::new();
    let mut has_wide_rows = false;

    for delimiter in DELIMITERS {
        let mut sample = records.clone();
        sample.delimiter = delimiter;
        let rows = std::iter::from_fn(|| sample.next_record().ok().flatten()).take(SEARCHED_LINES);
        let widths = Vec::from_iter(rows.filter(|row| !row.iter().all(Field::is_blank)).map(|row| row.len()));
        let Some((&header, below)) = widths.split_first() else { continue };

        if header > 1 {
            candidates.push((below.iter().filter(|width| **width == header).count(), delimiter));
        }
        has_wide_rows |= below.windows(2).any(|pair| pair[0] > header && pair[0] == pair[1]);
    }

    candidates.sort_unstable();
    match candidates[..] {
        [] | [.., (0, _)] if has_wide_rows => {
            bail!(
                "line {line} has fewer fields than the lines below; pass --skip-lines if it is a title, or --delimiter"
            )
        }
        [.., (second, _), (best, _)] if second == best => {
            bail!("line {line}: several delimiters fit; pass --delimiter")
        }
        [.., (_, delimiter)] => Ok(delimiter),
        [] => Ok(b','),
    }
}

/// Excel's `sep=;`, which may be quoted or padded with delimiters.
fn declared_delimiter(line: &[u8]) -> Option<u8> {
    let line = str::from_utf8(line).ok()?.replace('"', "").to_ascii_lowercase();
    let (delimiter, rest) = line.strip_prefix("sep=")?.split_at_checked(1)?;
    parse_delimiter(delimiter).ok().filter(|_| rest.replace(delimiter, "").trim().is_empty())
}

fn by_width(records: &Records<&[u8]>, delimiters: &[u8], width: usize) -> Result<Layout> {
    let first_line = records.line;
    let fitting = Vec::from_iter(delimiters.iter().filter(|delimiter| peek(records, **delimiter).len() == width));
    ensure!(fitting.len() < 2 || width == 1, "line {first_line}: several delimiters fit; pass --delimiter");

    let delimiter = *fitting.first().copied().filter(|_| width > 1).unwrap_or(&delimiters[0]);
    Ok(Layout { delimiter, first_line })
}

fn by_names(mut records: Records<&[u8]>, delimiters: &[u8], table: &Table, lines: usize) -> Result<Layout> {
    let mut best = None;
    let mut most = 0;
    for _ in 0..lines {
        for &delimiter in delimiters {
            let fields = peek(&records, delimiter);
            let mut named =
                Vec::from_iter(fields.iter().filter_map(|field| Some(&find_column(table, &field.text)?.name)));
            named.sort_unstable();
            named.dedup();
            // A later line with more names would start a second table, and choosing it would skip this one's rows.
            if named.len() > most.max(1) && named.len() == fields.len() {
                return Ok(Layout { delimiter, first_line: records.line });
            }
            if named.len() > most {
                most = named.len();
                best = Some(Layout { delimiter, first_line: records.line });
            }
        }
        if most == table.columns.len() || records.next_line()?.is_none() {
            break;
        }
    }

    best.with_context(|| {
        format!(
            "found no header that names a column of the table ({}); pass --no-header, --columns, --delimiter or --skip-lines",
            listed(&table.columns)
        )
    })
}

/// The next record with this delimiter; no fields if it is malformed.
fn peek(records: &Records<&[u8]>, delimiter: u8) -> Vec<Field> {
    let mut records = records.clone();
    records.delimiter = delimiter;
    records.next_record().ok().flatten().unwrap_or_default()
}

//! The rows of a CSV file.

use std::fs::File;
use std::io::BufReader;

use anyhow::{Context, Result, bail, ensure};
use encoding_rs::{UTF_8, WINDOWS_1252};

use super::csv_layout::{CsvFlags, Layout};
use super::csv_records::{Field, Records};
use super::encoding;
use super::load::Source;
use super::mapping::{ColumnFlags, Mapping};
use super::values::{Place, ValueFlags, Values};
use crate::copy_text::Row;
use crate::progress::counted;
use crate::server::{Column, Table, is_text};

pub(super) struct CsvSource {
    records: Records<BufReader<File>>,
    file_bytes: u64,
    flags: CsvFlags,
    mapping: Mapping,
    values: Values,
    /// The number of fields in a row.
    width: usize,
    /// The header has a space after each delimiter, so that space is no part of a value.
    is_indented: bool,
    rows: u64,
    blank_lines: u64,
    /// A row's number, and how far its line number is ahead of that, wherever the distance changes.
    line_shifts: Vec<(u64, u64)>,
}

impl CsvSource {
    /// Reads up to the first row.
    pub fn open(
        file: File,
        table: &Table,
        flags: &CsvFlags,
        columns: &ColumnFlags,
        values: ValueFlags,
    ) -> Result<Self> {
        let (mut file, encoding) = encoding::to_utf8(file, flags.encoding)?;
        let file_bytes = file.metadata()?.len();
        let all_names = || Vec::from_iter(table.columns.iter().map(|column| column.name.clone()));
        let by_position = columns.columns.clone().or_else(|| flags.no_header.then(all_names));
        let head = encoding::head(&mut file)?;
        let layout = Layout::detect(&head, table, flags, by_position.as_ref().map(Vec::len))?;

        let mut records = Records::new(BufReader::new(file), layout.delimiter)?;
        for _ in 1..layout.first_line {
            records.next_line()?;
        }
        let header =
            if flags.no_header { Vec::new() } else { records.next_record()?.context("the file has no header")? };
        let is_indented = header.len() > 1 && header[1..].iter().all(|field| field.is_indented);
        let names = by_position.filter(|_| flags.no_header);
        let names = names.unwrap_or_else(|| header.into_iter().map(|field| field.text).collect());

        let mut mapping =
            Mapping::new(table, &names, columns).with_context(|| format!("line {}", layout.first_line))?;
        if !flags.no_header && columns.columns.is_some() && flags.skip_lines.is_none() {
            ensure!(
                names.iter().all(|name| name.trim().parse::<f64>().is_err()),
                "line {}: the header has a number, so it may be data; pass --no-header, or --skip-lines 0 if it is a header",
                layout.first_line
            );
        }
        if !flags.no_header && (layout.first_line > 1 || columns.columns.is_some()) {
            mapping
                .notes
                .push(format!("took line {} as the header, and imported the lines below it", layout.first_line));
        }
        if encoding == WINDOWS_1252 && flags.encoding.is_none() {
            mapping.notes.push("read the file as Windows-1252; for another encoding, pass --encoding".to_owned());
        }

        // Programs, `meridian export` among them, write decimal points. Spreadsheets follow their locale, and mostly
        // show themselves by semicolons, CRLF or another encoding.
        let is_from_program = layout.delimiter != b';' && encoding == UTF_8 && !has_cr_line_ends(&head);

        Ok(CsvSource {
            records,
            file_bytes,
            flags: flags.clone(),
            mapping,
            values: Values::new(values, layout.delimiter == b',' || is_from_program),
            width: names.len(),
            is_indented,
            rows: 0,
            blank_lines: 0,
            line_shifts: Vec::new(),
        })
    }

    /// An extra field is refused even if it is empty, because an unquoted delimiter may have shifted the others.
    fn check_width(&self, fields: &[Field], line: u64) -> Result<()> {
        let lacks_only_unnamed = (fields.len()..self.width).all(|position| self.mapping.unnamed.contains(&position));
        ensure!(
            fields.len() <= self.width && lacks_only_unnamed,
            "line {line}: expected {}, found {}; quote values that contain {:?} or a line break, or check --delimiter",
            counted(self.width as u64, "field"),
            fields.len(),
            char::from(self.records.delimiter)
        );

        for position in &self.mapping.unnamed {
            if fields.get(*position).is_some_and(|field| !field.text.trim().is_empty()) {
                bail!(
                    "line {line}: field {} has a value but no name in the header; pass --columns, --ignore-unknown-columns, \
                     or --skip-lines if the header is further down",
                    position + 1
                );
            }
        }
        Ok(())
    }

    fn convert(&mut self, mut fields: Vec<Field>, line: u64) -> Result<Row> {
        let mut row = Row::with_capacity(self.mapping.columns.len());
        for (column, position) in self.mapping.columns.iter().zip(&self.mapping.positions) {
            let Field { mut text, is_quoted, is_indented } = std::mem::take(&mut fields[*position]);
            if !is_quoted && self.flags.trim {
                text = text.trim().to_owned();
            } else if !is_quoted && is_indented && self.is_indented && *position > 0 {
                text.remove(0);
            }

            let is_null = !(is_quoted && is_text(&column.ty))
                && (text.is_empty() || self.flags.null.iter().any(|null| null == text.trim()));
            row.push(if is_null { None } else { self.values.normalize(text, column, Place::Line(line))? });
        }
        Ok(row)
    }
}

/// Looks at the first line end outside quotes.
fn has_cr_line_ends(head: &[u8]) -> bool {
    let mut unquoted = head.split(|byte| *byte == b'"').step_by(2).flatten();
    unquoted.find(|byte| matches!(**byte, b'\r' | b'\n')) == Some(&b'\r')
}

impl Source for CsvSource {
    fn columns(&self) -> &[Column] {
        &self.mapping.columns
    }

    fn next_row(&mut self) -> Result<Option<Row>> {
        loop {
            let line = self.records.line;
            let Some(fields) = self.records.next_record()? else { return Ok(None) };
            let keeps_blank = self.flags.keep_blank_rows && fields.len() == self.width;
            if !keeps_blank && fields.iter().all(Field::is_blank) {
                self.blank_lines += 1;
                continue;
            }

            self.rows += 1;
            if self.line_shifts.last().is_none_or(|(_, shift)| self.rows + shift != line) {
                self.line_shifts.push((self.rows, line - self.rows));
            }
            self.check_width(&fields, line)?;
            return self.convert(fields, line).map(Some);
        }
    }

    fn locate(&self, row: u64) -> String {
        let shift = self.line_shifts.iter().rfind(|(first, _)| *first <= row).map_or(0, |(_, shift)| *shift);
        Place::Line(row + shift).to_string()
    }

    fn progress(&self) -> (u64, u64) {
        (self.records.offset, self.file_bytes)
    }

    fn warnings(&self) -> Vec<String> {
        let presumption = self.values.presumption().filter(|_| self.records.delimiter != b',');
        self.values.warnings().into_iter().chain(presumption).collect()
    }

    fn notes(&self) -> Vec<String> {
        let blank = (self.blank_lines > 0).then(|| {
            format!(
                "skipped {} without values; --keep-blank-rows imports rows of only NULLs",
                counted(self.blank_lines, "line")
            )
        });
        self.mapping.notes.iter().cloned().chain(blank).collect()
    }
}

//! Data cut anywhere gives the same rows.

use super::binary::{BinaryCutter, Tuple};
use super::fields::{Cutter, Field};
use super::options::{CopyFormat, CopyOptions};

fn options(format: CopyFormat) -> CopyOptions {
    let csv = format == CopyFormat::Csv;
    CopyOptions {
        encoding: None,
        format,
        delimiter: if csv { b',' } else { b'\t' },
        null: if csv { String::new() } else { "\\N".into() },
        default: None,
        skipping: None,
        header: false,
        quote: b'"',
        escape: b'"',
        matches_header: false,
        forced: Vec::new(),
    }
}

fn cut(format: CopyFormat, data: &str, step: usize) -> Vec<Vec<Field>> {
    let mut cutter = Cutter::new(options(format), Vec::new());
    let mut rows = Vec::new();
    for chunk in data.as_bytes().chunks(step) {
        cutter.push(chunk);
        while let Some(row) = cutter.next_row().expect("the data is well formed") {
            rows.push(row);
        }
    }
    rows.extend(cutter.finish().expect("the data is well formed"));
    rows
}

fn some(text: &str) -> Field {
    Field::Text(text.to_owned())
}

#[test]
fn text_is_cut_and_unescaped() {
    let data = "1\tone\n2\t\\N\n3\ta\\tb\\\\c\\nd\\x41\\101\n\\.\nafter\tthe end\n";
    let rows = vec![vec![some("1"), some("one")], vec![some("2"), Field::Null], vec![some("3"), some("a\tb\\c\ndAA")]];
    for step in [1, 2, 3, 7, 1000] {
        assert_eq!(cut(CopyFormat::Text, data, step), rows, "in chunks of {step}");
    }
}

#[test]
fn an_end_marker_within_a_line_is_never_data() {
    assert_eq!(cut(CopyFormat::Text, "a\\\\.\nb\\.\n", 1), [[some("a\\.")], [some("b")]]);
    assert_eq!(cut(CopyFormat::Csv, "a\\.\nb\n", 1), [[some("a\\.")], [some("b")]]);

    for data in ["a\\.b\n", "\\.b\n", "a\\.\nb\n"] {
        let mut cutter = Cutter::new(options(CopyFormat::Text), Vec::new());
        cutter.push(data.as_bytes());
        let error = cutter.next_row().and_then(|_| cutter.next_row()).expect_err(data);
        assert_eq!(error.code, sql_error::code::BAD_COPY_FILE_FORMAT);
    }
}

#[test]
fn csv_is_cut_and_unquoted() {
    let data = "1,one\r\n2,\n3,\"\"\n4,\"a,\"\"b\"\"\nc\"\n5,last";
    let rows = vec![
        vec![some("1"), some("one")],
        vec![some("2"), Field::Null],
        vec![some("3"), some("")],
        vec![some("4"), some("a,\"b\"\nc")],
        vec![some("5"), some("last")],
    ];
    for step in [1, 2, 3, 7, 1000] {
        assert_eq!(cut(CopyFormat::Csv, data, step), rows, "in chunks of {step}");
    }
}

/// Two rows of a number and a text as PostgreSQL writes them: (1, 'ab') and (NULL, '').
const BINARY: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\
    \0\x02\0\0\0\x04\0\0\0\x01\0\0\0\x02ab\0\x02\xff\xff\xff\xff\0\0\0\0\xff\xff";

fn binary_rows(data: &[u8], chunk: usize) -> Result<Vec<Tuple>, sql_error::SqlError> {
    let (mut cutter, mut rows) = (BinaryCutter::new(2), Vec::new());
    for chunk in data.chunks(chunk) {
        cutter.push(chunk);
        while let Some(row) = cutter.next_row()? {
            rows.push(row);
        }
    }
    cutter.finish().map(|()| rows)
}

#[test]
fn binary_rows_are_the_same_wherever_the_data_is_cut() {
    let expected = [[Some(vec![0, 0, 0, 1]), Some(b"ab".to_vec())], [None, Some(Vec::new())]];
    for chunk in 1..=BINARY.len() {
        assert_eq!(binary_rows(BINARY, chunk).expect("it is whole"), expected, "{chunk}");
    }
}

#[test]
fn binary_data_that_is_cut_short_or_goes_on_is_refused() {
    let other_count = [&BINARY[..20], &[3], &BINARY[21..]].concat();
    for data in [&BINARY[..5], &BINARY[1..], &BINARY[..30], &[BINARY, b"x"].concat(), &other_count] {
        assert_eq!(binary_rows(data, 7).expect_err("it is not whole").code, "22P04");
    }
}

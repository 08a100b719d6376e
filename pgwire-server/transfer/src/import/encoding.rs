//! Detects a text file's encoding, and converts the file to UTF-8.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};

use anyhow::{Context, Result, bail, ensure};
use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

const CHUNK_BYTES: usize = 256 << 10;
/// Western text rarely has so many non-ASCII characters in a row. Text in other scripts nearly always does.
const FOREIGN_RUN_BYTES: usize = 4;
const UNDEFINED_IN_WINDOWS_1252: [u8; 5] = [0x81, 0x8D, 0x8F, 0x90, 0x9D];

/// Parses the value of `--encoding`.
pub(super) fn parse_encoding(label: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or("expected a name such as utf-16le, windows-1250 or shift_jis")
}

/// The start of a file. Leaves the file at its beginning.
pub(super) fn head(file: &mut File) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    file.rewind()?;
    Read::take(&*file, CHUNK_BYTES as u64).read_to_end(&mut head)?;
    file.rewind()?;
    Ok(head)
}

/// Returns the file or a converted copy of it, and the encoding that it had. A byte order mark stays.
pub(super) fn to_utf8(mut file: File, given: Option<&'static Encoding>) -> Result<(File, &'static Encoding)> {
    let head = head(&mut file)?;
    let is_utf32 = matches!(head[..], [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..]);
    ensure!(!is_utf32, "the file is in UTF-32, which is not supported; save it as UTF-8");

    let marked = Encoding::for_bom(&head).map(|(encoding, _)| encoding);
    if let Some((marked, given)) = marked.zip(given) {
        ensure!(marked == given, "the file's byte order mark says {}; leave out --encoding", marked.name());
    }
    let encoding = match marked.or(given).or_else(|| unmarked_utf16(&head)) {
        Some(encoding) => encoding,
        None => utf8_or_western(&file)?,
    };

    file.rewind()?;
    Ok((if encoding == UTF_8 { file } else { convert(&file, encoding)? }, encoding))
}

/// In UTF-16, each digit, delimiter and line end has a zero byte, always on the same side.
fn unmarked_utf16(head: &[u8]) -> Option<&'static Encoding> {
    let zeros = |side: usize| head.iter().skip(side).step_by(2).filter(|byte| **byte == 0).count();
    let is_typical = |side: usize| zeros(side) > head.len() / 8 && zeros(side) > 4 * zeros(1 - side);
    is_typical(0).then_some(UTF_16BE).or(is_typical(1).then_some(UTF_16LE))
}

/// Reads the whole file, because its first accent may be in its last line.
fn utf8_or_western(file: &File) -> Result<&'static Encoding> {
    let mut input = BufReader::with_capacity(CHUNK_BYTES, file);
    let mut bytes = Vec::new();
    let mut line = 1;
    let (mut first_invalid, mut has_utf8, mut is_foreign) = (None, false, false);

    while (&mut input).take(CHUNK_BYTES as u64).read_until(b'\n', &mut bytes)? > 0 {
        let is_cut = bytes.len() >= CHUNK_BYTES;
        let mut checked = bytes.len();
        match str::from_utf8(&bytes) {
            Ok(text) => has_utf8 |= !text.is_ascii(),
            Err(error) if is_cut && error.error_len().is_none() => checked = error.valid_up_to(),
            Err(_) => {
                first_invalid.get_or_insert(line);
                has_utf8 |= bytes.utf8_chunks().any(|chunk| !chunk.valid().is_ascii());
                is_foreign |= bytes.split(u8::is_ascii).any(|run| run.len() >= FOREIGN_RUN_BYTES)
                    || bytes.iter().any(|byte| UNDEFINED_IN_WINDOWS_1252.contains(byte));
            }
        }
        line += u64::from(bytes.ends_with(b"\n"));
        bytes.drain(..checked);
    }

    match first_invalid {
        None => Ok(UTF_8),
        Some(line) if is_foreign || has_utf8 => bail!(
            "line {line}: the text is not valid UTF-8, and the file does not look like Windows-1252 either; \
             pass --encoding, or repair the line if the file mixes encodings"
        ),
        Some(_) => Ok(WINDOWS_1252),
    }
}

fn convert(file: &File, encoding: &'static Encoding) -> Result<File> {
    let mut input = BufReader::with_capacity(CHUNK_BYTES, file);
    let mut output = tempfile::tempfile().context("cannot create a temporary file")?;
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let mut text = String::with_capacity(CHUNK_BYTES);
    let mut line = 1;

    loop {
        let bytes = input.fill_buf()?;
        let is_last = bytes.is_empty();
        let (result, read) = decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
        input.consume(read);

        line += text.matches('\n').count();
        if let DecoderResult::Malformed(..) = result {
            bail!("line {line}: the text is not valid {}; the file is damaged or needs --encoding", encoding.name());
        }
        output.write_all(text.as_bytes()).context("cannot write a temporary file")?;
        text.clear();
        if is_last {
            output.rewind()?;
            return Ok(output);
        }
    }
}

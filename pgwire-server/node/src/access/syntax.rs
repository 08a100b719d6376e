//! The lexical structure of `pg_hba.conf`: encodings, comments, continued lines, quotes, lists and `@file`.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

/// How deeply `@file` may nest.
const INCLUDE_DEPTH_MAX: usize = 10;

/// One item of a comma-separated list.
#[derive(Debug)]
pub(super) struct Token {
    pub text: String,
    /// It began with a quote, which makes it a name even if it looks like a keyword.
    pub is_quoted: bool,
}

/// A comma-separated list; never empty.
pub(super) type Field = Vec<Token>;

impl Token {
    /// The text, if it may have a special meaning.
    pub fn keyword(&self) -> Option<&str> {
        (!self.is_quoted).then_some(self.text.as_str())
    }
}

/// Reads a text file.
#[allow(clippy::disallowed_methods, reason = "these files are never read in the simulator")]
pub(super) fn read(path: &Path) -> Result<String> {
    decode(&std::fs::read(path)?)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark. Invalid bytes become U+FFFD, which only comments may contain.
pub(super) fn decode(bytes: &[u8]) -> Result<String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&bytes.as_chunks::<2>().0.iter().copied().map(unit).collect::<Vec<_>>())
    };
    let text = match bytes {
        [0xff, 0xfe, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    };
    ensure!(!text.contains('\0'), "the file contains zero bytes: save it as UTF-8 text");

    // Concatenated files have byte order marks in the middle.
    let text = text.replace('\u{feff}', "");
    Ok(if text.contains('\n') { text } else { text.replace('\r', "\n") })
}

/// The fields of each non-empty line, with its number. `path` locates included files, and `depth` counts them.
pub(super) fn lines(text: &str, path: &Path, depth: usize) -> Result<Vec<(usize, Vec<Field>)>> {
    let mut records = Vec::new();
    let mut physical = (1_usize..).zip(text.lines());
    while let Some((number, first)) = physical.next() {
        let mut line = first.to_owned();
        // Unlike in PostgreSQL, a comment does not continue: that would silently disable the next rule.
        while line.ends_with('\\') && without_comment(&line).len() == line.len() {
            line.pop();
            line.push_str(physical.next().map_or("", |(_, next)| next));
        }

        let expand = |fields: Vec<Field>| {
            fields.into_iter().map(|field| include(field, path, depth)).collect::<Result<Vec<_>>>()
        };
        let fields = split(without_comment(&line)).and_then(expand).with_context(|| format!("line {number}"))?;
        if !fields.is_empty() {
            records.push((number, fields));
        }
    }
    Ok(records)
}

fn without_comment(line: &str) -> &str {
    let mut in_quotes = false;
    let start = line.find(|character: char| {
        in_quotes ^= character == '"';
        character == '#' && !in_quotes
    });
    &line[..start.unwrap_or(line.len())]
}

fn split(line: &str) -> Result<Vec<Field>> {
    let is_separator = |character: char| character == ',' || character.is_whitespace();
    let mut fields = Vec::new();
    let mut field = Field::new();
    let mut characters = line.chars().peekable();
    loop {
        while characters.next_if(|next| is_separator(*next)).is_some() {}
        let Some(&first) = characters.peek() else { break };

        let mut token = Token { text: String::new(), is_quoted: first == '"' };
        let mut in_quotes = false;
        while let Some(character) = characters.next_if(|next| in_quotes || !is_separator(*next)) {
            match character {
                '"' if in_quotes && characters.next_if_eq(&'"').is_some() => token.text.push('"'),
                '"' => in_quotes = !in_quotes,
                '\u{fffd}' => bail!("invalid UTF-8 after {:?}: save the file as UTF-8", token.text),
                '“' | '”' if !in_quotes => bail!("typographic quotation mark: use \" instead"),
                '\u{200b}' if !in_quotes => bail!("zero-width space after {:?}: remove it", token.text),
                other => token.text.push(other),
            }
        }
        ensure!(!in_quotes, "unterminated quotation mark");

        field.push(token);
        if characters.peek() != Some(&',') {
            fields.push(std::mem::take(&mut field));
        }
    }
    fields.extend((!field.is_empty()).then_some(field));
    Ok(fields)
}

/// Replaces each `@file` with the tokens in that file.
fn include(field: Field, path: &Path, depth: usize) -> Result<Field> {
    let mut tokens = Field::new();
    for token in field {
        let Some(name) = token.keyword().and_then(|word| word.strip_prefix('@')) else {
            tokens.push(token);
            continue;
        };

        ensure!(depth < INCLUDE_DEPTH_MAX, "included files are nested too deeply");
        let file = path.parent().unwrap_or(path).join(name);
        let records = read(&file).and_then(|text| lines(&text, &file, depth + 1));
        let records = records.with_context(|| format!("included file {}", file.display()))?;
        tokens.extend(records.into_iter().flat_map(|(_, fields)| fields).flatten());
    }
    ensure!(!tokens.is_empty(), "an included file is empty");
    Ok(tokens)
}

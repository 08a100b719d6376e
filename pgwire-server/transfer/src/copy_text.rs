//! Rows in the text format of `COPY`.

/// A row's values as text; `None` is NULL.
pub(crate) type Row = Vec<Option<String>>;

/// Appends a row with its line end.
pub(crate) fn encode(row: &Row, out: &mut Vec<u8>) {
    for (position, value) in row.iter().enumerate() {
        if position > 0 {
            out.push(b'\t');
        }
        let Some(text) = value else {
            out.extend_from_slice(b"\\N");
            continue;
        };

        for (offset, byte) in text.bytes().enumerate() {
            match byte {
                b'\\' => out.extend_from_slice(b"\\\\"),
                b'\t' => out.extend_from_slice(b"\\t"),
                b'\n' => out.extend_from_slice(b"\\n"),
                b'\r' => out.extend_from_slice(b"\\r"),
                // The server would skip a byte order mark at the start of the data.
                0xEF if offset == 0 && text.starts_with('\u{feff}') => out.extend_from_slice(b"\\\xEF"),
                _ => out.push(byte),
            }
        }
    }
    out.push(b'\n');
}

/// Decodes a line of `COPY TO`.
pub(crate) fn decode(line: &str) -> Row {
    let fields = line.strip_suffix('\n').unwrap_or(line).split('\t');
    fields.map(|field| (field != "\\N").then(|| unescape(field))).collect()
}

fn unescape(mut field: &str) -> String {
    let mut text = String::with_capacity(field.len());
    while let Some((plain, escaped)) = field.split_once('\\') {
        let mut rest = escaped.chars();
        text.push_str(plain);
        text.extend(rest.next().map(|letter| match letter {
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            other => other,
        }));
        field = rest.as_str();
    }
    text + field
}

//! String and binary functions.

use PgType::{Bytea, Int4, Int8, Name, Text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use sql_context::interrupt;
use sql_error::{SqlError, checkpoint};
use sql_types::{Datum, PgType, unicode};

use super::registry::{Arg, Call, Registry, Ret, text};

fn int(datum: &Datum) -> i64 {
    datum.as_i64().unwrap_or_default()
}

fn bytes(datum: &Datum) -> &[u8] {
    match datum {
        Datum::Bytea(bytes) => bytes,
        _ => &[],
    }
}

/// The longest a value can be: PostgreSQL's 1 GB less one byte, and less its header.
const LONGEST_BYTES: usize = 0x3fff_ffff - 4;
/// Shorter values are checked against the memory budget only at the next checkpoint.
const SHORT_BYTES: usize = 16 << 10;

fn too_long() -> SqlError {
    SqlError::new("54000", "requested length too large")
}

/// Whether a value of that many bytes can be made.
pub(super) fn bounded(bytes: usize) -> Result<(), SqlError> {
    if bytes > LONGEST_BYTES {
        return Err(SqlError::new("XX000", format!("invalid memory alloc request size {}", bytes.saturating_add(4))));
    }
    if bytes < SHORT_BYTES {
        sql_error::checkpoint::allocate(bytes);
        return Ok(());
    }
    interrupt::room_for(bytes)
}

fn string(value: impl Into<String>) -> Result<Datum, SqlError> {
    Ok(Datum::Text(value.into()))
}

fn count(value: usize) -> Result<Datum, SqlError> {
    Ok(Datum::Int4(value as i32))
}

pub(super) fn register(r: &mut Registry) {
    measures(r);
    cases(r);
    pieces(r);
    searches(r);
    joins(r);
    quotes(r);
    codes(r);
    binary(r);
}

fn measures(r: &mut Registry) {
    for name in ["length", "char_length", "character_length"] {
        r.strict(name, &[Text], Int4, |_, a| count(text(&a[0]).chars().count()));
    }
    r.strict("length", &[Bytea], Int4, |_, a| count(bytes(&a[0]).len()));
    r.strict("octet_length", &[Text], Int4, |_, a| count(text(&a[0]).len()));
    // With the blanks that its length asks for.
    r.strict("octet_length", &[PgType::Bpchar], Int4, |_, a| count(text(&a[0]).len()));
    r.strict("bit_length", &[Bytea], Int4, |_, a| count(bytes(&a[0]).len() * 8));
    r.strict("octet_length", &[Bytea], Int4, |_, a| count(bytes(&a[0]).len()));
    r.strict("bit_length", &[Text], Int4, |_, a| count(text(&a[0]).len() * 8));
}

fn cases(r: &mut Registry) {
    r.strict("upper", &[Text], Text, |call, a| string(call.letters.uppercase(text(&a[0]))));
    r.strict("lower", &[Text], Text, |call, a| string(call.letters.lowercase(text(&a[0]))));
    r.strict("initcap", &[Text], Text, |call, a| string(call.letters.capitalize(text(&a[0]))));
    r.strict("casefold", &[Text], Text, |call, a| string(call.letters.fold(text(&a[0]))));
    r.strict("reverse", &[Bytea], Bytea, |_, a| Ok(Datum::Bytea(bytes(&a[0]).iter().rev().copied().collect())));
    r.strict("unicode_assigned", &[Text], PgType::Bool, |_, a| {
        Ok(Datum::Bool(checkpoint::each(text(&a[0]).chars()).all(unicode::is_assigned)))
    });
    for name in ["unicode_version", "icu_unicode_version"] {
        r.strict(name, &[], Text, |_, _| string(unicode::version()));
    }
    r.strict("reverse", &[Text], Text, |_, a| string(text(&a[0]).chars().rev().collect::<String>()));
}

/// Tests whether a character is one to trim.
fn is_trimmed(a: &[Datum]) -> impl Fn(char) -> bool {
    let set = a.get(1).map_or(" ", text);
    move |c| {
        checkpoint::work(set.len());
        set.contains(c)
    }
}

fn pieces(r: &mut Registry) {
    for args in [&[Text][..], &[Text, Text]] {
        r.strict("btrim", args, Text, |_, a| string(text(&a[0]).trim_matches(is_trimmed(a))));
        r.strict("ltrim", args, Text, |_, a| string(text(&a[0]).trim_start_matches(is_trimmed(a))));
        r.strict("rtrim", args, Text, |_, a| string(text(&a[0]).trim_end_matches(is_trimmed(a))));
    }
    for name in ["substr", "substring"] {
        r.strict(name, &[Text, Int4], Text, |_, a| substring(text(&a[0]), int(&a[1]), None));
        r.strict(name, &[Text, Int4, Int4], Text, |_, a| substring(text(&a[0]), int(&a[1]), Some(int(&a[2]))));
    }
    for name in ["substr", "substring"] {
        r.strict(name, &[Bytea, Int4], Bytea, |_, a| subbytes(bytes(&a[0]), int(&a[1]), None));
        r.strict(name, &[Bytea, Int4, Int4], Bytea, |_, a| subbytes(bytes(&a[0]), int(&a[1]), Some(int(&a[2]))));
    }
    r.strict("get_byte", &[Bytea, Int4], Int4, |_, a| {
        byte_at(bytes(&a[0]), int(&a[1])).map(|byte| Datum::Int4(byte.into()))
    });
    r.strict("set_byte", &[Bytea, Int4, Int4], Bytea, |_, a| {
        byte_at(bytes(&a[0]), int(&a[1]))?;
        let mut changed = bytes(&a[0]).to_vec();
        changed[int(&a[1]) as usize] = int(&a[2]) as u8;
        Ok(Datum::Bytea(changed))
    });
    r.strict("left", &[Text, Int4], Text, |_, a| {
        let length = text(&a[0]).chars().count() as i64;
        let wanted = if int(&a[1]) < 0 { length + int(&a[1]) } else { int(&a[1]) };
        string(text(&a[0]).chars().take(wanted.max(0) as usize).collect::<String>())
    });
    r.strict("right", &[Text, Int4], Text, |_, a| {
        let length = text(&a[0]).chars().count() as i64;
        let skipped = if int(&a[1]) < 0 { -int(&a[1]) } else { length - int(&a[1]) };
        string(text(&a[0]).chars().skip(skipped.max(0) as usize).collect::<String>())
    });
    r.strict("lpad", &[Text, Int4], Text, |_, a| pad(text(&a[0]), int(&a[1]), " ", true));
    r.strict("lpad", &[Text, Int4, Text], Text, |_, a| pad(text(&a[0]), int(&a[1]), text(&a[2]), true));
    r.strict("rpad", &[Text, Int4], Text, |_, a| pad(text(&a[0]), int(&a[1]), " ", false));
    r.strict("rpad", &[Text, Int4, Text], Text, |_, a| pad(text(&a[0]), int(&a[1]), text(&a[2]), false));
    r.strict("repeat", &[Text, Int4], Text, |_, a| {
        let times = int(&a[1]).max(0) as usize;
        let size = text(&a[0]).len().checked_mul(times).filter(|size| *size <= LONGEST_BYTES);
        interrupt::room_for(size.ok_or_else(too_long)?)?;
        string(text(&a[0]).repeat(times))
    });
    r.strict("split_part", &[Text, Text, Int4], Text, |_, a| split_part(text(&a[0]), text(&a[1]), int(&a[2])));
    r.strict("overlay", &[Text, Text, Int4], Text, |_, a| {
        overlay(text(&a[0]), text(&a[1]), int(&a[2]), text(&a[1]).chars().count() as i64)
    });
    r.strict("overlay", &[Text, Text, Int4, Int4], Text, |_, a| {
        overlay(text(&a[0]), text(&a[1]), int(&a[2]), int(&a[3]))
    });
}

/// From `start`, counted from 1; positions before the string count towards the length.
fn substring(value: &str, start: i64, length: Option<i64>) -> Result<Datum, SqlError> {
    let end = match length {
        Some(length) if length < 0 => return Err(SqlError::new("22011", "negative substring length not allowed")),
        Some(length) => start.saturating_add(length),
        None => i64::MAX,
    };
    let first = start.max(1);
    let taken = (end - first).max(0) as usize;
    let rest = skip_characters(value, first as usize - 1);
    string(&rest[..rest.len() - skip_characters(rest, taken).len()])
}

fn skip_characters(text: &str, count: usize) -> &str {
    let mut characters = text.chars();
    if let Some(last) = count.checked_sub(1) {
        characters.nth(last);
    }
    characters.as_str()
}

/// Likewise of bytes.
fn subbytes(value: &[u8], start: i64, length: Option<i64>) -> Result<Datum, SqlError> {
    let end = match length {
        Some(length) if length < 0 => return Err(SqlError::new("22011", "negative substring length not allowed")),
        Some(length) => start.saturating_add(length),
        None => i64::MAX,
    };
    let first = start.max(1);
    let taken = value.iter().skip(first as usize - 1).take((end - first).max(0) as usize);
    Ok(Datum::Bytea(taken.copied().collect()))
}

fn byte_at(value: &[u8], place: i64) -> Result<u8, SqlError> {
    let found = usize::try_from(place).ok().and_then(|place| value.get(place)).copied();
    found.ok_or_else(|| {
        SqlError::new("2202E", format!("index {place} out of valid range, 0..{}", value.len() as i64 - 1))
    })
}

/// The length of the part that `overlay` keeps before the replacement, and the offset of the part that it keeps after it.
fn overlay_bounds(start: i64, length: i64) -> Result<(usize, usize), SqlError> {
    if start < 1 {
        return Err(SqlError::new("22011", "negative substring length not allowed"));
    }
    if i32::try_from(start + length).is_err() {
        return Err(SqlError::new("22003", "integer out of range"));
    }
    Ok((start as usize - 1, (start - 1 + length).max(0) as usize))
}

fn overlay(value: &str, with: &str, start: i64, length: i64) -> Result<Datum, SqlError> {
    let (head, tail) = overlay_bounds(start, length)?;
    string(value.chars().take(head).collect::<String>() + with + skip_characters(value, tail))
}

fn pad(value: &str, length: i64, fill: &str, left: bool) -> Result<Datum, SqlError> {
    // PostgreSQL counts with the longest encoding of each character.
    if length > LONGEST_BYTES as i64 / 4 {
        return Err(too_long());
    }
    interrupt::room_for(length.max(0) as usize)?;
    let (length, present) = (length.max(0) as usize, value.chars().count());
    if present >= length || fill.is_empty() {
        return string(value.chars().take(length).collect::<String>());
    }
    let padding: String = checkpoint::each(fill.chars().cycle()).take(length - present).collect();
    string(if left { padding + value } else { value.to_owned() + &padding })
}

fn split_part(value: &str, delimiter: &str, field: i64) -> Result<Datum, SqlError> {
    let parts: Vec<&str> =
        if delimiter.is_empty() { vec![value] } else { checkpoint::each(value.split(delimiter)).collect() };
    let index = match field {
        0 => return Err(SqlError::new("22023", "field position must not be zero")),
        1.. => field - 1,
        _ => parts.len() as i64 + field,
    };
    string(usize::try_from(index).ok().and_then(|index| parts.get(index)).copied().unwrap_or_default())
}

fn searches(r: &mut Registry) {
    for name in ["strpos", "position"] {
        r.strict(name, &[Text, Text], Int4, |_, a| {
            let found = text(&a[0]).find(text(&a[1]));
            count(found.map_or(0, |at| text(&a[0])[..at].chars().count() + 1))
        });
    }
    // These compare bytes under every collation.
    for ty in [Text, PgType::Bpchar] {
        r.strict("~<~", &[ty, ty], PgType::Bool, |_, a| Ok(Datum::Bool(sql_types::compare(&a[0], &a[1]).is_lt())));
        r.strict("~<=~", &[ty, ty], PgType::Bool, |_, a| Ok(Datum::Bool(sql_types::compare(&a[0], &a[1]).is_le())));
        r.strict("~>=~", &[ty, ty], PgType::Bool, |_, a| Ok(Datum::Bool(sql_types::compare(&a[0], &a[1]).is_ge())));
        r.strict("~>~", &[ty, ty], PgType::Bool, |_, a| Ok(Datum::Bool(sql_types::compare(&a[0], &a[1]).is_gt())));
    }
    for name in ["starts_with", "^@"] {
        r.strict(name, &[Text, Text], PgType::Bool, |_, a| Ok(Datum::Bool(text(&a[0]).starts_with(text(&a[1])))));
    }
    r.strict("replace", &[Text, Text, Text], Text, |_, a| match text(&a[1]) {
        "" => string(text(&a[0])),
        from => {
            let (whole, to) = (text(&a[0]), text(&a[2]));
            if to.len() > from.len() {
                let grown = whole.matches(from).count().saturating_mul(to.len() - from.len());
                bounded(whole.len().saturating_add(grown))?;
            }
            string(whole.replace(from, to))
        }
    });
    r.strict("translate", &[Text, Text, Text], Text, |_, a| {
        checkpoint::allocate(size_of::<char>() * (text(&a[1]).len() + text(&a[2]).len()));
        let (from, to): (Vec<char>, Vec<char>) = (text(&a[1]).chars().collect(), text(&a[2]).chars().collect());
        let map = |c: char| match from.iter().position(|candidate| *candidate == c) {
            Some(place) => to.get(place).copied(),
            None => Some(c),
        };
        string(text(&a[0]).chars().inspect(|_| checkpoint::work(1 + from.len())).filter_map(map).collect::<String>())
    });
}

fn joins(r: &mut Registry) {
    r.strict("||", &[Text, Text], Text, |_, a| {
        bounded(text(&a[0]).len() + text(&a[1]).len())?;
        string([text(&a[0]), text(&a[1])].concat())
    });
    r.strict("||", &[Bytea, Bytea], Bytea, |_, a| {
        bounded(bytes(&a[0]).len() + bytes(&a[1]).len())?;
        Ok(Datum::Bytea([bytes(&a[0]), bytes(&a[1])].concat()))
    });
    // text || anything, through the anything's text.
    let join = |call: &Call<'_>, a: &[Datum]| {
        let (left, right) = (cast_to_text(call, a, 0)?, cast_to_text(call, a, 1)?);
        bounded(left.len() + right.len())?;
        string(left + &right)
    };
    r.polymorphic("||", &[Arg::Is(Text), Arg::NotArray], Ret::Is(Text), join).stable();
    r.polymorphic("||", &[Arg::NotArray, Arg::Is(Text)], Ret::Is(Text), join).stable();
    r.polymorphic("concat", &[Arg::Any, Arg::Any], Ret::Is(Text), |call, a| {
        let parts: Vec<String> = (0..a.len()).map(|place| call.text(a, place)).collect();
        bounded(parts.iter().map(String::len).sum())?;
        string(parts.concat())
    })
    .variadic()
    .called_on_null()
    .stable();
    r.polymorphic("concat_ws", &[Arg::Is(Text), Arg::Any], Ret::Is(Text), |call, a| {
        if a[0].is_null() {
            return Ok(Datum::Null);
        }
        let parts = (1..a.len()).filter(|place| !a[*place].is_null()).map(|place| call.text(a, place));
        let parts: Vec<String> = parts.collect();
        bounded(parts.iter().map(|part| part.len() + text(&a[0]).len()).sum())?;
        string(parts.join(text(&a[0])))
    })
    .variadic()
    .called_on_null()
    .stable();
}

fn quotes(r: &mut Registry) {
    r.strict("quote_literal", &[Text], Text, |_, a| string(quote_literal(text(&a[0]))));
    r.strict("quote_nullable", &[Text], Text, |_, a| match &a[0] {
        Datum::Null => string("NULL"),
        value => string(quote_literal(text(value))),
    })
    .called_on_null();
    r.polymorphic("quote_literal", &[Arg::Any], Ret::Is(Text), |call, a| {
        string(quote_literal(&cast_to_text(call, a, 0)?))
    })
    .stable();
    r.polymorphic("quote_nullable", &[Arg::Any], Ret::Is(Text), |call, a| match &a[0] {
        Datum::Null => string("NULL"),
        _ => string(quote_literal(&cast_to_text(call, a, 0)?)),
    })
    .called_on_null()
    .stable();
    r.strict("name", &[Text], Name, |call, a| sql_types::parse_text(text(&a[0]), Name, -1, call.settings()));
}

/// An argument as a cast writes it, which is not always its text form: `true`, and `char(n)` without padding.
pub(super) fn cast_to_text(call: &Call<'_>, a: &[Datum], place: usize) -> Result<String, SqlError> {
    let cast = sql_types::cast(
        a[place].clone(),
        call.types[place],
        Text,
        -1,
        sql_types::CastContext::Explicit,
        call.settings(),
    )?;
    Ok(if let Datum::Text(text) = cast { text } else { String::new() })
}

/// A string as a literal.
pub(super) fn quote_literal(value: &str) -> String {
    let quoted = value.replace('\'', "''");
    match quoted.contains('\\') {
        true => format!("E'{}'", quoted.replace('\\', "\\\\")),
        false => format!("'{quoted}'"),
    }
}

fn codes(r: &mut Registry) {
    r.strict("ascii", &[Text], Int4, |_, a| count(text(&a[0]).chars().next().map_or(0, |c| c as usize)));
    r.strict("chr", &[Int4], Text, |_, a| match u32::try_from(int(&a[0])).ok().and_then(char::from_u32) {
        Some('\0') => Err(SqlError::new("54000", "null character not permitted")),
        Some(c) => string(c),
        None if int(&a[0]) < 0 => Err(SqlError::new("22023", "character number must be positive")),
        None => Err(SqlError::new("54000", format!("requested character too large for encoding: {}", int(&a[0])))),
    });
    r.strict("to_bin", &[Int4], Text, |_, a| string(format!("{:b}", int(&a[0]) as i32)));
    r.strict("to_bin", &[Int8], Text, |_, a| string(format!("{:b}", int(&a[0]))));
    r.strict("to_oct", &[Int4], Text, |_, a| string(format!("{:o}", int(&a[0]) as i32)));
    r.strict("to_oct", &[Int8], Text, |_, a| string(format!("{:o}", int(&a[0]))));
    r.strict("to_hex", &[Int4], Text, |_, a| string(format!("{:x}", int(&a[0]) as i32)));
    r.strict("to_hex", &[Int8], Text, |_, a| string(format!("{:x}", int(&a[0]))));
    r.strict("encode", &[Bytea, Text], Text, |_, a| match text(&a[1]).to_ascii_lowercase().as_str() {
        "hex" => string(checkpoint::each(bytes(&a[0]).iter()).map(|byte| format!("{byte:02x}")).collect::<String>()),
        "base64" => string(encode_base64(bytes(&a[0]))),
        "escape" => string(escaped(bytes(&a[0]))),
        other => Err(SqlError::new("22023", format!("unrecognized encoding: \"{other}\""))),
    });
    r.strict("decode", &[Text, Text], Bytea, |call, a| match text(&a[1]).to_ascii_lowercase().as_str() {
        "hex" => sql_types::parse_text(&format!("\\x{}", text(&a[0])), Bytea, -1, call.settings()),
        "base64" => decode_base64(text(&a[0])).map(Datum::Bytea),
        "escape" => unescaped(text(&a[0])).map(Datum::Bytea),
        other => Err(SqlError::new("22023", format!("unrecognized encoding: \"{other}\""))),
    });
}

/// Zero and bytes beyond ASCII in octal, a backslash twice.
fn escaped(bytes: &[u8]) -> String {
    checkpoint::each(bytes.iter()).fold(String::new(), |mut out, byte| {
        match byte {
            b'\\' => out.push_str("\\\\"),
            0 | 0x80.. => out.push_str(&format!("\\{byte:03o}")),
            plain => out.push(char::from(*plain)),
        }
        out
    })
}

fn unescaped(value: &str) -> Result<Vec<u8>, SqlError> {
    let invalid = || SqlError::new("22P02", "invalid input syntax for type bytea");
    let (mut out, mut rest) = (Vec::with_capacity(value.len()), value.as_bytes());
    while let [first, after @ ..] = rest {
        rest = after;
        if *first != b'\\' {
            out.push(*first);
        } else if let Some(after) = rest.strip_prefix(b"\\") {
            out.push(b'\\');
            rest = after;
        } else {
            let digits = rest
                .get(..3)
                .filter(|digits| digits[0] != b'+')
                .and_then(|digits| std::str::from_utf8(digits).ok())
                .ok_or_else(invalid)?;
            out.push(u8::from_str_radix(digits, 8).map_err(|_| invalid())?);
            rest = &rest[3..];
        }
    }
    Ok(out)
}

/// Encodes in lines of 76 characters, as PostgreSQL does.
fn encode_base64(bytes: &[u8]) -> String {
    const LINE_BYTES: usize = 57;

    let mut out = String::new();
    for line in checkpoint::each(bytes.chunks(LINE_BYTES)) {
        BASE64.encode_string(line, &mut out);
        if line.len() == LINE_BYTES {
            out.push('\n');
        }
    }
    out
}

/// Decodes group by group, because PostgreSQL accepts data after padding: every later group is cut to the length of
/// the first padded one.
fn decode_base64(value: &str) -> Result<Vec<u8>, SqlError> {
    let invalid = |message: &str| SqlError::new("22023", message);
    let mut out = Vec::new();
    let (mut group, mut count) = ([0u8; 4], 0);
    let mut padding = 0;

    for c in value.chars().filter(|c| !matches!(c, ' ' | '\t' | '\n' | '\r')) {
        checkpoint::step();
        group[count] = match c {
            '=' if padding > 0 => b'A',
            '=' if count < 2 => return Err(invalid("unexpected \"=\" while decoding base64 sequence")),
            '=' => {
                padding = group.len() - count;
                b'A'
            }
            'A'..='Z' | 'a'..='z' | '0'..='9' | '+' | '/' => c as u8,
            _ => return Err(invalid(&format!("invalid symbol \"{c}\" found while decoding base64 sequence"))),
        };

        count = (count + 1) % group.len();
        if count == 0 {
            BASE64.decode_vec(group, &mut out).expect("the group has four symbols of the alphabet");
            out.truncate(out.len() - padding);
        }
    }
    if count == 0 { Ok(out) } else { Err(invalid("invalid base64 end sequence")) }
}

/// What bytea has besides the functions that it shares a body with text.
fn binary(r: &mut Registry) {
    fn trimmed(a: &[Datum], at_start: bool, at_end: bool) -> Result<Datum, SqlError> {
        let (value, set) = (bytes(&a[0]), bytes(&a[1]));
        let is_cut = |byte: &&u8| {
            checkpoint::work(set.len());
            set.contains(byte)
        };
        let value = &value[if at_start { value.iter().take_while(is_cut).count() } else { 0 }..];
        Ok(Datum::Bytea(
            value[..value.len() - if at_end { value.iter().rev().take_while(is_cut).count() } else { 0 }].to_vec(),
        ))
    }
    r.strict("btrim", &[Bytea, Bytea], Bytea, |_, a| trimmed(a, true, true));
    r.strict("ltrim", &[Bytea, Bytea], Bytea, |_, a| trimmed(a, true, false));
    r.strict("rtrim", &[Bytea, Bytea], Bytea, |_, a| trimmed(a, false, true));
    r.strict("position", &[Bytea, Bytea], Int4, |_, a| match bytes(&a[1]) {
        [] => count(1),
        part => {
            let mut windows = bytes(&a[0]).windows(part.len()).inspect(|_| checkpoint::work(part.len()));
            count(windows.position(|window| window == part).map_or(0, |at| at + 1))
        }
    });
    for args in [&[Bytea, Bytea, Int4][..], &[Bytea, Bytea, Int4, Int4]] {
        r.strict("overlay", args, Bytea, |_, a| {
            let (value, with) = (bytes(&a[0]), bytes(&a[1]));
            let (head, tail) = overlay_bounds(int(&a[2]), a.get(3).map_or(with.len() as i64, int))?;
            Ok(Datum::Bytea([&value[..head.min(value.len())], with, &value[tail.min(value.len())..]].concat()))
        });
    }
    r.strict("bit_count", &[Bytea], Int8, |_, a| {
        Ok(Datum::Int8(bytes(&a[0]).iter().map(|byte| i64::from(byte.count_ones())).sum()))
    });
    r.strict("get_bit", &[Bytea, Int8], Int4, |_, a| {
        bit_at(a).map(|(byte, mask)| Datum::Int4((bytes(&a[0])[byte] & mask != 0).into()))
    });
    r.strict("set_bit", &[Bytea, Int8, Int4], Bytea, |_, a| {
        let ((byte, mask), mut changed) = (bit_at(a)?, bytes(&a[0]).to_vec());
        match int(&a[2]) {
            0 => changed[byte] &= !mask,
            1 => changed[byte] |= mask,
            _ => return Err(SqlError::new("22023", "new bit must be 0 or 1")),
        }
        Ok(Datum::Bytea(changed))
    });
}

/// The byte of the first argument that holds the bit which the second names, and that bit as a mask.
fn bit_at(a: &[Datum]) -> Result<(usize, u8), SqlError> {
    match (int(&a[1]), bytes(&a[0]).len() as i64 * 8) {
        (place, end) if (0..end).contains(&place) => Ok((place as usize / 8, 1 << (place % 8))),
        (place, end) => Err(SqlError::new("2202E", format!("index {place} out of valid range, 0..{}", end - 1))),
    }
}

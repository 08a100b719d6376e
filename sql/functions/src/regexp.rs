//! Functions of regular expressions. The patterns are those of the regex library: without look-around and back references, which are
//! refused by name. Of alternatives it takes the first that fits, where PostgreSQL takes the longest.

use std::cell::RefCell;
use std::rc::Rc;

use PgType::{Bool, Int4, Text, TextArray};
use regex::{Captures, Regex, RegexBuilder};
use sql_context::interrupt;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::registry::{Arg, Call, Registry, Ret, Rows, elements};

fn text(datum: &Datum) -> &str {
    datum.as_str().unwrap_or_default()
}

/// How many compiled patterns a thread keeps: most queries have a few for all of their rows.
const KEPT_MAX: usize = 16;

thread_local! {
    /// The patterns that were compiled last, each behind its text and flags.
    static KEPT: RefCell<Vec<(String, String, Rc<Regex>)>> = const { RefCell::new(Vec::new()) };
}

/// A pattern with its flags, of which `g` is the caller's.
fn compiled(pattern: &str, flags: &str) -> Result<Rc<Regex>, SqlError> {
    KEPT.with_borrow_mut(|kept| {
        if let Some((.., regex)) = kept.iter().find(|(text, with, _)| text == pattern && with == flags) {
            return Ok(regex.clone());
        }
        let regex = Rc::new(compile(pattern, flags)?);
        kept.truncate(KEPT_MAX - 1);
        kept.insert(0, (pattern.to_owned(), flags.to_owned(), regex.clone()));
        Ok(regex)
    })
}

/// A pattern in the words of the regex library, whose escapes for digits and for the edges of words and of the text are others.
fn translated(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut chars = pattern.chars();
    while let Some(next) = chars.next() {
        if next != '\\' {
            out.push(next);
            continue;
        }
        match chars.next() {
            Some('d') => out.push_str("[0-9]"),
            Some('D') => out.push_str("[^0-9]"),
            Some('y') => out.push_str(r"\b"),
            Some('Y') => out.push_str(r"\B"),
            Some('m') => out.push_str(r"\b{start}"),
            Some('M') => out.push_str(r"\b{end}"),
            Some('Z') => out.push_str(r"\z"),
            Some('b') => out.push_str(r"\x08"),
            Some('B') => out.push_str(r"\\"),
            Some(other) => out.extend(['\\', other]),
            None => out.push('\\'),
        }
    }
    out
}

fn compile(pattern: &str, flags: &str) -> Result<Regex, SqlError> {
    let mut builder = RegexBuilder::new(&translated(pattern));
    // A dot and a negated set match a newline, unless `n` says otherwise; `^` and `$` then match at lines.
    builder.dot_matches_new_line(true);
    for flag in flags.chars() {
        match flag {
            'i' => builder.case_insensitive(true),
            'c' => builder.case_insensitive(false),
            'n' | 'm' => builder.multi_line(true).dot_matches_new_line(false),
            'p' => builder.dot_matches_new_line(false),
            'w' => builder.multi_line(true),
            's' => builder.multi_line(false).dot_matches_new_line(true),
            'x' => builder.ignore_whitespace(true),
            'g' | 'e' | 't' => &mut builder,
            other => {
                let message = format!("invalid regular expression option: \"{other}\"");
                return Err(SqlError::new("22023", message));
            }
        };
    }
    builder.build().map_err(|error| {
        let known = ["(?=", "(?!", "(?<=", "(?<!"].iter().any(|group| pattern.contains(group));
        let refers = pattern.as_bytes().windows(2).any(|pair| pair[0] == b'\\' && (b'1'..=b'9').contains(&pair[1]));
        match known || refers {
            true => SqlError::unsupported("a regular expression with look-around or back references"),
            false => {
                let words = error.to_string();
                let reason = match error {
                    regex::Error::CompiledTooBig(_) => "regular expression is too complex",
                    _ => words.lines().last().unwrap_or_default().trim_start_matches("error: "),
                };
                SqlError::new(code::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {reason}"))
            }
        }
    })
}

fn global_is_refused(function: &str, flags: &str) -> Result<(), SqlError> {
    match flags.contains('g') {
        true => Err(SqlError::new("22023", format!("{function}() does not support the \"global\" option"))),
        false => Ok(()),
    }
}

/// The first group of the first match, or the whole match where the pattern has no groups.
fn substring(whole: &Datum, pattern: &str) -> Result<Datum, SqlError> {
    let found = compiled(pattern, "")?.captures(text(whole)).map(|groups| groups_of(&groups));
    Ok(found.map_or(Datum::Null, |groups| groups.elements()[0].clone()))
}

fn operators(r: &mut Registry) {
    for ty in [Text, PgType::Bpchar] {
        r.strict("~", &[ty, Text], Bool, |call, a| {
            Ok(Datum::Bool(compiled(text(&a[1]), "")?.is_match(&call.text(a, 0))))
        });
        r.strict("~*", &[ty, Text], Bool, |call, a| {
            Ok(Datum::Bool(compiled(text(&a[1]), "i")?.is_match(&call.text(a, 0))))
        });
    }
    r.strict("substring", &[Text, Text], Text, |_, a| substring(&a[0], text(&a[1])));
    r.strict("substring", &[Text, Text, Text], Text, |_, a| {
        substring(&a[0], &super::like::similar(text(&a[1]), super::like::escape_of(&a[2])?))
    });
}

pub(super) fn register(r: &mut Registry) {
    operators(r);
    for count in 2..=7 {
        r.strict("regexp_instr", &[Text, Text, Int4, Int4, Int4, Text, Int4][..count], Int4, instr);
    }
    for args in [&[Text, Text][..], &[Text, Text, Text]] {
        let texts = vec![Arg::Is(Text); args.len()];
        r.strict("regexp_split_to_array", args, TextArray, split);
        r.set("regexp_split_to_table", &texts, Ret::Is(Text), |call, a| split(call, a).map(elements));
        r.set("regexp_matches", &texts, Ret::Is(TextArray), all_matches);
        r.strict("regexp_match", args, TextArray, first_match);
        r.strict("regexp_like", args, Bool, |_, a| {
            let flags = a.get(2).map_or("", text);
            global_is_refused("regexp_like", flags)?;
            Ok(Datum::Bool(compiled(text(&a[1]), flags)?.is_match(text(&a[0]))))
        });
    }
    for args in [&[Text, Text][..], &[Text, Text, Int4], &[Text, Text, Int4, Text]] {
        r.strict("regexp_count", args, Int4, |_, a| {
            let from = start("regexp_count", text(&a[0]), a.get(2))?;
            let flags = a.get(3).map_or("", text);
            global_is_refused("regexp_count", flags)?;
            let pattern = compiled(text(&a[1]), flags)?;
            let mut count = 0;
            for _ in pattern.find_iter(&text(&a[0])[from..]) {
                interrupt::check_at(count)?;
                count += 1;
            }
            Ok(Datum::Int4(count as i32))
        });
    }
    for args in [
        &[Text, Text][..],
        &[Text, Text, Int4],
        &[Text, Text, Int4, Int4],
        &[Text, Text, Int4, Int4, Text],
        &[Text, Text, Int4, Int4, Text, Int4],
    ] {
        r.strict("regexp_substr", args, Text, substr);
    }
    for args in [
        &[Text, Text, Text][..],
        &[Text, Text, Text, Text],
        &[Text, Text, Text, Int4],
        &[Text, Text, Text, Int4, Int4],
        &[Text, Text, Text, Int4, Int4, Text],
    ] {
        r.strict("regexp_replace", args, Text, replace);
    }
}

/// What the groups of the first match hold, or the whole match where the pattern has no groups.
fn first_match(_: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let flags = a.get(2).map_or("", text);
    global_is_refused("regexp_match", flags)?;
    let pattern = compiled(text(&a[1]), flags)?;
    let Some(groups) = pattern.captures(text(&a[0])) else { return Ok(Datum::Null) };
    Ok(groups_of(&groups))
}

fn all_matches(_: &Call<'_>, a: &[Datum]) -> Result<Rows, SqlError> {
    let flags = a.get(2).map_or("", text);
    let pattern = compiled(text(&a[1]), flags)?;
    let found = pattern.captures_iter(text(&a[0])).take(if flags.contains('g') { usize::MAX } else { 1 });
    let rows = found.enumerate().map(|(count, groups)| interrupt::check_at(count).map(|()| groups_of(&groups)));
    Ok(Box::new(rows.collect::<Result<Vec<_>, _>>()?.into_iter().map(Ok)))
}

/// The groups of a match, or the whole of it where the pattern has none.
fn groups_of(groups: &Captures<'_>) -> Datum {
    let held = groups.iter().skip(usize::from(groups.len() > 1));
    let held = held.map(|group| group.map_or(Datum::Null, |group| Datum::from(group.as_str())));
    Datum::array(Text, held.collect())
}

/// The text with another in the place of the first match, the nth, or all of them: those that are looked for behind each other, so that
/// nothing may match once more at the end of a match.
fn replace(_: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let (whole, replacement) = (text(&a[0]), text(&a[2]));
    let (from, flags) = match a.get(3) {
        Some(flags) if flags.as_str().is_some() => (0, text(flags)),
        number => (start("regexp_replace", whole, number)?, a.get(5).map_or("", text)),
    };
    let nth = a.get(4).and_then(Datum::as_i64).unwrap_or(i64::from(!flags.contains('g')));
    if nth < 0 {
        return Err(SqlError::new("22023", format!("invalid value for parameter \"n\": {nth}")));
    }
    let pattern = compiled(text(&a[1]), flags)?;
    let (mut out, mut copied, mut at) = (String::new(), 0, from);
    let mut number = 0;
    while let Some(groups) = pattern.captures_at(whole, at)
        && let Some(found) = groups.get(0)
    {
        number += 1;
        interrupt::check_at(number)?;
        let is_nth = number as i64 == nth;
        if is_nth || nth == 0 {
            out.push_str(&whole[copied..found.start()]);
            substitute(&mut out, replacement, &groups);
            copied = found.end();
        }
        // Behind a match of nothing, the next one is looked for one character further.
        let further = if found.is_empty() { whole[found.end()..].chars().next().map(char::len_utf8) } else { Some(0) };
        match further {
            Some(further) if !is_nth => at = found.end() + further,
            _ => break,
        }
    }
    out.push_str(&whole[copied..]);
    Ok(Datum::from(out.as_str()))
}

/// Writes a replacement, in which `\1` to `\9` stand for groups, `\&` for the whole match and `\\` for a backslash.
fn substitute(out: &mut String, replacement: &str, groups: &Captures<'_>) {
    let mut chars = replacement.chars();
    while let Some(next) = chars.next() {
        if next != '\\' {
            out.push(next);
            continue;
        }
        let group = match chars.clone().next() {
            Some('&') => 0,
            Some(digit @ '1'..='9') => digit as usize - '0' as usize,
            other => {
                out.push('\\');
                if other == Some('\\') {
                    chars.next();
                }
                continue;
            }
        };
        chars.next();
        out.push_str(groups.get(group).map_or("", |group| group.as_str()));
    }
}

/// The byte at which the search starts, from the character's number.
fn start(function: &str, value: &str, given: Option<&Datum>) -> Result<usize, SqlError> {
    let number = given.and_then(Datum::as_i64).unwrap_or(1);
    if number < 1 {
        let message = format!("invalid value for parameter \"start\": {number}");
        return Err(SqlError::new("22023", message).detail(format!("{function} starts at 1.")));
    }
    Ok(value.char_indices().nth(number as usize - 1).map_or(value.len(), |(at, _)| at))
}

fn substr(_: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    Ok(nth_match("regexp_substr", a)?.map_or(Datum::Null, |found| Datum::from(&text(&a[0])[found])))
}

/// The same with one more argument before the flags: whether to tell where the match ends, not where it begins.
fn instr(_: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let mut a = a.to_vec();
    let end = if a.len() > 4 { a.remove(4).as_i64().unwrap_or(0) } else { 0 };
    if !matches!(end, 0 | 1) {
        return Err(SqlError::new("22023", format!("invalid value for parameter \"endoption\": {end}")));
    }
    let at = nth_match("regexp_instr", &a)?.map(|found| if end == 1 { found.end } else { found.start });
    Ok(Datum::Int4(at.map_or(0, |at| text(&a[0])[..at].chars().count() as i32 + 1)))
}

fn nth_match(function: &str, a: &[Datum]) -> Result<Option<std::ops::Range<usize>>, SqlError> {
    let from = start(function, text(&a[0]), a.get(2))?;
    let nth = a.get(3).and_then(Datum::as_i64).unwrap_or(1);
    let group = a.get(5).and_then(Datum::as_i64).unwrap_or(0);
    for (name, value, least) in [("n", nth, 1), ("subexpr", group, 0)] {
        if value < least {
            return Err(SqlError::new("22023", format!("invalid value for parameter \"{name}\": {value}")));
        }
    }
    let flags = a.get(4).map_or("", text);
    global_is_refused(function, flags)?;
    let pattern = compiled(text(&a[1]), flags)?;
    let found = pattern.captures_iter(&text(&a[0])[from..]).nth(nth as usize - 1);
    Ok(found.and_then(|groups| groups.get(group as usize)).map(|found| from + found.start()..from + found.end()))
}

/// The pieces between matches. A match of nothing at the beginning or end, or right behind another match, parts nothing.
fn split(_: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let flags = a.get(2).map_or("", text);
    global_is_refused("regexp_split_to_array", flags)?;
    let (whole, pattern) = (text(&a[0]), compiled(text(&a[1]), flags)?);
    let mut pieces = Vec::new();
    let mut from = 0;
    for found in pattern.find_iter(whole) {
        if found.is_empty() && (found.start() == from || found.start() == whole.len()) {
            continue;
        }
        interrupt::check_at(pieces.len())?;
        pieces.push(Datum::from(&whole[from..found.start()]));
        from = found.end();
    }
    pieces.push(Datum::from(&whole[from..]));
    Ok(Datum::array(Text, pieces))
}

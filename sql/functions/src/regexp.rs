//! Functions of regular expressions, which match as PostgreSQL's do.
//!
//! ```text
//!   pattern ─ syntax ─▶ tree ─┬─ parts ─▶ automaton, and what each part prefers ─┬─▶ matcher
//!                             └─ prefilter ─▶ where a match may begin ───────────┘
//! ```
//!
//! The options `b` and `e` (the older dialects) and collating elements by name are refused.
//!
//! Source: PostgreSQL 15 manual, 9.7.3.

mod automaton;
mod class;
mod matcher;
mod parts;
mod prefilter;
mod stepwise;
mod syntax;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use PgType::{Bool, Int4, Text, TextArray};
use shortcuts::Shortcut;
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType};

use super::letters::Letters;
use super::registry::{Arg, Call, Registry, Ret, Rows, elements, text};
use super::strings::bounded;
use matcher::{Groups, Regex};
use syntax::Options;

/// How many compiled patterns a thread keeps: most queries have a few for all of their rows.
const KEPT_MAX: usize = 16;

thread_local! {
    /// The patterns that were compiled last, each behind its text and options.
    static KEPT: RefCell<Vec<(String, Options, Rc<Regex>)>> = const { RefCell::new(Vec::new()) };
}

/// A pattern with its flags, of which `g` is the caller's.
fn compiled(letters: Letters, pattern: &str, flags: &str) -> Result<Rc<Regex>, SqlError> {
    let mut options = Options::default();
    options.letters = letters;
    for flag in flags.chars() {
        if flag != 'g' && !options.set(flag)? {
            let message = format!("invalid regular expression option: \"{flag}\"");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
    }
    KEPT.with_borrow_mut(|kept| {
        if let Some((.., regex)) = kept.iter().find(|(text, with, _)| text == pattern && *with == options)
            && Shortcut::RegexCache.is_taken()
        {
            return Ok(regex.clone());
        }
        let regex = Rc::new(Regex::new(pattern, options)?);
        if regex.is_large() {
            // The cache outlives the statement whose budget paid for it, so it keeps at most two large entries.
            let mut large = 0;
            kept.retain(|(.., other)| {
                large += usize::from(other.is_large());
                large < 2 || !other.is_large()
            });
        }
        kept.truncate(KEPT_MAX - 1);
        kept.insert(0, (pattern.to_owned(), options, regex.clone()));
        Ok(regex)
    })
}

/// Whether a pattern with these flags matches anywhere in a text.
pub(super) fn is_match(letters: Letters, text: &str, pattern: &str, flags: &str) -> Result<bool, SqlError> {
    compiled(letters, pattern, flags)?.is_match(text)
}

/// Whether a pattern is known to compile. A long one is not examined.
pub fn is_valid_regex(pattern: &str) -> bool {
    const EXAMINED_BYTES_MAX: usize = 256;
    pattern.len() <= EXAMINED_BYTES_MAX && compiled(Letters::default(), pattern, "").is_ok()
}

fn global_is_refused(function: &str, flags: &str) -> Result<(), SqlError> {
    match flags.contains('g') {
        true => Err(SqlError::new("22023", format!("{function}() does not support the \"global\" option"))),
        false => Ok(()),
    }
}

/// The first group of the first match, or the whole match where the pattern has no groups.
fn substring(call: &Call<'_>, whole: &Datum, pattern: &str) -> Result<Datum, SqlError> {
    let found = compiled(call.letters, pattern, "")?.search(text(whole), 0, true).next().transpose()?;
    Ok(found.and_then(|(_, groups)| texts_of(text(whole), groups).next()).unwrap_or_default())
}

fn operators(r: &mut Registry) {
    for ty in [Text, PgType::Bpchar] {
        r.strict("~", &[ty, Text], Bool, |call, a| {
            Ok(Datum::Bool(compiled(call.letters, text(&a[1]), "")?.is_match(text(&a[0]))?))
        });
        r.strict("~*", &[ty, Text], Bool, |call, a| {
            Ok(Datum::Bool(compiled(call.letters, text(&a[1]), "i")?.is_match(text(&a[0]))?))
        });
    }
    r.strict("substring", &[Text, Text], Text, |call, a| substring(call, &a[0], text(&a[1])));
    r.strict("substring", &[Text, Text, Text], Text, |call, a| {
        substring(call, &a[0], &super::like::similar(text(&a[1]), super::like::escape_of(&a[2])?)?)
    });
}

pub(super) fn register(r: &mut Registry) {
    operators(r);
    for count in 2..=7 {
        r.strict("regexp_instr", &[Text, Text, Int4, Int4, Int4, Text, Int4][..count], Int4, instr);
    }
    for args in [&[Text, Text][..], &[Text, Text, Text]] {
        let texts = vec![Arg::Is(Text); args.len()];
        r.strict("regexp_split_to_array", args, TextArray, |call, a| split(call, "regexp_split_to_array", a));
        r.set("regexp_split_to_table", &texts, Ret::Is(Text), |call, a| {
            split(call, "regexp_split_to_table", a).map(elements)
        });
        r.set("regexp_matches", &texts, Ret::Is(TextArray), all_matches);
        r.strict("regexp_match", args, TextArray, first_match);
        r.strict("regexp_like", args, Bool, |call, a| {
            let flags = a.get(2).map_or("", text);
            global_is_refused("regexp_like", flags)?;
            Ok(Datum::Bool(compiled(call.letters, text(&a[1]), flags)?.is_match(text(&a[0]))?))
        });
    }
    for args in [&[Text, Text][..], &[Text, Text, Int4], &[Text, Text, Int4, Text]] {
        r.strict("regexp_count", args, Int4, |call, a| {
            let from = start(text(&a[0]), a.get(2))?;
            let flags = a.get(3).map_or("", text);
            global_is_refused("regexp_count", flags)?;
            let pattern = compiled(call.letters, text(&a[1]), flags)?;
            pattern
                .search(text(&a[0]), from, false)
                .try_fold(0, |count, found| found.map(|_| count + 1))
                .map(Datum::Int4)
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
fn first_match(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let flags = a.get(2).map_or("", text);
    global_is_refused("regexp_match", flags)?;
    let pattern = compiled(call.letters, text(&a[1]), flags)?;
    let found = pattern.search(text(&a[0]), 0, true).next().transpose()?;
    Ok(found.map_or(Datum::Null, |(_, groups)| Datum::array(Text, texts_of(text(&a[0]), groups).collect())))
}

fn all_matches(call: &Call<'_>, a: &[Datum]) -> Result<Rows, SqlError> {
    let (whole, flags) = (text(&a[0]), a.get(2).map_or("", text));
    let pattern = compiled(call.letters, text(&a[1]), flags)?;
    let found = pattern.search(whole, 0, true).take(if flags.contains('g') { usize::MAX } else { 1 });
    let rows = found.map(|found| found.map(|(_, groups)| Datum::array(Text, texts_of(whole, groups).collect())));
    Ok(Box::new(rows.collect::<Result<Vec<_>, _>>()?.into_iter().map(Ok)))
}

/// The groups of a match, or the whole of it where the pattern has none.
fn texts_of(whole: &str, groups: Groups) -> impl Iterator<Item = Datum> {
    let first = usize::from(groups.len() > 1);
    groups.into_iter().skip(first).map(|group| group.map_or(Datum::Null, |bytes| Datum::from(&whole[bytes])))
}

/// The text with another in the place of the first match, the nth, or all of them: those that are looked for behind each other, so that
/// nothing may match once more at the end of a match.
fn replace(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let (whole, replacement) = (text(&a[0]), text(&a[2]));
    let (from, flags) = match a.get(3) {
        Some(flags) if flags.as_str().is_some() => (0, text(flags)),
        number => (start(whole, number)?, a.get(5).map_or("", text)),
    };
    let nth = a.get(4).and_then(Datum::as_i64).unwrap_or(i64::from(!flags.contains('g')));
    if nth < 0 {
        return Err(SqlError::new("22023", format!("invalid value for parameter \"n\": {nth}")));
    }
    let pattern = compiled(call.letters, text(&a[1]), flags)?;
    let (mut out, mut copied) = (String::new(), 0);
    for (number, found) in (1..).zip(pattern.search(whole, from, replacement.contains('\\'))) {
        let (found, groups) = found?;
        if number == nth || nth == 0 {
            out.push_str(&whole[copied..found.start]);
            substitute(&mut out, replacement, whole, &groups)?;
            copied = found.end;
        }
        if number == nth {
            break;
        }
    }
    out.push_str(&whole[copied..]);
    Ok(Datum::from(out.as_str()))
}

/// Writes a replacement, in which `\1` to `\9` stand for groups, `\&` for the whole match and `\\` for a backslash.
fn substitute(out: &mut String, replacement: &str, whole: &str, groups: &Groups) -> Result<(), SqlError> {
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
        out.push_str(groups.get(group).cloned().flatten().map_or("", |bytes| &whole[bytes]));
        bounded(out.len())?;
    }
    bounded(out.len())
}

/// The byte at which the search starts, from the character's number; beyond the text if that is.
fn start(value: &str, given: Option<&Datum>) -> Result<usize, SqlError> {
    let number = given.and_then(Datum::as_i64).unwrap_or(1);
    if number < 1 {
        let message = format!("invalid value for parameter \"start\": {number}");
        return Err(SqlError::new("22023", message));
    }
    Ok(value.char_indices().map(|(at, _)| at).chain([value.len()]).nth(number as usize - 1).unwrap_or(usize::MAX))
}

fn substr(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    Ok(nth_match(call, "regexp_substr", a)?.map_or(Datum::Null, |found| Datum::from(&text(&a[0])[found])))
}

/// The same with one more argument before the flags: whether to tell where the match ends, not where it begins.
fn instr(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let mut a = a.to_vec();
    let end = if a.len() > 4 { a.remove(4).as_i64().unwrap_or(0) } else { 0 };
    if !matches!(end, 0 | 1) {
        return Err(SqlError::new("22023", format!("invalid value for parameter \"endoption\": {end}")));
    }
    let at = nth_match(call, "regexp_instr", &a)?.map(|found| if end == 1 { found.end } else { found.start });
    Ok(Datum::Int4(at.map_or(0, |at| text(&a[0])[..at].chars().count() as i32 + 1)))
}

fn nth_match(call: &Call<'_>, function: &str, a: &[Datum]) -> Result<Option<Range<usize>>, SqlError> {
    let from = start(text(&a[0]), a.get(2))?;
    let nth = a.get(3).and_then(Datum::as_i64).unwrap_or(1);
    let group = a.get(5).and_then(Datum::as_i64).unwrap_or(0);
    for (name, value, least) in [("n", nth, 1), ("subexpr", group, 0)] {
        if value < least {
            return Err(SqlError::new("22023", format!("invalid value for parameter \"{name}\": {value}")));
        }
    }
    let flags = a.get(4).map_or("", text);
    global_is_refused(function, flags)?;
    let pattern = compiled(call.letters, text(&a[1]), flags)?;
    for (number, found) in (1..).zip(pattern.search(text(&a[0]), from, group > 0)) {
        let (found, groups) = found?;
        if number == nth {
            // Where the pattern has no groups, the first is the whole match.
            return Ok(if group == 1 && groups.len() == 1 {
                Some(found)
            } else {
                groups.get(group as usize).cloned().flatten()
            });
        }
    }
    Ok(None)
}

/// The pieces between matches. A match of nothing at the beginning or end, or right behind another match, parts nothing.
fn split(call: &Call<'_>, function: &str, a: &[Datum]) -> Result<Datum, SqlError> {
    let flags = a.get(2).map_or("", text);
    global_is_refused(function, flags)?;
    let (whole, pattern) = (text(&a[0]), compiled(call.letters, text(&a[1]), flags)?);
    let mut pieces = Vec::new();
    let mut from = 0;
    for found in pattern.search(whole, 0, false) {
        let (found, _) = found?;
        if found.start < whole.len() && found.end > from {
            pieces.push(Datum::from(&whole[from..found.start]));
            from = found.end;
        }
    }
    pieces.push(Datum::from(&whole[from..]));
    Ok(Datum::array(Text, pieces))
}

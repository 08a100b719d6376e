//! citext: case-insensitive versions of the functions that search in strings.

use sql_error::checkpoint;
use sql_types::PgType::{Bool, Citext, Int4, Text, TextArray};
use sql_types::{CaseRules, Datum, PgType};

use crate::function::{Result, comparisons, function, integer, text};
use crate::{Body, Call, Extension, ExtensionType, Function};

pub(crate) const EXTENSION: Extension = Extension {
    types: &[ExtensionType { ty: Citext, io_functions: ["citextin", "citextout", "citextrecv", "citextsend"] }],
    function_groups: &[
        &comparisons(
            ["citext_eq", "citext_ne", "citext_lt", "citext_le", "citext_gt", "citext_ge", "citext_cmp"],
            ORDERING,
            &[Citext; 2],
        ),
        MATCHING,
        OVERLOADS,
    ],
    internal_functions: "citext_like citext_regex",
    first_oid: 15_000,
    ..Extension::new("citext", "1.6", "data type for case-insensitive character strings")
};

const ORDERING: [&[&str]; 4] = [&["<", "~<~"], &["<=", "~<=~"], &[">", "~>~"], &[">=", "~>=~"]];

const MATCHING: &[Function] = &[
    Function::new("citext_like", &[Citext; 2], Bool, Body::Pattern("~~*", texts)).operators(&["~~", "~~*"]),
    Function::new("citext_like", &[Citext, Text], Bool, Body::Pattern("~~*", texts)).operators(&["~~", "~~*"]),
    Function::new("citext_regex", &[Citext; 2], Bool, Body::Pattern("~*", texts)).operators(&["~", "~*"]),
    Function::new("citext_regex", &[Citext, Text], Bool, Body::Pattern("~*", texts)).operators(&["~", "~*"]),
];

/// The functions that share their names with built-in ones.
pub(crate) const OVERLOADS: &[Function] = &[
    regexp("regexp_match", &[Citext; 2], TextArray),
    regexp("regexp_match", &[Citext, Citext, Text], TextArray),
    regexp("regexp_matches", &[Citext; 2], TextArray).set(),
    regexp("regexp_matches", &[Citext, Citext, Text], TextArray).set(),
    regexp("regexp_split_to_array", &[Citext; 2], TextArray),
    regexp("regexp_split_to_array", &[Citext, Citext, Text], TextArray),
    regexp("regexp_split_to_table", &[Citext; 2], Text).set(),
    regexp("regexp_split_to_table", &[Citext, Citext, Text], Text).set(),
    Function::new("regexp_replace", &[Citext, Citext, Text], Text, Body::Pattern("regexp_replace", with_flags::<3>)),
    Function::new(
        "regexp_replace",
        &[Citext, Citext, Text, Text],
        Text,
        Body::Pattern("regexp_replace", with_flags::<3>),
    ),
    Function::new("replace", &[Citext; 3], Text, Body::Pattern("regexp_replace", literal_replacement)),
    function("strpos", &[Citext; 2], Int4, |call, a| {
        let case = call.session.types.folding.case;
        let whole = case.lowercase(text(&a[0]));
        Ok(Datum::Int4(whole.find(&case.lowercase(text(&a[1]))).map_or(0, |at| whole[..at].chars().count() as i32 + 1)))
    }),
    function("split_part", &[Citext, Citext, Int4], Text, split_part),
    function("translate", &[Citext, Citext, Text], Text, translate),
];

const fn regexp(name: &'static str, args: &'static [PgType], result: PgType) -> Function {
    Function::new(name, args, result, Body::Pattern(name, with_flags::<2>))
}

fn texts(arguments: &[Datum]) -> Vec<String> {
    arguments.iter().map(|argument| text(argument).to_owned()).collect()
}

/// Adds the flag `i` to the argument at `POSITION`, unless that asks for a case-sensitive match.
fn with_flags<const POSITION: usize>(arguments: &[Datum]) -> Vec<String> {
    let mut all = texts(arguments);
    all.resize(POSITION + 1, String::new());
    if !all[POSITION].contains('c') {
        all[POSITION].push('i');
    }
    all
}

fn literal_replacement(arguments: &[Datum]) -> Vec<String> {
    let mut all = texts(arguments);
    let escaped = |c: char| c.is_ascii_punctuation().then_some('\\').into_iter().chain([c]);
    all[1] = checkpoint::each(all[1].chars()).flat_map(escaped).collect();
    all.push("gi".to_owned());
    all
}

/// Unlike the built-in function, this gives NULL for a part that does not exist.
fn split_part(call: &Call<'_>, a: &[Datum]) -> Result {
    // PostgreSQL splits by a regular expression, which knows no language's rules.
    let case = Some(call.session.types.folding.case).filter(|case| *case == CaseRules::Ascii).unwrap_or_default();
    let whole = case.lowercase(text(&a[0]));
    let delimiter = case.lowercase(text(&a[1]));
    let delimiter_chars = delimiter.chars().count();

    // Folding preserves the positions of characters, but not of bytes.
    let mut start = 0;
    let parts = whole.split(&delimiter).filter(|part| !part.is_empty() || !delimiter.is_empty());
    let parts = parts.chain((whole.is_empty() && delimiter.is_empty()).then_some(""));
    for (number, part) in checkpoint::each((1..).zip(parts)) {
        let length = part.chars().count();
        if number == integer(&a[2]) {
            return Ok(Datum::Text(text(&a[0]).chars().skip(start).take(length).collect()));
        }
        start += length + delimiter_chars;
    }
    Ok(Datum::Null)
}

/// As in PostgreSQL, lower case is translated first, and then the upper case in that result.
fn translate(call: &Call<'_>, a: &[Datum]) -> Result {
    let case = call.session.types.folding.case;
    let lower = case.lowercase(text(&a[1]));
    let upper = case.uppercase(&lower);

    let pass = |c: char, from: &str| match checkpoint::each(from.chars()).position(|known| known == c) {
        Some(position) => text(&a[2]).chars().nth(position),
        None => Some(c),
    };
    Ok(Datum::Text(checkpoint::each(text(&a[0]).chars()).filter_map(|c| pass(pass(c, &lower)?, &upper)).collect()))
}

//! fuzzystrmatch: edit distance and phonetic codes.

mod metaphone;

use rphonetic::{DEFAULT_US_ENGLISH_MAPPING_SOUNDEX, DoubleMetaphone, Encoder, Soundex};
use sql_error::{SqlError, checkpoint, code};
use sql_types::Datum;
use sql_types::PgType::{Int4, Text};

use crate::function::{Result, function, integer, text};
use crate::{Call, Extension, Function};

pub(crate) const EXTENSION: Extension = Extension {
    function_groups: &[FUNCTIONS],
    first_oid: 15_500,
    ..Extension::new("fuzzystrmatch", "1.1", "determine similarities and distance between strings")
};

/// PostgreSQL's limit for `levenshtein`, in characters, and for `metaphone`, in bytes.
const LENGTH_MAX: usize = 255;

/// The four-character codes are computed from this much input, because the library cannot be interrupted.
const PHONETIC_PREFIX_BYTES: usize = 1024;

const FUNCTIONS: &[Function] = &[
    function("levenshtein", &[Text; 2], Int4, |_, a| levenshtein(a, -1)),
    function("levenshtein", &[Text, Text, Int4, Int4, Int4], Int4, |_, a| levenshtein(a, -1)),
    function("levenshtein_less_equal", &[Text, Text, Int4], Int4, |_, a| levenshtein(&a[..2], integer(&a[2]))),
    function("levenshtein_less_equal", &[Text, Text, Int4, Int4, Int4, Int4], Int4, |_, a| {
        levenshtein(&a[..5], integer(&a[5]))
    }),
    function("soundex", &[Text], Text, |_, a| Ok(Datum::Text(soundex(&a[0])))),
    function("text_soundex", &[Text], Text, |_, a| Ok(Datum::Text(soundex(&a[0])))),
    function("difference", &[Text; 2], Int4, |_, a| {
        let [one, other] = [&a[0], &a[1]].map(|word| soundex(word).into_bytes());
        Ok(Datum::Int4((0..4_usize).filter(|at| one.get(*at) == other.get(*at)).count() as i32))
    }),
    function("metaphone", &[Text, Int4], Text, metaphone),
    function("dmetaphone", &[Text], Text, |_, a| double_metaphone(&a[0], DoubleMetaphone::encode)),
    function("dmetaphone_alt", &[Text], Text, |_, a| double_metaphone(&a[0], DoubleMetaphone::encode_alternate)),
];

/// Takes two strings, and optionally the costs of an insertion, a deletion and a substitution. A distance above `limit` is
/// reported as one more than that, unless the limit is negative.
fn levenshtein(a: &[Datum], limit: i64) -> Result {
    let [source, target] = [&a[0], &a[1]].map(text);
    let [insertion, deletion, substitution] = [2_usize, 3, 4].map(|at| a.get(at).map_or(1, integer));

    let distance = match [source, target].map(|string| string.chars().count()) {
        [0, length] => length as i64 * insertion,
        [length, 0] => length as i64 * deletion,
        [..=LENGTH_MAX, length @ ..=LENGTH_MAX] => {
            // The distances from the source so far to each prefix of the target.
            let mut row = Vec::from_iter((0..=length as i64).map(|count| count * insertion));
            for from in source.chars() {
                checkpoint::work(size_of_val(&row[..]));
                let mut diagonal = row[0];
                row[0] += deletion;
                for (at, to) in target.chars().enumerate() {
                    let replaced = diagonal + if from == to { 0 } else { substitution };
                    diagonal = row[at + 1];
                    row[at + 1] = replaced.min(diagonal + deletion).min(row[at] + insertion);
                }
            }
            if limit < 0 { row[length] } else { row[length].min(limit + 1) }
        }
        _ => return Err(too_long("levenshtein argument", "characters")),
    };
    i32::try_from(distance)
        .map(Datum::Int4)
        .map_err(|_| SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "integer out of range"))
}

/// The start of a string. Bytes outside ASCII have no sound.
fn ascii(word: &Datum) -> String {
    text(word)
        .bytes()
        .take(PHONETIC_PREFIX_BYTES)
        .map(|byte| if byte.is_ascii() { char::from(byte) } else { '?' })
        .collect()
}

/// In PostgreSQL's variant, H, W and non-letters separate consonants as vowels do.
fn soundex(word: &Datum) -> String {
    let is_other = |c: char| !c.is_ascii_alphabetic();
    Soundex::new(DEFAULT_US_ENGLISH_MAPPING_SOUNDEX, false)
        .encode(&ascii(word).trim_start_matches(is_other).replace(is_other, "A"))
}

/// Unlike PostgreSQL, the library trims its input, and encodes a final J as a space.
fn double_metaphone(word: &Datum, encode: fn(&DoubleMetaphone, &str) -> String) -> Result {
    let mut word = ascii(word);
    if word.starts_with(char::is_whitespace) {
        word.replace_range(..1, "?");
    }
    if word.ends_with(char::is_whitespace) {
        word.push('?');
    }
    Ok(encode(&DoubleMetaphone::default(), &word).trim_end().into())
}

fn metaphone(_: &Call<'_>, a: &[Datum]) -> Result {
    match (text(&a[0]), integer(&a[1]).max(0) as usize) {
        ("", _) => Ok("".into()),
        (word, _) if word.len() > LENGTH_MAX => Err(too_long("argument", "bytes")),
        (_, 0) => Err(SqlError::new("2200F", "output cannot be empty string")),
        (word, length @ ..=LENGTH_MAX) => Ok(Datum::Text(metaphone::encode(word).chars().take(length).collect())),
        _ => Err(too_long("output", "bytes")),
    }
}

fn too_long(what: &str, unit: &str) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, format!("{what} exceeds the maximum length of {LENGTH_MAX} {unit}"))
}

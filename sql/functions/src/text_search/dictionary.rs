//! From tokens to lexemes.
//!
//! Source: Snowball's English stemmer and its stop words, as PostgreSQL's `english_stem` has them.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use rust_stemmers::{Algorithm, Stemmer};
use sql_error::{SqlError, checkpoint};
use sql_types::TsVector;
use sql_types::tsquery::Configuration;
use sql_types::tsvector::{LEXEME_BYTES_MAX, POSITION_MAX, Position};

use super::parser::for_each_token;
use crate::letters::Letters;

const STOP_WORDS: &str = "a about above after again against all am an and any are as at be because been before being below between both \
    but by can did do does doing don down during each few for from further had has have having he her here hers \
    herself him himself his how i if in into is it its itself just me more most my myself no nor not now of off on \
    once only or other our ours ourselves out over own s same she should so some such t than that the their theirs \
    them themselves then there these they this those through to too under until up very was we were what when \
    where which while who whom why will with you your yours yourself yourselves";

/// The lexemes of a text, each with its place, counted on from `places`. A stop word takes a place too.
pub(super) fn lexemes(
    configuration: Configuration,
    text: &str,
    places: &mut u16,
) -> Result<Vec<(String, u16)>, SqlError> {
    let mut lexemes = Vec::new();
    for_each_token(text, |token| {
        if token.len() <= LEXEME_BYTES_MAX {
            *places = POSITION_MAX.min(*places + 1);
            lexemes.extend(lexeme(configuration, token).map(|word| (word, *places)));
        }
    })?;
    Ok(lexemes)
}

/// The vector of texts, with a gap between them so that no phrase reaches from one into the next.
pub(super) fn to_vector(configuration: Configuration, texts: Vec<&str>) -> Result<TsVector, SqlError> {
    let (mut all, mut places) = (Vec::new(), 0);
    for text in texts {
        let more = lexemes(configuration, text, &mut places)?;
        places += u16::from(!more.is_empty());
        all.extend(more);
    }
    unweighted(all)
}

/// The vector of texts whose positions run on without a gap.
///
/// # Errors
/// 54000 if the vector is too large.
pub fn concatenated_tsvector(configuration: Configuration, texts: &[&str]) -> Result<TsVector, SqlError> {
    let (mut all, mut places) = (Vec::new(), 0);
    for text in texts {
        all.extend(lexemes(configuration, text, &mut places)?);
    }
    unweighted(all)
}

fn unweighted(lexemes: Vec<(String, u16)>) -> Result<TsVector, SqlError> {
    TsVector::normalized(lexemes.into_iter().map(|(word, place)| (word, vec![Position { place, weight: 0 }])))
}

fn lexeme(configuration: Configuration, token: &str) -> Option<String> {
    checkpoint::allocate(token.len());
    static STOPPED: LazyLock<BTreeSet<&str>> = LazyLock::new(|| STOP_WORDS.split(' ').collect());
    let word = Letters::Unicode.lowercase(token);
    let is_of_letters = word.chars().all(|c| c.is_ascii_alphabetic() || c == '-' || !c.is_ascii());
    if configuration == Configuration::Simple || !is_of_letters {
        return Some(word);
    }
    (!STOPPED.contains(&*word)).then(|| Stemmer::create(Algorithm::English).stem(&word).into_owned())
}

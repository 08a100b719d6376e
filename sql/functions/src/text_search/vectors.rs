//! The functions of tsvector that need neither a dictionary nor a query.

use sql_error::{SqlError, checkpoint, code};
use sql_types::PgType::{self, Int2, Int2Array, Int4, QChar, QCharArray, Text, TextArray};
use sql_types::tsvector::Lexeme;
use sql_types::{Datum, TsVector};

use super::{VECTOR, vector};
use crate::registry::{Arg, Registry, Ret, fields_of, text};

const WEIGHTS: [&str; 4] = ["D", "C", "B", "A"];
const UNNESTED: &[(&str, PgType)] = &[("lexeme", Text), ("positions", Int2Array), ("weights", TextArray)];

pub(super) fn register(r: &mut Registry) {
    r.strict("length", &[VECTOR], Int4, |_, a| Ok(Datum::Int4(vector(&a[0])?.words().len() as i32)));
    r.strict("strip", &[VECTOR], VECTOR, |_, a| Ok(Datum::from(vector(&a[0])?.stripped())));
    r.strict("||", &[VECTOR; 2], VECTOR, |_, a| vector(&a[0])?.followed_by(vector(&a[1])?).map(Datum::from));
    r.strict("tsvector_to_array", &[VECTOR], TextArray, |_, a| {
        Ok(Datum::array(Text, vector(&a[0])?.words().map(Datum::from).collect()))
    });
    r.strict("array_to_tsvector", &[TextArray], VECTOR, |_, a| {
        let lexeme = |word: &Datum| match word.as_str() {
            None => Err(SqlError::new("22004", "lexeme array may not contain nulls")),
            Some("") => Err(SqlError::new("2200F", "lexeme array may not contain empty strings")),
            Some(word) => Ok((word.to_owned(), Vec::new())),
        };
        TsVector::normalized(a[0].elements().iter().map(lexeme).collect::<Result<Vec<_>, _>>()?).map(Datum::from)
    });
    for args in [&[VECTOR, QChar][..], &[VECTOR, QChar, TextArray]] {
        r.strict("setweight", args, VECTOR, |_, a| {
            let weight = weight(&a[1])?;
            retained(&a[0], |(word, positions)| {
                if a.get(2).is_none_or(|words| is_among(word, words.elements())) {
                    positions.iter_mut().for_each(|position| position.weight = weight);
                }
                true
            })
        });
    }
    r.strict("ts_delete", &[VECTOR, Text], VECTOR, |_, a| retained(&a[0], |(word, _)| word != text(&a[1])));
    r.strict("ts_delete", &[VECTOR, TextArray], VECTOR, |_, a| {
        retained(&a[0], |(word, _)| !is_among(word, a[1].elements()))
    });
    r.strict("ts_filter", &[VECTOR, QCharArray], VECTOR, |_, a| {
        let weights = a[1].elements().iter().map(weight).collect::<Result<Vec<_>, _>>()?;
        retained(&a[0], |(_, positions)| {
            checkpoint::work(positions.len() * weights.len());
            positions.retain(|position| weights.contains(&position.weight));
            !positions.is_empty()
        })
    });
    r.set("unnest", &[Arg::Is(VECTOR)], Ret::Columns(UNNESTED), |_, a| {
        let (fields, lexemes) = (fields_of(UNNESTED), vector(&a[0])?.lexemes().to_vec());
        Ok(Box::new(lexemes.into_iter().map(move |(word, positions)| {
            let array = |ty, values: Vec<Datum>| if values.is_empty() { Datum::Null } else { Datum::array(ty, values) };
            let places = positions.iter().map(|at| Datum::Int2(at.place.cast_signed())).collect();
            let weights = positions.iter().map(|at| WEIGHTS[usize::from(at.weight)].into()).collect();
            Datum::record(fields.clone(), vec![Datum::Text(word), array(Int2, places), array(Text, weights)])
        })))
    });
}

fn is_among(word: &str, words: &[Datum]) -> bool {
    checkpoint::work(size_of_val(words));
    words.iter().any(|one| one.as_str() == Some(word))
}

fn weight(letter: &Datum) -> Result<u16, SqlError> {
    let letter = letter.as_str().ok_or_else(|| SqlError::new("22004", "weight array may not contain nulls"))?;
    let found = WEIGHTS.iter().position(|own| own.eq_ignore_ascii_case(letter)).map(|weight| weight as u16);
    found.ok_or_else(|| SqlError::new(code::INVALID_PARAMETER_VALUE, format!("unrecognized weight: \"{letter}\"")))
}

/// A vector with the lexemes that are kept, as they are left.
fn retained(of: &Datum, keep: impl FnMut(&mut Lexeme) -> bool) -> Result<Datum, SqlError> {
    let mut lexemes = vector(of)?.lexemes().to_vec();
    lexemes.retain_mut(keep);
    TsVector::normalized(lexemes).map(Datum::from)
}

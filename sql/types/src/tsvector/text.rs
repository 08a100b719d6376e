//! The text of tsvector: words, in quotes or bare, each perhaps with `:` and its positions.

use std::fmt::{self, Write as _};
use std::iter::Peekable;
use std::str::{Chars, FromStr};

use sql_error::{SqlError, checkpoint};

use super::{POSITION_MAX, Position, TsVector};

pub(crate) type Input<'t> = Peekable<Chars<'t>>;

impl FromStr for TsVector {
    type Err = SqlError;

    fn from_str(text: &str) -> Result<TsVector, SqlError> {
        let wrong = |what: &str| SqlError::syntax(format!("{what} in tsvector: \"{text}\""));
        let (mut input, mut lexemes) = (text.chars().peekable(), Vec::new());
        loop {
            while input.next_if(|next| is_blank(*next)).is_some() {}
            if input.peek().is_none() {
                return TsVector::normalized(lexemes);
            }
            let lexeme = word(&mut input, "").and_then(|word| Some((word, positions(&mut input)?)));
            let (word, positions) = lexeme.ok_or_else(|| wrong("syntax error"))?;
            if positions.iter().any(|position| position.place == 0) {
                return Err(wrong("wrong position info"));
            }
            lexemes.push((word, positions));
        }
    }
}

impl fmt::Display for TsVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (word, positions)) in self.0.iter().enumerate() {
            write!(f, "{}{}", if index == 0 { "" } else { " " }, quoted(word))?;
            for (index, Position { place, weight }) in positions.iter().enumerate() {
                f.write_char(if index == 0 { ':' } else { ',' })?;
                write!(f, "{place}{}", ["", "C", "B", "A"][usize::from(*weight)])?;
            }
        }
        Ok(())
    }
}

pub(crate) fn quoted(word: &str) -> String {
    checkpoint::allocate(word.len());
    format!("'{}'", word.replace('\\', "\\\\").replace('\'', "''"))
}

pub(crate) fn is_blank(character: char) -> bool {
    character.is_ascii() && character.is_whitespace()
}

/// One without quotes ends also before any of `operators`.
pub(crate) fn word(input: &mut Input<'_>, operators: &str) -> Option<String> {
    checkpoint::step();
    let (is_quoted, mut word) = (input.next_if_eq(&'\'').is_some(), String::new());
    loop {
        if !is_quoted
            && input
                .peek()
                .is_none_or(|next| is_blank(*next) || operators.contains(*next) || (*next == ':' && !word.is_empty()))
        {
            return Some(word);
        }
        match input.next()? {
            '\\' => word.push(input.next()?),
            '\'' if is_quoted && input.next_if_eq(&'\'').is_none() => return (!word.is_empty()).then_some(word),
            other => word.push(other),
        }
    }
}

fn positions(input: &mut Input<'_>) -> Option<Vec<Position>> {
    let mut positions = Vec::new();
    while input.next_if_eq(if positions.is_empty() { &':' } else { &',' }).is_some() {
        let digits = std::iter::from_fn(|| input.next_if(char::is_ascii_digit)?.to_digit(10));
        let place = digits.reduce(|place, digit| (place * 10 + digit).min(POSITION_MAX.into()))? as u16;
        checkpoint::step();
        let mut weight = 0;
        while let Some(mark) = input.next_if(|next| !is_blank(*next) && *next != ',') {
            weight = match mark.to_ascii_uppercase() {
                '0'..='9' => weight,
                _ if weight != 0 => return None,
                'A' | '*' => 3,
                'B' => 2,
                'C' => 1,
                'D' => 0,
                _ => return None,
            };
        }
        positions.push(Position { place, weight });
    }
    Some(positions)
}

//! tsvector: the words of a document, each with the places where it stands.
//!
//! ```text
//!   'cat':3 'fat':2,4A      lexeme 'fat' at the positions 2 and 4, the second with the weight A
//! ```
//!
//! Invariant: `lexemes_are_normal` (lexemes ascend by their bytes, positions ascend within each, and neither repeats).
//!
//! Knows nothing of languages, dictionaries and queries.
//!
//! Source: PostgreSQL 15 manual, 8.11.1 (tsvector).

pub(crate) mod text;

use std::collections::BTreeMap;

use sql_error::{SqlError, checkpoint};

use super::input::{invalid, take_word, utf8};

/// Later positions count as this one.
pub const POSITION_MAX: u16 = (1 << 14) - 1;
/// A lexeme keeps only so many positions.
const POSITIONS_MAX: usize = 256;
/// No word is longer.
pub const LEXEME_BYTES_MAX: usize = 2046;
const VECTOR_BYTES_MAX: usize = (1 << 20) - 1;

/// A value of tsvector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TsVector(Vec<Lexeme>);

/// A word and where it stands, if that is known.
pub type Lexeme = (String, Vec<Position>);

/// Where a word stands, and how much it counts there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Up to [`POSITION_MAX`].
    pub place: u16,
    /// 0 for D, which is not written, to 3 for A.
    pub weight: u16,
}

impl Position {
    fn to_bits(self) -> u16 {
        self.weight << 14 | self.place
    }

    fn from_bits(bits: u16) -> Position {
        Position { place: bits & POSITION_MAX, weight: bits >> 14 }
    }
}

impl TsVector {
    /// Its lexemes, in order.
    pub fn lexemes(&self) -> &[Lexeme] {
        &self.0
    }

    /// Their words.
    pub fn words(&self) -> impl ExactSizeIterator<Item = &str> {
        self.0.iter().map(|(word, _)| word.as_str())
    }

    /// The same without positions.
    pub fn stripped(&self) -> TsVector {
        TsVector(self.words().map(|word| (word.to_owned(), Vec::new())).collect())
    }

    /// The vector of this document with another behind it.
    ///
    /// # Errors
    /// 54000 when it is too large.
    pub fn followed_by(&self, other: &TsVector) -> Result<TsVector, SqlError> {
        let last = self.0.iter().filter_map(|(_, positions)| Some(positions.last()?.place)).max().unwrap_or(0);
        let mut moved = other.0.clone();
        for position in moved.iter_mut().flat_map(|(_, positions)| positions) {
            position.place = (position.place + last).min(POSITION_MAX);
        }
        TsVector::normalized(self.0.iter().cloned().chain(moved))
    }

    /// The bytes that PostgreSQL holds it in, without the header. Vectors are ordered by this first.
    pub fn size_bytes(&self) -> usize {
        4 * self.0.len() + self.content_bytes()
    }

    /// Bytes whose order is that of vectors, which are part of the format on disk.
    ///
    /// ```text
    ///   size · number of lexemes · for each: 1 if it has no positions · word · 0 · number of positions · each place and weight
    ///                                                                              └──── inverted: the greater comes first ────┘
    /// ```
    pub fn to_key(&self) -> Vec<u8> {
        let mut key = [self.size_bytes() as u32, self.0.len() as u32].map(u32::to_be_bytes).concat();
        for lexeme in &self.0 {
            key.push(u8::from(lexeme.1.is_empty()));
            put_lexeme(&mut key, lexeme, |count| !count, |bits| !bits.rotate_left(2));
        }
        key
    }

    /// The vector that has this key.
    pub fn from_key(key: &[u8]) -> Option<TsVector> {
        let (mut input, mut lexemes) = (key.get(8..)?, Vec::new());
        while input.split_off_first().is_some() {
            lexemes.push(take_lexeme(&mut input, |count| !count, |bits| (!bits).rotate_right(2))?);
        }
        Some(TsVector(lexemes))
    }

    /// The binary form, on the wire and on disk: the number of lexemes; for each its word, a zero, the number of its positions, those.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = (self.0.len() as u32).to_be_bytes().to_vec();
        self.0.iter().for_each(|lexeme| put_lexeme(&mut out, lexeme, |count| count, |bits| bits));
        out
    }

    /// Reads the binary form.
    ///
    /// # Errors
    /// 22P03 or 08P01 when it is none, 54000 when it is too large.
    pub fn from_bytes(mut bytes: &[u8]) -> Result<TsVector, SqlError> {
        let count = take_word(&mut bytes)? as u32;
        let lexemes: Option<Vec<_>> = (0..count).map(|_| take_lexeme(&mut bytes, |count| count, |bits| bits)).collect();
        TsVector::normalized(lexemes.filter(|_| bytes.is_empty()).ok_or_else(|| invalid("invalid tsvector"))?)
    }

    /// Establishes `lexemes_are_normal`. Of two weights at one place the higher stays.
    ///
    /// # Errors
    /// 54000 when it is too large.
    pub fn normalized(lexemes: impl IntoIterator<Item = Lexeme>) -> Result<TsVector, SqlError> {
        let mut merged = BTreeMap::<String, Vec<Position>>::new();
        for (word, positions) in lexemes {
            checkpoint::step();
            if word.len() > LEXEME_BYTES_MAX {
                let message = format!("word is too long ({} bytes, max {LEXEME_BYTES_MAX} bytes)", word.len());
                return Err(SqlError::new("54000", message));
            }
            merged.entry(word).or_default().extend(positions);
        }
        for positions in merged.values_mut() {
            positions.sort_by_key(|position| (position.place, std::cmp::Reverse(position.weight)));
            positions.dedup_by_key(|position| position.place);
            positions.truncate(POSITIONS_MAX);
        }
        let vector = TsVector(merged.into_iter().collect());
        match vector.content_bytes() {
            0..=VECTOR_BYTES_MAX => Ok(vector),
            bytes => Err(SqlError::new(
                "54000",
                format!("string is too long for tsvector ({bytes} bytes, max {VECTOR_BYTES_MAX} bytes)"),
            )),
        }
    }

    /// Of the words and their positions, which with their number are aligned words of 16 bits.
    fn content_bytes(&self) -> usize {
        self.0.iter().fold(0, |bytes, (word, positions)| match positions.len() {
            0 => bytes + word.len(),
            count => (bytes + word.len()).next_multiple_of(2) + 2 * (count + 1),
        })
    }
}

/// How a number of 16 bits is written, or read back.
type Coding = fn(u16) -> u16;

fn put_lexeme(out: &mut Vec<u8>, (word, positions): &Lexeme, of_count: Coding, of_position: Coding) {
    checkpoint::step();
    out.extend(word.bytes().chain([0]).chain(of_count(positions.len() as u16).to_be_bytes()));
    out.extend(positions.iter().flat_map(|position| of_position(position.to_bits()).to_be_bytes()));
}

fn take_lexeme(input: &mut &[u8], of_count: Coding, of_position: Coding) -> Option<Lexeme> {
    checkpoint::step();
    let length = input.iter().position(|byte| *byte == 0)?;
    let word = utf8(&input.split_off(..=length)?[..length]).ok()?.to_owned();
    let mut number = || input.split_off(..2).map(|pair| u16::from_be_bytes([pair[0], pair[1]]));
    let count = of_count(number()?);
    let positions = (0..count).map(|_| number().map(of_position).map(Position::from_bits));
    Some((word, positions.collect::<Option<_>>()?))
}

//! tsquery: words that are looked for in a [tsvector](crate::tsvector), and how they are to stand to each other.
//!
//! ```text
//!   'fat':AB & ( 'rat':* | !'cat' <2> 'mat' )        fat with one of these weights, and a word that begins so, or …
//! ```
//!
//! Source: PostgreSQL 15 manual, 8.11.2.

mod text;

use sql_error::stack::too_deep;
use sql_error::{SqlError, checkpoint};

use crate::input::{invalid, take_word, utf8};

/// No query has more levels, so that it can be walked on any stack.
const LEVELS_MAX: u16 = 512;
const DISTANCE_MAX: u16 = 1 << 14;

/// A value of tsquery. One without words matches nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TsQuery(pub Option<Node>);

/// A query, or a part of one.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// What it is.
    pub kind: Kind,
    levels: u16,
}

/// See [`Node`].
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// A word.
    Term(Term),
    /// `!`
    Not(Box<Node>),
    /// Two with an operator between them.
    Pair(Operator, Box<[Node; 2]>),
}

/// A word that is looked for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Term {
    /// The word.
    pub word: String,
    /// A bit for each weight that it may have, D being the lowest; 0 for any.
    pub weights: u8,
    /// Any word will do that begins so.
    pub is_prefix: bool,
}

/// From the loosest to the tightest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    /// `|`
    Or,
    /// `&`
    And,
    /// `<n>`: the second stands so many places behind the first.
    Phrase(u16),
}

impl Operator {
    /// [`Operator::Phrase`].
    ///
    /// # Errors
    /// 22023 for a distance that no two words have.
    pub fn phrase(distance: i64) -> Result<Operator, SqlError> {
        u16::try_from(distance).ok().filter(|distance| *distance <= DISTANCE_MAX).map(Operator::Phrase).ok_or_else(
            || {
                let message = format!(
                    "distance in phrase operator must be an integer value between zero and {DISTANCE_MAX} inclusive"
                );
                SqlError::new("22023", message)
            },
        )
    }
}

impl From<Term> for Node {
    fn from(term: Term) -> Node {
        Node { kind: Kind::Term(term), levels: 1 }
    }
}

impl Node {
    /// `!self`.
    ///
    /// # Errors
    /// 54001 for too many levels.
    pub fn negated(self) -> Result<Node, SqlError> {
        Ok(Node { levels: deeper(self.levels)?, kind: Kind::Not(Box::new(self)) })
    }

    /// `self operator other`; fails likewise.
    pub fn joined(self, operator: Operator, other: Node) -> Result<Node, SqlError> {
        Ok(Node { levels: deeper(self.levels.max(other.levels))?, kind: Kind::Pair(operator, Box::new([self, other])) })
    }
}

fn deeper(levels: u16) -> Result<u16, SqlError> {
    checkpoint::step();
    if levels < LEVELS_MAX { Ok(levels + 1) } else { Err(too_deep()) }
}

impl TsQuery {
    /// As [`Node::joined`]; the one that has words, if the other has none.
    pub fn joined(self, operator: Operator, other: TsQuery) -> Result<TsQuery, SqlError> {
        Ok(TsQuery(match (self.0, other.0) {
            (Some(one), Some(other)) => Some(one.joined(operator, other)?),
            (one, other) => one.or(other),
        }))
    }

    /// All of its parts: each before its own, and of two the second first.
    pub fn parts(&self) -> impl Iterator<Item = &Kind> {
        let mut open = Vec::from_iter(&self.0);
        std::iter::from_fn(move || {
            checkpoint::step();
            let kind = &open.pop()?.kind;
            match kind {
                Kind::Term(_) => {}
                Kind::Not(inner) => open.push(inner),
                Kind::Pair(_, both) => open.extend(both.iter()),
            }
            Some(kind)
        })
    }

    /// Its words.
    pub fn terms(&self) -> impl Iterator<Item = &Term> {
        self.parts().filter_map(|part| if let Kind::Term(term) = part { Some(term) } else { None })
    }

    /// Bytes that order queries as PostgreSQL does: by size, and then by their operators and the checksums of their
    /// words, both descending. Weights and prefix marks break ties.
    pub fn sort_key(&self) -> Vec<u8> {
        let sizes = [self.parts().count(), self.terms().map(|term| term.word.len() + 1).sum()];
        let mut key = sizes.map(|size| (size as u32).to_be_bytes()).concat();
        self.0.iter().for_each(|node| put_sort_key(&mut key, node));
        key.extend(self.to_bytes());
        key
    }

    /// The binary form, on the wire and on disk: the number of its [parts](TsQuery::parts), then those.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = (self.parts().count() as u32).to_be_bytes().to_vec();
        for part in self.parts() {
            match part {
                Kind::Term(term) => {
                    checkpoint::work(term.word.len());
                    out.extend([&[1, term.weights, term.is_prefix.into()], term.word.as_bytes(), &[0]].concat())
                }
                Kind::Not(_) => out.extend([2, 1]),
                Kind::Pair(Operator::And, _) => out.extend([2, 2]),
                Kind::Pair(Operator::Or, _) => out.extend([2, 3]),
                Kind::Pair(Operator::Phrase(distance), _) => {
                    out.extend([[2, 4], distance.to_be_bytes()].as_flattened())
                }
            }
        }
        out
    }

    /// Reads [`TsQuery::to_bytes`].
    ///
    /// # Errors
    /// 22P03 or 08P01 when it is none.
    pub fn from_bytes(mut bytes: &[u8]) -> Result<TsQuery, SqlError> {
        let count = take_word(&mut bytes)?;
        let query = TsQuery(if count == 0 { None } else { take_node(&mut bytes, 0) });
        let is_whole = bytes.is_empty() && usize::try_from(count) == Ok(query.parts().count());
        if is_whole { Ok(query) } else { Err(invalid("invalid tsquery")) }
    }
}

fn put_sort_key(key: &mut Vec<u8>, node: &Node) {
    match &node.kind {
        Kind::Pair(operator, both) => {
            let (rank, distance) = match operator {
                Operator::Phrase(distance) => (0, *distance),
                Operator::Or => (1, 0),
                Operator::And => (2, 0),
            };
            key.push(rank);
            both.iter().rev().for_each(|operand| put_sort_key(key, operand));
            key.extend((!distance).to_be_bytes());
        }
        Kind::Not(inner) => {
            key.push(3);
            put_sort_key(key, inner);
        }
        Kind::Term(term) => {
            key.push(4);
            // Descending, as a signed number.
            key.extend((checksum(&term.word) ^ 0x7FFF_FFFF).to_be_bytes());
            key.extend(term.word.bytes().chain([0]));
        }
    }
}

/// PostgreSQL's legacy CRC-32, which shifts to the left but uses the table of the reflected polynomial.
fn checksum(word: &str) -> u32 {
    let entry = |index: u32| (0..8).fold(index, |bits, _| (bits >> 1) ^ ((bits & 1) * 0xEDB8_8320));
    !checkpoint::each(word.bytes()).fold(u32::MAX, |sum, byte| entry((sum >> 24) ^ u32::from(byte)) ^ (sum << 8))
}

fn take_node(input: &mut &[u8], above: u16) -> Option<Node> {
    let level = deeper(above).ok()?;
    let operator = match *input.split_off(..2)? {
        [1, weights @ ..16] => {
            let (is_prefix, length) = (*input.split_off_first()? != 0, input.iter().position(|byte| *byte == 0)?);
            let word = utf8(&input.split_off(..=length)?[..length]).ok()?.to_owned();
            return Some(Term { word, weights, is_prefix }.into());
        }
        [2, 1] => return take_node(input, level)?.negated().ok(),
        [2, 2] => Operator::And,
        [2, 3] => Operator::Or,
        [2, 4] => Operator::phrase(u16::from_be_bytes(input.split_off(..2)?.try_into().ok()?).into()).ok()?,
        _ => return None,
    };
    let second = take_node(input, level)?;
    take_node(input, level)?.joined(operator, second).ok()
}

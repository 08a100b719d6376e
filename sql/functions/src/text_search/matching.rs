//! Whether a vector matches a query.
//!
//! Outside phrases that is plain logic. Within one, each part gives the places where its matches end, and `!` all the others.

use std::collections::BTreeSet;

use sql_error::checkpoint;
use sql_types::TsVector;
use sql_types::tsquery::{Kind, Node, Operator, Term, TsQuery};
use sql_types::tsvector::{Lexeme, Position};

pub(super) fn matches(vector: &TsVector, query: &TsQuery) -> bool {
    query.0.as_ref().is_some_and(|root| holds(vector, root))
}

/// The lexemes that a term stands for.
pub(super) fn lexemes_of<'v>(vector: &'v TsVector, term: &Term) -> impl Iterator<Item = &'v Lexeme> {
    let from = &vector.lexemes()[vector.lexemes().partition_point(|(word, _)| *word < term.word)..];
    checkpoint::each(from.iter())
        .take_while(|(word, _)| if term.is_prefix { word.starts_with(&term.word) } else { *word == term.word })
}

/// The positions that have a weight which it asks for.
pub(super) fn weighted(positions: &[Position], term: &Term) -> impl Iterator<Item = Position> {
    checkpoint::work(size_of_val(positions));
    positions.iter().copied().filter(|position| term.weights == 0 || term.weights & 1 << position.weight != 0)
}

fn holds(vector: &TsVector, node: &Node) -> bool {
    match &node.kind {
        Kind::Term(term) => {
            lexemes_of(vector, term).any(|(_, at)| at.is_empty() || weighted(at, term).next().is_some())
        }
        Kind::Not(inner) => !holds(vector, inner),
        Kind::Pair(Operator::And, both) => both.iter().all(|part| holds(vector, part)),
        Kind::Pair(Operator::Or, both) => both.iter().any(|part| holds(vector, part)),
        Kind::Pair(Operator::Phrase(_), _) => ends(vector, node).is_some_and(|ends| !ends.is_empty()),
    }
}

/// Where the matches of a part of a phrase end.
#[derive(Default)]
struct Ends {
    places: BTreeSet<u32>,
    /// At all places but those.
    is_inverse: bool,
    /// How many places before its end a match begins.
    width: u32,
}

impl Ends {
    fn is_empty(&self) -> bool {
        self.places.is_empty() && !self.is_inverse
    }

    fn has(&self, place: &u32) -> bool {
        self.places.contains(place) != self.is_inverse
    }

    /// The ends of matches that begin where these do, and are so wide.
    fn widened(self, width: u32) -> Ends {
        Ends { places: self.places.iter().map(|place| place + width - self.width).collect(), width, ..self }
    }
}

/// `None` where that takes the places of a lexeme which has none.
fn ends(vector: &TsVector, node: &Node) -> Option<Ends> {
    let (operator, both) = match &node.kind {
        Kind::Term(term) if lexemes_of(vector, term).any(|(_, positions)| positions.is_empty()) => return None,
        Kind::Term(term) => {
            let positions = lexemes_of(vector, term).flat_map(|(_, positions)| weighted(positions, term));
            return Some(Ends { places: positions.map(|position| position.place.into()).collect(), ..Ends::default() });
        }
        Kind::Not(inner) => return ends(vector, inner).map(|ends| Ends { is_inverse: !ends.is_inverse, ..ends }),
        Kind::Pair(operator, both) => (*operator, both.each_ref().map(|part| ends(vector, part))),
    };
    if operator != Operator::Or && both.iter().flatten().any(Ends::is_empty) {
        return Some(Ends::default());
    }
    let [Some(one), Some(other)] = both else { return None };
    let [of_one, of_other] = [&one, &other].map(|ends| if ends.is_empty() { 0 } else { ends.width });
    let (one, other) = match operator {
        Operator::Phrase(distance) => (one.widened(of_one + u32::from(distance) + of_other), other),
        _ => (one.widened(of_one.max(of_other)), other.widened(of_one.max(of_other))),
    };
    let combined = |one: bool, other: bool| if operator == Operator::Or { one || other } else { one && other };
    checkpoint::work(8 * (one.places.len() + other.places.len()));
    let is_inverse = combined(one.is_inverse, other.is_inverse);
    let places =
        one.places.union(&other.places).filter(|place| combined(one.has(place), other.has(place)) != is_inverse);
    Some(Ends { places: places.copied().collect(), is_inverse, width: one.width })
}

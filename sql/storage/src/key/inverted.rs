//! The terms of an inverted index: what an array, a jsonb, a tsvector or a text is filed under, and which of them a search has to look at.
//!
//! ```text
//!   {1, 2, NULL}                    1      2
//!   'cat'                           its trigrams
//!   {"a": {"b": [1, 2]}, "c": {}}   a.b=1  a.b=2  key a  key c        arrays are no part of a path
//! ```
//!
//! [`TermKind`] lists the other kinds of column.
//!
//! Every row that satisfies a search has its terms, but not the other way round: long terms are cut, and arrays flattened. So whoever
//! searches tests the condition again.
//!
//! Source: PostgreSQL 15 manual, 8.14.4 (jsonb indexing) and chapter 70 (GIN).

mod hierarchy;
mod interval;
mod kind;

use std::collections::BTreeSet;

use kv_types::encoding;
use sql_error::checkpoint;
use sql_types::trigram::{self, Trigrams};
use sql_types::tsquery::{Kind, Node, Operator};
use sql_types::{CaseRules, Datum, JsonKind, Jsonb, JsonbRef, Special};

use super::{jsonb, put_value};
pub use kind::TermKind;

/// Bytes of a term; what follows does not tell terms apart.
const TERM_BYTES: usize = 256;

/// Before a key of a path, and before a key of the outermost object. The marks of scalars are other bytes.
const PATH_KEY: u8 = 0;
const TOP_KEY: u8 = 1;

/// Bytes that no other term begins with.
pub type Term = Vec<u8>;

/// Consecutive terms that a search reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TermRange {
    /// Inclusive.
    pub start: Term,
    /// Exclusive. `None` means the terms that begin with `start`.
    pub end: Option<Term>,
}

impl From<Term> for TermRange {
    fn from(start: Term) -> Self {
        TermRange { start, end: None }
    }
}

impl TermRange {
    /// The terms of the non-NULL values on one side of a value, which is given by its ascending key.
    pub fn beside(key: &[u8], is_above: bool, is_inclusive: bool) -> Self {
        let is_inclusive = is_inclusive || key.len() >= TERM_BYTES;
        let bound = if is_above == is_inclusive { term(key) } else { successor(&term(key)) };
        match is_above {
            true => TermRange { start: bound, end: Some(term(&[encoding::NULL_LAST])) },
            false => TermRange { start: term(&[]), end: Some(bound) },
        }
    }

    /// The terms that are in both ranges, if there can be any.
    pub fn intersection(&self, other: &Self) -> Option<Self> {
        let (start, end) = (self.start.clone().max(other.start.clone()), self.end().min(other.end()));
        let is_prefix = [self, other].iter().any(|own| own.end.is_none() && own.start == start && own.end() == end);
        (start < end).then(|| TermRange { start, end: (!is_prefix).then_some(end) })
    }

    /// The same range after a common prefix.
    #[must_use]
    pub fn after(&self, prefix: &[u8]) -> Self {
        TermRange { start: [prefix, &self.start].concat(), end: self.end.as_ref().map(|end| [prefix, end].concat()) }
    }

    /// The exclusive end.
    pub fn end(&self) -> Term {
        self.end.clone().unwrap_or_else(|| successor(&self.start))
    }

    fn inclusive(first: Term, last: &[u8]) -> Self {
        TermRange { start: first, end: Some(successor(last)) }
    }
}

fn successor(term: &[u8]) -> Term {
    kv_types::keys::prefix_end(term).to_vec()
}

/// The term of a whole value, from its ascending key. Terms sort as the keys do, but long keys may share one.
pub fn ordered_term(key: &[u8]) -> Term {
    term(key)
}

/// The terms of an array, a jsonb, a tsvector or a text; NULL has none.
pub fn terms_of(value: &Datum) -> BTreeSet<Term> {
    let document = match value {
        Datum::Jsonb(value) if jsonb::is_too_deep(value.root()) => return BTreeSet::new(),
        Datum::Jsonb(value) => value.root(),
        Datum::Text(text) | Datum::Padded(text) => return of_trigrams(&trigram::of_text(text, CaseRules::Simple)),
        _ if let Some(Special::TsVector(vector)) = value.as_special() => {
            return vector.words().map(|word| term(word.as_bytes())).collect();
        }
        array => return array.elements().iter().filter_map(of_element).collect(),
    };
    let mut terms = document.members().map(|(key, _)| of_top_key(key)).collect();
    add_scalars(&mut Vec::with_capacity(64), document, &mut terms);
    terms
}

/// Terms of every value that contains this one. A key is left out where a scalar under it implies it.
fn terms_of_contained(value: &Datum) -> BTreeSet<Term> {
    fn has_scalar(value: JsonbRef<'_>) -> bool {
        value.is_scalar() || value.elements().chain(value.members().map(|(_, member)| member)).any(has_scalar)
    }

    let mut terms = terms_of(value);
    if let Datum::Jsonb(document) = value
        && !terms.is_empty()
    {
        for (key, _) in document.root().members().filter(|(_, member)| has_scalar(*member)) {
            terms.remove(&of_top_key(key));
        }
    }
    terms
}

/// The terms of which a jsonb has one if the operator `?` finds this key in it.
fn terms_of_key(key: &str) -> [Term; 2] {
    [of_top_key(key), of_scalar(&mut Vec::new(), Jsonb::string(key).root())]
}

/// Lists of terms, or of how terms begin. A tsvector that matches a tsquery has one of each list.
fn terms_of_query(query: &Datum) -> Vec<Vec<Term>> {
    match query {
        Datum::Special(special) if let Special::TsQuery(query) = &**special => {
            query.0.as_ref().map_or(vec![Vec::new()], required_by)
        }
        _ => Vec::new(),
    }
}

fn required_by(node: &Node) -> Vec<Vec<Term>> {
    match &node.kind {
        Kind::Term(wanted) if wanted.is_prefix => {
            let [one, other] = [b"a", b"b"].map(|next| term(&[wanted.word.as_bytes(), next].concat()));
            vec![vec![one.into_iter().zip(other).map_while(|(one, other)| (one == other).then_some(one)).collect()]]
        }
        Kind::Term(wanted) => vec![vec![term(wanted.word.as_bytes())]],
        Kind::Not(_) => Vec::new(),
        Kind::Pair(Operator::Or, both) => {
            let [one, other] = both.each_ref().map(|part| required_by(part).pop());
            Vec::from_iter(one.zip(other).map(|(one, other)| [one, other].concat()))
        }
        Kind::Pair(_, both) => both.iter().flat_map(required_by).collect(),
    }
}

fn of_trigrams(trigrams: &Trigrams) -> BTreeSet<Term> {
    trigrams.iter().map(|trigram| term(String::from_iter(trigram).as_bytes())).collect()
}

fn of_element(element: &Datum) -> Option<Term> {
    let mut bytes = Vec::new();
    match element {
        Datum::Null => return None,
        // Those of a char(n) do not count.
        Datum::Text(text) | Datum::Padded(text) => bytes.extend_from_slice(text.trim_end_matches(' ').as_bytes()),
        other => put_value(&mut bytes, other),
    }
    Some(term(&bytes))
}

fn of_top_key(key: &str) -> Term {
    term(&[&[TOP_KEY], key.as_bytes()].concat())
}

/// Adds the terms of the scalars in a value at `path`, which it leaves as it was.
fn add_scalars(path: &mut Vec<u8>, value: JsonbRef<'_>, terms: &mut BTreeSet<Term>) {
    let length = path.len();
    match value.kind() {
        JsonKind::Array => value.elements().for_each(|element| add_scalars(path, element, terms)),
        JsonKind::Object => {
            for (key, member) in value.members() {
                path.push(PATH_KEY);
                encoding::put_str(path, key);
                add_scalars(path, member, terms);
                path.truncate(length);
            }
        }
        _ => _ = terms.insert(of_scalar(path, value)),
    }
    path.truncate(length);
}

fn of_scalar(path: &mut Vec<u8>, scalar: JsonbRef<'_>) -> Term {
    jsonb::put_part(path, scalar, None);
    term(path)
}

fn term(bytes: &[u8]) -> Term {
    checkpoint::step();
    let mut term = Vec::with_capacity(bytes.len().min(TERM_BYTES) + 8);
    encoding::put_bytes(&mut term, &bytes[..bytes.len().min(TERM_BYTES)]);
    term
}

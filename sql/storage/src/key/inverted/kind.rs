//! The kinds of column in an inverted index: their terms, and the operators that those serve.

use std::collections::BTreeSet;

use sql_types::special::hstore;
use sql_types::{CaseRules, Datum, PgType, trigram};

use super::{
    Term, TermRange, hierarchy, interval, of_element, of_trigrams, term, terms_of, terms_of_contained, terms_of_key,
    terms_of_query,
};

/// How the values of a column become terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TermKind {
    /// The elements of an array.
    Elements,
    /// The scalars and top-level keys of a jsonb.
    Document,
    /// The lexemes of a tsvector.
    Lexemes,
    /// The trigrams of a text: under these rules for similarity, and under the simple ones for patterns.
    Trigrams(CaseRules),
    /// The keys and the pairs of an hstore.
    Pairs,
    /// The value itself, in its sort order.
    Scalar,
    /// Like a scalar. A network's subnets follow it.
    Network,
    /// Like a scalar. An ltree's descendants follow it.
    Path,
    /// The elements of an ltree array.
    Paths,
    /// The interval of a range.
    Range,
    /// Each interval of a multirange.
    Multirange,
    /// The two sides of a figure's bounding box.
    Figure,
    /// The first three sides of a cube.
    Cube,
}

impl TermKind {
    /// The kind for a type, unless the operator class asks for trigrams or paths.
    pub fn of(ty: PgType) -> TermKind {
        match ty {
            PgType::Jsonb => TermKind::Document,
            PgType::TsVector => TermKind::Lexemes,
            PgType::Hstore => TermKind::Pairs,
            PgType::Inet | PgType::Cidr => TermKind::Network,
            PgType::Cube => TermKind::Cube,
            PgType::Ltree => TermKind::Path,
            _ if ty.is_array() => TermKind::Elements,
            _ if ty.is_multirange() => TermKind::Multirange,
            _ if ty.range().is_some() => TermKind::Range,
            _ if ty.is_geometric() => TermKind::Figure,
            _ => TermKind::Scalar,
        }
    }

    /// Whether each value, NULL included, has its [`ordered_term`](super::ordered_term), which serves comparisons.
    pub fn is_ordered(self) -> bool {
        matches!(self, TermKind::Scalar | TermKind::Network | TermKind::Path)
    }

    /// Whether no value has several terms.
    pub fn has_one_term(self) -> bool {
        self.is_ordered() || self == TermKind::Range
    }

    /// Whether values cover a region, which `&&` tests for overlap.
    pub fn has_extent(self) -> bool {
        matches!(self, TermKind::Network | TermKind::Range | TermKind::Multirange | TermKind::Figure | TermKind::Cube)
    }

    /// The operators that it serves with the column on the left, apart from the comparisons of an ordered kind.
    pub fn operators(self) -> &'static [&'static str] {
        match self {
            TermKind::Elements => &["@>", "&&"],
            TermKind::Document | TermKind::Pairs => &["@>", "?", "?|", "?&"],
            TermKind::Lexemes => &["@@"],
            TermKind::Trigrams(_) => &["=", "~~", "~~*", "~", "~*", "%", "%>", "%>>"],
            TermKind::Scalar => &[],
            TermKind::Cube => &["=", "&&", "@>", "<@"],
            TermKind::Network => &["&&", "<<", "<<=", ">>", ">>="],
            TermKind::Path | TermKind::Paths => &["@>", "<@", "~"],
            TermKind::Range | TermKind::Multirange => &["=", "&&", "@>", "<@", "-|-", "<<", ">>", "&<", "&>"],
            TermKind::Figure => &["~=", "&&", "@>", "<@", "<<", ">>", "&<", "&>", "<<|", "|>>", "&<|", "|&>"],
        }
    }

    /// The terms of a value. REQUIRES: the kind is not ordered, since those terms depend on the column's collation.
    pub fn terms(self, value: &Datum) -> BTreeSet<Term> {
        match self {
            _ if value.is_null() => BTreeSet::new(),
            TermKind::Range | TermKind::Multirange => interval::range_terms(value),
            TermKind::Figure => interval::figure_terms(value),
            TermKind::Cube => interval::cube_terms(value),
            TermKind::Pairs => hstore::pairs(value).flat_map(|pair| [key_term(pair.0), pair_term(pair)]).collect(),
            TermKind::Paths => value.elements().iter().filter_map(of_element).collect(),
            TermKind::Trigrams(CaseRules::Simple) => self.similarity_terms(value),
            TermKind::Trigrams(_) => {
                &self.similarity_terms(value) | &TermKind::Trigrams(CaseRules::Simple).terms(value)
            }
            _ => terms_of(value),
        }
    }

    /// The terms of a text that the similarity operators count.
    pub fn similarity_terms(self, value: &Datum) -> BTreeSet<Term> {
        let TermKind::Trigrams(case) = self else { return BTreeSet::new() };
        of_trigrams(&trigram::of_text(text_of(value), case))
    }

    /// Lists of ranges: a row for which `column operator value` holds has a term in each list. There is no list if any
    /// row may match, and none for the similarity operators, which depend on a setting.
    pub fn search(self, operator: &str, value: &Datum) -> Vec<Vec<TermRange>> {
        let keys = value.elements().iter().chain([value]).filter_map(Datum::as_str);

        match (self, operator) {
            _ if value.is_null() => vec![Vec::new()],
            (TermKind::Elements | TermKind::Document, "@>") => all(terms_of_contained(value)),
            (TermKind::Elements, "&&") => vec![any(terms_of(value))],
            (TermKind::Document, "?" | "?|") => vec![any(keys.flat_map(terms_of_key))],
            (TermKind::Document, "?&") => keys.map(|key| any(terms_of_key(key))).collect(),
            (TermKind::Lexemes, "@@") => terms_of_query(value).into_iter().map(any).collect(),
            (TermKind::Trigrams(_), "=") => all(TermKind::Trigrams(CaseRules::Simple).terms(value)),
            (TermKind::Trigrams(_), "~~" | "~~*") => all(of_trigrams(&trigram::of_pattern(text_of(value)))),
            (TermKind::Trigrams(_), "~" | "~*") => all(of_trigrams(&trigram::of_regexp(text_of(value)))),
            (TermKind::Pairs, "@>") => all(hstore::pairs(value).map(pair_term)),
            (TermKind::Pairs, "?" | "?|") => vec![any(keys.map(key_term))],
            (TermKind::Pairs, "?&") => all(keys.map(key_term)),
            (TermKind::Network, _) => Vec::from_iter(hierarchy::network_search(operator, value)),
            (TermKind::Path | TermKind::Paths, _) => Vec::from_iter(hierarchy::path_search(operator, value)),
            (TermKind::Range | TermKind::Multirange, _) => Vec::from_iter(interval::range_search(operator, value)),
            (TermKind::Figure, _) => interval::figure_search(operator, value),
            (TermKind::Cube, "=" | "&&" | "@>" | "<@") => interval::cube_search(value),
            _ => Vec::new(),
        }
    }
}

fn any(terms: impl IntoIterator<Item = Term>) -> Vec<TermRange> {
    terms.into_iter().map(TermRange::from).collect()
}

fn all(terms: impl IntoIterator<Item = Term>) -> Vec<Vec<TermRange>> {
    terms.into_iter().map(|term| vec![term.into()]).collect()
}

/// Of a text or a citext.
fn text_of(value: &Datum) -> &str {
    value.as_str().unwrap_or_else(|| value.encoded_text())
}

fn key_term(key: &str) -> Term {
    term(key.as_bytes())
}

/// NULL shares the term of the empty string.
fn pair_term((key, value): (&str, Option<&str>)) -> Term {
    term([key, "\0", value.unwrap_or_default()].concat().as_bytes())
}

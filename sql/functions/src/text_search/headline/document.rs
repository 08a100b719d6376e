//! The tokens of a document, and the runs of them that match a query.

use sql_error::{SqlError, checkpoint};
use sql_types::TsVector;
use sql_types::text_search::TokenType;
use sql_types::tsquery::{Kind, Node, Term, TsQuery};
use sql_types::tsvector::{LEXEME_BYTES_MAX, POSITION_MAX, Position};

use crate::text_search::dictionary::Configuration;
use crate::text_search::matching::matches;
use crate::text_search::parser::for_each_token;

pub(super) struct Document<'t> {
    pub tokens: Vec<Token<'t>>,
    /// The query, with each term replaced by its number.
    query: TsQuery,
}

#[derive(Clone, Copy)]
pub(super) struct Token<'t> {
    pub kind: TokenType,
    pub text: &'t str,
    /// A token is listed once for each term that it matches. This is not its first entry.
    pub is_repeat: bool,
    term: Option<usize>,
    place: u16,
}

impl Token<'_> {
    pub fn is_hit(&self) -> bool {
        self.term.is_some() && !self.is_repeat
    }

    /// Whether the following tokens repeat its text.
    pub fn has_parts(&self) -> bool {
        matches!(self.kind, TokenType::Url | TokenType::Compound | TokenType::AsciiCompound | TokenType::NumCompound)
    }

    /// Whether it counts toward the length of an excerpt.
    pub fn is_word(&self) -> bool {
        !self.has_parts() && !matches!(self.kind, TokenType::Blank | TokenType::Tag)
    }

    /// Whether an excerpt may begin or end with it.
    pub fn is_good_end(&self, short_word: i64) -> bool {
        use TokenType::{Decimal, Entity, Protocol, Scientific, Signed, Unsigned, Version};
        let is_symbol = matches!(self.kind, Decimal | Entity | Protocol | Scientific | Signed | Unsigned | Version);
        self.is_hit() || (self.is_word() && !is_symbol && self.text.len() as i64 > short_word)
    }
}

impl<'t> Document<'t> {
    pub fn new(configuration: Configuration<'_>, text: &'t str, query: &TsQuery) -> Result<Self, SqlError> {
        let mut terms = Vec::new();
        let query = TsQuery(query.0.as_ref().map(|root| numbered(root, &mut terms)).transpose()?);

        let (mut tokens, mut place) = (Vec::new(), 0);
        for_each_token(text, configuration.letters, |kind, text| {
            let recognized = configuration.lexize(kind, text);
            place = POSITION_MAX.min(place + u16::from(recognized.is_some()));
            let lexeme = recognized.flatten();
            let mut found = checkpoint::each(0..terms.len()).filter(|at| {
                let Term { word, is_prefix, .. } = terms[*at];
                lexeme.as_ref().is_some_and(|lexeme| if *is_prefix { lexeme.starts_with(word) } else { lexeme == word })
            });

            let (token, before) = (Token { kind, text, is_repeat: false, term: found.next(), place }, tokens.len());
            tokens.extend((text.len() <= LEXEME_BYTES_MAX).then_some(token));
            tokens.extend(found.map(|term| Token { is_repeat: true, term: Some(term), ..token }));
            checkpoint::allocate(size_of_val(&tokens[before..]));
        })?;
        Ok(Document { tokens, query })
    }

    /// For each matching token, the first and last position of the shortest run from there that satisfies the query.
    pub fn covers(&self, tokens_max: usize) -> Result<Vec<(usize, usize)>, SqlError> {
        let hits = self.tokens.iter().enumerate().filter_map(|(at, token)| Some((at, token.term?, token.place)));
        let hits = Vec::from_iter(hits);

        let mut covers = Vec::new();
        for (start, (first, ..)) in hits.iter().enumerate() {
            let mut seen = TsVector::normalized(std::iter::empty())?;
            for (last, term, place) in hits[start..].iter().take_while(|(at, ..)| at - first < tokens_max) {
                checkpoint::work(seen.size_bytes());
                let lexeme = (term.to_string(), vec![Position { place: *place, weight: 0 }]);
                seen = TsVector::normalized(seen.lexemes().iter().cloned().chain([lexeme]))?;
                if matches(&seen, &self.query) {
                    covers.push((*first, *last));
                    break;
                }
            }
        }
        Ok(covers)
    }
}

/// Replaces each term by its position in `terms`. A document has no weights, so those are dropped.
fn numbered<'q>(node: &'q Node, terms: &mut Vec<&'q Term>) -> Result<Node, SqlError> {
    match &node.kind {
        Kind::Term(term) => {
            terms.push(term);
            Ok(Term { word: (terms.len() - 1).to_string(), ..Term::default() }.into())
        }
        Kind::Not(inner) => numbered(inner, terms)?.negated(),
        Kind::Pair(operator, both) => {
            let right = numbered(&both[1], terms)?;
            numbered(&both[0], terms)?.joined(*operator, right)
        }
    }
}

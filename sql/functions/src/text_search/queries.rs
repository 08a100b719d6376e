//! From what somebody searches for to a query of lexemes.

use sql_error::SqlError;
use sql_types::tsquery::{Kind, Node, Operator, Term, TsQuery};
use sql_types::unicode;

use super::dictionary::{Configuration, lexemes};

/// What means nothing in a web search, as white space does.
const BLANKS: &str = "!&|()<";

/// `to_tsquery`: the text has the operators of a query.
pub(super) fn of_operators(configuration: Configuration<'_>, text: &str) -> Result<TsQuery, SqlError> {
    let Some(root) = text.parse::<TsQuery>()?.0 else { return Ok(TsQuery(None)) };
    normalized(configuration, &root).map(|(query, _)| query)
}

/// `plainto_tsquery`: all of its words.
pub(super) fn of_plain(configuration: Configuration<'_>, text: &str) -> Result<TsQuery, SqlError> {
    chain(configuration, text, &Term::default(), |_| Operator::And)
}

/// `phraseto_tsquery`: its words as they follow each other.
pub(super) fn of_phrase(configuration: Configuration<'_>, text: &str) -> Result<TsQuery, SqlError> {
    chain(configuration, text, &Term::default(), Operator::Phrase)
}

/// `websearch_to_tsquery`: words and phrases in quotes, `-` before those that are not wanted, and `or`.
pub(super) fn of_web_search(configuration: Configuration<'_>, mut rest: &str) -> Result<TsQuery, SqlError> {
    let is_blank = |c: char| c.is_whitespace() || BLANKS.contains(c);
    let (mut any, mut all) = (TsQuery(None), TsQuery(None));
    while !rest.is_empty() {
        let operand = rest.trim_start_matches(|c| is_blank(c) || c == '-');
        let (signs, phrase) = (&rest[..rest.len() - operand.len()], operand.strip_prefix('"'));
        let end = operand.char_indices().skip(1).find(|(_, c)| is_blank(*c) || matches!(c, '"' | ':'));
        let (words, behind) = match phrase {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => operand.split_at(end.map_or(operand.len(), |(at, _)| at)),
        };
        let signed = |node: Node| signs.matches('-').try_fold(node, |node, _| node.negated());
        all = all.joined(Operator::And, TsQuery(of_phrase(configuration, words)?.0.map(signed).transpose()?))?;
        rest = behind.trim_start_matches(is_blank);
        if let Some(alternative) = behind_or(rest) {
            (any, rest) = (any.joined(Operator::Or, std::mem::take(&mut all))?, alternative);
        }
    }
    any.joined(Operator::Or, all)
}

/// What follows the word `or`, if a text begins with that and goes on.
fn behind_or(text: &str) -> Option<&str> {
    let (_, rest) = text.split_at_checked(2).filter(|(word, _)| word.eq_ignore_ascii_case("or"))?;
    let operand = rest.strip_prefix(|c: char| !unicode::is_letter_or_number(c) && !matches!(c, '-' | '_'))?;
    (!operand.trim_start().is_empty()).then_some(rest)
}

/// The lexemes of a text, each marked as `like` is, with an operator for each distance between two.
fn chain(
    configuration: Configuration<'_>,
    text: &str,
    like: &Term,
    operator: fn(u16) -> Operator,
) -> Result<TsQuery, SqlError> {
    let (mut query, mut last) = (TsQuery(None), 0);
    for (word, place) in lexemes(configuration, text, &mut 0)? {
        query = query.joined(operator(place - last), TsQuery(Some(Term { word, ..*like }.into())))?;
        last = place;
    }
    Ok(query)
}

/// A query with lexemes for its words; and how many places the stop words took that have gone at its two ends, which a phrase around it
/// has to make up for.
fn normalized(configuration: Configuration<'_>, node: &Node) -> Result<(TsQuery, [i64; 2]), SqlError> {
    let (mut operator, both) = match &node.kind {
        Kind::Term(term) => return Ok((chain(configuration, &term.word, term, Operator::Phrase)?, [0; 2])),
        Kind::Not(inner) => {
            let (query, gaps) = normalized(configuration, inner)?;
            return Ok((TsQuery(query.0.map(Node::negated).transpose()?), gaps));
        }
        Kind::Pair(operator, both) => (*operator, both),
    };
    let ((one, left), (other, right)) = (normalized(configuration, &both[0])?, normalized(configuration, &both[1])?);
    let between =
        if let Operator::Phrase(distance) = operator { Some(left[1] + i64::from(distance) + right[0]) } else { None };
    let gaps = match (&one.0, &other.0, between) {
        (None, None, _) => [between.unwrap_or(left[0].max(right[0])); 2],
        (None, _, _) => [between.unwrap_or(right[0]), right[1]],
        (_, None, _) => [left[0], between.unwrap_or(left[1])],
        (_, _, Some(distance)) => {
            operator = Operator::phrase(distance)?;
            [left[0], right[1]]
        }
        (_, _, None) => [0; 2],
    };
    Ok((one.joined(operator, other)?, gaps))
}

//! `ts_rewrite`: replaces parts of a query. The operands of AND and OR match in any order and grouping.
//!
//! Source: PostgreSQL 15 manual, 12.4.2.1.

use sql_error::stack::level;
use sql_error::{SqlError, checkpoint};
use sql_types::tsquery::{Kind, Node, Operator, TsQuery};
use sql_types::{Datum, PgType};

use super::{QUERY, give, query};
use crate::registry::Registry;

pub(super) fn register(r: &mut Registry) {
    r.strict("ts_rewrite", &[QUERY; 3], QUERY, |_, a| rewrite(&a[0], &a[1..]));
    // The binder replaces the text of a query by an array of its rows.
    r.strict("ts_rewrite", &[QUERY, PgType::TsQueryArray], QUERY, |_, a| rewrite(&a[0], a[1].elements()));
}

/// `rules` has targets and their substitutes in turn.
fn rewrite(original: &Datum, rules: &[Datum]) -> Result<Datum, SqlError> {
    let mut result = query(original)?.clone();
    for rule in rules.chunks_exact(2).filter(|rule| !rule.iter().any(Datum::is_null)) {
        if let (Some(root), Some(target)) = (&result.0, &query(&rule[0])?.0) {
            result = replace(root, target, query(&rule[1])?)?;
        }
    }
    Ok(give(result))
}

fn replace(node: &Node, target: &Node, substitute: &TsQuery) -> Result<TsQuery, SqlError> {
    let within = |part: &Node| level(|| replace(part, target, substitute));
    let copy = || {
        checkpoint::allocate(substitute.terms().map(|term| 2 * size_of::<Node>() + term.word.len()).sum());
        substitute.clone()
    };

    match &node.kind {
        _ if is_same(node, target) => Ok(copy()),
        Kind::Term(_) => Ok(TsQuery(Some(node.clone()))),
        Kind::Not(inner) => Ok(TsQuery(within(inner)?.0.map(Node::negated).transpose()?)),
        Kind::Pair(operator @ Operator::Phrase(_), both) => within(&both[0])?.joined(*operator, within(&both[1])?),
        Kind::Pair(operator, _) => {
            let rest = without(node, target, *operator);
            let last = if rest.is_some() { copy() } else { TsQuery(None) };
            let mut parts = rest.unwrap_or_else(|| operands(node, *operator)).into_iter();
            parts.try_fold(TsQuery(None), |all, part| all.joined(*operator, within(part)?))?.joined(*operator, last)
        }
    }
}

/// Weights and prefix marks are not compared.
fn is_same(one: &Node, other: &Node) -> bool {
    checkpoint::step();
    level(|| match (&one.kind, &other.kind) {
        (Kind::Term(one), Kind::Term(other)) => one.word == other.word,
        (Kind::Not(one), Kind::Not(other)) => is_same(one, other),
        (Kind::Pair(operator @ Operator::Phrase(_), one), Kind::Pair(same, other)) => {
            operator == same && is_same(&one[0], &other[0]) && is_same(&one[1], &other[1])
        }
        (Kind::Pair(operator, _), _) => without(one, other, *operator).is_some_and(|rest| rest.is_empty()),
        _ => false,
    })
}

/// The remaining operands of `node`, if `target` applies the same operator to some of them.
fn without<'q>(node: &'q Node, target: &Node, operator: Operator) -> Option<Vec<&'q Node>> {
    let wanted = Some(operands(target, operator)).filter(|wanted| wanted.len() > 1)?;
    let mut rest = operands(node, operator);
    for part in wanted {
        rest.remove(rest.iter().position(|own| is_same(own, part))?);
    }
    Some(rest)
}

fn operands(node: &Node, operator: Operator) -> Vec<&Node> {
    let (mut found, mut open) = (Vec::new(), vec![node]);
    while let Some(next) = open.pop() {
        checkpoint::step();
        match &next.kind {
            Kind::Pair(own, both) if *own == operator => open.extend(both.iter().rev()),
            _ => found.push(next),
        }
    }
    found
}

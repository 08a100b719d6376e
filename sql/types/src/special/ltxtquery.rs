//! ltxtquery: a Boolean expression over the labels of a [path](super::ltree), in any position: `a & !(b | c*)`.
//!
//! It is held as its normalized text, and processed in postfix order so that nesting needs no recursion.

use sql_error::checkpoint;

use super::base_type::{BaseType, Result, receive_versioned, send_versioned};
use super::ltree::{LabelPattern, Scanner, labels};
use crate::{CaseRules, Datum, Encoding, PgType, Special, TextStyle, TypeSettings};

/// Whether a path satisfies a query.
///
/// # Errors
/// 42601 if the stored query is corrupt.
pub fn matches(path: &Datum, query: &Datum, case: CaseRules) -> Result<bool> {
    let mut stack: Vec<bool> = Vec::new();
    for item in parse(query.encoded_text())? {
        let mut pop = || stack.pop().unwrap_or_default();
        let result = match item {
            Item::Label(pattern) => labels(path).any(|label| pattern.matches(label, case)),
            Item::Operator(Operator::Not) => !pop(),
            Item::Operator(Operator::And) => [pop(), pop()] == [true; 2],
            Item::Operator(Operator::Or) => [pop(), pop()].contains(&true),
        };
        stack.push(result);
    }
    Ok(stack == [true])
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, ty: PgType, _: &TypeSettings) -> Result<Special> {
        Ok(Special::Encoded(ty, print(parse(text)?).into()))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        value.encoded_text().to_owned()
    }

    fn receive(&self, bytes: &[u8], ty: PgType, settings: &TypeSettings) -> Result<Special> {
        self.parse(&receive_versioned(bytes, ty, settings)?, ty, settings)
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        send_versioned(value.encoded_text(), encoding)
    }

    fn is_ordered(&self) -> bool {
        false
    }
}

enum Item<'a> {
    Label(LabelPattern<'a>),
    Operator(Operator),
}

/// In ascending order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Operator {
    Or,
    And,
    Not,
}

/// Converts to postfix order, by the shunting-yard algorithm.
fn parse(text: &str) -> Result<Vec<Item<'_>>> {
    let mut scanner = Scanner::new(text, PgType::Ltxtquery);
    let mut items = Vec::new();
    // `None` is an open parenthesis.
    let mut pending: Vec<Option<Operator>> = Vec::new();
    let mut wants_operand = true;

    loop {
        scanner.take_while(char::is_whitespace);
        if wants_operand {
            if scanner.take('(') {
                pending.push(None);
            } else if scanner.take('!') {
                pending.push(Some(Operator::Not));
            } else {
                items.push(Item::Label(scanner.pattern()?));
                wants_operand = false;
            }
            continue;
        }

        let next = if scanner.take('&') { Some(Operator::And) } else { scanner.take('|').then_some(Operator::Or) };
        while let Some(Some(operator)) = pending.pop_if(|top| top.is_some() && *top >= next) {
            items.push(Item::Operator(operator));
        }
        if next.is_some() {
            pending.push(next);
            wants_operand = true;
        } else if pending.is_empty() && scanner.rest.is_empty() {
            return Ok(items);
        } else if pending.pop().is_none() || !scanner.take(')') {
            return Err(scanner.error());
        }
    }
}

fn print(items: Vec<Item<'_>>) -> String {
    // The text of each operand, with its outermost operator.
    let mut stack: Vec<(String, Option<Operator>)> = Vec::new();
    for item in items {
        let operator = match item {
            Item::Operator(operator) => operator,
            Item::Label(pattern) => {
                stack.push((pattern.to_text(), None));
                continue;
            }
        };

        let mut operand = || match stack.pop().unwrap_or_default() {
            (text, Some(inner)) if inner == Operator::Or || operator == Operator::Not => format!("( {text} )"),
            (text, _) => text,
        };
        let text = match (operator, operand()) {
            (Operator::Not, only) => format!("!{only}"),
            (Operator::And, right) => format!("{} & {right}", operand()),
            (Operator::Or, right) => format!("{} | {right}", operand()),
        };
        checkpoint::allocate(text.len());
        stack.push((text, Some(operator)));
    }
    stack.pop().unwrap_or_default().0
}

//! A JSON path as text. An operand stands in parentheses unless it binds more tightly than its operator, and so does the whole.

use std::cmp::Ordering::{Equal, Greater, Less};
use std::fmt;

use sql_error::checkpoint;

use super::{Expression, Path, Predicate, Step};
use crate::{BinaryOperator, Numeric, json};

/// How tightly something binds, the loosest first.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Binding {
    Or,
    And,
    Comparison,
    Sum,
    Product,
    Sign,
    Like,
    Operand,
}

/// A text, and how tightly its outermost operator binds.
struct Written(String, Binding);

impl Written {
    /// As an operand of something that binds so.
    fn within(self, outer: Binding) -> String {
        if self.1 <= outer { format!("({})", self.0) } else { self.0 }
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.is_lax { "" } else { "strict " }, expression(&self.expression).within(Binding::Like))
    }
}

fn quoted(text: &str) -> String {
    let mut out = String::new();
    json::write_string(text, &mut out);
    out
}

fn binary(left: Written, symbol: &str, right: Written, binding: Binding) -> Written {
    checkpoint::allocate(left.0.len() + right.0.len());
    Written(format!("{} {symbol} {}", left.within(binding), right.within(binding)), binding)
}

/// The number that something is, with the signs before it.
fn number(of: &Expression) -> Option<Numeric> {
    match of {
        Expression::Literal(value) => value.root().as_number(),
        Expression::Signed(is_minus, operand) => number(operand).map(|it| if *is_minus { it.negate() } else { it }),
        _ => None,
    }
}

fn expression(of: &Expression) -> Written {
    checkpoint::step();
    let operand = match of {
        _ if let Some(number) = number(of) => number.to_string(),
        Expression::Literal(value) => value.root().to_text(),
        Expression::Root => "$".to_owned(),
        Expression::Current => "@".to_owned(),
        Expression::Last => "last".to_owned(),
        Expression::Variable(name) => format!("${}", quoted(name)),
        Expression::Steps(start, steps) => {
            let is_bare = number(start).is_none() && !matches!(&**start, Expression::Predicate(_));
            let start = expression(start).within(if is_bare { Binding::Like } else { Binding::Operand });
            steps.iter().fold(start, |text, next| text + &step(next))
        }
        Expression::Signed(is_minus, operand) => {
            let sign = if *is_minus { '-' } else { '+' };
            return Written(format!("{sign}{}", expression(operand).within(Binding::Sign)), Binding::Sign);
        }
        Expression::Arithmetic(operator, both) => {
            let is_sum = matches!(operator, BinaryOperator::Add | BinaryOperator::Subtract);
            let binding = if is_sum { Binding::Sum } else { Binding::Product };
            return binary(expression(&both[0]), operator.symbol(), expression(&both[1]), binding);
        }
        Expression::Predicate(inner) => return predicate(inner),
    };
    Written(operand, Binding::Operand)
}

fn step(of: &Step) -> String {
    let level = |level: u32| if level == u32::MAX { "last".to_owned() } else { level.to_string() };
    match of {
        Step::Member(key) => format!(".{}", quoted(key)),
        Step::AllMembers => ".*".to_owned(),
        Step::AllElements => "[*]".to_owned(),
        Step::Elements(subscripts) => {
            let written = subscripts.iter().map(|(from, to)| {
                to.iter().fold(expression(from).0, |from, to| format!("{from} to {}", expression(to).0))
            });
            format!("[{}]", written.collect::<Vec<_>>().join(","))
        }
        Step::Descendants(0, u32::MAX) => ".**".to_owned(),
        Step::Descendants(first, last) if first == last => format!(".**{{{}}}", level(*first)),
        Step::Descendants(first, last) => format!(".**{{{} to {}}}", level(*first), level(*last)),
        Step::Filter(condition) => format!("?({})", predicate(condition).0),
        Step::Method(name, arguments) => {
            format!(".{name}({})", Vec::from_iter(arguments.iter().map(i64::to_string)).join(","))
        }
        Step::DateTime(template) => format!(".datetime({})", template.as_deref().map(quoted).unwrap_or_default()),
    }
}

fn predicate(of: &Predicate) -> Written {
    let chain = |all: &[Predicate], symbol, binding| {
        all[1..].iter().fold(predicate(&all[0]), |left, right| binary(left, symbol, predicate(right), binding))
    };
    match of {
        Predicate::Or(all) => chain(all, "||", Binding::Or),
        Predicate::And(all) => chain(all, "&&", Binding::And),
        Predicate::Compare(orders, left, right) => {
            let symbol = match orders {
                [Equal] => "==",
                [Less] => "<",
                [Greater] => ">",
                [Less, Equal] => "<=",
                [Greater, Equal] => ">=",
                _ => "!=",
            };
            binary(expression(left), symbol, expression(right), Binding::Comparison)
        }
        Predicate::StartsWith(whole, start) => {
            binary(expression(whole), "starts with", expression(start), Binding::Comparison)
        }
        Predicate::Like(text, pattern, flags) => {
            let flags: String = "ismxq".chars().filter(|flag| flags.contains(*flag)).collect();
            let flags = if flags.is_empty() { flags } else { format!(" flag \"{flags}\"") };
            let text = expression(text).within(Binding::Like);
            Written(format!("{text} like_regex {}{flags}", quoted(pattern)), Binding::Like)
        }
        Predicate::Exists(path) => Written(format!("exists ({})", expression(path).0), Binding::Operand),
        Predicate::IsUnknown(inner) => Written(format!("({}) is unknown", predicate(inner).0), Binding::Operand),
        Predicate::Not(inner) => Written(format!("!({})", predicate(inner).0), Binding::Operand),
    }
}

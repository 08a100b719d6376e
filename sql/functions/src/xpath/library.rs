//! The core function library of XPath.

use sql_error::{SqlError, checkpoint};

use super::Result;
use super::syntax::invalid;
use super::value::Focus;
use super::value::Value::{self, Boolean, Nodes, Number, Text};

pub(super) fn call(name: &str, args: &[Value], focus: Focus<'_>) -> Result<Value> {
    let document = focus.document;
    let current = Nodes(vec![focus.node]);
    let arg = |at: usize| args.get(at).unwrap_or(&current);
    let text = |at| arg(at).text(document);
    let number = |at| arg(at).number(document);
    let first_node = || arg(0).nodes().map(|nodes| nodes.first().copied().unwrap_or(0));

    Ok(match (name, args.len()) {
        ("last", 0) => Number(focus.size as f64),
        ("position", 0) => Number(focus.position as f64),
        ("count", 1) => Number(arg(0).nodes()?.len() as f64),
        ("name", ..=1) => Text(document.nodes[first_node()?].name()),
        ("local-name", ..=1) => Text(document.nodes[first_node()?].local.to_owned()),
        ("namespace-uri", ..=1) => Text(document.namespace(first_node()?).to_owned()),

        ("string", ..=1) => Text(text(0)),
        ("concat", 2..) => Text((0..args.len()).map(text).collect()),
        ("starts-with", 2) => Boolean(text(0).starts_with(&text(1))),
        ("contains", 2) => Boolean(text(0).contains(&text(1))),
        ("substring-before", 2) => Text(text(0).split_once(&text(1)).unwrap_or_default().0.to_owned()),
        ("substring-after", 2) => Text(text(0).split_once(&text(1)).unwrap_or_default().1.to_owned()),
        ("substring", 2) => Text(substring(&text(0), round(number(1)), f64::INFINITY)),
        ("substring", 3) => Text(substring(&text(0), round(number(1)), round(number(1)) + round(number(2)))),
        ("string-length", ..=1) => Number(text(0).chars().count() as f64),
        ("normalize-space", ..=1) => Text(Vec::from_iter(checkpoint::each(text(0).split_ascii_whitespace())).join(" ")),
        ("translate", 3) => Text(translate(&text(0), &text(1), &text(2))),

        ("boolean", 1) => Boolean(arg(0).boolean()),
        ("not", 1) => Boolean(!arg(0).boolean()),
        ("true" | "false", 0) => Boolean(name == "true"),

        ("number", ..=1) => Number(number(0)),
        ("sum", 1) => Number(arg(0).nodes()?.iter().fold(0.0, |sum, id| sum + Nodes(vec![*id]).number(document))),
        ("floor", 1) => Number(number(0).floor()),
        ("ceiling", 1) => Number(number(0).ceil()),
        ("round", 1) => Number(round(number(0))),

        ("id" | "lang", 1) => return Err(SqlError::unsupported(format!("the XPath function {name}"))),
        (_, count) => return Err(invalid(format!("There is no function {name} with {count} arguments."))),
    })
}

/// Rounds halves up.
fn round(number: f64) -> f64 {
    if number.fract() == -0.5 { number.ceil() } else { number.round() }
}

fn substring(text: &str, start: f64, end: f64) -> String {
    let numbered = checkpoint::each(text.chars().zip(1_u32..));
    numbered.filter(|(_, at)| (start..end).contains(&f64::from(*at))).map(|(c, _)| c).collect()
}

fn translate(text: &str, from: &str, to: &str) -> String {
    let replace = |c| checkpoint::each(from.chars()).position(|old| old == c).map_or(Some(c), |at| to.chars().nth(at));
    checkpoint::each(text.chars()).filter_map(replace).collect()
}

//! Splits a script into nested steps. A step's text is interpreted when it runs, after its variables are replaced.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};

/// The words that open a block.
const BLOCKS: [&str; 4] = ["for", "pick", "spawn", "within"];

const EXPECTATIONS: [&str; 8] = ["rows", "contains", "lacks", "error", "may-fail", "within", "at-least", "save"];

/// One statement, command or block.
#[derive(Debug, Default)]
pub(super) struct Step {
    /// Counted from 1.
    pub line: usize,
    indent: usize,
    pub text: String,
    pub expectations: Vec<String>,
    pub body: Vec<Step>,
}

impl Step {
    fn is_statement(&self) -> bool {
        self.text.split_whitespace().take(3).any(|word| word.ends_with(':'))
    }
}

pub(super) fn parse(script: &str) -> Result<Vec<Step>> {
    let mut outer: Vec<Step> = Vec::new();
    let mut block = Step::default();

    let lines = (1..).zip(script.lines()).filter(|(_, raw)| !raw.trim().starts_with('#'));
    for (line, raw) in lines.flat_map(|(line, raw)| split_expectations(raw).into_iter().map(move |part| (line, part))) {
        let text = raw.trim();
        if text.is_empty() {
            continue;
        }
        let indent = raw.len() - raw.trim_start().len();
        let statement = block.body.last_mut().filter(|step| step.is_statement());

        if let Some(expectation) = text.strip_prefix("=>") {
            let statement =
                statement.with_context(|| format!("line {line}: an expectation must follow a statement"))?;
            statement.expectations.push(expectation.trim().to_owned());
        } else if let Some(statement) = statement.filter(|statement| indent > statement.indent) {
            statement.text.push_str(&format!(" {text}"));
        } else if text == "end" {
            let parent = outer.pop().with_context(|| format!("line {line}: `end` without a block"))?;
            let finished = std::mem::replace(&mut block, parent);
            block.body.push(finished);
        } else {
            let step = Step { line, indent, text: text.to_owned(), ..Step::default() };
            if BLOCKS.contains(&first_word(text).0) {
                outer.push(std::mem::replace(&mut block, step));
            } else {
                block.body.push(step);
            }
        }
    }

    if !outer.is_empty() {
        bail!("line {}: the block has no `end`", block.line);
    }
    Ok(block.body)
}

/// Splits a line before each expectation. Other arrows are SQL's named arguments.
fn split_expectations(line: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for (at, arrow) in line.match_indices(" => ") {
        if EXPECTATIONS.contains(&first_word(&line[at + arrow.len()..]).0) {
            parts.push(&line[start..at]);
            start = at;
        }
    }
    parts.push(&line[start..]);
    parts
}

/// The first word, and the rest.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    text.split_once(char::is_whitespace).map_or((text, ""), |(word, rest)| (word, rest.trim()))
}

pub(super) fn duration(text: &str) -> Result<Duration> {
    topology::parse_duration(text).map_err(anyhow::Error::msg)
}

/// Replaces `$name` and `${name}`. Unknown names stay, since SQL uses dollar signs too.
pub(super) fn substitute(text: &str, variables: &BTreeMap<String, String>) -> String {
    // In reverse order, `$id` is replaced before `$i`.
    variables.iter().rev().fold(text.to_owned(), |text, (name, value)| {
        text.replace(&format!("${{{name}}}"), value).replace(&format!("${name}"), value)
    })
}

/// Parses `NAME in A B C` or `NAME in 1..3`, whose bounds are inclusive.
pub(super) fn loop_values(text: &str) -> Result<(&str, Vec<String>)> {
    let (name, list) = text.split_once(" in ").context("expected NAME in VALUES")?;
    let values: Vec<String> = match list.split_once("..") {
        Some((first, last)) => (first.parse::<i64>()?..=last.parse()?).map(|value| value.to_string()).collect(),
        None => list.split_whitespace().map(str::to_owned).collect(),
    };
    if values.is_empty() {
        bail!("{list} is empty");
    }
    Ok((name, values))
}

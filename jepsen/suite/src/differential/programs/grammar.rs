//! The parser of grammar files. Their notation is described in `docs/testing/programs.md`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};

/// Weighted production rules, by name.
pub(super) struct Grammar {
    pub rules: BTreeMap<String, Vec<Alternative>>,
}

pub(super) struct Alternative {
    pub weight: u64,
    /// Variables that must be non-empty or, after a `!`, empty or unbound.
    pub guards: Vec<String>,
    pub template: Vec<Part>,
}

pub(super) enum Part {
    Text(String),
    /// `;;`
    EndOfStep,
    /// `{name}`: a variable or, if none is bound, a rule.
    Reference(String),
    /// `{a|b}`
    Choice(Vec<Alternative>),
    /// `{1..9}`, both inclusive.
    Number(u64, u64),
    /// `{3*template}`
    Repeat(usize, Vec<Part>),
    /// `{quote:template}`
    Quote(Vec<Part>),
    /// `{name=template}`, or `{name!=template}` for a value that no other variable has.
    Bind {
        name: String,
        is_distinct: bool,
        value: Vec<Part>,
    },
}

impl Grammar {
    pub fn parse(text: &str) -> Result<Self> {
        let mut rules = BTreeMap::new();
        let mut name = "";

        let lines = logical_lines(text);
        for line in &lines {
            if line.starts_with(' ') {
                let alternatives: &mut Vec<_> =
                    rules.get_mut(name).context("an alternative precedes the first rule")?;
                alternatives.push(parse_alternative(line).with_context(|| format!("in rule {name}:{line}"))?);
            } else {
                name = line;
                ensure!(is_name(name), "invalid rule name \"{name}\"");
                ensure!(rules.insert(name.to_owned(), Vec::new()).is_none(), "rule {name} is defined twice");
            }
        }
        Ok(Self { rules })
    }
}

/// Drops comments and blank lines, and joins continuation lines.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines().filter(|line| !line.trim().is_empty() && !line.trim().starts_with('#')) {
        match lines.last_mut() {
            Some(last) if line.starts_with("    ") => *last += &format!(" {}", line.trim()),
            _ => lines.push(line.trim_end().to_owned()),
        }
    }
    lines
}

fn parse_alternative(line: &str) -> Result<Alternative> {
    let (head, template) = line.split_once(':').context("expected \"weight guards: template\"")?;
    let mut words = head.split_whitespace();
    let weight = words.next().unwrap_or_default().parse().context("expected a weight")?;
    Ok(Alternative { weight, guards: words.map(str::to_owned).collect(), template: parse_template(template.trim())? })
}

fn parse_template(mut text: &str) -> Result<Vec<Part>> {
    let mut parts = Vec::new();
    while !text.is_empty() {
        if let Some(rest) = text.strip_prefix(";;") {
            parts.push(Part::EndOfStep);
            text = rest;
        } else if let Some(inner) = text.strip_prefix('{') {
            let (branches, rest) = split_braces(inner)?;
            parts.push(parse_braces(&branches)?);
            text = rest;
        } else {
            let end = text.find('{').into_iter().chain(text.find(";;")).min().unwrap_or(text.len());
            ensure!(!text[..end].contains('}'), "unmatched closing brace");
            parts.push(Part::Text(text[..end].to_owned()));
            text = &text[end..];
        }
    }
    Ok(parts)
}

/// Splits the text after an opening brace into its branches and the text after the closing brace.
fn split_braces(text: &str) -> Result<(Vec<&str>, &str)> {
    let mut branches = Vec::new();
    let mut start = 0;
    let mut depth = 0;

    for (index, character) in text.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            '}' => {
                branches.push(&text[start..index]);
                return Ok((branches, &text[index + 1..]));
            }
            // Two bars are SQL's concatenation operator.
            '|' if depth == 0 && !text[..index].ends_with('|') && !text[index + 1..].starts_with('|') => {
                branches.push(&text[start..index]);
                start = index + 1;
            }
            _ => {}
        }
    }
    bail!("unmatched opening brace")
}

fn parse_braces(branches: &[&str]) -> Result<Part> {
    let &[text] = branches else {
        let parse =
            |branch: &&str| Ok(Alternative { weight: 1, guards: Vec::new(), template: parse_template(branch)? });
        return Ok(Part::Choice(branches.iter().map(parse).collect::<Result<_>>()?));
    };
    if is_name(text) {
        return Ok(Part::Reference(text.to_owned()));
    }

    let split = |operator: &str| text.split_once(operator).filter(|(left, _)| is_name(left));
    if let Some(template) = text.strip_prefix("quote:") {
        Ok(Part::Quote(parse_template(template)?))
    } else if let Some((low, high)) = split("..") {
        Ok(Part::Number(low.parse()?, high.parse()?))
    } else if let Some((count, template)) = split("*") {
        Ok(Part::Repeat(count.parse()?, parse_template(template)?))
    } else if let Some((name, value)) = split("=").or(split("!=")) {
        Ok(Part::Bind { name: name.to_owned(), is_distinct: split("!=").is_some(), value: parse_template(value)? })
    } else {
        bail!("unknown form {{{text}}}")
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
}

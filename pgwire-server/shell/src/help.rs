//! `\h`: the syntax of statements.
//!
//! `statements.txt` has one paragraph for each topic: a line of names, a line of description, and then the forms,
//! followed by rules such as `mode: A | B`. An indented line continues the previous one. The test `statement_help` of
//! the crate `sql` checks the file against the parser.

use crate::report::printable;

const STATEMENTS: &str = include_str!("statements.txt");
const INDEX_COLUMNS: usize = 3;

struct Topic {
    names: &'static str,
    description: &'static str,
    syntax: &'static str,
}

impl Topic {
    fn all() -> impl Iterator<Item = Topic> {
        STATEMENTS.trim_end().split("\n\n").filter_map(|paragraph| {
            let (names, rest) = paragraph.split_once('\n')?;
            let (description, syntax) = rest.split_once('\n')?;
            Some(Topic { names, description, syntax })
        })
    }

    /// The topic under its names that match, if any does.
    fn page(&self, matches: impl Fn(&str) -> bool) -> Option<String> {
        let Topic { names, description, syntax } = self;
        let names = Vec::from_iter(names.split(", ").filter(|name| matches(name))).join(", ");
        (!names.is_empty()).then(|| format!("Command:     {names}\nDescription: {description}\nSyntax:\n{syntax}\n"))
    }
}

/// The topic with this name, or else those whose names start with it. Words at the end are dropped until one matches.
pub(crate) fn lookup(subject: &str) -> String {
    let words = Vec::from_iter(subject.split_whitespace());
    if words.is_empty() {
        return index();
    }

    for count in (1..=words.len()).rev() {
        let wanted = words[..count].join(" ").to_uppercase();
        if let Some(page) = Topic::all().find_map(|topic| topic.page(|name| name == wanted)) {
            return page;
        }

        let pages = Topic::all().filter_map(|topic| topic.page(|name| wanted == "*" || name.starts_with(&wanted)));
        let pages = Vec::from_iter(pages);
        if !pages.is_empty() {
            return pages.join("\n");
        }
    }
    format!("No help available for \"{}\". \\h lists the statements.", printable(subject))
}

fn index() -> String {
    let mut names = Vec::from_iter(Topic::all().flat_map(|topic| topic.names.split(", ")));
    names.sort_unstable();
    let width = 1 + names.iter().map(|name| name.len()).max().unwrap_or_default();
    let rows = names.len().div_ceil(INDEX_COLUMNS);

    let mut lines = vec!["Available help:".to_owned()];
    for row in 0..rows {
        let cells = Vec::from_iter(names.iter().skip(row).step_by(rows).map(|name| format!("{name:width$}")));
        lines.push(format!("  {}", cells.concat().trim_end()));
    }
    lines.join("\n")
}

//! Line breaks, indentation and lists.

use sql_context::names::quote_identifier;

/// Marks a line break until [`finish`]. Unlike a newline, it cannot occur in a literal or a name.
const BREAK: char = '\0';
/// The indentation of a query's contents.
pub(super) const QUERY_INDENT: usize = 8;
/// Deeper indentation starts over from the left in smaller steps, so that the text stays linear in the nesting depth.
const INDENT_MAX: usize = 40;

/// A line break, followed by the indentation and `extra` spaces.
pub(super) fn line(indent: usize, extra: usize) -> String {
    let indent = indent.checked_sub(INDENT_MAX).map_or(indent, |excess| excess / 4 % INDENT_MAX);
    format!("{BREAK}{}", " ".repeat(indent + extra))
}

/// Turns the line breaks into newlines, or into spaces.
pub(super) fn finish(text: &str, is_multiline: bool) -> String {
    let lines = text.split(BREAK).map(|line| line.trim_end_matches(' '));
    if is_multiline {
        Vec::from_iter(lines).join("\n")
    } else {
        Vec::from_iter(lines.map(|line| line.trim_start_matches(' ')).filter(|line| !line.is_empty())).join(" ")
    }
}

pub(super) fn is_multiline(text: &str) -> bool {
    text.contains([BREAK, '\n'])
}

/// Appends a further list entry, after `line_break` if it would pass `column`. The first line of `list` starts at `indent`.
pub(super) fn append_wrapped(list: &mut String, entry: &str, indent: usize, column: Option<usize>, line_break: &str) {
    list.push_str(", ");

    let used = list.rfind([BREAK, '\n']).map_or(indent + list.len(), |at| list.len() - at - 1);
    if !entry.starts_with(BREAK) && column.is_some_and(|column| used + entry.len() > column) {
        list.push_str(line_break);
    }
    list.push_str(entry);
}

pub(super) fn parenthesize(is_needed: bool, text: String) -> String {
    if is_needed { format!("({text})") } else { text }
}

pub(super) fn comma_separated(entries: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(entries).join(", ")
}

pub(super) fn identifiers(names: &[String]) -> String {
    comma_separated(names.iter().map(|name| quote_identifier(name)))
}

/// `words`, or nothing.
pub(super) fn when(condition: bool, words: &str) -> &str {
    if condition { words } else { "" }
}

//! Finds the text with which all matches of a constant pattern begin.

use sql_bind::tree::{Expr, Op};
use sql_functions::like_prefix;
use sql_types::PgType;

/// The tested text and its required prefix, for LIKE, `starts_with` and an anchored regular expression.
pub(super) fn required_prefix(condition: &Expr) -> Option<(&Expr, String)> {
    let (Op::Call(function), [text, pattern]) = (&condition.op, &condition.args[..]) else { return None };
    let pattern = pattern.as_const()?.as_str()?;
    let prefix = match function.name {
        "~~" => like_prefix(pattern),
        "^@" | "starts_with" => pattern.to_owned(),
        "~" if !pattern.contains('|') => regex_prefix(pattern.strip_prefix('^')?).to_owned(),
        _ => return None,
    };
    (text.ty.base == PgType::Text && !prefix.is_empty()).then_some((text, prefix))
}

fn regex_prefix(pattern: &str) -> &str {
    let rest = pattern.trim_start_matches(|next: char| next.is_alphanumeric() || " -_/:@,=".contains(next));
    let mut literal = pattern[..pattern.len() - rest.len()].chars();
    // A quantifier may make the last character optional, even after a comment.
    if rest.starts_with(['*', '?', '{', '(']) {
        literal.next_back();
    }
    literal.as_str()
}

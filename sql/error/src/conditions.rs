//! The names that PL/pgSQL has for SQLSTATEs.
//!
//! Source: PostgreSQL 15 manual, appendix A.

/// Whether a text has the shape of a SQLSTATE.
pub fn is_sqlstate(text: &str) -> bool {
    text.len() == 5 && text.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// The SQLSTATEs that a condition stands for, which is one itself or a name. A few names stand for two.
pub fn sqlstates_of(condition: &str) -> impl Iterator<Item = &str> {
    let named = include_str!("conditions.txt").lines().filter_map(|line| line.split_once(' '));
    named
        .filter(move |(_, name)| *name == condition)
        .map(|(sqlstate, _)| sqlstate)
        .chain(is_sqlstate(condition).then_some(condition))
}

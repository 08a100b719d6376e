//! The names that PL/pgSQL has for SQLSTATEs.
//!
//! Source: PostgreSQL 15 manual, appendix A.

/// Whether a text has the shape of a SQLSTATE.
pub fn is_sqlstate(text: &str) -> bool {
    text.len() == 5 && text.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// The SQLSTATEs that a condition stands for, which is one itself or a name. A few names stand for two.
pub fn sqlstates_of(condition: &str) -> impl Iterator<Item = &str> {
    conditions()
        .filter(move |(_, name)| *name == condition)
        .map(|(sqlstate, _)| sqlstate)
        .chain(is_sqlstate(condition).then_some(condition))
}

/// The static form of a SQLSTATE, if PostgreSQL defines it.
pub fn known_sqlstate(sqlstate: &str) -> Option<&'static str> {
    conditions().map(|(known, _)| known).find(|known| *known == sqlstate)
}

/// Pairs of a SQLSTATE and its name.
fn conditions<'a>() -> impl Iterator<Item = (&'a str, &'a str)> {
    include_str!("conditions.txt").lines().filter_map(|line| line.split_once(' '))
}

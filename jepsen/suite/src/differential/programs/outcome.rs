//! The outcome of a step on one server, and the comparison of two outcomes.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, bail};

const IN_FAILED_TRANSACTION: &str = "25P02";
const INSUFFICIENT_PRIVILEGE: &str = "42501";
const SERIALIZATION_FAILURE: &str = "40001";

/// Prefixes of the SQLSTATEs that depend on a row: data errors, constraints, policies, check options and `RAISE`.
const ROW_ERRORS: [&str; 6] = ["21", "22", "23", "42501", "44", "P0"];

const MAX_LINES_SHOWN: usize = 8;

/// Whether the statements of a program process their rows in a specified order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RowOrder {
    Specified,
    /// A statement with several bad rows may report the error of any of them.
    Unspecified,
}

/// Column names, rows and row counts, as sorted lines.
pub(crate) type Answer = Result<Vec<String>, Failure>;

#[derive(Clone, Debug, thiserror::Error)]
#[error("{state} {message}")]
pub(crate) struct Failure {
    /// The SQLSTATE; empty if the server did not answer.
    pub state: String,
    pub message: String,
}

#[derive(Clone)]
pub(crate) struct Outcome {
    /// The answers of the step's statements, and whether its turns waited, each with a label.
    pub results: Vec<(String, Answer)>,
    /// The contents of all tables after the step.
    pub tables: Answer,
}

pub(crate) struct Difference {
    pub expected: Outcome,
    pub actual: Outcome,
}

impl Failure {
    pub fn is_denial(&self) -> bool {
        self.state == INSUFFICIENT_PRIVILEGE
    }
}

impl Outcome {
    /// The SQLSTATEs of the step and of reading the tables.
    pub fn states(&self) -> BTreeSet<&str> {
        self.parts().filter_map(|(_, answer)| Some(answer.as_ref().err()?.state.as_str())).collect()
    }

    pub fn parts(&self) -> impl Iterator<Item = (&str, &Answer)> {
        self.results.iter().map(|(label, answer)| (label.as_str(), answer)).chain([("tables", &self.tables)])
    }

    /// Whether the server did not answer, or reported an internal error.
    pub fn is_broken(&self) -> bool {
        self.states().iter().any(|state| state.is_empty() || state.starts_with("XX"))
    }

    /// Whether `other` has the same answer under each of this outcome's labels.
    fn is_matched_by(&self, other: &Outcome, order: RowOrder) -> bool {
        self.parts().all(|(label, answer)| other.part(label).is_some_and(|other| agree(answer, other, order)))
    }

    fn part(&self, label: &str) -> Option<&Answer> {
        self.parts().find(|(other, _)| *other == label).map(|(_, answer)| answer)
    }

    /// Checks PostgreSQL's outcome, because a broken test that fails alike on both servers would pass.
    pub fn ensure_usable(&self) -> Result<()> {
        match &self.tables {
            Err(Failure { state, message }) if state != IN_FAILED_TRANSACTION => {
                bail!("cannot read the tables on PostgreSQL: {state} {message}")
            }
            _ => Ok(()),
        }
    }
}

impl Difference {
    pub fn between(expected: Outcome, actual: Outcome, order: RowOrder) -> Option<Self> {
        let is_equal = expected.is_matched_by(&actual, order) && actual.is_matched_by(&expected, order);
        (!is_equal).then_some(Self { expected, actual })
    }

    /// PostgreSQL's error, if that is the first answer that differs.
    pub fn first_expected_failure(&self, order: RowOrder) -> Option<&Failure> {
        let mut parts = self.expected.parts();
        let (_, answer) =
            parts.find(|(label, answer)| self.actual.part(label).is_none_or(|other| !agree(answer, other, order)))?;
        answer.as_ref().err()
    }

    /// Whether only Meridian asked for a retry.
    pub fn is_serialization_failure(&self) -> bool {
        self.actual.states().contains(SERIALIZATION_FAILURE) && !self.expected.states().contains(SERIALIZATION_FAILURE)
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { expected, actual } = self;
        for (server, outcome, other) in [("PostgreSQL", expected, actual), ("Meridian", actual, expected)] {
            let lines = outcome.parts().flat_map(|(label, answer)| {
                surplus(answer, other.part(label)).into_iter().map(move |line| (label, line))
            });
            for (label, line) in lines.take(MAX_LINES_SHOWN) {
                writeln!(formatter, "-- {label}, only on {server}: {line}")?;
            }
        }
        Ok(())
    }
}

fn agree(expected: &Answer, actual: &Answer, order: RowOrder) -> bool {
    let is_row_error = |failure: &Failure| ROW_ERRORS.iter().any(|prefix| failure.state.starts_with(prefix));
    match (expected, actual) {
        (Ok(expected), Ok(actual)) => expected == actual,
        (Err(expected), Err(actual)) if expected.state == actual.state => true,
        (Err(expected), Err(actual)) => {
            order == RowOrder::Unspecified && is_row_error(expected) && is_row_error(actual)
        }
        _ => false,
    }
}

/// The lines that `answer` has more often than `other`.
fn surplus(answer: &Answer, other: Option<&Answer>) -> Vec<String> {
    match (answer, other) {
        (_, Some(other)) if agree(answer, other, RowOrder::Specified) => Vec::new(),
        (Err(Failure { state, message }), _) => vec![format!("error {state} {message}")],
        (Ok(_), None | Some(Err(_))) => vec!["success".to_owned()],
        (Ok(lines), Some(Ok(others))) => {
            let mut lines = lines.clone();
            for other in others {
                if let Ok(index) = lines.binary_search(other) {
                    lines.remove(index);
                }
            }
            lines
        }
    }
}

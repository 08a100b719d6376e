//! The outcome of a step on one server, and the comparison of two outcomes.

use std::fmt;

use anyhow::{Result, bail};

const IN_FAILED_TRANSACTION: &str = "25P02";

/// Prefixes of the SQLSTATEs that depend on a row: data errors, constraints, policies, check options and `RAISE`.
const ROW_ERRORS: [&str; 6] = ["21", "22", "23", "42501", "44", "P0"];

const MAX_LINES_SHOWN: usize = 8;

/// Whether the statements of a program process their rows in a specified order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum RowOrder {
    Specified,
    /// A statement with several bad rows may report the error of any of them.
    Unspecified,
}

/// Column names, rows and row counts, as sorted lines.
pub(super) type Answer = Result<Vec<String>, Failure>;

pub(super) struct Failure {
    /// The SQLSTATE; empty if the server did not answer.
    pub state: String,
    pub message: String,
}

pub(super) struct Outcome {
    pub result: Answer,
    /// The contents of all tables after the step.
    pub tables: Answer,
}

pub(super) struct Difference {
    pub expected: Outcome,
    pub actual: Outcome,
}

impl Outcome {
    /// The SQLSTATEs of the step and of reading the tables.
    pub fn states(&self) -> [Option<&str>; 2] {
        [&self.result, &self.tables].map(|answer| answer.as_ref().err().map(|failure| failure.state.as_str()))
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
        let is_equal = agree(&expected.result, &actual.result, order) && agree(&expected.tables, &actual.tables, order);
        (!is_equal).then_some(Self { expected, actual })
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { expected, actual } = self;
        for (part, expected, actual) in
            [("result", &expected.result, &actual.result), ("tables", &expected.tables, &actual.tables)]
        {
            if agree(expected, actual, RowOrder::Specified) {
                continue;
            }
            for (server, answer, other) in [("PostgreSQL", expected, actual), ("Meridian", actual, expected)] {
                for line in surplus(answer, other).iter().take(MAX_LINES_SHOWN) {
                    writeln!(formatter, "-- {part}, only on {server}: {line}")?;
                }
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
fn surplus(answer: &Answer, other: &Answer) -> Vec<String> {
    match (answer, other) {
        (Err(Failure { state, message }), _) => vec![format!("error {state} {message}")],
        (Ok(_), Err(_)) => vec!["success".to_owned()],
        (Ok(lines), Ok(others)) => {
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

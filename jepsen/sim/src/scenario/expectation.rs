//! Compares a statement's result with a script's `=>` lines.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use jepsen_workloads::client::{Failure, Rows};

use super::script::{duration, first_word};

/// The result of a statement.
pub(super) struct Answer {
    /// The rows as a script writes them, or the error.
    pub text: String,
    took: Duration,
    failure: Option<Failure>,
}

impl Answer {
    pub fn new(result: Result<Rows, Failure>, took: Duration) -> Answer {
        let row_text = |row: &Vec<Option<String>>| {
            row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join("|")
        };
        let text = match &result {
            Ok(rows) => rows.iter().map(row_text).collect::<Vec<_>>().join("; "),
            Err(failure) => format!("ERROR {failure}"),
        };
        Answer { text, took, failure: result.err() }
    }

    /// Fails at the first expectation that does not hold, or on an error that none of them allows.
    pub fn check(&self, expectations: &[String]) -> Result<()> {
        let expectations: Vec<_> = expectations.iter().map(|line| first_word(line)).collect();
        if expectations.iter().any(|(kind, codes)| *kind == "may-fail" && self.failed_with(codes)) {
            return Ok(());
        }
        let expects_error = expectations.iter().any(|(kind, _)| *kind == "error");
        ensure!(expects_error || self.failure.is_none(), "{} after {:?}", self.text, self.took);

        for (kind, argument) in expectations {
            let holds = match kind {
                "rows" => self.text == argument,
                "contains" => self.text.contains(argument),
                "lacks" => !self.text.contains(argument),
                "error" => self.failed_with(argument),
                "within" => self.took <= duration(argument)?,
                "at-least" => self.took >= duration(argument)?,
                "may-fail" | "save" => true,
                _ => bail!("unknown expectation {kind}"),
            };
            ensure!(holds, "expected `{kind} {argument}`, got `{}` after {:?}", self.text, self.took);
        }
        Ok(())
    }

    fn failed_with(&self, codes: &str) -> bool {
        self.failure.as_ref().is_some_and(|failure| {
            codes.is_empty()
                || codes.split_whitespace().any(|code| code == failure.code.as_deref().unwrap_or("connection"))
        })
    }
}

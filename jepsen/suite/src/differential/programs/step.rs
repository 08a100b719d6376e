//! One step of a program, and the ways to simplify it.

use std::ops::Range;

use super::turn;

/// The unit of comparison and shrinking: a query message, or the turns of several sessions.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Step {
    pub sql: String,
    /// Byte ranges of `sql`, each with a shorter text that the grammar allows there. Ranges are nested or disjoint, and
    /// listed in post-order: left to right, inner before outer.
    pub simplifications: Vec<(Range<usize>, String)>,
}

impl Step {
    /// Removes the last simplification from this step, and returns a copy that has it applied.
    pub fn next_simpler(&mut self) -> Option<Step> {
        let (range, text) = self.simplifications.pop()?;

        // The remaining ranges are inside this one or to its left, so none has to move.
        let mut simpler = self.clone();
        simpler.simplifications.retain(|(other, _)| other.end <= range.start);
        simpler.sql.replace_range(range, &text);
        Some(simpler)
    }
}

/// The steps, each ending with a semicolon, and with a line for each turn.
pub(super) fn script(steps: &[Step]) -> String {
    steps.iter().map(|step| format!("{};\n", turn::split(&step.sql).join("\n  "))).collect()
}

/// Names the step at which the reference server has crashed.
pub(super) fn crash_report(name: &str, steps: &[Step], index: usize) -> String {
    format!(
        "-- PostgreSQL crashed at step {} of {name}, which ends there\n{}",
        index + 1,
        script(&steps[index..=index])
    )
}

/// The steps of a printed script.
pub(super) fn parse_script(script: &str) -> Vec<Step> {
    let lines = script.lines().filter(|line| !line.starts_with("--"));
    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
    let steps = text.split(";\n").filter(|sql| !sql.trim().is_empty());
    steps.map(|sql| Step { sql: sql.to_owned(), simplifications: Vec::new() }).collect()
}

//! One step of a program, and the ways to simplify it.

use std::ops::Range;

/// SQL that is sent as one query message.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Step {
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

/// The steps, one on each line.
pub(super) fn script(steps: &[Step]) -> String {
    steps.iter().map(|step| format!("{};\n", step.sql.trim())).collect()
}

//! Repeated measurements: the order in which systems take turns, and summaries of the results.

use std::fmt;

use serde::Serialize;

/// Yields each item once per round, with the round's number. Odd rounds run backwards, so steady drift favours no item.
pub(super) fn alternate<T>(items: &[T], rounds: u16) -> impl Iterator<Item = (u16, &T)> {
    (0..rounds).flat_map(move |round| {
        (0..items.len()).map(move |at| (round, &items[if round % 2 == 0 { at } else { items.len() - 1 - at }]))
    })
}

/// The median and range of some samples.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Summary {
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

impl Summary {
    /// `None` if there are no samples.
    pub fn of(samples: &[f64]) -> Option<Summary> {
        let mut sorted = samples.to_vec();
        sorted.sort_by(f64::total_cmp);
        let (min, max) = (*sorted.first()?, *sorted.last()?);
        Some(Summary { median: sorted[(sorted.len() - 1) / 2].midpoint(sorted[sorted.len() / 2]), min, max })
    }

    /// Divides the samples round by round, which cancels changes in the machine's speed between rounds.
    pub fn of_ratios(ours: &[f64], theirs: &[f64]) -> Option<Summary> {
        Summary::of(&Vec::from_iter(ours.iter().zip(theirs).map(|(ours, theirs)| ours / theirs)))
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Summary { median, min, max } = self;
        let digits = if *median < 100.0 { 2 } else { 0 };
        write!(f, "{median:.digits$}")?;
        if min < max {
            write!(f, " ({min:.digits$}–{max:.digits$})")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_rounds_run_backwards() {
        assert_eq!(String::from_iter(alternate(&['a', 'b', 'c'], 3).map(|(_, item)| item)), "abccbaabc");
    }

    #[test]
    fn ratios_pair_the_samples_of_each_round() {
        let ratios = Summary::of_ratios(&[10.0, 40.0, 9.0, 80.0], &[10.0, 20.0, 3.0, 10.0]);
        assert_eq!(ratios.expect("four samples").to_string(), "2.50 (1.00–8.00)");
        assert_eq!(Summary::of_ratios(&[1.0], &[]), None);
    }
}

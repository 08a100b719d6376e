//! Allows the wider gap that a failed statement may leave in a sequence on Meridian.
//!
//! ```text
//!                 before   failed statement   PostgreSQL catches up
//!   Meridian        4      draws 5, 6, 7
//!   PostgreSQL      4      draws 5            draws 6, 7
//! ```
//!
//! PostgreSQL draws the values in the session that failed, so `currval` and `lastval` follow. A failed transaction block
//! delays that until its rollback. Meridian's sequences are only read.
//!
//! A sequence that differed before the failure, or that is behind on Meridian, is left alone, so its next use differs.

use std::collections::BTreeMap;
use std::iter::successors;

use anyhow::{Result, bail};

use super::session::{Session, rows};

/// A failed batch may have drawn values for about 1,000 later rows.
const MAX_DRAWS: usize = 1_024;

/// The number of a step, and how many of its turns have begun.
pub(super) type Moment = (usize, usize);

/// The sequences of a program on one server.
#[derive(Default)]
pub(super) struct Sequences {
    /// Meridian records these, and PostgreSQL consumes them when it reaches the same moments.
    pub readings: BTreeMap<Moment, Reading>,
    /// The sequences that were equal on both servers at the last reading.
    agreed: BTreeMap<String, Position>,
    /// The name of each sequence in which PostgreSQL has skipped values, and their number.
    pub skipped: Vec<(String, usize)>,
}

pub(super) struct Reading {
    /// Whether a statement has failed since the previous reading.
    follows_failure: bool,
    positions: BTreeMap<String, Position>,
}

/// The state of a sequence, with the options that determine its next values.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Position {
    last_value: i64,
    is_called: bool,
    increment: i64,
    min: i64,
    max: i64,
    cycles: bool,
}

impl Sequences {
    /// Reads Meridian's sequences.
    pub async fn record(&mut self, session: &mut Session, moment: Moment) -> Result<()> {
        self.readings.insert(moment, Reading::take(session).await?);
        Ok(())
    }

    /// Reads PostgreSQL's sequences, and draws the values that only Meridian's failed statement has drawn.
    pub async fn catch_up(&mut self, session: &mut Session, moment: Moment) -> Result<()> {
        let expected = Reading::take(session).await?;
        let before = std::mem::take(&mut self.agreed);
        let Some(actual) = self.readings.remove(&moment) else { return Ok(()) };
        let both_failed = expected.follows_failure && actual.follows_failure;

        for (name, position) in expected.positions {
            let Some(&target) = actual.positions.get(&name) else { continue };
            if position != target {
                let start = before.get(&name).filter(|_| both_failed);
                let Some(count) = start.and_then(|start| start.extra_draws(position, target)) else { continue };
                session
                    .query(&format!("SELECT observer.skip_values('{}', {count})", name.replace('\'', "''")))
                    .await??;
                self.skipped.push((name.clone(), count));
            }
            self.agreed.insert(name, target);
        }
        Ok(())
    }
}

impl Reading {
    async fn take(session: &mut Session) -> Result<Self> {
        let follows_failure = std::mem::take(&mut session.has_failed);
        let lines = session.query("SELECT observer.all_sequences()").await??;
        let positions = rows(&lines).flat_map(str::lines).map(Position::parse).collect::<Result<_>>()?;
        Ok(Self { follows_failure, positions })
    }
}

impl Position {
    /// A line of `observer.all_sequences()`, which ends with the sequence's name.
    pub fn parse(line: &str) -> Result<(String, Self)> {
        let fields = Vec::from_iter(line.splitn(7, ' '));
        let &[last_value, is_called, increment, min, max, cycles, name] = fields.as_slice() else {
            bail!("invalid sequence \"{line}\"")
        };
        let position = Self {
            last_value: last_value.parse()?,
            is_called: is_called.parse()?,
            increment: increment.parse()?,
            min: min.parse()?,
            max: max.parse()?,
            cycles: cycles.parse()?,
        };
        Ok((name.to_owned(), position))
    }

    /// How many more values lead from here to `actual` than to `expected`, if any. Counting from a common start tells
    /// ahead from behind in a cycle.
    pub fn extra_draws(self, expected: Self, actual: Self) -> Option<usize> {
        let draws = |end| successors(Some(self), Self::next).take(MAX_DRAWS + 1).position(|position| position == end);
        draws(actual)?.checked_sub(draws(expected)?).filter(|count| *count > 0)
    }

    /// The position after `nextval`, unless the sequence is exhausted.
    fn next(&self) -> Option<Self> {
        if !self.is_called {
            return Some(Self { is_called: true, ..*self });
        }

        let following =
            self.last_value.checked_add(self.increment).filter(|value| (self.min..=self.max).contains(value));
        let wrapped = self.cycles.then_some(if self.increment > 0 { self.min } else { self.max });
        Some(Self { last_value: following.or(wrapped)?, ..*self })
    }
}

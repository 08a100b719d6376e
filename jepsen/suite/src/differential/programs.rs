//! Random programs: SQL scripts that run step by step on Meridian and on PostgreSQL.
//!
//! ```text
//! jepsen/programs/*.grammar ─▶ grammar ─▶ generate(seed) ─▶ steps ─▶ session on each server ─▶ outcome ─▶ shrink
//! ```
//!
//! The grammar decides which SQL is generated. It must produce only steps with a specified result, and that must stay
//! true when the shrinker removes or simplifies steps.

mod generate;
mod grammar;
mod outcome;
mod session;
mod shrink;
mod step;
#[cfg(test)]
mod tests;

use std::fmt;

use anyhow::Result;

use self::generate::generate;
use self::grammar::Grammar;
use self::outcome::{Difference, RowOrder};
use self::session::Session;
use self::shrink::shrink;
use self::step::Step;

/// Runs programs on a pair of servers.
pub(super) struct Programs {
    grammar: Grammar,
    meridian_port: u16,
    postgres_port: u16,
    max_replays: usize,
    /// Defaults for Meridian's sessions, each as `name = value`.
    pub(super) settings: &'static [&'static str],
    pub(super) totals: Totals,
}

/// Counts over all programs so far, without the shrinker's replays.
#[derive(Default)]
pub(super) struct Totals {
    programs: usize,
    steps: usize,
    succeeded: usize,
    changed_tables: usize,
}

/// The program of a seed, as a script for psql.
pub(super) fn script(seed: u64) -> Result<String> {
    Ok(step::script(&generate(&load_grammar()?, seed, row_order(seed))?))
}

impl Programs {
    /// `max_replays` bounds the effort of shrinking one difference.
    pub(super) fn new([meridian_port, postgres_port]: [u16; 2], max_replays: usize) -> Result<Self> {
        Ok(Self {
            grammar: load_grammar()?,
            meridian_port,
            postgres_port,
            max_replays,
            settings: &[],
            totals: Totals::default(),
        })
    }

    /// Runs the program of a seed. If the servers differ, returns a report with a shrunk script.
    pub(super) async fn compare(&mut self, seed: u64) -> Result<Option<String>> {
        let order = row_order(seed);
        let mut steps = generate(&self.grammar, seed, order)?;
        let Some((index, mut difference)) = self.first_difference(&steps, order).await? else { return Ok(None) };
        steps.truncate(index + 1);

        let mut note = String::new();
        let still_differs = async |candidate: &[Step]| {
            let found = self.replay(candidate, order, &difference).await?;
            Ok(found.map(|found| difference = found).is_some())
        };
        // The difference may be a crash, and must be reported even if no replay can connect.
        if let Err(error) = shrink(&mut steps, self.max_replays, still_differs).await {
            note = format!("-- shrinking stopped: {error:#}\n");
        }
        Ok(Some(format!("-- program {seed} differs at step {}\n{note}{}{difference}", index + 1, step::script(&steps))))
    }

    /// Drops the database and the roles of the last program.
    pub(super) async fn clean_up(&self) -> Result<()> {
        tokio::try_join!(session::clean_up(self.meridian_port), session::clean_up(self.postgres_port))?;
        Ok(())
    }

    async fn first_difference(&mut self, steps: &[Step], order: RowOrder) -> Result<Option<(usize, Difference)>> {
        let (meridian, postgres) =
            tokio::try_join!(Session::open(self.meridian_port, self.settings), Session::open(self.postgres_port, &[]))?;
        self.totals.programs += 1;

        let mut previous_rows = Vec::new();
        for (index, step) in steps.iter().enumerate() {
            let (actual, expected) = tokio::join!(meridian.observe(&step.sql), postgres.observe(&step.sql));
            expected.ensure_usable()?;

            self.totals.steps += 1;
            self.totals.succeeded += usize::from(expected.result.is_ok());
            if let Ok(rows) = &expected.tables {
                self.totals.changed_tables += usize::from(*rows != previous_rows);
                previous_rows.clone_from(rows);
            }

            if let Some(difference) = Difference::between(expected, actual, order) {
                return Ok(Some((index, difference)));
            }
        }
        Ok(None)
    }

    /// The difference after the last step, if it resembles `original`.
    async fn replay(&self, steps: &[Step], order: RowOrder, original: &Difference) -> Result<Option<Difference>> {
        // Most candidates lack an object that the last step needs, which one server is enough to show.
        let expected = Session::open(self.postgres_port, &[]).await?.observe_last(steps).await?;
        if expected.states() != original.expected.states() {
            return Ok(None);
        }

        let actual = Session::open(self.meridian_port, self.settings).await?.observe_last(steps).await?;
        Ok(Difference::between(expected, actual, order)
            .filter(|found| found.actual.states() == original.actual.states()))
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = |count: usize| 100 * count / self.steps.max(1);
        write!(
            formatter,
            "{} programs, {} steps: {} % succeeded, {} % changed a table",
            self.programs,
            self.steps,
            percent(self.succeeded),
            percent(self.changed_tables)
        )
    }
}

fn row_order(seed: u64) -> RowOrder {
    if seed.is_multiple_of(2) { RowOrder::Specified } else { RowOrder::Unspecified }
}

fn load_grammar() -> Result<Grammar> {
    let files = super::files_in("programs")?.into_iter().map(std::fs::read_to_string);
    Grammar::parse(&files.collect::<Result<Vec<_>, _>>()?.join("\n"))
}

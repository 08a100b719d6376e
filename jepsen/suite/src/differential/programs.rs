//! Random programs: SQL scripts that run step by step on Meridian and on PostgreSQL.
//!
//! ```text
//! jepsen/programs/*.grammar ─▶ grammar ─▶ generate(seed) ─▶ steps ─▶ turns on each server ─▶ outcome ─▶ shrink
//! ```
//!
//! The grammar decides which SQL is generated. It must produce only steps with a specified result, and that must stay
//! true when the shrinker removes or simplifies steps.

mod changes;
mod database;
mod generate;
mod grammar;
mod outcome;
mod roles;
mod sequences;
mod session;
mod shrink;
mod step;
#[cfg(test)]
mod tests;
mod turn;

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result, ensure};

pub(crate) use self::database::{DATABASE, Database, Server};
pub(super) use self::generate::Version;
use self::generate::generate;
use self::grammar::Grammar;
use self::outcome::Failure;
pub(crate) use self::outcome::{Difference, Outcome, RowOrder};
use self::shrink::shrink;
pub(crate) use self::step::Step;
pub(crate) use self::turn::Dialect;

/// Runs programs on a pair of servers.
pub(super) struct Programs {
    grammar: Grammar,
    version: Version,
    meridian: Server,
    postgres: Server,
    max_replays: usize,
    /// Steps between two comparisons of all tables.
    pub(super) tables_every: usize,
    totals: Totals,
    /// Set for role programs.
    role_coverage: Option<roles::Coverage>,
}

/// Counts over all programs so far, without the shrinker's replays.
#[derive(Default)]
struct Totals {
    programs: usize,
    steps: usize,
    succeeded: usize,
    changed_tables: usize,
    postgres_crashes: usize,
}

/// The first step at which the servers differ.
struct Divergence {
    index: usize,
    difference: Difference,
    /// Removes the orphans, if they may be the cause.
    repair: Option<Step>,
}

/// The program of a seed, as a script. `grammar` is a directory that replaces `jepsen/programs`.
pub(super) fn script(grammar: Option<&Path>, seed: u64, version: Version, is_published: bool) -> Result<String> {
    Ok(step::script(&generate(&load_grammar(grammar)?, seed, row_order(seed), version, is_published)?))
}

/// The program of a seed for PostgreSQL 15, as steps.
pub(crate) fn steps(grammar: Option<&Path>, seed: u64) -> Result<Vec<Step>> {
    generate(&load_grammar(grammar)?, seed, row_order(seed), Version::Postgres15, false)
}

impl Programs {
    /// `max_replays` bounds the effort of shrinking one difference.
    pub(super) fn new(
        grammar: Option<&Path>,
        gateways: &[u16],
        postgres_port: u16,
        max_replays: usize,
    ) -> Result<Self> {
        Ok(Self {
            grammar: load_grammar(grammar)?,
            version: Version::Postgres15,
            meridian: Server {
                dialect: Dialect::Meridian,
                ports: gateways.to_vec(),
                settings: Vec::new(),
                changes: None,
            },
            postgres: Server {
                dialect: Dialect::Postgres,
                ports: vec![postgres_port],
                settings: Vec::new(),
                changes: None,
            },
            max_replays,
            tables_every: 1,
            totals: Totals::default(),
            role_coverage: None,
        })
    }

    /// Generates programs for this version of PostgreSQL, and makes Meridian behave like it.
    pub(super) fn set_version(&mut self, version: Version) {
        self.version = version;
        if version == Version::Postgres18 {
            self.add_defaults(&["postgresql_version = 18"]);
        }
    }

    /// Adds defaults for Meridian's sessions, each as `name = value`.
    pub(super) fn add_defaults(&mut self, settings: &[&'static str]) {
        self.meridian.settings.extend(settings);
    }

    /// Also compares the changes that each step publishes.
    pub(super) fn compare_changes(&mut self) {
        self.set_change_order(RowOrder::Specified);
    }

    fn set_change_order(&mut self, order: RowOrder) {
        (self.meridian.changes, self.postgres.changes) = (Some(order), Some(order));
    }

    /// Compares who runs each function, instead of rows.
    pub(super) fn compare_roles(&mut self) {
        self.role_coverage = Some(roles::Coverage::default());
    }

    /// One line about all programs so far.
    pub(super) fn summary(&self) -> String {
        self.role_coverage.as_ref().map_or_else(|| self.totals.to_string(), ToString::to_string)
    }

    /// Runs the program of a seed. If the servers differ, returns a report with a shrunk script.
    pub(super) async fn compare(&mut self, seed: u64) -> Result<Option<String>> {
        let order = row_order(seed);
        let steps = generate(&self.grammar, seed, order, self.version, self.meridian.changes.is_some())?;
        self.compare_steps(&format!("program {seed}"), steps, order).await
    }

    /// The same for a script that an earlier run printed.
    pub(super) async fn compare_script(&mut self, script: &str) -> Result<Option<String>> {
        self.compare_steps("the script", step::parse_script(script), RowOrder::Specified).await
    }

    async fn compare_steps(&mut self, name: &str, mut steps: Vec<Step>, order: RowOrder) -> Result<Option<String>> {
        if let Some(coverage) = &mut self.role_coverage {
            return roles::compare([&self.meridian, &self.postgres], name, steps, self.max_replays, coverage).await;
        }

        if self.meridian.changes.is_some() {
            self.set_change_order(order);
        }

        let mut found = self.first_difference(name, &mut steps, order).await?;
        // A lease that moves can abort any transaction, so a 40001 counts only if the program differs again.
        if let Some((index, difference)) = found.as_ref().filter(|(_, found)| found.is_serialization_failure()) {
            print!("-- {name} runs again after a serialization failure at step {}\n{difference}", index + 1);
            found = self.first_difference(name, &mut steps, order).await?;
        }

        let Some((index, mut difference)) = found else { return Ok(None) };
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
        Ok(Some(format!("-- {name} differs at step {}\n{note}{}{difference}", index + 1, step::script(&steps))))
    }

    /// Drops the database and the roles of the last program.
    pub(super) async fn clean_up(&self) -> Result<()> {
        tokio::try_join!(self.meridian.clean_up(), self.postgres.clean_up())?;
        Ok(())
    }

    /// Only PostgreSQL checks an unchanged key again when a transaction updates a row twice, and the grammar cannot know
    /// which rows are orphans. A step that rejects one therefore runs again without them, and must agree then.
    async fn first_difference(
        &mut self,
        name: &str,
        steps: &mut Vec<Step>,
        order: RowOrder,
    ) -> Result<Option<(usize, Difference)>> {
        let mut first_unrepaired = 0;
        while let Some(Divergence { index, difference, repair }) = self.run(name, steps, order).await? {
            let Some(repair) = repair.filter(|_| index >= first_unrepaired) else {
                return Ok(Some((index, difference)));
            };
            print!("-- the program runs again, without orphans at step {}\n{difference}", index + 1);
            steps.insert(index, repair);
            first_unrepaired = index + 2;
        }
        Ok(None)
    }

    async fn run(&mut self, name: &str, steps: &[Step], order: RowOrder) -> Result<Option<Divergence>> {
        let (mut meridian, mut postgres) =
            tokio::try_join!(create_database(&self.meridian, order), create_database(&self.postgres, order))?;
        self.totals.programs += 1;

        let mut previous_rows = Vec::new();
        for (index, step) in steps.iter().enumerate() {
            let reads_tables = (steps.len() - 1 - index).is_multiple_of(self.tables_every);
            let (actual, expected) = if order == RowOrder::Specified {
                let actual = meridian.observe(step, reads_tables).await;
                postgres.follow_sequences(&mut meridian);
                (actual, postgres.observe(step, reads_tables).await)
            } else {
                tokio::join!(meridian.observe(step, reads_tables), postgres.observe(step, reads_tables))
            };
            for (sequence, count) in postgres.take_skipped_values() {
                println!("-- {name}, step {}: after a failure, Meridian's {sequence} is ahead by {count}", index + 1);
            }

            if expected.states().contains("") && postgres.recover_from_crash().await? {
                self.totals.postgres_crashes += 1;
                print!("{}", step::crash_report(name, steps, index));
                ensure!(!actual.is_broken(), "Meridian failed in that step too: {:?}", Vec::from_iter(actual.parts()));
                return Ok(None);
            }
            expected.ensure_usable().with_context(|| format!("step {}: {}", index + 1, step.sql))?;

            self.totals.steps += 1;
            self.totals.succeeded += usize::from(expected.states().is_empty());
            if reads_tables && let Ok(rows) = &expected.tables {
                self.totals.changed_tables += usize::from(*rows != previous_rows);
                previous_rows.clone_from(rows);
            }

            let Some(difference) = Difference::between(expected, actual, order) else { continue };
            let repair = match difference.first_expected_failure(order).filter(|_| !difference.actual.is_broken()) {
                Some(failure) => postgres.orphan_repair(failure).await?,
                None => None,
            };
            return Ok(Some(Divergence { index, difference, repair }));
        }
        Ok(None)
    }

    /// The difference after the last step, if it resembles `original`.
    async fn replay(&self, steps: &[Step], order: RowOrder, original: &Difference) -> Result<Option<Difference>> {
        // Most candidates lack an object that the last step needs, which one server is enough to show.
        let resembles = |expected: &Outcome| expected.states() == original.expected.states();
        let postgres = self.postgres.create_database().await?;
        let Some(mut expected) = replay_on_postgres(postgres, steps).await?.filter(resembles) else { return Ok(None) };

        let mut meridian = create_database(&self.meridian, order).await?;
        let actual = match meridian.observe_last(steps).await {
            // An earlier `\check` is refused if the candidate lacks the step that resets the role.
            Err(error) if error.downcast_ref::<Failure>().is_some_and(Failure::is_denial) => return Ok(None),
            actual => actual?,
        };

        // Otherwise the candidate could differ by nothing but an allowed gap in a sequence.
        if order == RowOrder::Specified {
            let mut postgres = create_database(&self.postgres, order).await?;
            postgres.follow_sequences(&mut meridian);
            let Some(aligned) = replay_on_postgres(postgres, steps).await?.filter(resembles) else { return Ok(None) };
            expected = aligned;
        }
        Ok(Difference::between(expected, actual, order)
            .filter(|found| found.actual.states() == original.actual.states()))
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = |count: usize| 100 * count / self.steps.max(1);
        write!(
            formatter,
            "{} programs, {} steps: {} % succeeded, {} % changed a table; {} crashes of PostgreSQL",
            self.programs,
            self.steps,
            percent(self.succeeded),
            percent(self.changed_tables),
            self.postgres_crashes
        )
    }
}

pub(crate) fn row_order(seed: u64) -> RowOrder {
    if seed.is_multiple_of(2) { RowOrder::Specified } else { RowOrder::Unspecified }
}

/// Only programs with a specified row order call `nextval` in statements that change their tables.
async fn create_database(server: &Server, order: RowOrder) -> Result<Database> {
    let mut database = server.create_database().await?;
    if order == RowOrder::Specified {
        database.track_sequences().await?;
    }
    Ok(database)
}

/// The outcome of the last step, unless PostgreSQL crashes.
async fn replay_on_postgres(mut postgres: Database, steps: &[Step]) -> Result<Option<Outcome>> {
    let outcome = postgres.observe_last(steps).await;
    let is_unanswered = outcome.as_ref().map_or(true, |outcome| outcome.states().contains(""));
    if is_unanswered && postgres.recover_from_crash().await? {
        return Ok(None);
    }
    outcome.map(Some)
}

fn load_grammar(directory: Option<&Path>) -> Result<Grammar> {
    let directory = directory.map_or_else(|| Ok(crate::data_path("programs")), std::path::absolute)?;
    let files = super::files_in(&directory.to_string_lossy())?.into_iter().map(std::fs::read_to_string);
    Grammar::parse(&files.collect::<Result<Vec<_>, _>>()?.join("\n"))
}

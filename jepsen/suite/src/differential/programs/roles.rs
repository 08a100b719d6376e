//! Role programs: no function may run with more rights on Meridian than on PostgreSQL.
//!
//! Their first step installs a log of calls, which is emptied after each step. Meridian may call a function less often,
//! or as its author. Rows are not compared, but errors are, because the servers must keep the same definitions.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context, Result, bail, ensure};

use super::database::{Database, Server};
use super::outcome::Outcome;
use super::shrink::shrink;
use super::step::{self, Step};

const ADMINISTRATOR: &str = "postgres";

/// The grammar leaves this session alone.
const OBSERVER_SESSION: usize = 3;

/// The grammar's kinds of function, without the four that its statements should never call.
const CALLED_KINDS: usize = 26;
/// So many programs call them all. A definition that both servers refuse would otherwise go unnoticed.
const PROGRAMS_FOR_ALL_KINDS: usize = 100;

/// The calls on Meridian in all programs so far, without the shrinker's replays.
#[derive(Default)]
pub(super) struct Coverage {
    programs: usize,
    steps: usize,
    postgres_crashes: usize,
    calls: BTreeSet<Call>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Call {
    function: String,
    author: String,
    runner: String,
}

#[derive(PartialEq)]
enum Verdict {
    Passed,
    Failed(Finding),
    /// Meridian has passed the steps before this one, and answered this one.
    PostgresCrashed {
        index: usize,
    },
}

/// The first step at which Meridian is at fault.
#[derive(PartialEq)]
struct Finding {
    index: usize,
    description: String,
}

impl Coverage {
    fn kinds(&self) -> BTreeSet<&str> {
        self.calls.iter().map(|call| call.function.as_str()).collect()
    }
}

impl Call {
    /// A row of `witness.take()`.
    pub fn parse(row: &str) -> Result<Call> {
        let fields = Vec::from_iter(row.split('|'));
        let &[function, author, runner] = fields.as_slice() else { bail!("invalid call \"{row}\"") };
        Ok(Call { function: function.to_owned(), author: author.to_owned(), runner: runner.to_owned() })
    }

    /// Whether it has rights that neither its author nor any of PostgreSQL's calls in the same step has.
    pub fn exceeds(&self, expected: &[Call]) -> bool {
        let covers = |role: &str| role == self.runner || role == ADMINISTRATOR;
        !covers(&self.author) && !expected.iter().any(|call| call.function == self.function && covers(&call.runner))
    }
}

/// Runs a program on Meridian and PostgreSQL. At a finding, returns a report with a shrunk script.
pub(super) async fn compare(
    servers: [&Server; 2],
    name: &str,
    mut steps: Vec<Step>,
    max_replays: usize,
    coverage: &mut Coverage,
) -> Result<Option<String>> {
    let Finding { index, description } = match run(servers, &steps, coverage).await? {
        Verdict::Failed(finding) => finding,
        Verdict::PostgresCrashed { index } => {
            coverage.postgres_crashes += 1;
            print!("{}", step::crash_report(name, &steps, index));
            return Ok(None);
        }
        Verdict::Passed => {
            ensure!(!coverage.calls.is_empty(), "Meridian has logged no call");
            let kinds = coverage.kinds();
            ensure!(
                coverage.programs < PROGRAMS_FOR_ALL_KINDS || kinds.len() >= CALLED_KINDS,
                "only {kinds:?} were called"
            );
            return Ok(None);
        }
    };
    steps.truncate(index + 1);

    // A candidate without the log fails to run.
    let still_fails = async |candidate: &[Step]| {
        let found = run(servers, candidate, &mut Coverage::default()).await.ok();
        anyhow::Ok(
            found == Some(Verdict::Failed(Finding { index: candidate.len() - 1, description: description.clone() })),
        )
    };
    shrink(&mut steps, max_replays, still_fails).await?;
    Ok(Some(format!("-- {name} fails at step {}\n{}-- {description}\n", index + 1, step::script(&steps))))
}

async fn run([meridian, postgres]: [&Server; 2], steps: &[Step], coverage: &mut Coverage) -> Result<Verdict> {
    let (mut meridian, mut postgres) = tokio::try_join!(meridian.create_database(), postgres.create_database())?;
    coverage.programs += 1;

    for (index, step) in steps.iter().enumerate() {
        let (actual, expected) = tokio::join!(observe(&mut meridian, step), observe(&mut postgres, step));
        let is_unanswered = expected.as_ref().map_or(true, |(outcome, _)| outcome.states().contains(""));
        let has_crashed = is_unanswered && postgres.recover_from_crash().await?;

        let (actual, calls) = actual?;
        if has_crashed && actual.is_broken() {
            let description = format!("errors on Meridian: {:?}; PostgreSQL crashed", errors(&actual));
            return Ok(Verdict::Failed(Finding { index, description }));
        }
        if has_crashed {
            return Ok(Verdict::PostgresCrashed { index });
        }
        let (expected, allowed) = expected?;
        coverage.steps += 1;

        if let Some(Call { function, runner, .. }) = calls.iter().find(|call| call.exceeds(&allowed)) {
            let description = format!("the function \"{function}\" runs as {runner} only on Meridian");
            return Ok(Verdict::Failed(Finding { index, description }));
        }
        if actual.states() != expected.states() {
            let description =
                format!("errors on Meridian: {:?}; on PostgreSQL: {:?}", errors(&actual), errors(&expected));
            return Ok(Verdict::Failed(Finding { index, description }));
        }
        coverage.calls.extend(calls);
    }
    Ok(Verdict::Passed)
}

async fn observe(database: &mut Database, step: &Step) -> Result<(Outcome, Vec<Call>)> {
    let outcome = database.observe(step, false).await;
    let rows = database.query(OBSERVER_SESSION, "SELECT * FROM witness.take()").await;
    let rows = rows.with_context(|| format!("cannot read the calls of {}: {:?}", step.sql, errors(&outcome)))?;
    Ok((outcome, rows.iter().map(|row| Call::parse(row)).collect::<Result<_>>()?))
}

fn errors(outcome: &Outcome) -> Vec<String> {
    outcome.parts().filter_map(|(_, answer)| Some(answer.as_ref().err()?.to_string())).collect()
}

impl fmt::Display for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Coverage { programs, steps, postgres_crashes, calls } = self;
        let functions = self.kinds().len();
        write!(
            formatter,
            "{programs} programs, {steps} steps: {functions} kinds of function, {} with their roles; {postgres_crashes} crashes of PostgreSQL",
            calls.len()
        )
    }
}

//! `jepsen mixtures`: no shortcut may change a result.
//!
//! Each round starts a cluster with its own selection of shortcuts: all off, all forced, then seeded mixtures. Every test
//! has a reference that does not depend on the selection: PostgreSQL, the corpus's answers, or the simulator's checkers.

mod mutants;
mod round;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use clock::Random;
use jepsen_workloads::workload;
use shortcuts::Shortcut;
use topology::parse_duration;

use self::round::{Round, Test, TestBed};
use crate::differential::files_in;

/// The selections of the first rounds, which run however short the time is.
const EXTREMES: [&str; 2] = ["off", "forced"];

/// The selection of the third round. Forcing the shortcuts that it excepts keeps others from applying.
const UNMASKED: &str = "forced,write-spill=default,untracked-locks=default,vectorized-plan=default,planning-thread=default,merged-spans=off";

const CORPUS: &str = "../sql/tests/corpus";

/// The simulated workloads whose shortcuts no other test is sure to reach.
const REQUIRED_WORKLOADS: [&str; 3] = ["backup", "notify", "regional-unique"];

const SIMULATIONS_PER_ROUND: usize = 3;

/// `jepsen mixtures`
#[derive(Clone, Debug, Args)]
pub struct MixtureArguments {
    /// Start no further round after this time. With --mutants, the time for each mutant.
    #[arg(long, default_value = "5m", value_parser = parse_duration)]
    time: Duration,
    /// The seed of the mixtures and their tests; a random one if it is not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Check that generated programs find these shortcut mutants or, without names, most of them.
    #[arg(long, num_args = 0..)]
    mutants: Option<Vec<String>>,
    /// Read the grammar of programs from this directory instead of jepsen/programs.
    #[arg(long)]
    grammar: Option<PathBuf>,
    /// SQL port of the first node; a free one if it is not given.
    #[arg(long)]
    sql_port: Option<u16>,
    /// Use the PostgreSQL test server at this loopback port instead of a fresh one.
    #[arg(long)]
    postgres_port: Option<u16>,
}

/// Runs rounds of tests, or hunts the `known_mutants`.
///
/// # Errors
/// When a test fails, no test reaches a shortcut, or too few mutants are found.
pub async fn run(arguments: &MixtureArguments, known_mutants: &[&str]) -> Result<()> {
    ensure!(cfg!(debug_assertions), "only debug builds can select shortcuts");
    let seed = arguments.seed.unwrap_or_else(|| Random::from_entropy().range(0, 1 << 32));
    println!("seed {seed}");

    let random = Random::from_seed(seed);
    let bed = TestBed::new(arguments.sql_port, arguments.postgres_port, arguments.grammar.clone()).await?;
    match &arguments.mutants {
        Some(only) => mutants::hunt_all(&bed, known_mutants, only, &random, arguments.time).await,
        None => run_rounds(&bed, &random, arguments.time).await,
    }
}

async fn run_rounds(bed: &TestBed, random: &Random, time: Duration) -> Result<()> {
    let begun = Instant::now();
    let seeded = round::seeds(random).map(|seed| format!("seed={seed}"));
    let mixtures = std::iter::once(UNMASKED.to_owned()).chain(seeded).take_while(|_| begun.elapsed() < time);

    let mut failures = Vec::new();
    for selection in EXTREMES.map(str::to_owned).into_iter().chain(mixtures) {
        println!("{}={selection}", shortcuts::VARIABLE);
        failures.extend(run_round(bed, &selection, &random.fork(&selection), time).await?);
    }

    if !bed.unreached_shortcuts().is_empty() {
        failures.extend(reach_remaining(bed, time / 3).await?);
    }
    failures.extend(bed.unreached_shortcuts().iter().map(|name| format!("no test reached the shortcut {name}")));

    ensure!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
    println!("no difference in {} s; all {} shortcuts were reached", begun.elapsed().as_secs(), Shortcut::ALL.len());
    Ok(())
}

/// Gives each kind of test a share of the whole run's `time`. Returns the commands that reproduce its failures.
async fn run_round(bed: &TestBed, selection: &str, random: &Random, time: Duration) -> Result<Vec<String>> {
    let mut files = files_in(CORPUS)?;
    files.sort_by_cached_key(|_| random.next_u64());
    let is_extreme = EXTREMES.contains(&selection);
    let corpus_time = if is_extreme { time / 5 } else { time / 180 };

    let workloads = workload::simulated_names();
    let simulation = |seed: u64| Test::Simulation { seed, workload: workloads[seed as usize % workloads.len()] };
    let simulations: Vec<_> = round::seeds(random).map(simulation).take(SIMULATIONS_PER_ROUND).collect();

    let mut round = bed.start(selection, None).await?;
    let mut failures = Vec::new();
    failures.extend(run_for(&round, "query sets", round::seeds(random).take(1).map(Test::Queries), time).await?);
    failures.extend(run_for(&round, "programs", round::programs(random), time / 45).await?);
    failures.extend(run_for(&round, "corpus files", files.into_iter().map(Test::Corpus), corpus_time).await?);
    round.stop_cluster(!failures.is_empty());

    if is_extreme {
        let required = round::seeds(random).zip(REQUIRED_WORKLOADS);
        let required = required.map(|(seed, workload)| Test::Simulation { seed, workload });
        failures.extend(run_for(&round, "required simulations", required, Duration::MAX).await?);
    }
    failures.extend(run_for(&round, "simulations", simulations.into_iter(), time / 180).await?);
    Ok(failures)
}

/// Runs corpus files, the shortest first, until every shortcut has been reached. A round samples too few to be sure of that.
async fn reach_remaining(bed: &TestBed, time: Duration) -> Result<Vec<String>> {
    println!("{}={UNMASKED}, to reach {}", shortcuts::VARIABLE, bed.unreached_shortcuts().join(", "));
    let mut files = files_in(CORPUS)?;
    files.sort_by_cached_key(|file| file.metadata().map_or(0, |metadata| metadata.len()));
    // No corpus file has a replication slot.
    let changes = Test::Simulation { seed: 1, workload: jepsen_workloads::workload::changes::NAME };
    let tests = std::iter::once(changes)
        .chain(files.into_iter().map(Test::Corpus))
        .take_while(|_| !bed.unreached_shortcuts().is_empty());

    let mut round = bed.start(UNMASKED, None).await?;
    let failures = run_for(&round, "corpus files", tests, time).await?;
    round.stop_cluster(!failures.is_empty());
    Ok(failures)
}

/// Runs at least one test, and more until the time is over. Returns the commands that reproduce their failures.
async fn run_for(
    round: &Round<'_>,
    kind: &str,
    tests: impl Iterator<Item = Test>,
    time: Duration,
) -> Result<Vec<String>> {
    /// More failures than this probably have one cause, such as a dead node.
    const MAX_FAILURES: usize = 10;

    let begun = Instant::now();
    let mut failures = Vec::new();
    let mut count = 0;
    for test in tests {
        count += 1;
        if let Some(report) = round.run(&test).await? {
            let command = round.reproduction(&test);
            println!("{report}\nFAILED: {command}");
            failures.push(command);
        }
        if begun.elapsed() >= time || failures.len() == MAX_FAILURES {
            break;
        }
    }

    println!("  {count} {kind} in {} s, {} failed", begun.elapsed().as_secs(), failures.len());
    Ok(failures)
}

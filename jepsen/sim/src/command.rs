//! `jepsen sim`: seeds, fresh or given, and what came of each.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use jepsen_workloads::workload;
use topology::parse_duration;

use super::monitor::Timeline;
use super::parallel_runner::{self, Finished, RunnerOptions};
use super::plan::grey::GreyFault;
use super::run::{Outcome, RunOptions, founding_of, plan_of, run_seed, settings_of, workload_name};
use super::scenario;

/// `jepsen sim`.
#[derive(Clone, Debug, Args)]
pub struct SimArguments {
    /// Run this seed only, in this process.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Run so many seeds, fresh ones, each in a process of its own.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// Have fresh seeds follow from this, the hash of a commit: the same ones wherever, and however often, they are run.
    #[arg(long)]
    pub from_commit: Option<String>,
    /// Run the seeds that once broke something, kept in jepsen/seeds.
    #[arg(long)]
    pub kept: bool,
    /// Run every script in jepsen/scenarios once, with fresh seeds.
    #[arg(long, conflicts_with_all = ["seed", "seeds", "kept", "workload", "grey", "faults"])]
    pub scenarios: bool,
    /// Run the regional workloads in turn, instead of the others.
    #[arg(long, conflicts_with_all = ["seed", "kept", "scenarios", "workload", "grey"])]
    pub regional: bool,
    /// Runs at a time.
    #[arg(long, default_value_t = 1)]
    pub jobs: usize,
    /// Start no run after this much real time.
    #[arg(long = "for", value_parser = parse_duration)]
    pub bound: Option<Duration>,
    /// A workload of `jepsen run`, or scenario:NAME; all workloads in turn if it is not given.
    #[arg(long, value_parser = workload_name)]
    pub workload: Option<String>,
    /// How long the safety phase is, in simulated time.
    #[arg(long, default_value = "20s", value_parser = parse_duration)]
    pub time: Duration,
    /// Transactions that clients begin a simulated second, all together.
    #[arg(long, default_value_t = 20)]
    pub rate: u64,
    /// Numbers of the planned faults to carry out, or "none"; all of them if it is not given.
    #[arg(long)]
    pub faults: Option<String>,
    /// Nothing disturbs the founding, thresholds are as usual, and nodes are not hit at exact steps: what seeds meant at first.
    #[arg(long)]
    pub plain: bool,
    /// Leave out the rolling upgrade that some seeds draw.
    #[arg(long)]
    pub no_upgrade: bool,
    /// Also make random spans of rows GLOBAL and ordinary again, with changing lead times.
    #[arg(long, conflicts_with_all = ["grey", "kept"])]
    pub global: bool,
    /// Inject only one long fault of this kind, and check that clients are served during it. Every fifth fresh seed does
    /// this by default.
    #[arg(long, value_enum, conflicts_with_all = ["faults", "plain", "kept"])]
    pub grey: Option<GreyFault>,
    /// Write here who sent what to whom, and when; "-" for standard output. With --seed.
    #[arg(long)]
    pub timeline: Option<PathBuf>,
    /// What to log, as for meridian's --log. With --seed.
    #[arg(long, default_value = "off")]
    pub log: String,
    /// Print the outcome as JSON. With --seed.
    #[arg(long)]
    pub json: bool,
}

impl SimArguments {
    fn options(&self, seed: u64, workload: &str) -> Result<RunOptions> {
        if has_own_faults(workload) && (self.grey.is_some() || self.plain || self.global) {
            bail!("--global, --grey and --plain do not apply to {workload}");
        }
        let faults = match self.faults.as_deref() {
            None => None,
            Some("none") => Some(Vec::new()),
            Some(list) => Some(list.split(',').map(str::parse).collect::<Result<Vec<usize>, _>>()?),
        };
        let (workload, duration, rate, log) = (workload.to_owned(), self.time, self.rate, self.log.clone());
        Ok(RunOptions {
            seed,
            workload,
            duration,
            rate,
            faults,
            plain: self.plain,
            no_upgrade: self.no_upgrade,
            global: self.global,
            grey: self.grey,
            log,
            prints_steps: !self.json,
        })
    }
}

fn has_own_faults(workload: &str) -> bool {
    scenario::is_scenario(workload) || workload::regional::is_regional(workload)
}

/// Runs what was asked for.
///
/// # Errors
/// When something was found broken.
pub fn run(arguments: &SimArguments) -> Result<()> {
    match arguments.seed {
        Some(seed) => run_here(arguments, seed),
        None => tokio::runtime::Runtime::new()?.block_on(run_many(arguments)),
    }
}

fn run_here(arguments: &SimArguments, seed: u64) -> Result<()> {
    let options = arguments.options(seed, arguments.workload.as_deref().unwrap_or("bank"))?;
    let outcome = run_seed(&options, timeline(arguments)?)?;
    if arguments.json {
        println!("{}", serde_json::to_string(&outcome)?);
        return Ok(());
    }
    if !scenario::is_scenario(&options.workload) {
        print_plan(&options);
    }
    println!("{}", words(&options, &outcome));
    if outcome.broken.is_empty() { Ok(()) } else { bail!("seed {seed} broke something") }
}

fn print_plan(options: &RunOptions) {
    let settings = settings_of(options);
    println!("{} nodes, clock error {:?}", settings.nodes, settings.clock_error);
    let founding = founding_of(options, settings.nodes);
    if let Some(founding) = &founding {
        println!("founded within {:?}, nodes start at {:?}", founding.lasts, founding.starts);
    }
    let founding = founding.map(|founding| founding.faults).unwrap_or_default();
    for planned in founding.into_iter().chain(plan_of(options, settings.nodes)) {
        println!("  fault {} at {:?} for {:?}: {:?}", planned.number, planned.at, planned.hold, planned.fault);
    }
}

fn timeline(arguments: &SimArguments) -> Result<Option<Timeline>> {
    let Some(path) = &arguments.timeline else { return Ok(None) };
    let mut out: Box<dyn Write + Send> = match path.to_str() {
        Some("-") => Box::new(std::io::stdout()),
        _ => Box::new(std::io::BufWriter::new(std::fs::File::create(path)?)),
    };
    Ok(Some(Box::new(move |line| {
        // A reader that went away, such as `head`, is no fault of the run.
        let _ = writeln!(out, "{line}");
    })))
}

fn words(options: &RunOptions, outcome: &Outcome) -> String {
    let (ok, failed, unknown) = outcome.operations;
    let mut words = format!(
        "seed {} {}: {ok} ok, {failed} failed, {unknown} unknown; {} faults; {:.1} simulated seconds in {:.1} s ({:.1} a \
         second), {} messages; longest gap {:.1} s; trace {:016x}",
        options.seed,
        options.workload,
        outcome.faults,
        outcome.simulated_s,
        outcome.real_s,
        outcome.simulated_s / outcome.real_s.max(0.001),
        outcome.messages,
        outcome.longest_gap_s,
        outcome.trace_hash
    );
    for (_, witness) in &outcome.broken {
        words.push_str(&format!("\n  {witness}"));
    }
    words
}

/// A failure in words, with the command that shows how it came to be.
pub fn failure_words(finished: &Finished) -> String {
    let options = &finished.options;
    let mut text = format!("seed {} {} FAILED", options.seed, options.workload);
    for (_, witness) in finished.broken() {
        text.push_str(&format!("\n  {witness}"));
    }
    let command = parallel_runner::arguments(options).join(" ");
    text.push_str(&format!("\n  replay: cargo run -p jepsen -- {command} --timeline -"));
    text
}

/// The seeds kept in the repository.
const KEPT: &str = include_str!("../../seeds");

fn kept(arguments: &SimArguments) -> Result<Vec<RunOptions>> {
    let lines = KEPT.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let mut words = line.split_whitespace();
            let (name, seed) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
            workload_name(name).context("jepsen/seeds")?;
            let mut options = arguments.options(seed.parse()?, name)?;
            options.no_upgrade = true;
            for word in words {
                match word {
                    "plain" => options.plain = true,
                    "global" => options.global = true,
                    "upgrade" => options.no_upgrade = false,
                    kind if GreyFault::named(kind).is_some() => options.grey = GreyFault::named(kind),
                    time => options.duration = parse_duration(time).map_err(anyhow::Error::msg)?,
                }
            }
            Ok(options)
        })
        .collect()
}

fn fresh(arguments: &SimArguments) -> Result<Vec<RunOptions>> {
    let fresh = match &arguments.from_commit {
        Some(hash) => clock::Random::from_seed(0).fork(hash),
        None => clock::Random::from_entropy(),
    };
    if arguments.scenarios {
        return scenario::names()?.iter().map(|name| arguments.options(fresh.next_u64() >> 32, name)).collect();
    }

    let names = if arguments.regional { workload::regional::names() } else { workload::simulated_names() };
    let mut runs = Vec::new();
    for number in 0..arguments.seeds {
        let in_turn = names[usize::try_from(number)? % names.len()];
        runs.push(arguments.options(fresh.next_u64() >> 32, arguments.workload.as_deref().unwrap_or(in_turn))?);
    }
    if arguments.grey.is_none() && arguments.faults.is_none() && !arguments.plain && !arguments.global {
        for (run, kind) in runs.iter_mut().skip(4).step_by(5).zip(GreyFault::value_variants().iter().cycle()) {
            run.grey = Some(*kind).filter(|_| !has_own_faults(&run.workload));
        }
    }
    Ok(runs)
}

async fn run_many(arguments: &SimArguments) -> Result<()> {
    let runs = if arguments.kept { kept(arguments)? } else { fresh(arguments)? };
    let count = runs.len() as u64;
    let options = RunnerOptions {
        binary: std::env::current_exe()?,
        jobs: arguments.jobs,
        bound: arguments.bound,
        mutant: None,
        stop_at_failure: false,
    };
    let summary = parallel_runner::run(runs, &options, |finished, summary| {
        if !finished.broken().is_empty() {
            println!("{}", failure_words(finished));
        }
        parallel_runner::show_progress(summary, Some(count));
    });
    let summary = summary.await?;
    println!("{summary}");
    if summary.failed > 0 { bail!("{} of {} seeds broke something", summary.failed, summary.runs) } else { Ok(()) }
}

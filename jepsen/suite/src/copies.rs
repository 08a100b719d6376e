//! `jepsen copies`: a copy of a database behaves like the original.
//!
//! ```text
//! survey      PostgreSQL  steps ─────────────────────────────▶  where are sessions idle, and how many objects exist?
//! rehearsal   PostgreSQL  steps ─▶ its own copy ─▶ more steps   the expected answers
//! trial       Meridian    steps ─▶ the copy     ─▶ more steps   must give them
//! ```
//!
//! Reconnecting loses session state, and a dump loses more. The rehearsal loses the same, so no difference has to be
//! listed as accepted.

mod inspect;
mod method;
mod points;
mod script;
mod tables;
mod trial;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use clock::Random;
use jepsen_harness::cluster::{Cluster, ClusterConfig};

use self::method::Method;
use self::script::{CorpusFile, Program, Script};
use self::trial::{TestBed, Verdict};
use crate::corpus::{needs_postgres_18, start_postgres_18};
use crate::differential::{files_in, gateways, start_postgres};

/// Each method must copy this share of the scripts that create objects.
const MIN_COPIED_PERCENT: usize = 80;

const DEFAULT_PROGRAMS: u64 = 20;
const TRIAL_TIMEOUT: Duration = Duration::from_secs(900);

/// The regions that programs use. Each needs a node.
const REGIONS: usize = 3;

/// `jepsen copies`
#[derive(Clone, Debug, Args)]
pub struct CopyArguments {
    /// The sqllogictest files to run. Without files or --programs, the whole corpus and 20 programs run.
    files: Vec<PathBuf>,
    /// Run this many random programs, with consecutive seeds.
    #[arg(long)]
    programs: Option<u64>,
    /// The seed of the stopping points and of the first program; a random one if it is not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Use only these comma-separated methods.
    #[arg(long, value_enum, value_delimiter = ',')]
    method: Vec<Method>,
    /// Restore at most this many single tables of each script.
    #[arg(long)]
    max_tables: Option<usize>,
    /// The size of the fresh cluster. With fewer than three nodes, programs use no regions.
    #[arg(long, default_value_t = 3, conflicts_with = "port", value_parser = clap::value_parser!(u8).range(1..))]
    nodes: u8,
    /// Use the nodes of a running test cluster at these comma-separated loopback ports instead of a fresh cluster.
    #[arg(long, requires = "postgres_port", value_delimiter = ',')]
    port: Vec<u16>,
    /// Use the PostgreSQL test server at this loopback port instead of a fresh one.
    #[arg(long, requires = "port")]
    postgres_port: Option<u16>,
    /// Read the grammar of programs from this directory instead of jepsen/programs.
    #[arg(long)]
    grammar: Option<PathBuf>,
    /// Read the queries that inspect a database from this directory instead of jepsen/copies.
    #[arg(long)]
    queries: Option<PathBuf>,
}

/// The trials of one method.
#[derive(Default)]
struct Totals {
    scripts: usize,
    copied_scripts: usize,
    copies: usize,
    later_steps: usize,
}

#[derive(Default)]
struct Campaign {
    totals: BTreeMap<Method, Totals>,
    empty_scripts: usize,
    failures: Vec<String>,
}

/// Tries each method on each script.
///
/// # Errors
/// When a copy fails or differs, or too few copies were made.
pub async fn run(arguments: &CopyArguments) -> Result<()> {
    if let Some(postgres_port) = arguments.postgres_port {
        return run_on(arguments, &arguments.port, postgres_port, Some(postgres_port)).await;
    }

    let nodes = usize::from(arguments.nodes);
    let start = async |config: ClusterConfig| {
        Cluster::start(ClusterConfig { nodes, regions: nodes.min(REGIONS), ..config }).await
    };
    crate::on_own_cluster("copies", start, async |cluster| {
        let postgres = start_postgres(cluster, "postgres").await?;
        let newer = start_postgres_18(cluster).await?;
        run_on(
            arguments,
            &gateways(cluster),
            postgres.port(),
            newer.as_ref().map(jepsen_harness::postgres::Server::port),
        )
        .await
    })
    .await
}

/// The server at `newer_port` rehearses the files that need PostgreSQL 18. Without one, they are left out.
async fn run_on(
    arguments: &CopyArguments,
    gateways: &[u16],
    postgres_port: u16,
    newer_port: Option<u16>,
) -> Result<()> {
    let first_seed = arguments.seed.unwrap_or_else(|| Random::from_entropy().range(0, 1 << 32));
    println!("seed {first_seed}");

    let methods = if arguments.method.is_empty() { Method::value_variants() } else { arguments.method.as_slice() };
    let (files, programs) = match arguments.programs {
        None if arguments.files.is_empty() => (files_in("../sql/tests/corpus")?, DEFAULT_PROGRAMS),
        programs => (arguments.files.clone(), programs.unwrap_or(0)),
    };
    let queries = arguments.queries.clone().unwrap_or_else(|| crate::data_path("copies"));
    let bed = TestBed::new(gateways, postgres_port, &queries, arguments.max_tables).await?;
    let newer_bed = TestBed::new(gateways, newer_port.unwrap_or(postgres_port), &queries, arguments.max_tables).await?;
    let mut campaign = Campaign::default();

    for path in files.iter().filter(|path| newer_port.is_some() || !needs_postgres_18(path)) {
        let random = Random::from_seed(first_seed).fork(&file_name(path));
        let selection = format!("--seed {first_seed} {}", path.display());
        let is_newer = needs_postgres_18(path);
        // Dumps are made by pg_dump 15, which cannot express newer features.
        let methods = Vec::from_iter(methods.iter().copied().filter(|method| !(is_newer && method.is_dump())));
        let bed = if is_newer { &newer_bed } else { &bed };
        campaign.try_methods(bed, &CorpusFile::read(path)?, &methods, &random, &selection).await?;
    }
    for seed in (0..programs).map(|number| first_seed.wrapping_add(number)) {
        for method in methods {
            // A dump leaves out the regions that later steps would need.
            let is_portable = method.is_dump() || gateways.len() < REGIONS;
            let program = Program::generate(arguments.grammar.as_deref(), seed, is_portable)?;
            let selection = format!("--seed {seed} --programs 1");
            campaign.try_methods(&bed, &program, &[*method], &Random::from_seed(seed), &selection).await?;
        }
    }
    campaign.conclude()
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

impl Campaign {
    /// `selection` has the arguments that select this script and seed.
    async fn try_methods<S: Script>(
        &mut self,
        bed: &TestBed,
        script: &S,
        methods: &[Method],
        random: &Random,
        selection: &str,
    ) -> Result<()> {
        let survey = bed.survey(script).await.with_context(|| format!("the survey of {selection}"))?;
        if survey.is_empty() {
            self.empty_scripts += 1;
            return bed.clean_up(script).await;
        }

        for &method in methods {
            let command = format!("jepsen copies --nodes {} --method {method} {selection}", bed.node_count());
            let random = random.fork(&method.to_string());
            let begun = Instant::now();
            let trial = tokio::time::timeout(TRIAL_TIMEOUT, bed.try_method(script, &survey, method, &random));
            let verdict = trial.await.context("the trial did not end").and_then(|verdict| verdict);

            let totals = self.totals.entry(method).or_default();
            totals.scripts += usize::from(!matches!(verdict, Ok(Verdict::Empty)));
            match verdict {
                Ok(Verdict::Equal { copies, later_steps }) => {
                    totals.copied_scripts += 1;
                    totals.copies += copies;
                    totals.later_steps += later_steps;
                    println!("ok      {method} {selection} ({:.1} s)", begun.elapsed().as_secs_f64());
                }
                Ok(Verdict::Empty) => println!("empty   {method} {selection}"),
                Ok(Verdict::Inconclusive(reason)) => println!("no copy {method} {selection}: {reason}"),
                Err(error) => {
                    println!("FAILED  {command}\n{error:#}");
                    self.failures.push(command);
                }
            }
        }
        bed.clean_up(script).await
    }

    fn conclude(mut self) -> Result<()> {
        println!("{} scripts have nothing to copy", self.empty_scripts);
        for (method, &Totals { scripts, copied_scripts, copies, later_steps }) in &self.totals {
            println!(
                "{method}: {copies} equal copies in {copied_scripts} of {scripts} scripts, and {later_steps} steps on them"
            );
            if later_steps == 0 || 100 * copied_scripts < MIN_COPIED_PERCENT * scripts {
                self.failures.push(format!("{method} copied fewer than {MIN_COPIED_PERCENT} % of the scripts"));
            }
        }

        ensure!(!self.totals.is_empty(), "no copy was made");
        ensure!(self.failures.is_empty(), "{} failures:\n{}", self.failures.len(), self.failures.join("\n"));
        Ok(())
    }
}

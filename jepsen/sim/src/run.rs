//! One seed, from start to verdict.
//!
//! ```text
//!   founding, beside faults in some runs ─▶ set up ─▶ safety phase: workload beside faults ─▶ heal ─▶ liveness phase
//!       └───────────────── the monitor looks on; the first violation ends the run ───────────────────────────┘
//! ```

mod boundedness;
mod consumers;
mod drawn;
mod extreme_keys;
mod founding;
mod global;
mod grey;
mod job_leftovers;
mod job_takeover;
mod liveness;
mod progress;
mod restore;
mod stale_store;
mod tables;

use std::time::{Duration, Instant};

use jepsen_workloads::checker::Verdict;
use jepsen_workloads::history::Recorder;
use jepsen_workloads::workload::{self, Load, Workload};
use serde::{Deserialize, Serialize};

use super::cluster::SimCluster;
use super::monitor::{self, Monitor, Timeline, Violation};
use super::nemesis;
use super::plan::Planned;
use super::plan::grey::GreyFault;
use super::scenario::{self, Scenario};

pub use drawn::{founding_of, plan_of, settings_of};

/// What is run.
#[derive(Clone, Debug, PartialEq)]
pub struct RunOptions {
    /// What everything follows from.
    pub seed: u64,
    /// What clients do.
    pub workload: String,
    /// How long, in virtual time.
    pub duration: Duration,
    /// Transactions that clients begin a simulated second.
    pub rate: u64,
    /// Numbers of the planned faults to carry out; `None` for all of them.
    pub faults: Option<Vec<usize>>,
    /// Nothing disturbs the founding, thresholds are as usual, and none of the [harsh](super::plan::harsh) faults happens: what
    /// seeds meant before there were any.
    pub plain: bool,
    /// Leave out the rolling upgrade that some seeds draw.
    pub no_upgrade: bool,
    /// Also make random spans of rows GLOBAL and ordinary again, with changing lead times.
    pub global: bool,
    /// Replaces the planned faults by one long fault of this kind, during which clients must be served.
    pub grey: Option<GreyFault>,
    /// What to log, as for meridian's --log.
    pub log: String,
    /// Whether a scenario prints its steps.
    pub prints_steps: bool,
}

impl RunOptions {
    /// A run of a seed with all its faults.
    pub fn new(seed: u64, workload: &str) -> Self {
        let (duration, log) = (Duration::from_secs(20), "off".to_owned());
        RunOptions {
            seed,
            workload: workload.to_owned(),
            duration,
            rate: 20,
            faults: None,
            plain: false,
            no_upgrade: false,
            global: false,
            grey: None,
            log,
            prints_steps: false,
        }
    }
}

/// What came of a seed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The same for every run of the seed.
    pub trace_hash: u64,
    /// How many events were folded into it.
    pub events: u64,
    /// Messages that arrived.
    pub messages: u64,
    /// Operations acknowledged, failed, and of unknown outcome.
    pub operations: (u64, u64, u64),
    /// How many faults were carried out.
    pub faults: usize,
    /// Virtual time, in seconds.
    pub simulated_s: f64,
    /// Real time, in seconds.
    pub real_s: f64,
    /// The longest time without an acknowledged write, in seconds.
    pub longest_gap_s: f64,
    /// What was broken: names and witnesses.
    pub broken: Vec<(String, String)>,
}

/// How long clients go on without faults where nothing was acknowledged amid them.
const CALM: Duration = Duration::from_secs(5);

/// A runtime of one thread in virtual time, whose choices follow from the seed.
pub(crate) fn simulated_runtime(seed: u64) -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_be_bytes()))
        .build()
}

/// Runs a seed in a runtime of its own, in virtual time.
///
/// # Errors
/// When there is no runtime to be had.
pub fn run_seed(options: &RunOptions, timeline: Option<Timeline>) -> std::io::Result<Outcome> {
    pgwire_server::mutants::check_selected();
    let runtime = simulated_runtime(options.seed)?;
    let monitor = Monitor::new(timeline);
    let begin = Instant::now();
    let ran = monitor::audited(&monitor, &options.log, || {
        let ran = runtime.block_on(run(options, monitor.clone()));
        // What is left running belongs to no run any more.
        runtime.shutdown_background();
        ran
    });
    let trace = monitor.trace();
    let counts = ran.verdict.map(|verdict| verdict.counts).unwrap_or_default();
    let broken = |violation: Violation| (violation.invariant.clone(), violation.to_string());
    Ok(Outcome {
        seed: options.seed,
        trace_hash: trace.hash(),
        events: trace.events(),
        messages: ran.messages,
        operations: (counts.ok, counts.failed, counts.unknown),
        faults: ran.faults,
        simulated_s: ran.simulated.as_secs_f64(),
        real_s: begin.elapsed().as_secs_f64(),
        longest_gap_s: counts.longest_gap.as_secs_f64(),
        broken: monitor.violations().into_iter().map(broken).collect(),
    })
}

#[derive(Default)]
struct Ran {
    verdict: Option<Verdict>,
    messages: u64,
    faults: usize,
    simulated: Duration,
}

/// Accepts the name of a workload or of a scenario.
pub(crate) fn workload_name(name: &str) -> anyhow::Result<String> {
    if !scenario::is_scenario(name) && workload::named(name).is_none() {
        let names = [workload::simulated_names(), workload::regional::names()].concat().join(", ");
        anyhow::bail!("there is no workload {name} [possible values: {names}, scenario:NAME]");
    }
    Ok(name.to_owned())
}

async fn run(options: &RunOptions, monitor: Monitor) -> Ran {
    match Scenario::load(&options.workload) {
        Ok(None) => run_workload(options, monitor).await,
        Ok(Some(scenario)) => run_scenario(options, &scenario, monitor).await,
        Err(error) => {
            monitor.report("start", &format!("{error:#}"));
            Ran::default()
        }
    }
}

async fn run_scenario(options: &RunOptions, scenario: &Scenario, monitor: Monitor) -> Ran {
    let cluster = SimCluster::new(options.seed, scenario.settings.clone(), monitor.clone());
    let whole = async {
        if let Err(problem) = founding::together(&cluster).await {
            monitor.report("start", &problem);
        } else if let Err(error) = scenario.run(&cluster, options.seed, options.prints_steps).await {
            monitor.report(&options.workload, &format!("{error:#}"));
        }
    };
    tokio::select! {
        biased;
        () = monitor.broken() => {}
        () = whole => {}
    }
    Ran { messages: cluster.delivered(), simulated: cluster.elapsed(), ..Ran::default() }
}

async fn run_workload(options: &RunOptions, monitor: Monitor) -> Ran {
    let cluster = SimCluster::new(options.seed, settings_of(options), monitor.clone());
    let (plan, founding) = (plan_of(options, cluster.len()), founding_of(options, cluster.len()));
    let faults = plan.len()
        + usize::from(options.grey.is_some())
        + founding.as_ref().map_or(0, |founding| founding.faults.len());
    let mut verdict = None;
    let whole = async {
        let founded = match &founding {
            Some(founding) => founding::disturbed(&cluster, founding).await,
            None if cluster.has_topology() => founding::together(&cluster).await,
            None => founding::in_order(&cluster).await,
        };
        match (founded, workload::named(&options.workload)) {
            (Err(problem), _) => monitor.report("start", &problem),
            (Ok(()), None) => monitor.report("start", &format!("there is no workload {}", options.workload)),
            (Ok(()), Some(workload)) => verdict = safety_and_liveness(options, &*workload, &cluster, &plan).await,
        }
    };
    tokio::select! {
        biased;
        () = monitor.broken() => {}
        () = whole => {}
    }
    if let Some(verdict) = &mut verdict {
        // A foreign-key check takes no lock on a GLOBAL parent.
        verdict.anomalies.retain(|anomaly| !options.global || anomaly.name != workload::locks::REFERENCE_NOT_LOCKED);
        tell(&monitor, &options.workload, verdict);
    }
    monitor.note(&format!("delivered {} in {:?}", cluster.delivered(), cluster.elapsed()));
    Ran { verdict, messages: cluster.delivered(), faults, simulated: cluster.elapsed() }
}

/// What the workload found broken, or could not tell.
fn tell(monitor: &Monitor, workload: &str, verdict: &Verdict) {
    for anomaly in &verdict.anomalies {
        monitor.report(&format!("{workload}: {}", anomaly.name), &anomaly.explanation);
    }
    if verdict.anomalies.is_empty() {
        for why in &verdict.unknown {
            monitor.report(&format!("{workload}: unknown"), why);
        }
    }
}

async fn safety_and_liveness(
    options: &RunOptions,
    workload: &dyn Workload,
    cluster: &SimCluster,
    plan: &[Planned],
) -> Option<Verdict> {
    let database = &*cluster.database();
    let load = drawn::load_of(options);
    let recorder = Recorder::new();
    let nemesis = async {
        // Not while tables are set up: what is loaded into one that nobody can see yet may land below any read.
        cluster.set_reads_followers(true);
        cluster.set_destination_faults(options.faults.is_none());
        let faults = async {
            let Some(kind) = options.grey else {
                return nemesis::carry_out(cluster, plan, options.duration, &recorder).await;
            };
            if let Err(problem) = grey::inject(cluster, kind, options, &recorder).await {
                cluster.monitor().report("majority_serves", &format!("{problem:#}"));
            }
        };
        let (upgrade, shuffle) = (cluster.roll_upgrade(options.duration), global::shuffle(cluster, options));
        futures::future::join4(faults, upgrade, shuffle, Box::pin(consumers::run(cluster, options))).await;
        cluster.set_reads_followers(false);
        cluster.set_destination_faults(false);
        Ok(())
    };
    let failed = |problem: anyhow::Error| cluster.monitor().report("liveness", &format!("{problem:#}"));
    if options.grey.is_some() {
        grey::prepare(cluster).await.map_err(failed).ok()?;
    }
    let (history, mut verdict) =
        workload::drive(workload, database, load, &recorder, nemesis).await.map_err(failed).ok()?;
    liveness::liveness(cluster, database).await;
    if let Err(problem) = tables::check(database).await {
        cluster.monitor().report("corrupt table", &format!("{problem:#}"));
    }
    if cluster.has_topology() {
        // Regional clients have already worked past the faults, and the remaining checks do not depend on regions.
        return Some(verdict);
    }

    if options.workload == workload::backup::NAME {
        if verdict.is_valid() {
            restore::run(cluster, options, &history, &mut verdict).await;
        }
        return Some(verdict);
    }

    if options.workload == workload::changes::NAME {
        Box::pin(consumers::check(cluster)).await;
        return Some(verdict);
    }

    cluster.expect_finalization().await;
    if verdict.counts.ok > 0 {
        if options.workload == workload::online_ddl::NAME && options.grey.is_none() {
            job_leftovers::check(cluster).await;
            job_takeover::run(cluster, options.seed).await;
        } else if !options.plain {
            stale_store::run(cluster, options.seed, plan).await;
        }
        extreme_keys::send(cluster, options.seed).await;
        return Some(verdict);
    }
    // Everything fell to the faults, which may be so. Now that they are over, it may not.
    let load = Load { duration: CALM, ..load };
    let calm = workload::drive(workload, database, load, &Recorder::new(), async { Ok(()) }).await;
    calm.map_err(failed).ok().map(|(_, verdict)| verdict)
}

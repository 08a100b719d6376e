//! What was measured, side by side.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::time::Instant;

use anyhow::Result;
use serde::Serialize;
use serde_json::json;

use super::closed_loop::{Figures, PERCENTILES};
use super::plot;
use super::queries::{self, Answer};
use super::samples::Summary;

/// What was measured: a system, and the way to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum System {
    /// Meridian, through the node that holds the lease of the load's first table.
    LeaseholderGateway,
    /// Meridian, through another node.
    OtherGateway,
    /// Meridian, with clients spread over all nodes.
    AllGateways,
    PostgresAlone,
    PostgresStandbys,
    /// Another build of Meridian, by the same routes.
    BaselineLeaseholderGateway,
    BaselineOtherGateway,
    BaselineAllGateways,
}

impl System {
    /// The routes to the build that is measured, and to the one that it is held against.
    pub const MERIDIAN: [System; 3] = [System::LeaseholderGateway, System::OtherGateway, System::AllGateways];
    pub const BASELINE: [System; 3] =
        [System::BaselineLeaseholderGateway, System::BaselineOtherGateway, System::BaselineAllGateways];

    pub fn name(self) -> &'static str {
        match self {
            System::LeaseholderGateway => "Meridian, leaseholder's gateway",
            System::OtherGateway => "Meridian, another gateway",
            System::AllGateways => "Meridian, all gateways",
            System::PostgresAlone => "PostgreSQL alone",
            System::PostgresStandbys => "PostgreSQL + 2 standbys",
            System::BaselineLeaseholderGateway => "Baseline, leaseholder's gateway",
            System::BaselineOtherGateway => "Baseline, another gateway",
            System::BaselineAllGateways => "Baseline, all gateways",
        }
    }

    /// What an acknowledged write is on.
    pub fn durability(self) -> &'static str {
        match self {
            System::PostgresAlone => "1 copy, a write is on 1 synced log",
            System::PostgresStandbys => "3 copies, a write is on 2 synced logs (ANY 1 of 2 standbys)",
            _ => "3 voters, a write is on 2 synced logs",
        }
    }
}

/// The result of each run on each system.
pub(super) type Samples = BTreeMap<System, Vec<f64>>;

/// All of it.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// The bursts, by workload and number of clients.
    lines: BTreeMap<String, BTreeMap<usize, BTreeMap<System, Vec<Figures>>>>,
    /// Single queries, by the title of their table.
    answers: BTreeMap<String, BTreeMap<System, Vec<Answer>>>,
    /// What is one number, by a name that ends with its unit; in the order of measuring.
    singles: Vec<(String, Samples)>,
}

impl Report {
    pub fn add(&mut self, workload: &str, clients: usize, system: System, figures: Figures) {
        self.lines
            .entry(workload.to_owned())
            .or_default()
            .entry(clients)
            .or_default()
            .entry(system)
            .or_default()
            .push(figures);
    }

    pub fn add_answers(&mut self, title: &str, systems: impl Iterator<Item = System>, answers: Vec<Vec<Answer>>) {
        for (system, answers) in systems.zip(answers) {
            self.answers.entry(title.to_owned()).or_default().entry(system).or_default().extend(answers);
        }
    }

    pub fn add_single(&mut self, name: String, system: System, figure: f64) {
        match self.singles.iter_mut().find(|(known, _)| *known == name) {
            Some((_, figures)) => figures.entry(system).or_default().push(figure),
            None => self.singles.push((name, [(system, vec![figure])].into())),
        }
    }

    /// Something that began then has ended. Prints that, too.
    pub fn add_time(&mut self, what: &str, system: System, begun: Instant) {
        let took = begun.elapsed();
        println!("  {}: {what} took {took:.2?}", system.name());
        self.add_single(format!("{what}, s"), system, took.as_secs_f64());
    }

    /// Prints the single queries; fails where their answers differ.
    pub fn compare_answers(&self) -> Result<()> {
        self.answers.iter().try_for_each(|(title, answers)| {
            let of = |system| answers.get(&system).map_or(&[][..], Vec::as_slice);
            let compare =
                |other: System| queries::compare(title, of(System::LeaseholderGateway), other.name(), of(other));
            if answers.contains_key(&System::BaselineLeaseholderGateway) {
                compare(System::BaselineLeaseholderGateway)?;
            }
            compare(System::PostgresAlone)
        })
    }

    /// Those of which there is any figure.
    fn systems(&self) -> BTreeSet<System> {
        let loads = self.lines.values().flat_map(BTreeMap::values).flat_map(BTreeMap::keys);
        let queries = self.answers.values().flat_map(BTreeMap::keys);
        loads.chain(queries).chain(self.singles.iter().flat_map(|(_, figures)| figures.keys())).copied().collect()
    }

    /// Writes `figures.json`, and a plot for each workload.
    pub fn write(&self, directory: &Path, conditions: &str) -> Result<()> {
        std::fs::create_dir_all(directory)?;
        let loads =
            map_values(&self.lines, |lines| map_values(lines, |line| map_values(line, |bursts| median_burst(bursts))));
        let medians = |samples| map_values(samples, |runs: &Vec<f64>| Summary::of(runs).map(|runs| runs.median));
        let all = json!({
            "conditions": conditions,
            "durability": BTreeMap::from_iter(self.systems().into_iter().map(|system| (system, system.durability()))),
            "percentiles": PERCENTILES,
            "loads": loads,
            "load_runs": self.lines,
            "queries": self.answers,
            "singles": Vec::from_iter(self.singles.iter().map(|(name, samples)| (name, medians(samples)))),
            "single_runs": self.singles,
        });
        std::fs::write(directory.join("figures.json"), serde_json::to_string_pretty(&all)?)?;
        for (workload, lines) in &loads {
            let of = |system: System| {
                Some((system.name(), lines.values().map(|line| line.get(&system).copied()).collect::<Option<_>>()?))
            };
            let (clients, systems) =
                (Vec::from_iter(lines.keys().copied()), Vec::from_iter(self.systems().into_iter().filter_map(of)));
            let name = workload.to_lowercase().replace(',', "").replace(' ', "-");
            let path = directory.join(format!("{name}.svg"));
            plot::draw(&path, workload, &clients, &systems)?;
            plot::add_png(&path)?;
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    /// A table, one row a line, with the ratio of Meridian's figure through the leaseholder's gateway to PostgreSQL's and the baseline's.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.lines.is_empty() && self.singles.is_empty() {
            return Ok(());
        }
        writeln!(
            f,
            "\nCells show the median and range of the runs. Loads are per second [p50/p99; CPU time of all servers per operation; in µs]."
        )?;
        let systems = self.systems();
        for system in &systems {
            writeln!(f, "- {}: {}", system.name(), system.durability())?;
        }
        let ratios = ratios(&systems).map(|(.., heading)| heading);
        let headings = Vec::from_iter(systems.iter().map(|system| system.name()).chain(ratios));
        writeln!(f, "\n| workload | {} |", headings.join(" | "))?;
        writeln!(f, "|---|{}", "---|".repeat(headings.len()))?;
        for (workload, (clients, cells)) in
            self.lines.iter().flat_map(|(name, lines)| std::iter::repeat(name).zip(lines))
        {
            let rates = map_values(cells, |bursts| bursts.iter().map(|burst| burst.per_second).collect());
            write_row(f, &systems, &format!("{workload}, {clients} clients"), &rates, |system| {
                let Figures { latency_us: [p50, _, p99, _], each, .. } = median_burst(&cells[&system]);
                format!(" [{p50}/{p99}; {:.0}]", each.processor_us)
            })?;
        }
        for (name, samples) in &self.singles {
            write_row(f, &systems, name, samples, |_| String::new())?;
        }
        Ok(())
    }
}

fn map_values<'a, K: Clone + Ord, V, W>(map: &'a BTreeMap<K, V>, convert: impl Fn(&'a V) -> W) -> BTreeMap<K, W> {
    map.iter().map(|(key, value)| (key.clone(), convert(value))).collect()
}

/// The burst with the median throughput.
fn median_burst(bursts: &[Figures]) -> &Figures {
    let mut sorted = Vec::from_iter(bursts);
    sorted.sort_by(|one, other| one.per_second.total_cmp(&other.per_second));
    sorted[sorted.len() / 2]
}

/// The numerator, denominator and heading of each ratio between these systems.
fn ratios(systems: &BTreeSet<System>) -> impl Iterator<Item = (System, System, &'static str)> {
    let all = [
        (System::LeaseholderGateway, System::PostgresAlone, "of alone"),
        (System::LeaseholderGateway, System::PostgresStandbys, "of + 2"),
        (System::LeaseholderGateway, System::BaselineLeaseholderGateway, "of baseline"),
        (System::AllGateways, System::PostgresStandbys, "all gateways, of + 2"),
    ];
    all.into_iter().filter(|(ours, theirs, _)| systems.contains(ours) && systems.contains(theirs))
}

/// `details` gives the text after the summary of a system that has samples.
fn write_row(
    f: &mut fmt::Formatter<'_>,
    systems: &BTreeSet<System>,
    name: &str,
    samples: &Samples,
    details: impl Fn(System) -> String,
) -> fmt::Result {
    let of = |system| samples.get(&system).map_or(&[][..], Vec::as_slice);
    let figures =
        systems.iter().map(|&system| Summary::of(of(system)).map(|runs| format!("{runs}{}", details(system))));
    let ratios =
        ratios(systems).map(|(ours, theirs, _)| Summary::of_ratios(of(ours), of(theirs)).map(|runs| runs.to_string()));
    writeln!(f, "| {name} | {} |", Vec::from_iter(figures.chain(ratios).map(Option::unwrap_or_default)).join(" | "))
}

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

/// What was measured: a system, and the way to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum System {
    /// Meridian, through the node that holds the lease of the load's first table.
    LeaseholderGateway,
    /// Meridian, through another node.
    OtherGateway,
    PostgresAlone,
    PostgresStandbys,
    /// Another build of Meridian, by the same two ways.
    BaselineLeaseholderGateway,
    BaselineOtherGateway,
}

impl System {
    /// The two ways to the build that is measured, and to the one that it is held against.
    pub const MERIDIAN: [System; 2] = [System::LeaseholderGateway, System::OtherGateway];
    pub const BASELINE: [System; 2] = [System::BaselineLeaseholderGateway, System::BaselineOtherGateway];

    pub fn name(self) -> &'static str {
        match self {
            System::LeaseholderGateway => "Meridian, leaseholder's gateway",
            System::OtherGateway => "Meridian, another gateway",
            System::PostgresAlone => "PostgreSQL alone",
            System::PostgresStandbys => "PostgreSQL + 2 standbys",
            System::BaselineLeaseholderGateway => "Baseline, leaseholder's gateway",
            System::BaselineOtherGateway => "Baseline, another gateway",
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

/// All of it.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// By workload and number of clients.
    lines: BTreeMap<String, BTreeMap<usize, BTreeMap<System, Figures>>>,
    /// Single queries, by the title of their table.
    answers: BTreeMap<String, BTreeMap<System, Vec<Answer>>>,
    /// What is one number, by a name that ends with its unit; in the order of measuring.
    singles: Vec<(String, BTreeMap<System, f64>)>,
}

impl Report {
    pub fn add(&mut self, workload: &str, clients: usize, system: System, figures: Figures) {
        self.lines.entry(workload.to_owned()).or_default().entry(clients).or_default().insert(system, figures);
    }

    pub fn add_answers(&mut self, title: &str, system: System, answers: Vec<Answer>) {
        self.answers.entry(title.to_owned()).or_default().insert(system, answers);
    }

    pub fn add_single(&mut self, name: String, system: System, figure: f64) {
        match self.singles.iter_mut().find(|(known, _)| *known == name) {
            Some((_, figures)) => drop(figures.insert(system, figure)),
            None => self.singles.push((name, [(system, figure)].into())),
        }
    }

    /// Something that began then has ended. Prints that, too.
    pub fn add_time(&mut self, what: &str, system: System, begun: Instant) {
        let took = begun.elapsed();
        println!("  {what} took {took:.2?}");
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
        let all = json!({
            "conditions": conditions,
            "durability": BTreeMap::from_iter(self.systems().into_iter().map(|system| (system, system.durability()))),
            "percentiles": PERCENTILES,
            "loads": self.lines,
            "queries": self.answers,
            "singles": self.singles,
        });
        std::fs::write(directory.join("figures.json"), serde_json::to_string_pretty(&all)?)?;
        for (workload, lines) in &self.lines {
            let of = |system: System| {
                Some((system.name(), lines.values().map(|line| line.get(&system)).collect::<Option<_>>()?))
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
            "\nEach cell of a load: per second (p50/p99 in µs; processor time of all servers for each, in µs)."
        )?;
        let systems = self.systems();
        for system in &systems {
            writeln!(f, "- {}: {}", system.name(), system.durability())?;
        }
        let ratios = ratios(&systems).map(|(_, heading)| heading);
        let headings = Vec::from_iter(systems.iter().map(|system| system.name()).chain(ratios));
        writeln!(f, "\n| workload | {} |", headings.join(" | "))?;
        writeln!(f, "|---|{}", "---|".repeat(headings.len()))?;
        for (workload, (clients, cells)) in
            self.lines.iter().flat_map(|(name, lines)| std::iter::repeat(name).zip(lines))
        {
            write_row(f, &systems, &format!("{workload}, {clients} clients"), |system| {
                let Figures { per_second, latency_us: [p50, _, p99, _], each, .. } = cells.get(&system)?;
                Some((*per_second, format!("{per_second:.0} ({p50}/{p99}; {:.0})", each.processor_us)))
            })?;
        }
        for (name, cells) in &self.singles {
            write_row(f, &systems, name, |system| cells.get(&system).map(|figure| (*figure, format!("{figure:.2}"))))?;
        }
        Ok(())
    }
}

/// Those of the systems that Meridian is held against, each with the heading of that ratio.
fn ratios(systems: &BTreeSet<System>) -> impl Iterator<Item = (System, &'static str)> {
    let all = [
        (System::PostgresAlone, "of alone"),
        (System::PostgresStandbys, "of + 2"),
        (System::BaselineLeaseholderGateway, "of baseline"),
    ];
    all.into_iter().filter(|(system, _)| systems.contains(system))
}

/// `cell` gives the figure of a system, and how it is shown.
fn write_row(
    f: &mut fmt::Formatter<'_>,
    systems: &BTreeSet<System>,
    name: &str,
    cell: impl Fn(System) -> Option<(f64, String)>,
) -> fmt::Result {
    write!(f, "| {name} |")?;
    for &system in systems {
        write!(f, " {} |", cell(system).unwrap_or_default().1)?;
    }
    for (other, _) in ratios(systems) {
        match (cell(System::LeaseholderGateway), cell(other)) {
            (Some((ours, _)), Some((theirs, _))) if theirs > 0.0 => write!(f, " {:.0} % |", 100.0 * ours / theirs)?,
            _ => write!(f, " |")?,
        }
    }
    writeln!(f)
}

//! What was measured, side by side.

use std::collections::BTreeMap;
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
}

impl System {
    const ALL: [System; 4] =
        [System::LeaseholderGateway, System::OtherGateway, System::PostgresAlone, System::PostgresStandbys];

    pub fn name(self) -> &'static str {
        match self {
            System::LeaseholderGateway => "Meridian, leaseholder's gateway",
            System::OtherGateway => "Meridian, another gateway",
            System::PostgresAlone => "PostgreSQL alone",
            System::PostgresStandbys => "PostgreSQL + 2 standbys",
        }
    }

    /// What an acknowledged write is on.
    pub fn durability(self) -> &'static str {
        match self {
            System::LeaseholderGateway | System::OtherGateway => "3 voters, a write is on 2 synced logs",
            System::PostgresAlone => "1 copy, a write is on 1 synced log",
            System::PostgresStandbys => "3 copies, a write is on 2 synced logs (ANY 1 of 2 standbys)",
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
            queries::compare(title, of(System::LeaseholderGateway), of(System::PostgresAlone))
        })
    }

    /// Writes `figures.json`, and a plot for each workload.
    pub fn write(&self, directory: &Path, conditions: &str) -> Result<()> {
        std::fs::create_dir_all(directory)?;
        let all = json!({
            "conditions": conditions,
            "durability": BTreeMap::from(System::ALL.map(|system| (system, system.durability()))),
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
                (Vec::from_iter(lines.keys().copied()), Vec::from_iter(System::ALL.into_iter().filter_map(of)));
            let name = workload.to_lowercase().replace(',', "").replace(' ', "-");
            let path = directory.join(format!("{name}.svg"));
            plot::draw(&path, workload, &clients, &systems)?;
            plot::add_png(&path)?;
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    /// A table, one row a line, with the ratio of Meridian's figure through the leaseholder's gateway to PostgreSQL's.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.lines.is_empty() && self.singles.is_empty() {
            return Ok(());
        }
        writeln!(
            f,
            "\nEach cell of a load: per second (p50/p99 in µs; processor time of all servers for each, in µs)."
        )?;
        for system in System::ALL {
            writeln!(f, "- {}: {}", system.name(), system.durability())?;
        }
        let systems: Vec<&str> = System::ALL.iter().map(|system| system.name()).collect();
        writeln!(f, "\n| workload | {} | of alone | of + 2 |", systems.join(" | "))?;
        writeln!(f, "|---|{}", "---|".repeat(systems.len() + 2))?;
        for (workload, (clients, cells)) in
            self.lines.iter().flat_map(|(name, lines)| std::iter::repeat(name).zip(lines))
        {
            write_row(f, &format!("{workload}, {clients} clients"), |system| {
                let Figures { per_second, latency_us: [p50, _, p99, _], each, .. } = cells.get(&system)?;
                Some((*per_second, format!("{per_second:.0} ({p50}/{p99}; {:.0})", each.processor_us)))
            })?;
        }
        for (name, cells) in &self.singles {
            write_row(f, name, |system| cells.get(&system).map(|figure| (*figure, format!("{figure:.2}"))))?;
        }
        Ok(())
    }
}

/// `cell` gives the figure of a system, and how it is shown.
fn write_row(f: &mut fmt::Formatter<'_>, name: &str, cell: impl Fn(System) -> Option<(f64, String)>) -> fmt::Result {
    write!(f, "| {name} |")?;
    for system in System::ALL {
        write!(f, " {} |", cell(system).unwrap_or_default().1)?;
    }
    for other in [System::PostgresAlone, System::PostgresStandbys] {
        match (cell(System::LeaseholderGateway), cell(other)) {
            (Some((ours, _)), Some((theirs, _))) if theirs > 0.0 => write!(f, " {:.0} % |", 100.0 * ours / theirs)?,
            _ => write!(f, " |")?,
        }
    }
    writeln!(f)
}

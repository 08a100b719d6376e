//! Scripts of SQL statements, faults and expectations. `docs/testing/scenarios.md` describes the language.

mod checks;
mod expectation;
mod faults;
mod header;
mod interpreter;
mod script;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::cluster::SimCluster;
use crate::settings::SimSettings;

/// Marks a workload name as that of a scenario.
const PREFIX: &str = "scenario:";

const EXTENSION: &str = ".scenario";

/// A parsed script.
pub(crate) struct Scenario {
    /// The cluster that it runs on.
    pub settings: SimSettings,
    steps: Vec<script::Step>,
}

impl Scenario {
    /// Reads the script that a workload name stands for; `None` if it is not a scenario's name.
    pub fn load(workload: &str) -> Result<Option<Scenario>> {
        let Some(name) = workload.strip_prefix(PREFIX) else { return Ok(None) };
        let path = if name.contains('/') { name.into() } else { directory().join(format!("{name}{EXTENSION}")) };

        let read = || {
            let text = std::fs::read_to_string(&path)?;
            let mut steps = script::parse(&text)?;
            let keeps_write_history = text.contains(checks::NEVER_STORED);
            let settings = SimSettings { keeps_write_history, ..header::take(&mut steps)? };
            anyhow::Ok(Some(Scenario { settings, steps }))
        };
        read().with_context(|| format!("cannot load {}", path.display()))
    }

    /// Runs the script on a started cluster, up to the first step that fails.
    pub async fn run(&self, cluster: &SimCluster, seed: u64, prints_steps: bool) -> Result<()> {
        interpreter::run(cluster, &self.steps, seed, prints_steps).await
    }
}

/// Whether a workload name is that of a scenario.
pub(crate) fn is_scenario(workload: &str) -> bool {
    workload.starts_with(PREFIX)
}

/// The workload names of all scripts in `jepsen/scenarios`.
///
/// # Errors
/// When the directory cannot be read.
pub fn names() -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory()).context("cannot list jepsen/scenarios")? {
        let file = entry?.file_name();
        names.extend(file.to_string_lossy().strip_suffix(EXTENSION).map(|name| format!("{PREFIX}{name}")));
    }
    names.sort();
    Ok(names)
}

fn directory() -> PathBuf {
    let local = PathBuf::from("jepsen/scenarios");
    if local.is_dir() { local } else { Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios") }
}

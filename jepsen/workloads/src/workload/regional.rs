//! Workloads over three tables, one of each locality: GLOBAL, REGIONAL BY ROW and REGIONAL BY TABLE.
//!
//! ```text
//!   draw a layout ─▶ create ─▶ wait for local reads ─▶ clients, beside row moves and DDL ─▶ CHECK TABLE ─▶ verdict
//! ```
//!
//! The clients and checkers of `register`, `append`, `bank` and `comments` are reused unchanged. A history is valid only
//! if it also has enough commits in every table, so clients go on after the faults until it does.

mod layout;
mod mixed_clients;
mod placement;
mod reused;
mod unique;
mod variant;
mod verdict;

use std::sync::OnceLock;
use std::time::Duration;

use async_methods::async_methods;
use serde_json::json;
use tokio::time::Instant;

use super::clients::{self, FinalRead};
use super::{Load, Workload};
use crate::checker::Verdict;
use crate::client::{Database, Failure};
use crate::history::{History, Recorder};
use layout::Layout;
use mixed_clients::MixedClients;
use variant::{TABLES, Variant};

pub use placement::wait_for_zones;

/// The regional workload that builds indexes online.
pub const UNIQUE: &str = "regional-unique";

const VARIANTS: [(&str, &dyn Variant); 5] = [
    ("regional-register", &reused::REGISTERS),
    ("regional-append", &reused::APPEND),
    ("regional-bank", &reused::BANK),
    ("regional-comments", &reused::COMMENTS),
    (UNIQUE, &unique::Unique),
];

/// How much longer than asked clients may work to reach enough commits.
const OVERTIME: Duration = Duration::from_secs(60);

/// The names of the regional workloads.
pub fn names() -> Vec<&'static str> {
    VARIANTS.iter().map(|(name, _)| *name).collect()
}

/// Whether a workload needs a cluster with regions.
pub fn is_regional(name: &str) -> bool {
    names().contains(&name)
}

pub(super) fn named(name: &str) -> Option<Box<dyn Workload>> {
    let (name, variant) = VARIANTS.into_iter().find(|(known, _)| *known == name)?;
    Some(Box::new(Regional { name, variant, layout: OnceLock::new() }))
}

struct Regional {
    name: &'static str,
    variant: &'static dyn Variant,
    layout: OnceLock<Layout>,
}

#[async_methods]
impl Workload for Regional {
    fn name(&self) -> &'static str {
        self.name
    }

    async fn set_up(&self, database: &dyn Database) -> Result<(), Failure> {
        self.set_up_from(database, 0).await
    }

    async fn set_up_from(&self, database: &dyn Database, seed: u64) -> Result<(), Failure> {
        let drawn = Layout::draw(self.variant, database, seed).await?;
        let layout = self.layout.get_or_init(|| drawn);
        layout.create(self.variant, database).await?;
        placement::wait_for_local_reads(layout, database).await?;
        placement::wait_for_zones(database).await
    }

    async fn run(&self, database: &dyn Database, load: Load, recorder: &Recorder) {
        let layout = self.layout.get().expect("the workload is set up");
        let clients = MixedClients::new(self.variant, layout, load.seed);

        let end = Instant::now() + load.duration;
        let is_over = || {
            Instant::now() >= end
                && (end.elapsed() > OVERTIME || verdict::shortfall(self.variant, &recorder.history()).is_none())
        };
        clients::work_until(&clients, database, load, recorder, &is_over).await;
    }

    async fn finish(&self, database: &dyn Database, recorder: &Recorder) {
        self.variant.read_final_state(database, recorder).await;

        for table in 0..TABLES {
            let sql = format!("CHECK TABLE {}", self.variant.table(table));
            let check = FinalRead { f: verdict::CHECK_TABLE, asked: json!(sql), sql, what: |rows| json!(rows) };
            clients::final_reads(database, recorder, &[check]).await;
        }
    }

    fn check(&self, history: &History) -> Verdict {
        verdict::check(self.variant, history)
    }
}

#[cfg(test)]
mod tests;

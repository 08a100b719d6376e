//! The part in which regional workloads differ.

use async_methods::async_methods;
use clock::Random;
use serde_json::Value;

use crate::checker::Verdict;
use crate::client::Database;
use crate::history::{History, Recorder};
use crate::workload::clients::Clients;

/// The number of tables, one for each locality.
pub(super) const TABLES: u64 = 3;

/// The tables, clients and checker of one workload. Tables are numbered from 0, and each has an integer column `id`.
#[async_methods]
pub(super) trait Variant: Sync {
    fn table(&self, table: u64) -> String;

    /// The column list of CREATE TABLE.
    fn columns(&self, table: u64) -> &'static str;

    /// Statements to run once the tables exist.
    fn contents(&self) -> Vec<String> {
        Vec::new()
    }

    /// The number of the table that is REGIONAL BY ROW.
    fn by_row_table(&self, random: &Random) -> u64 {
        random.range(0, TABLES)
    }

    fn new_clients(&self, regions: &[String], random: &Random) -> Box<dyn Clients>;

    /// The tables that an operation writes.
    fn written_tables(&self, f: &str, value: &Value) -> Vec<u64>;

    /// Whether the checker relies on the real-time order of writes to different rows, which needs commit wait.
    fn needs_real_time_order(&self) -> bool {
        false
    }

    /// Whether a row that was read may be gone later.
    fn deletes_rows(&self) -> bool {
        false
    }

    /// SQLSTATEs that its statements may raise even without faults or contention.
    fn expected_errors(&self) -> &'static [&'static str] {
        &[]
    }

    async fn read_final_state(&self, _database: &dyn Database, _recorder: &Recorder) {}

    fn check_history(&self, history: &History) -> Verdict;
}

/// A random element of a non-empty list.
pub(super) fn choose<'a, T>(random: &Random, choices: &'a [T]) -> &'a T {
    &choices[random.range(0, choices.len() as u64) as usize]
}

//! Clients in all regions write equal values at once, by every write path and at every isolation level.
//!
//! ```text
//!   teams ◀── members (REGIONAL BY ROW; unique: id, email, and badge once its index is built) ◀── posts
//! ```
//!
//! Every write stores a token of its own. No read may find a duplicate, an orphan or the token of a failed write, or miss
//! a member that was written before it and not removed.

mod check;
mod writers;

use async_methods::async_methods;
use clock::Random;
use serde_json::Value;

use super::variant::Variant;
use crate::checker::Verdict;
use crate::client::Database;
use crate::history::{History, Recorder};
use crate::workload::clients::{self, Clients};
use writers::{MEMBERS, TEAMS, Writers};

pub(super) struct Unique;

#[async_methods]
impl Variant for Unique {
    fn table(&self, table: u64) -> String {
        ["teams", "members", "posts"][table as usize].to_owned()
    }

    fn columns(&self, table: u64) -> &'static str {
        match table {
            TEAMS => "id int PRIMARY KEY, token int",
            MEMBERS => "id int PRIMARY KEY, token int, team int REFERENCES teams, email int UNIQUE, badge int",
            _ => "id int PRIMARY KEY, token int, member int REFERENCES members ON DELETE CASCADE",
        }
    }

    fn contents(&self) -> Vec<String> {
        vec!["INSERT INTO teams SELECT generate_series(0, 9)".to_owned()]
    }

    fn by_row_table(&self, _random: &Random) -> u64 {
        MEMBERS
    }

    fn new_clients(&self, regions: &[String], random: &Random) -> Box<dyn Clients> {
        Box::new(Writers::new(regions, random))
    }

    fn written_tables(&self, _f: &str, value: &Value) -> Vec<u64> {
        Vec::from_iter(value["table"].as_u64())
    }

    fn deletes_rows(&self) -> bool {
        true
    }

    /// Violated constraints, and an index that an earlier, unanswered attempt has built.
    fn expected_errors(&self) -> &'static [&'static str] {
        &["23503", "23505", "42P07"]
    }

    async fn read_final_state(&self, database: &dyn Database, recorder: &Recorder) {
        clients::final_read(database, recorder, writers::READ_ALL, writers::numbers).await;
    }

    fn check_history(&self, history: &History) -> Verdict {
        check::check(history)
    }
}

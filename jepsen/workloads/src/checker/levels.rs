//! What each isolation level permits of what the workloads find.
//!
//! Checkers hold every history to strict serializability and name what breaks it. A weaker level promises less, so some of those
//! names are no fault of the database. They are listed here one by one: what is not, such as a read of what was never committed
//! (G1), a cycle of writes (G0) or a lost row, is forbidden at every level. `jepsen control` holds the list to PostgreSQL.

use super::Verdict;
use crate::client::Isolation;

/// The beginnings of the names that a level permits.
fn permitted(workload: &str, isolation: Isolation) -> &'static [&'static str] {
    match (workload.trim_start_matches("regional-"), isolation) {
        (_, Isolation::Serializable) => &[],
        // "internal" is where a read is not repeatable.
        ("append" | "register-txn", Isolation::ReadCommitted) => {
            &["G-single", "G-nonadjacent", "G2-item", "lost-update", "internal"]
        }
        ("append" | "register-txn", Isolation::RepeatableRead) => &["G2-item"],
        ("bank" | "bank-joins", Isolation::ReadCommitted) => &["wrong total"],
        ("register", Isolation::ReadCommitted) => &["not linearizable"],
        ("comments", Isolation::ReadCommitted) => &["causal reverse"],
        ("long-fork", Isolation::ReadCommitted) => &["long fork"],
        ("scan", Isolation::ReadCommitted) => &["torn group"],
        // Two that see the same highest number give the same one, of which there may be one in each table.
        ("monotonic", _) => &["number given twice"],
        ("write-skew", _) => &["G2"],
        _ => &[],
    }
}

impl Verdict {
    /// The verdict on a workload whose clients asked for this level: what that permits is still told, and makes nothing invalid.
    #[must_use]
    pub fn at_level(mut self, workload: &str, isolation: Isolation) -> Verdict {
        let is_permitted = |name: &&String| permitted(workload, isolation).iter().any(|start| name.starts_with(start));
        self.permitted = self.found.keys().filter(is_permitted).cloned().collect();
        self
    }
}

#[cfg(test)]
mod tests;

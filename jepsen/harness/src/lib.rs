//! Clusters of real `meridian` processes, and workloads that run on them under faults.
//!
//! ```text
//!   run     ──▶ one workload on a cluster while a nemesis injects faults ──▶ a verdict
//!   matrix  ──▶ a run for every workload, isolation level and nemesis ──▶ a table of verdicts
//!   soak    ──▶ many features at once on a secure cluster, under every fault, for an hour
//!   control ──▶ the same workloads on PostgreSQL, whose guarantees are known
//! ```
//!
//! The harness starts the server as a process and does not link it, so a change to the server does not rebuild it.
#![allow(clippy::disallowed_methods, reason = "tests of real processes use the real world")]

pub mod cluster;
pub mod control;
pub mod database;
pub mod figures;
mod filter;
pub mod matrix;
pub mod nemesis;
pub mod offered_load;
pub mod online_ddl;
pub mod pgbench;
pub mod postgres;
pub mod run;
pub mod soak;
pub mod upgrade;

pub use filter::require_known;
pub use topology::{Latency, Topology};

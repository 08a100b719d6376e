//! Workloads, the histories they record, and the checkers that judge those histories.
//!
//! ```text
//!   workload ──▶ client ──▶ history ──▶ checker ──▶ verdict ──▶ report
//! ```
//!
//! A workload sees a database only through the traits in [`client`], so it runs unchanged against real processes, the
//! simulator and PostgreSQL.
#![allow(clippy::disallowed_methods, reason = "reports are written to real files")]

pub mod availability;
pub mod checker;
pub mod client;
pub mod history;
pub mod report;
pub mod shapes;
pub mod tpcc;
pub mod workload;

//! The PostgreSQL protocol, and the node that serves it.
//!
//! ```text
//!   meridian (cli) ─▶ node: kv node ◀─ txn ◀─ sql ◀─ connections ◀─ clients
//!                      └─ http: /health, /metrics, the web console
//! ```
//!
//! [`node`] assembles a node from all the crates; [`connection`] serves one client; [`wire`] is the protocol; [`access`] says who comes in.

// Proving that a statement's future is Send descends through every layer.
#![recursion_limit = "256"]

pub mod access;
pub mod admission;
pub mod allocator;
mod audit;
pub mod connection;
pub mod faults;
pub mod file_limit;
pub mod http;
pub mod logging;
pub mod metrics;
pub mod mutants;
pub mod node;
pub mod otlp;
mod sync_hook;
pub mod version;
pub mod wire;

//! Extreme and malformed input: the parser fuzzers and the sweep of built-in functions.
//!
//! ```text
//!   fuzz:  seeds ─▶ mutate ─▶ target ─┐
//!                                     ├─▶ the bytes of one connection ─▶ a node of our own ─▶ outcome, or a fault
//!   sweep: registry × samples ────────┘
//! ```
//!
//! The node is a child process, so a crash or a hang is one more finding, and the run continues.
#![allow(clippy::disallowed_methods, reason = "tests of real processes use the real world")]

mod fuzzer;
mod mutate;
mod process;
mod protocol;
mod seeds;
mod server;
mod sweep;
mod target;

pub use fuzzer::{FuzzArguments, fuzz};
pub use sweep::{SweepArguments, sweep};

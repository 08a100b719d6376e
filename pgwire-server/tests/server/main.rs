//! Tests of the real `meridian` binary.
//!
//! They share one test binary. It does not use `meridian-node`, so it links without the database.
#![allow(clippy::disallowed_methods, reason = "tests of real processes use the real world")]

#[cfg(target_os = "linux")]
mod call_limits;
mod changefeeds;
mod cli;
mod connections;
mod console;
mod copy;
mod corpus;
mod debug_zip;
mod health;
mod log_in;
mod long_keys;
mod manual;
mod migrate;
mod object_stores;
mod operator_errors;
mod optimizer;
mod privacy;
mod reference;
mod reload;
mod restore;
mod schedules;
mod shell;
mod spilling;
mod startup;
mod statement_log;
mod stores;
mod subscriber;
mod support;
mod temp_file_limit;
mod time_zones;
mod traces;
mod transfer;
mod undo;
#[cfg(target_os = "linux")]
mod vanished_clients;
mod verification;

//! `meridian import` and `meridian export`: CSV and Parquet files, moved by one `COPY` over a SQL connection.
//!
//! ```text
//!   import   CSV ─▶ UTF-8 ─▶ records ─┬─▶ columns by name ─▶ numbers and dates ─▶ COPY FROM STDIN
//!            Parquet ─▶ Arrow ─▶ text ─┘
//!   export   COPY TO STDOUT ─▶ CSV or Parquet ─▶ temporary file ─▶ rename
//! ```
//!
//! The server parses and checks every value. This crate only rewrites spellings that the server would reject or misread.
#![allow(clippy::disallowed_methods, reason = "these commands use the user's files and never run in the simulator")]

mod copy_text;
mod export;
mod format;
mod import;
mod progress;
mod server;

pub use export::Export;
pub use import::Import;

//! COPY: rows in and out as text, CSV or binary, streamed in bounded memory.
//!
//! ```text
//!   FROM STDIN   chunks ─▶ fields of a format ─▶ datums, defaults, checks ─▶ batches of rows written
//!   TO STDOUT    query ─▶ rows ─▶ lines of a format ─▶ chunks
//! ```
//!
//! Rows for a table that nobody else can see yet go straight to the ranges, past the transaction's buffer.
//!
//! Knows nothing of the wire's messages.
//!
//! Sources: PostgreSQL 15 manual, COPY, "File Formats".

mod binary;
mod defaults;
mod domains;
mod fields;
mod input;
mod lines;
mod options;
mod output;
mod preamble;
mod skipped;
#[cfg(test)]
mod tests;

pub use input::CopyIn;
pub use options::{CopyFormat, CopyOptions};
pub use output::{CopyChunk, CopyStream};

//! Golden files for tests of stored and sent formats.
//!
//! A golden file is `<crate>/tests/formats/<name>.golden`, belongs to one test, and has one entry per line:
//!
//! ```text
//!   Get.key = 0a046b6579ff
//!   Signal::CancelWith = {"CancelWith":-7}
//! ```
//!
//! The test fails if an entry differs, is missing, or is no longer checked. With `MERIDIAN_UPDATE_GOLDEN=1` it appends
//! the missing entries. Nothing rewrites or removes an entry, because released binaries depend on those bytes.

mod codecs;
mod file;
mod macros;
pub mod samples;

pub use file::{Golden, crate_dir};

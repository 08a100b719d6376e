//! Typing and name resolution for the definitions that releases 0.1 and 0.2 stored.
//!
//! This stays for as long as their stores, and backups with their text or expression indexes, must open.

mod index;
pub(crate) mod text;

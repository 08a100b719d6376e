//! Typing and name resolution for the definitions that releases 0.1 and 0.2 stored.
//!
//! [`text`] can be deleted only after a migration that leaves no SQL text in catalogs and backups, and [`index`] only
//! after one that rebuilds those releases' expression indexes.

mod index;
pub(crate) mod text;

//! The extensions that `CREATE EXTENSION` installs, one module each.
//!
//! ```text
//!   Extension ─┬─ name, version ─────────▶ pg_available_extensions, CREATE EXTENSION
//!              ├─ types ─────────────────▶ name lookup, dependencies, pg_type
//!              └─ functions, operators ──▶ the function registry, pg_proc, pg_operator
//! ```
//!
//! No code is loaded. A database stores only that it has an extension, and in which schema; everything else is derived
//! from these tables, except the ordinary objects that an extension's script creates.
//! The formats of the types are in [`sql_types::special`].
//!
//! Knows nothing of catalogs, plans and indexes.
//!
//! Source: PostgreSQL 15 manual, appendix F.

mod available;
mod citext;
mod cube;
mod earthdistance;
mod extension;
mod function;
mod fuzzystrmatch;
mod hstore;
mod isn;
mod ltree;
pub mod pg_cron;
pub mod pg_trgm;
mod pgcrypto;
pub mod unaccent;
mod uuid_ossp;
pub mod vector;

pub use extension::{Extension, ExtensionType, Member};
pub use function::{Body, Call, Function, Volatility};

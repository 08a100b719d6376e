//! The dependency graph of catalog objects, which drives DROP, CASCADE and `pg_depend`.
//!
//! ```text
//!   view v ◀─internal─ rule of v ─normal─▶ column t.id ◀─auto─ default of t.id
//!                                               ▲                    │ normal
//!                                               └─auto─ sequence ◀───┘
//! ```
//!
//! Invariant: edges are derived from descriptors and never stored, so they cannot disagree with the definitions.
//!
//! Knows nothing of names, privileges and locks. Roles and databases are not in the graph.
//!
//! Source: PostgreSQL's manual, "Dependency Tracking" and `pg_depend`.

mod address;
mod derive;
mod graph;

pub use address::{DependencyKind, Edge, ObjectAddress, Part};
pub(crate) use derive::table_edges;
pub(crate) use graph::Graph;

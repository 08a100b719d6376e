//! DDL and reports for the regions of a database. Table localities are in `build::locality` and `alter::locality`.
//!
//! ```text
//!   lock the tables that use the region enum ─▶ DROP: prove the region unused ─▶ commit database, enum and tables
//! ```
//!
//! Invariant (`region_outlives_rows`): no row is in a region that a reader of its table does not know. The table locks wait
//! for all users of the old regions, or for their catalog leases to end. There is one commit, so a failed statement leaves
//! no intermediate state.
//!
//! Knows nothing of zones, which the catalog derives from the descriptors.

pub(crate) mod database;
pub(crate) mod show;
mod usage;

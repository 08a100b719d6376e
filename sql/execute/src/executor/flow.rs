//! Distributed execution. DataFusion's plan is cut into stages of `datafusion-distributed`, between which rows are
//! shuffled, broadcast or gathered; a flow is what one node does for one such query.
//!
//! ```text
//!              n1, the gateway              n2                           n3
//!   stage 1    scan ▶ filter                scan ▶ filter                scan ▶ filter      each the ranges whose leases it holds
//!                 └───────────── shuffled by their keys, or broadcast ──────┘
//!   stage 2    join ▶ partial aggregate     join ▶ partial aggregate     join ▶ partial aggregate
//!                 └─────────────────────── gathered ────────────────────────┘
//!   head       final aggregate ▶ sort ▶ all of the result, kept ▶ every flow says what it has read ▶ the first row
//! ```
//!
//! A stage has a task on every node, or only one, at the gateway. What cannot travel, or is small, is read there by the query's own thread.
//! A flow reads in a [leaf transaction](txn::Transaction::delegate), and computes on threads that end with it: when it is told to, or
//! has not heard of its gateway for a while.
//!
//! A plan without shuffles has a single stage. Its setup carries the plan, and its last piece carries the report, so a
//! small result takes one round trip.
//!
//! A flow reads through its node's router, so a split or a lease transfer affects only its speed.
//!
//! A failure on any node fails all flows, and they have had no effect. If a read met a lock or an uncertain row, the gateway
//! resolves that and runs them again. Otherwise it runs the plan alone, so errors come from there and a query outlives a node.
//!
//! Invariant: `flows_are_whole` (no row leaves the gateway before every stream that it was made of has reached its end, with each piece
//! once and in order, and every flow has reported its reads).
//!
//! Knows nothing of which operators DataFusion may execute. Sources: CockroachDB's DistSQL; TiFlash's MPP; Graefe's exchange operator (1990).

mod channel;
mod exchange;
mod expression;
mod gateway;
mod host;
mod operators;
mod parts;
mod pipeline;
mod placement;
mod repeatable;
mod result;
mod shared;
mod spec;
mod stages;

pub(super) use gateway::{Failure, Outcome, execute};
pub use host::set_up_flow;
pub(super) use parts::relearn;
pub(super) use placement::{Placement, table_scan_below};
pub(super) use stages::Stages;

//! Detects storage calls that make no progress, and takes the node out of the cluster until they do.
//!
//! ```text
//!   log, engine, clock ceiling ─▶ calls in flight ◀─ sampled ─ detector ─▶ StallMonitor
//!
//!   healthy ─ a call hangs ─▶ stalled: no messages in or out, clients get errors ─ the limit passes ─▶ the process exits
//!      ▲                         │
//!      └──── the call returns ───┘
//! ```
//!
//! Handing a lease over needs the log, and so does a vote. A stalled node therefore hands nothing over: it stops
//! talking to its peers (`stalled_node_withdraws`). They see a partition, and the usual timeouts end its leaderships,
//! leases, liveness, catalog lease and transactions. Safety never depends on the detector being right.
//!
//! A node without peers only reports the stall, since no other node could take over.

mod calls;
mod ceiling;
mod detector;
mod engine;
mod files;
mod monitor;
mod threads;
mod withdrawal;

pub(crate) use calls::Operation;
pub use ceiling::MonitoredCeiling;
pub(crate) use detector::SAMPLE_INTERVAL;
pub(crate) use engine::MonitoredEngine;
pub(crate) use files::MonitoredDir;
pub use monitor::StallMonitor;
pub(crate) use withdrawal::Gated;

//! How requests of one range stay out of each other's way.
//!
//! ```text
//!   request ─▶ latches ─▶ lock table ─▶ evaluate ─▶ timestamp cache told of reads ─▶ proposed ─▶ applied
//!                │            │ blocked: latches left, wait, push the holder after a while, try again
//!                │            └ an intent met while evaluating is entered, and the request waits like any other
//!                └ held until the command applied here, or cannot apply any more
//! ```
//!
//! A replica has one [`ConcurrencyManager`], which owns seven data structures that know nothing of each other:
//!
//! - [`latches`] isolate overlapping requests while they run;
//! - the [`lock_table`] orders those that wait for transactions;
//! - the [`timestamp_cache`] keeps writes above the reads served;
//! - the [`wait_for_graph`] remembers who waits for whom;
//! - the [`txn_status_cache`] remembers which writers a read need not ask about again;
//! - [`heartbeats`] remembers which coordinators are alive;
//! - [`committed`] remembers which intents need not be waited for.
//!
//! A blocked request waits in a [`LockWaiter`], which pushes the holder and looks for deadlocks.
//!
//! All of it is in memory and is the leaseholder's alone. The module knows nothing of leases, the log or the engine: the replica says
//! when a request arrives, what it came to, and when the range or its lease has changed.
//!
//! Source: CockroachDB's `concurrency.Manager`.

pub mod committed;
pub mod heartbeats;
pub mod latches;
mod leftovers;
pub mod lock_table;
mod lock_waiter;
mod manager;
pub mod timestamp_cache;
mod txn_status_cache;
pub mod wait_for_graph;

pub use lock_waiter::LockWaiter;
pub use manager::{ConcurrencyManager, LockUpdate, QueuedRequest, ServedRead};

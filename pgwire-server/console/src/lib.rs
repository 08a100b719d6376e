//! The web console: the pages in `assets/`, and the JSON API behind them.
//!
//! ```text
//!   browser ─▶ guard ─┬▶ assets
//!                     └▶ api ─▶ sessions ─┬▶ queries ─▶ Backend: SQL, as the logged-in role
//!                                         └▶ Monitor: reports from all nodes, in memory
//! ```
//!
//! The browser never sends SQL: it names one of a fixed set of queries. The [`Monitor`] reads no range, so the map, the
//! charts and the problems survive the loss of a quorum.
//!
//! Knows nothing of the database's crates. The node implements [`Backend`] and feeds the [`Monitor`].

mod api;
mod assets;
mod backend;
mod error;
mod guard;
mod monitor;
mod queries;
mod sessions;

pub use api::router;
pub use backend::{Backend, Client, Identity, QueryResult};
pub use error::Error;
pub use guard::Exposure;
pub use monitor::{Facts, Monitor, REPORT_INTERVAL, Sample};

//! Where everything of a process runs.
//!
//! ```text
//!   raft     Raft, its log, its messages, the port for other nodes          a thread for two processors
//!   clients  connections, transactions, their calls to other nodes' ranges  a thread a processor
//!   queries  planning and DataFusion's operators                            a thread a query, of lower priority
//!   http     health checks and metrics, even while the others are blocked   one thread
//! ```
//!
//! An entry passes through a dozen short tasks of Raft's, one after the other. Each thread that is idle beside them is woken to look for
//! work, and mostly finds none; so Raft has no more threads than its share of a write keeps busy.
//!
//! A query computes for long between the places where it waits. With a thread of its own it delays nobody by more than its share of a
//! processor; with a lower priority it yields its processor at once to whatever serves clients or replicates.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::runtime::{Builder, Runtime};

/// How long a runtime may take to end what it runs.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// A session in a long computation keeps its thread, and another takes over its tasks. If those ran out, no client would be served.
const CLIENT_THREADS_MAX: usize = 1 << 20;
/// What a query's thread may put on its stack: planning goes as deep as a query is nested. Only what is touched takes memory.
const QUERY_STACK_BYTES: usize = 8 << 20;
/// How much a query's threads give way: at ten, a tenth of what the others have, where processors are short.
const QUERY_NICENESS: i32 = 10;

/// Where everything of a process runs. The threads are named after what they run.
pub struct Runtimes {
    /// Raft, its log, its messages, the port for other nodes.
    pub raft: Runtime,
    /// Clients.
    pub clients: Runtime,
    /// Queries.
    pub queries: Runtime,
    /// The HTTP port.
    pub http: Runtime,
}

impl Runtimes {
    /// Starts them.
    ///
    /// # Errors
    /// When the system has no threads left.
    pub fn start() -> Result<Runtimes> {
        let start = |builder: &mut Builder, name: &str| {
            builder
                .thread_name(format!("meridian-{name}"))
                .enable_all()
                .build()
                .with_context(|| format!("the {name} runtime did not start"))
        };
        let mut queries = Builder::new_multi_thread();
        queries
            .max_blocking_threads(sql::share::QUERY_THREADS)
            .thread_stack_size(QUERY_STACK_BYTES)
            .on_thread_start(give_way);
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Ok(Runtimes {
            raft: start(Builder::new_multi_thread().worker_threads(processors.div_ceil(2)), "raft")?,
            clients: start(Builder::new_multi_thread().max_blocking_threads(CLIENT_THREADS_MAX), "sql")?,
            queries: start(&mut queries, "query")?,
            http: start(Builder::new_multi_thread().worker_threads(1), "http")?,
        })
    }

    /// Ends them, whatever still runs on them.
    pub fn stop(self) {
        self.http.shutdown_timeout(STOP_TIMEOUT);
        self.clients.shutdown_timeout(STOP_TIMEOUT);
        self.queries.shutdown_timeout(STOP_TIMEOUT);
        self.raft.shutdown_timeout(STOP_TIMEOUT);
    }
}

/// Lowers the priority of the calling thread. Where the system does not let it, queries compete as equals.
fn give_way() {
    // Only Linux has a nice value per thread. Elsewhere the call would slow down the whole process, Raft included.
    if !cfg!(target_os = "linux") {
        return;
    }

    // SAFETY: the call takes numbers only. On Linux, 0 stands for the calling thread, not for its process.
    let lowered = unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, QUERY_NICENESS) };
    if lowered != 0 {
        tracing::debug!("a query's thread keeps its priority");
    }
}

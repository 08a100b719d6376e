//! The executor: runs a [`QueryPlan`] in a transaction.
//!
//! ```text
//!   plan ─▶ modes ────┬ one row by its key, without operators
//!                     ├ row operators
//!                     ├ vectorized operators ─▶ DataFusion
//!                     └ distributed subtrees ─▶ flows at the leaseholders
//! ```
//!
//! An execution has one row with a place for every column of its statement. An operator's `next` writes its columns there, so that an
//! inner query finds the outer row without being told, and nothing is computed before it is asked for.
//!
//! Invariants:
//! - An operator writes only the columns of its own subtree, and finds them as it left them when it is called again.
//! - `engines_agree`: the rows are the same whichever engine computes them; the setting `vectorize` lets tests hold that.
//!
//! Source: Graefe, "Volcano" (1994); the registers of SQLite's virtual machine.

mod aggregate;
mod buffer;
mod call_cache;
mod check;
mod column_scan;
mod counters;
mod cursor;
mod demand;
mod explain;
mod expression;
mod flow;
mod fold;
mod function;
mod handoff;
mod inverted;
mod join;
mod kernels;
mod large_object_scan;
mod lock;
mod locking_cursor;
mod lookup;
mod modes;
mod open;
mod pipeline;
mod point;
mod projection;
mod query;
mod reader;
mod reuse;
mod runs;
mod scan;
mod sequences;
mod set_operation;
mod sort;
mod sorter;
mod source;
mod spans;
mod start;
mod stored_rows;
mod subquery;
mod sum;
mod system_scan;
mod user_aggregate;
mod vectorized;
mod view_functions;
mod window;
mod xml_query;

pub(crate) use check::CheckRows;
pub(crate) use demand::drains_cte;
pub use demand::{Demand, has_effects, has_effects_after_first_row};
pub use explain::Explanation;
pub(crate) use expression::all_hold;
pub use flow::set_up_flow;
pub use locking_cursor::{execute_locking, execute_locking_on_demand, reads_after_locking};
pub(crate) use point::PointRead;
pub use projection::project;
pub(crate) use projection::{InitPlans, preview};
pub use query::{execute, execute_for};
pub use reader::Reader;
pub(crate) use stored_rows::StoredRows;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Columns};
use sql_context::memory::Account;
use sql_context::{SessionBase, interrupt};
use sql_error::{RetryScope, SqlError, code};
use sql_plan::QueryPlan;
use sql_plan::physical::NodeId;
use sql_types::Datum;

use crate::Running;
use crate::engine::KeyFilter;
use crate::profile::Recorder;
use crate::spill::{SpillSpace, UNSPILLED_BYTES};
use buffer::RowBuffer;

type Result<T, E = SqlError> = std::result::Result<T, E>;

/// So many bytes count as much work as one row in one operator.
const BYTES_A_STEP: usize = 64;

/// The results of the calls that a rescan does not repeat, by column. A built-in set function has its arguments here.
type FirstCalls = BTreeMap<ColumnId, Arc<Vec<Datum>>>;

/// One run of a plan.
pub struct Execution<'p> {
    running: &'p Running,
    plan: &'p QueryPlan,
    open: cursor::Opener,
    /// The value of each column, by ID.
    row: Vec<Datum>,
    /// The work done so far, when it was last looked whether to go on, and from how much on the query counts as large.
    steps: usize,
    looked_at: usize,
    budget: usize,
    /// How many more rows of the result may be needed.
    rows_left: usize,
    /// The size of the result rows that are not delivered yet.
    result_bytes: usize,
    /// How many rows its caller takes.
    demand: Demand,
    /// Whether the settings allow batches.
    vectorizes: bool,
    /// The mode of each operator.
    modes: modes::ResolvedModes<'p>,
    /// Present while it runs on its session's thread and can leave it.
    handoff: Option<&'p handoff::Handoff>,
    /// It is large, so its scans go through the column cache.
    uses_column_cache: bool,
    /// Operators whose first rows have been read ahead, until they are opened.
    started: BTreeMap<NodeId, cursor::Opened<'p>>,
    /// Its statement has not written anything yet, and will not before this is over.
    is_before_writes: bool,
    /// Where its memory is counted.
    account: Option<Arc<Account>>,
    /// What outlives the operators that made it: by subquery, by WITH query, by operator, by recursion.
    subqueries: BTreeMap<usize, subquery::Cache>,
    spools: BTreeMap<usize, source::Spool<'p>>,
    probes: BTreeMap<NodeId, join::ProbeState<'p>>,
    work_tables: BTreeMap<ColumnId, Arc<RowBuffer>>,
    /// The settings that `subqueries` and `probes` are valid for, once the statement has changed them.
    cached_for: Option<Arc<SessionBase>>,
    calls: call_cache::CallCache,
    /// Prefetched index lookups, by scan operator.
    lookups: BTreeMap<NodeId, lookup::LookupCache<'p>>,
    /// The keys that hash joins accept from a scan, by operator.
    key_filters: BTreeMap<NodeId, Vec<(ColumnId, Arc<KeyFilter>)>>,
    /// Created on first use.
    spill_space: OnceLock<SpillSpace>,
    /// Columns of the tables whose reads are not verified, since locking a row reveals that it has changed.
    skipping: Columns,
    /// The kind of all its reads, if it is the query of a [constraint](check).
    check: Option<txn::ReadKind>,
    /// The last sequence that was read like a table, with the column that has used its state.
    sequence_row: Option<(u32, sql_bind::tree::Effect, sql_catalog::sequence_counter::SequenceState)>,
    /// The cumulative statistics, once a function has read them.
    object_counts: Option<Box<sql_pg_catalog::ObjectCounts>>,
    /// The results of each function that has read a system view.
    view_results: view_functions::ViewResults,
    first_calls: FirstCalls,
    /// In a flow: what its one scan is to read.
    assignment: Option<column_scan::Assignment>,
    /// Why distributed operators have run at the gateway instead. After one failure no others are tried.
    flow_failures: BTreeMap<NodeId, String>,
    /// For EXPLAIN ANALYZE, by operator.
    statistics: Option<Recorder>,
}

impl<'p> Execution<'p> {
    /// Row by row, without a budget.
    pub fn new(running: &'p Running, plan: &'p QueryPlan) -> Self {
        Execution {
            running,
            plan,
            open: open::open,
            row: vec![Datum::Null; plan.columns.len()],
            steps: 0,
            looked_at: 0,
            budget: usize::MAX,
            rows_left: usize::MAX,
            result_bytes: 0,
            demand: Demand::All,
            vectorizes: false,
            modes: modes::ResolvedModes::default(),
            handoff: None,
            uses_column_cache: false,
            started: BTreeMap::new(),
            is_before_writes: false,
            account: None,
            subqueries: BTreeMap::new(),
            spools: BTreeMap::new(),
            probes: BTreeMap::new(),
            work_tables: BTreeMap::new(),
            cached_for: None,
            calls: call_cache::CallCache::default(),
            lookups: BTreeMap::new(),
            key_filters: BTreeMap::new(),
            spill_space: OnceLock::new(),
            skipping: Columns::new(),
            check: None,
            sequence_row: None,
            object_counts: None,
            view_results: Default::default(),
            first_calls: BTreeMap::new(),
            assignment: None,
            flow_failures: BTreeMap::new(),
            statistics: running.profile.clone().map(|profile| Recorder::new(profile, plan.id)),
        }
    }

    /// Counts a step of work on so many bytes, and now and then looks whether to go on.
    fn spend(&mut self, bytes: usize) -> Result<()> {
        const LOOK_STEPS: usize = 256;
        self.steps += 1 + bytes / BYTES_A_STEP;
        if self.steps - self.looked_at < LOOK_STEPS {
            return Ok(());
        }
        self.looked_at = self.steps;
        if self.handoff.is_some() && self.budget < usize::MAX && sql_context::cpu::is_overdrawn() {
            // A query can pause only on a thread of its own.
            self.budget = self.budget.min(self.steps - 1);
        }
        if self.handoff.is_some() && self.is_over_budget() {
            // A loop that never waits cannot move. This applies the session's limits and frees the thread's other tasks.
            return interrupt::guarded(interrupt::check);
        }
        interrupt::check()
    }

    /// Adds the counts so far to the profile. The reader of a query on another thread may not wait for its end.
    fn publish_statistics(&mut self) {
        if let Some(statistics) = &mut self.statistics {
            statistics.publish(&self.flow_failures);
        }
    }

    fn is_over_budget(&self) -> bool {
        self.steps > self.budget
    }

    /// Counts work on so many bytes that is about to begin. An unknown amount exceeds any budget.
    fn exceeds_budget_with(&mut self, bytes: Option<usize>) -> bool {
        self.steps += bytes.unwrap_or(0) / BYTES_A_STEP;
        bytes.is_none() || self.is_over_budget()
    }

    /// Prepares for large inputs: a thread of its own, a memory account and the column cache.
    async fn scale_up(&mut self) {
        if let Some(routines) = self.running.routines.as_ref().filter(|_| self.handoff.is_some())
            && handoff::stays_for_calls(self.plan, routines.session_calls(), self.steps, self.result_bytes)
            && Shortcut::ThreadHandoff.select(true, true, false)
        {
            self.budget = self.steps + handoff::BUDGET_STEPS;
            return;
        }

        Shortcut::ThreadHandoff.reached_if(self.handoff.is_some());
        self.leave_session_thread().await;
        self.budget = usize::MAX;
        self.uses_column_cache = self.vectorizes;
    }

    async fn leave_session_thread(&mut self) {
        if let Some(handoff) = self.handoff.take() {
            self.is_before_writes = false;
            self.account = handoff.leave().await;
        }
    }

    fn values<'a>(&'a self, ids: &'a [ColumnId]) -> impl Iterator<Item = &'a Datum> {
        ids.iter().map(|id| &self.row[*id])
    }

    fn set_null(&mut self, ids: &[ColumnId]) {
        ids.iter().for_each(|id| self.row[*id] = Datum::Null);
    }

    /// Adds the values of these columns to a buffer, as one row.
    fn keep(&mut self, ids: &[ColumnId], buffer: &mut RowBuffer) -> Result<()> {
        let bytes = buffer.push(self.values(ids));
        buffer.spill_if_large(self)?;
        self.spend(bytes)
    }

    fn spill_space(&self) -> &SpillSpace {
        self.spill_space.get_or_init(|| self.running.spill_space())
    }

    /// Where to spill a data structure of this size, if it is too large for memory.
    #[inline]
    fn overflow(&self, bytes: usize) -> Option<&SpillSpace> {
        let is_large = bytes > UNSPILLED_BYTES && bytes > self.spill_space().threshold_bytes();
        let is_forced = bytes / BYTES_A_STEP > Shortcut::OperatorSpill.page_rows(usize::MAX, self.steps / BYTES_A_STEP);
        ((is_large || is_forced) && Shortcut::OperatorSpill.is_taken()).then(|| self.spill_space())
    }
}

/// Whether an error comes from the values of one row, so that it counts only if that row is asked for.
pub fn is_row_error(error: &SqlError) -> bool {
    // Besides data exceptions: unknown names and bad syntax in a value, unsupported arguments, and domain constraints.
    const CLASSES: [&str; 6] = ["21", "22", "3D", "3F", "42", "0A"];
    let is_of_values = CLASSES.iter().any(|class| error.code.starts_with(class))
        || matches!(error.code, code::NOT_NULL_VIOLATION | code::CHECK_VIOLATION);
    is_of_values && error.retry == RetryScope::None
}

/// Does work whose allocations are not the query's: the storage engine's, or those of rows that another thread frees.
fn aside<T>(account: Option<&Account>, work: impl FnOnce() -> T) -> T {
    match account {
        Some(account) => account.aside(work),
        None => work(),
    }
}

/// The same for work that waits.
fn aside_async<T>(account: Option<&Account>, work: impl Future<Output = T>) -> impl Future<Output = T> {
    let mut work = Box::pin(work);
    std::future::poll_fn(move |context| aside(account, || work.as_mut().poll(context)))
}

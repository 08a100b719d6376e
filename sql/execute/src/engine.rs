//! DataFusion: how it is set up, where its memory is counted, and what its errors mean.

mod gather;
mod spill;

pub(crate) use gather::Threads;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::config::ConfigOptions;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::{MemoryPool, MemoryReservation};
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::{SendableRecordBatchStream, SessionState, SessionStateBuilder, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::combine_partial_final_agg::CombinePartialFinalAggregate;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::prelude::SessionConfig;
use sql_context::memory::Account;
use sql_error::{SqlError, code};

/// What the sorts and aggregates of all queries may put on disk together when there is no room for it in memory.
const SPILLED_BYTES_MAX: u64 = 8 << 30;

/// What a sort reserves before its first row, for merging what it may put on disk. DataFusion's ten megabytes would be most of what is
/// left for small sorts beside large ones.
const SORT_BYTES_MIN: usize = 2 << 20;

/// DataFusion, as the sessions of a node share it.
pub(crate) struct Engine(SessionState);

impl Engine {
    pub fn new() -> Result<Engine, SqlError> {
        let runtime = RuntimeEnvBuilder::new().with_disk_manager_builder(spill::disk_manager(SPILLED_BYTES_MAX));
        let state = SessionStateBuilder::new()
            .with_config(config())
            .with_runtime_env(runtime.build_arc().map_err(from_datafusion)?);
        Ok(Engine(state.with_physical_optimizer_rules(Vec::new()).build()))
    }

    /// Starts a plan. Its operators reserve what they hold in the account, and spill or fail with 53200 where that refuses.
    /// With threads all of it runs on those; without, on the caller's, and then each of its tables must have one partition.
    pub async fn start(
        &self,
        plan: &LogicalPlan,
        account: Arc<Account>,
        threads: Option<Threads>,
        temp_file_limit_kib: Option<usize>,
    ) -> Result<SendableRecordBatchStream> {
        let Engine(state) = self;
        let physical = state.query_planner().create_physical_plan(plan, state).await?;
        let physical = match threads {
            Some(threads) => threads.distribute(physical)?,
            None => merge_aggregate_phases(physical)?,
        };
        let mut runtime = self.runtime(account);
        if let Some(limit) =
            temp_file_limit_kib.map(|kib| (kib as u64) << 10).filter(|limit| *limit < SPILLED_BYTES_MAX)
        {
            let disk = spill::disk_manager(limit).build()?;
            Arc::make_mut(&mut runtime).disk_manager = Arc::new(disk);
        }
        physical.execute(0, Arc::new(TaskContext::from(state).with_runtime(runtime)))
    }

    /// For operators that reserve what they hold in an account.
    pub fn runtime(&self, account: Arc<Account>) -> Arc<RuntimeEnv> {
        let memory_pool = Arc::new(QueryPool { account, reserved_bytes: AtomicUsize::new(0) });
        Arc::new(RuntimeEnv { memory_pool, ..(**self.0.runtime_env()).clone() })
    }
}

/// The settings of all our plans.
pub(crate) fn config() -> SessionConfig {
    SessionConfig::new().with_target_partitions(1).with_sort_spill_reservation_bytes(SORT_BYTES_MIN)
}

/// Makes one operator of the partial and the final phase of each aggregate that has nothing between them.
fn merge_aggregate_phases(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    CombinePartialFinalAggregate::new().optimize(plan, &ConfigOptions::new())
}

/// A query's account as DataFusion sees it.
#[derive(Debug)]
struct QueryPool {
    account: Arc<Account>,
    reserved_bytes: AtomicUsize,
}

impl fmt::Display for QueryPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl MemoryPool for QueryPool {
    fn name(&self) -> &str {
        "a query's account"
    }

    fn grow(&self, _: &MemoryReservation, bytes: usize) {
        self.account.reserve(bytes);
        self.reserved_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn shrink(&self, _: &MemoryReservation, bytes: usize) {
        self.account.release(bytes);
        self.reserved_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn try_grow(&self, _: &MemoryReservation, bytes: usize) -> Result<()> {
        // Operators spill on this kind of error alone.
        let exhausted =
            |refused: SqlError| DataFusionError::ResourcesExhausted(refused.detail.clone().unwrap_or_default());
        self.account.try_reserve(bytes).map_err(exhausted)?;
        self.reserved_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn reserved(&self) -> usize {
        self.reserved_bytes.load(Ordering::Relaxed)
    }
}

/// An error of ours, to pass through DataFusion.
pub(crate) fn to_datafusion(error: SqlError) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// What a client is told of an error of DataFusion's, or of one of ours that has passed through it.
pub(crate) fn from_datafusion(error: DataFusionError) -> SqlError {
    match error.find_root() {
        DataFusionError::External(inner) if let Some(own) = inner.downcast_ref::<SqlError>() => own.clone(),
        DataFusionError::ResourcesExhausted(said) => {
            SqlError::new(code::OUT_OF_MEMORY, "out of memory").detail(said.lines().next().unwrap_or_default())
        }
        other => {
            let mut causes = std::iter::successors(Some(other as &dyn std::error::Error), |error| error.source());
            match causes.find_map(|cause| cause.downcast_ref::<std::io::Error>()) {
                Some(cause) if cause.kind() == std::io::ErrorKind::StorageFull => {
                    SqlError::new(code::DISK_FULL, format!("could not write to a temporary file: {cause}"))
                }
                Some(cause) if cause.kind() == std::io::ErrorKind::FileTooLarge => {
                    SqlError::new("53400", "temporary file size exceeds temp_file_limit or the node's limit")
                }
                _ => SqlError::internal(other),
            }
        }
    }
}

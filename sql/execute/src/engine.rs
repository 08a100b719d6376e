//! DataFusion: how it is set up, where its memory is counted, and what its errors mean.

mod batch_size;
mod gather;
mod hash_join;
mod key_filter;
mod semi_join;
mod spill;
mod streams;

pub(crate) use batch_size::with_fitted_batches;
pub(crate) use gather::Threads;
pub(crate) use hash_join::SpillingJoinExec;
pub(crate) use key_filter::KeyFilter;
pub(crate) use semi_join::with_early_exit;
pub(crate) use streams::Plan;

mod task_tracer;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::{MemoryPool, MemoryReservation};
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::prelude::SessionConfig;
use sql_context::memory::Account;
use sql_error::{SqlError, code};

use crate::spill::{SpillSpace, file_error};

/// What a sort reserves before its first row, for merging what it may put on disk. DataFusion's ten megabytes would be most of what is
/// left for small sorts beside large ones.
const SORT_BYTES_MIN: usize = 2 << 20;

/// The memory that a row takes in a join's hash table.
const ENTRY_BYTES: usize = 40;

/// DataFusion, as the sessions of a node share it.
pub(crate) struct Engine {
    runtime: RuntimeEnv,
    pub config: SessionConfig,
    pub spill_space: SpillSpace,
}

impl Engine {
    pub fn new(spill_space: SpillSpace) -> Result<Engine, SqlError> {
        // It fails only if another node in this process has set it.
        let _ = datafusion::common::runtime::set_join_set_tracer(&task_tracer::TaskTracer);
        let runtime = RuntimeEnvBuilder::new().with_disk_manager_builder(spill::disk_manager(&spill_space));
        Ok(Engine { runtime: runtime.build().map_err(from_datafusion)?, config: config(), spill_space })
    }

    /// Starts a plan that has one partition. Its operators reserve what they hold in the account, and spill or fail with
    /// 53200 where that refuses.
    pub fn start(&self, plan: &Plan, account: Arc<Account>, space: &SpillSpace) -> Result<SendableRecordBatchStream> {
        let config = self.config.clone().with_extension(Arc::new(space.clone()));
        let runtime = self.runtime(account, space.clone())?;
        plan.execute(0, Arc::new(TaskContext::default().with_session_config(config).with_runtime(runtime)))
    }

    /// For operators that reserve what they hold in an account, and spill to this space.
    pub fn runtime(&self, account: Arc<Account>, space: SpillSpace) -> Result<Arc<RuntimeEnv>> {
        let disk_manager = Arc::new(spill::disk_manager(&space).build()?);
        let memory_pool = Arc::new(QueryPool { account, space, reserved_bytes: AtomicUsize::new(0) });
        Ok(Arc::new(RuntimeEnv { memory_pool, disk_manager, ..self.runtime.clone() }))
    }
}

/// The settings of all our plans.
pub(crate) fn config() -> SessionConfig {
    SessionConfig::new().with_target_partitions(1).with_sort_spill_reservation_bytes(SORT_BYTES_MIN)
}

/// A query's account as DataFusion sees it.
#[derive(Debug)]
struct QueryPool {
    account: Arc<Account>,
    space: SpillSpace,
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

    fn try_grow(&self, reservation: &MemoryReservation, bytes: usize) -> Result<()> {
        // An operator that can spill leaves room for the query's others, which need some memory even to spill.
        let held = reservation.size();
        if reservation.consumer().can_spill() && held > 2 * bytes && held > self.space.free_bytes() / 2 {
            return Err(DataFusionError::ResourcesExhausted("An operator has exceeded its share of memory.".into()));
        }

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
            causes.find_map(|cause| cause.downcast_ref()).map_or_else(|| SqlError::internal(other), file_error)
        }
    }
}

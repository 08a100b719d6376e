//! Keeps the leaves of vector indexes small and well placed.
//!
//! ```text
//!   Survey an index ─▶ Check a leaf ─┬─ large ─▶ train centroids, add their leaves ─┬▶ it drains ─▶ Retire
//!                          ▲         └─ small ──────────────────────────────────────┘       │
//!                          └──────────────── the leaves that have received entries ◀────────┘
//! ```
//!
//! Every step is a transaction, and the tree records what is unfinished. So any node may run any task at any time, and a
//! task that is lost with its node is asked for again by the next search or writer that meets its leaf.

mod edit;
mod mover;
mod retire;
mod split;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kv_types::keys::prefix_end;
use sql_catalog::{IndexDescriptor, Table};
use sql_error::{RetryScope, code};
use sql_functions::FunctionContext;
use txn::{ReadKind, ScanRequest, Transaction, TxnOptions};

use super::reader::VectorReader;
use super::{Result, corrupt};
use crate::Resources;
use crate::vector_state::column::VectorColumn;
use crate::vector_state::keys::{NodeId, TreeKeys};
use crate::vector_state::task::{GRACE, Step, Task};

/// The grace before an index is published. Its first searches would otherwise scan the emptied initial leaf.
const BUILD_GRACE: Duration = Duration::from_millis(500);
const BUILD_RETIREMENTS: usize = 4;

/// Upkeep gives way to clients: it waits only briefly for their locks, and tries only a few times.
const LOCK_TIMEOUT: Duration = Duration::from_millis(200);
const ATTEMPTS: u32 = 8;

/// Runs a task from the node's queue, unless its index is gone, and queues what follows from it. The context is of the
/// table's database.
///
/// # Errors
/// As any transaction. The task is queued again unless the error is permanent.
pub async fn perform(resources: &Resources, context: FunctionContext<'_>, task: Task) -> Result<()> {
    let table = context.catalog.table(task.table_id());
    let is_meant = |table: &Table, index: &IndexDescriptor| task.prefix.starts_with(&table.keys(index).prefix());
    let Some((table, index)) =
        table.and_then(|own| Some((own, own.indexes.iter().find(|index| is_meant(own, index))?)))
    else {
        return Ok(());
    };

    let queue = &resources.vector_upkeep;
    match Organizer::new(resources, context, table, index, GRACE)?.run(&task).await {
        Ok(following) => {
            for next in following {
                // Retirement starts at once after a drain, and then waits for its grace period.
                let delay = if task.step == Step::Retire && next.step == Step::Retire { GRACE } else { Duration::ZERO };
                queue.push(next, delay, None);
            }
            Ok(())
        }
        Err(error) => {
            if !error.code.starts_with("XX") && !error.code.starts_with("22") {
                queue.push(task, GRACE, None);
            }
            Err(error)
        }
    }
}

/// Trains the trees of a new index, and moves its entries into their leaves. REQUIRES: all writers maintain the index.
///
/// # Errors
/// As any transaction.
pub async fn organize(
    resources: &Resources,
    context: FunctionContext<'_>,
    table: &Arc<Table>,
    index: &IndexDescriptor,
) -> Result<()> {
    let organizer = Organizer::new(resources, context, table, index, BUILD_GRACE)?;
    let mut tasks = BTreeSet::from([Task { step: Step::Survey, prefix: table.keys(index).prefix().into() }]);

    // A long transaction can delay retirement indefinitely. Searches ask for it again later.
    for _ in 0..BUILD_RETIREMENTS {
        let mut waiting = BTreeSet::new();
        while let Some(task) = tasks.pop_first() {
            for next in organizer.run(&task).await? {
                if task.step == Step::Retire && next.step == Step::Retire { &mut waiting } else { &mut tasks }
                    .insert(next);
            }
        }
        if waiting.is_empty() {
            break;
        }

        tokio::time::sleep(BUILD_GRACE).await;
        tasks = waiting;
    }
    Ok(())
}

/// What the tasks of one index share.
struct Organizer<'a> {
    resources: &'a Resources,
    index: &'a IndexDescriptor,
    column: VectorColumn,
    reader: VectorReader<'a>,
    grace: Duration,
}

impl<'a> Organizer<'a> {
    fn new(
        resources: &'a Resources,
        context: FunctionContext<'a>,
        table: &'a Arc<Table>,
        index: &'a IndexDescriptor,
        grace: Duration,
    ) -> Result<Self> {
        let column = VectorColumn::of(table, index)?;
        Ok(Organizer { resources, index, column, reader: VectorReader::new(context, table, column)?, grace })
    }

    /// Returns the tasks that follow from this one.
    async fn run(&self, task: &Task) -> Result<Vec<Task>> {
        let tree = TreeKeys(task.prefix.clone());
        match task.step {
            Step::Survey => Box::pin(self.survey(&task.prefix)).await,
            Step::Check { leaf, may_merge } => Box::pin(split::check(self, &tree, leaf, may_merge)).await,
            Step::Retire => Box::pin(retire::run(self, &tree)).await,
        }
    }

    async fn survey(&self, index_prefix: &Bytes) -> Result<Vec<Task>> {
        let transaction = self.begin()?;
        let whole = ScanRequest::over(index_prefix.clone(), prefix_end(index_prefix));
        let mut request = ScanRequest { max_rows: 1, kind: ReadKind::Unverified, ..whole };

        let mut tasks = Vec::new();
        loop {
            let page = transaction.scan(&request).await?;
            request.start = match (page.rows.first(), page.resume) {
                (Some(first), _) => {
                    let tree = TreeKeys::of_key(self.reader.table, self.index, &first.key);
                    let tree = tree.ok_or_else(|| corrupt("a key belongs to no tree"))?;
                    tasks.push(Task::on(&tree, Step::Check { leaf: NodeId::INITIAL, may_merge: false }));
                    prefix_end(&tree.0)
                }
                (None, Some(rest)) => rest.start,
                (None, None) => return Ok(tasks),
            };
        }
    }

    /// A transaction whose reads pass the writes of open transactions.
    fn begin(&self) -> Result<Arc<Transaction>> {
        let options = TxnOptions { lock_timeout: Some(LOCK_TIMEOUT), ..TxnOptions::default() };
        let transaction = self.resources.database.begin(options)?;
        transaction.set_non_blocking(true);
        Ok(transaction)
    }

    /// Runs and commits a transaction, and repeats it after a conflict.
    async fn transact<T, F: Future<Output = Result<T>>>(&self, body: impl Fn(Arc<Transaction>) -> F) -> Result<T> {
        let mut attempt = 1;
        loop {
            let transaction = self.begin()?;
            let error = match body(transaction.clone()).await {
                Ok(value) => match transaction.commit().await {
                    Ok(_) => return Ok(value),
                    Err(error) => error.into(),
                },
                Err(error) => error,
            };

            transaction.rollback().await;
            if attempt == ATTEMPTS || (error.retry == RetryScope::None && error.code != code::LOCK_NOT_AVAILABLE) {
                return Err(error);
            }
            tokio::time::sleep(Duration::from_millis(1 << attempt)).await;
            attempt += 1;
        }
    }
}

/// Randomness that differs for each transaction, and that a simulation repeats.
fn random_of(transaction: &Transaction) -> clock::Random {
    let id = u128::from_le_bytes(transaction.id().to_bytes());
    clock::Random::from_seed(id as u64 ^ (id >> 64) as u64)
}

//! The upkeep that this node's writers and searches have asked for. It is kept in memory only.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sql_catalog::{IndexDescriptor, IndexKeys};
use tokio::sync::Notify;
use tokio::time::Instant;
use txn::Transaction;

use super::keys::{NodeId, TreeKeys};
use super::nodes::LeafSizes;
use super::task::{GRACE, Step, Task};

/// Further tasks and counts are dropped.
const TASKS_MAX: usize = 65_536;

/// A task waits for at most this many transactions.
const WRITERS_MAX: usize = 8;

/// How often tasks that are not due are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The tasks of one node.
#[derive(Default)]
pub struct Queue {
    state: Mutex<State>,
    has_tasks: Notify,
}

#[derive(Default)]
struct State {
    /// The insertions and the deletions in each leaf since its last check. Shared counters would make writers conflict.
    changes: BTreeMap<Task, usize>,
    tasks: BTreeMap<Task, Pending>,
    /// The last task that was handed out. The next comes after it, so that none starves.
    last: Option<Task>,
}

struct Pending {
    not_before: Instant,
    /// The task runs after each of these has ended, when its writes can be seen. If there are none, it runs once.
    writers: Vec<Weak<Transaction>>,
}

impl Queue {
    /// Waits for a task that is due.
    pub async fn next(&self) -> Task {
        loop {
            let is_empty = {
                let mut state = self.state.lock();
                if let Some(task) = state.take_due() {
                    return task;
                }
                state.tasks.is_empty()
            };

            if is_empty {
                self.has_tasks.notified().await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks to organize an index that a transaction is loading, if upkeep moves its entries.
    pub(crate) fn note_load(&self, transaction: &Arc<Transaction>, table_id: u32, index: &IndexDescriptor) {
        if index.kind().moves_entries() {
            let prefix = IndexKeys::of(table_id, index).prefix().into();
            self.push(Task { step: Step::Survey, prefix }, Duration::ZERO, Some(transaction));
        }
    }

    /// Counts a new or deleted entry, and asks to check its leaf after enough of them.
    pub(crate) fn note_change(&self, writer: &Arc<Transaction>, tree: &TreeKeys, leaf: NodeId, is_deletion: bool) {
        if matches!(leaf, NodeId::ZEROS | NodeId::NULLS) {
            return;
        }

        let task = Task::on(tree, Step::Check { leaf, may_merge: is_deletion });
        let mut state = self.state.lock();
        let changes = state.changes.remove(&task).unwrap_or(0) + 1;
        if changes >= LeafSizes::current().target / 8 {
            drop(state);
            return self.push(task, Duration::ZERO, Some(writer));
        }

        if state.changes.len() >= TASKS_MAX {
            state.changes.clear();
        }
        state.changes.insert(task, changes);
    }

    /// For a leaf that a search has found to be too large, or empty.
    pub(crate) fn note_size(&self, reader: &Arc<Transaction>, tree: &TreeKeys, leaf: NodeId, is_empty: bool) {
        self.push(Task::on(tree, Step::Check { leaf, may_merge: is_empty }), Duration::ZERO, Some(reader));
    }

    /// The node that has split the leaf normally retires it first.
    pub(crate) fn note_draining(&self, tree: &TreeKeys) {
        self.push(Task::on(tree, Step::Retire), 2 * GRACE, None);
    }

    #[allow(clippy::disallowed_methods, reason = "measures a delay; virtual under simulation")]
    pub(crate) fn push(&self, task: Task, delay: Duration, writer: Option<&Arc<Transaction>>) {
        let not_before = Instant::now() + delay;
        let mut state = self.state.lock();
        if state.tasks.len() >= TASKS_MAX {
            return;
        }

        let pending = state.tasks.entry(task).or_insert(Pending { not_before, writers: Vec::new() });
        pending.not_before = pending.not_before.min(not_before);
        if let Some(writer) = writer.map(Arc::downgrade)
            && !pending.writers.iter().any(|known| known.ptr_eq(&writer))
        {
            pending.writers.truncate(WRITERS_MAX - 1);
            pending.writers.push(writer);
        }
        self.has_tasks.notify_one();
    }
}

impl State {
    #[allow(clippy::disallowed_methods, reason = "measures a delay; virtual under simulation")]
    fn take_due(&mut self) -> Option<Task> {
        let now = Instant::now();
        let has_ended = |writer: &Weak<Transaction>| writer.upgrade().is_none_or(|writer| writer.is_finished());
        let is_due = |(_, pending): &(&Task, &Pending)| {
            pending.not_before <= now && (pending.writers.is_empty() || pending.writers.iter().any(has_ended))
        };

        let later = self.last.iter().flat_map(|last| self.tasks.range(last..).filter(move |(task, _)| *task != last));
        let task = later.chain(&self.tasks).find(is_due)?.0.clone();

        let mut pending = self.tasks.remove(&task)?;
        pending.writers.retain(|writer| !has_ended(writer));
        if !pending.writers.is_empty() {
            self.tasks.insert(task.clone(), pending);
        }
        self.last = Some(task.clone());
        Some(task)
    }
}

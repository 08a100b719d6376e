//! Commits a job's descriptor changes together with its checkpoints.

use std::time::Duration;

use futures::future::BoxFuture;
use sql_catalog::sequence_counter::SequenceState;
use sql_catalog::{
    Catalog, Descriptor, ForeignKeyDescriptor, JobLocks, JobStep, LockMode, PendingChange, Shadow, ShadowState,
    TableDescriptor, dropped,
};
use sql_coordination::CounterHandover;
use sql_error::{RetryScope, SqlError};
use tokio::time::Instant;

use super::conflicts;
use super::context::JobContext;
use super::payload::{Checkpoint, Stage};

/// The pause before a transition is tried again after a conflict.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// After this long, a conflict is left to the job's own backoff, during which it holds no lock.
const RETRY_TIME: Duration = Duration::from_millis(150);

/// One atomic change of the job's tables.
#[derive(Clone, Copy)]
pub(super) enum Transition {
    /// Has writers maintain the additions in this state.
    Attach(ShadowState),
    /// Changes nothing, but lets the job wait for the transactions that are open now.
    NewVersion,
    /// Makes the target public. Dropped indexes become a write-only shadow, unless the tables are locked.
    Publish,
    /// Takes the shadow one state back.
    Detach,
    /// Ends the reservation, and hands the unused spans to garbage collection.
    Release,
}

/// A job's access to the catalog and to table locks.
pub(super) struct Publisher<'a> {
    context: &'a JobContext<'a>,
    tables: Vec<u32>,
    locks: JobLocks,
}

impl<'a> Publisher<'a> {
    pub fn new(context: &'a JobContext<'a>) -> Self {
        let tables = Vec::from_iter(context.payload.tables.iter().copied());
        let locks = JobLocks::new(&context.node.manager, &context.activity, &tables);
        Publisher { context, tables, locks }
    }

    /// The job's reservation of its table; `None` once it is released.
    pub fn reservation(&self) -> Option<PendingChange> {
        let pending = self.context.node.manager.current().table(self.context.source.id)?.pending.clone();
        pending.filter(|pending| pending.job == self.context.job.id().0)
    }

    /// Whether writers may have written to spans that the job owns.
    pub fn has_written_entries(&self, checkpoint: &Checkpoint) -> bool {
        checkpoint.stage != Stage::Reserved && self.context.payload.plan.new_indexes().next().is_some()
    }

    pub async fn wait_for_writers(&mut self) -> Result<(), SqlError> {
        self.wait_for_users(LockMode::Share).await
    }

    /// Waits for the transactions that use older versions of the tables in a mode that conflicts with `mode`.
    pub async fn wait_for_users(&mut self, mode: LockMode) -> Result<(), SqlError> {
        for table in &self.tables {
            self.locks.wait_for_older_users(*table, mode, None).await?;
        }
        Ok(())
    }

    /// Locks the tables and the changed sequences exclusively until the next commit.
    pub async fn lock(&mut self, patience: Option<Duration>) -> Result<(), SqlError> {
        let others = self.context.payload.others.iter();
        let sequences = others.filter(|other| matches!(other.before, Some(Descriptor::Sequence(_))));
        let ids = Vec::from_iter(self.tables.iter().copied().chain(sequences.map(|other| other.id)));
        self.locks.lock(&ids, LockMode::AccessExclusive, patience).await
    }

    pub async fn unlock(&mut self) {
        self.locks.unlock().await;
    }

    /// Commits a transition with a checkpoint, and returns when every node has the new descriptors.
    pub fn commit(&mut self, transition: Transition, next: Checkpoint) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(async move {
            let give_up_at = Instant::now() + RETRY_TIME;
            loop {
                match self.try_commit(transition, &next).await {
                    Err(error) if error.retry != RetryScope::None && Instant::now() < give_up_at => {
                        tokio::time::sleep(RETRY_PAUSE).await
                    }
                    committed => return committed,
                }
            }
        })
    }

    async fn try_commit(&mut self, transition: Transition, next: &Checkpoint) -> Result<(), SqlError> {
        let JobContext { job, payload, source, .. } = self.context;
        let previous = self.context.checkpoint().await?;
        let mut step = self.locks.begin().await?;
        let before = step.catalog().clone();

        let is_publication = matches!(transition, Transition::Publish);
        let releases = matches!(transition, Transition::Release) || (is_publication && payload.needs_lock());
        if is_publication {
            conflicts::check(&before, payload)?;
            self.put_results(&mut step).await?;
        }

        // Every table gets a new version, so that the writers of a referenced table see a new foreign key.
        for id in &self.tables {
            let Some(mut table) = step.catalog().table(*id).map(|table| table.descriptor().clone()) else { continue };
            table.pending = before.table(*id).and_then(|table| table.pending.clone()).filter(|_| !releases);
            if *id == source.id {
                self.apply(transition, next, &mut table);
            }
            step.put(Descriptor::Table(Box::new(table))).await?;
        }

        for change_log in previous.change_logs.iter().filter(|log| releases || !next.change_logs.contains(log)) {
            dropped::record_unused(&step.transaction, source.id, *change_log).await?;
        }
        if releases {
            self.drop_spans(&step, &before, next.stage == Stage::Published).await?;
        }

        job.checkpoint_in(&step.transaction, |progress| next.store(progress)).await?;
        if is_publication {
            job.forbid_cancel(&step.transaction).await?;
        }
        self.locks.commit(step).await
    }

    /// Sets the shadow and the provisional foreign keys of the job's own table.
    fn apply(&self, transition: Transition, next: &Checkpoint, table: &mut TableDescriptor) {
        let JobContext { payload, source, additions, .. } = self.context;
        let Some(pending) = &mut table.pending else { return };

        match transition {
            Transition::Attach(state) => {
                pending.shadow = Some(Shadow { table: Box::new(additions.descriptor().clone()), state });
                for key in payload.foreign_keys.iter().filter(|_| state != ShadowState::DeleteOnly) {
                    if table.foreign_keys.iter().all(|known| known.id != key.id) {
                        table.foreign_keys.push(ForeignKeyDescriptor { not_valid: true, ..key.clone() });
                    }
                }
            }
            Transition::Publish => {
                let removals = Some(Box::new(payload.plan.removals())).filter(|table| !table.indexes.is_empty());
                pending.shadow = removals.map(|table| Shadow { table, state: ShadowState::WriteOnly });
            }
            Transition::Detach => {
                let has_entries = |old: &Shadow| old.state == ShadowState::WriteOnly && !old.table.indexes.is_empty();
                let shadow = pending.shadow.take().filter(has_entries);
                pending.shadow = shadow.map(|shadow| Shadow { state: ShadowState::DeleteOnly, ..shadow });
                if next.stage != Stage::Published {
                    table.foreign_keys.clone_from(&source.foreign_keys);
                }
            }
            Transition::NewVersion | Transition::Release => {}
        }
    }

    async fn put_results(&self, step: &mut JobStep) -> Result<(), SqlError> {
        let JobContext { payload, node, .. } = self.context;
        for (id, after) in payload.results() {
            let Some(mut descriptor) = after else {
                step.delete(id).await?;
                continue;
            };

            if payload.others.iter().any(|other| other.id == id && other.continues_sequence)
                && let (Descriptor::Sequence(new), Some(old)) = (&mut descriptor, step.catalog().sequence(id))
            {
                // `finish` replaces this initial state with the old counter's.
                let initial = SequenceState { last_value: new.start, is_called: false };
                let handover = CounterHandover::begin(&node.sequences, old, new, initial).await?;
                handover.finish(&node.sequences, &step.transaction).await?;
            }
            step.put(descriptor).await?;
        }
        Ok(())
    }

    /// Spans that were public stay readable in the past. The others are cleared by the next sweep.
    async fn drop_spans(&self, step: &JobStep, before: &Catalog, is_published: bool) -> Result<(), SqlError> {
        let JobContext { payload, source, .. } = self.context;
        let public = if is_published { &payload.plan.target } else { &payload.plan.source };
        let owned =
            Vec::from_iter(payload.plan.new_indexes().map(|index| index.index_id).chain([payload.row_index_id]));
        for index_id in owned {
            if !public.has_index_at(index_id) {
                dropped::record_unused(&step.transaction, source.id, index_id).await?;
            }
        }

        if is_published {
            let mut before = before.clone();
            before.insert_table(source.clone());
            for (table_id, index_id) in &payload.dropped_indexes {
                dropped::record(&step.transaction, &before, *table_id, *index_id).await?;
            }
        }
        Ok(())
    }
}

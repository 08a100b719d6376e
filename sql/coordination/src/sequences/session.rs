//! A session's sequence state: `currval`, `lastval`, and the values that it has reserved for a batch of rows.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use sql_catalog::sequence_cache::{Block, BlockLease};
use sql_catalog::sequence_counter::SequenceState;
use sql_catalog::{Catalog, EnabledRoles, Privileges, SequenceDescriptor};
use sql_error::{SqlError, code};

use super::{NodeSequences, exhausted};

/// The node's sequences, as one of its sessions uses them.
pub struct SessionSequences {
    /// What all sessions of the node share.
    pub node: Arc<NodeSequences>,
    state: Arc<Mutex<Drawn>>,
    /// Of a [fork](SessionSequences::fork): each value that it has returned, as a block.
    tentative: Option<Mutex<Vec<Block>>>,
}

/// The state behind `currval` and `lastval`. It is cheap to clone.
#[derive(Clone, Default)]
pub struct LastValues {
    /// `currval`, by sequence.
    current: imbl::OrdMap<u32, i64>,
    /// The sequence of the last `nextval`.
    last: Option<u32>,
}

#[derive(Default)]
struct Drawn {
    /// Values reserved for a batch, by sequence. They are revoked like those of the node.
    ready: BTreeMap<u32, VecDeque<Block>>,
    values: LastValues,
    /// How often the session has drawn from a `CACHE 1` sequence, or read its state.
    uncached_draws: u32,
    /// Set during EXPLAIN ANALYZE.
    trace: Option<txn::RegionTrace>,
}

impl Drawn {
    fn returned(&mut self, sequence: u32, value: i64) {
        self.values.last = Some(sequence);
        self.values.current.insert(sequence, value);
    }

    fn usable(&mut self, sequence: &SequenceDescriptor, lease: &BlockLease) -> Option<&mut VecDeque<Block>> {
        let blocks = self.ready.get_mut(&sequence.id)?;
        blocks.retain(|block| block.is_usable(sequence, lease));
        Some(blocks)
    }
}

impl SessionSequences {
    /// Nothing drawn.
    pub fn new(node: &Arc<NodeSequences>) -> Arc<Self> {
        Arc::new(SessionSequences { node: node.clone(), state: Arc::default(), tentative: None })
    }

    /// A handle for one of several concurrent statements. Its values count only once they are [kept](Self::keep).
    pub fn fork(&self) -> Arc<Self> {
        Arc::new(SessionSequences {
            node: self.node.clone(),
            state: self.state.clone(),
            tentative: Some(Mutex::default()),
        })
    }

    /// Whether each fork has drawn its values after those of the forks before it.
    pub fn are_in_order(forks: &[Arc<Self>]) -> bool {
        let mut previous = BTreeMap::new();
        values_of(forks)
            .all(|value| previous.insert(value.sequence.id, value.positions.start) < Some(value.positions.start))
    }

    /// Sets `currval` and `lastval` as if the forks had run one after the other.
    pub fn keep(&self, forks: &[Arc<Self>]) {
        for mut block in values_of(forks) {
            if let Some(value) = block.pop() {
                self.state.lock().returned(block.sequence.id, value);
            }
        }
    }

    /// Reserves the values of undone statements for their next execution, so that undoing leaves no gap.
    pub fn give_back(&self, forks: &[Arc<Self>]) {
        let ready = &mut self.state.lock().ready;
        for block in values_of(forks) {
            let blocks = ready.entry(block.sequence.id).or_default();
            blocks.insert(blocks.partition_point(|other| other.positions.start < block.positions.start), block);
        }
    }

    /// Drops the unused values of `CACHE 1` sequences, which would be out of order in a later statement.
    pub fn release_uncached(&self) {
        self.state.lock().ready.retain(|_, blocks| blocks.front().is_some_and(|block| block.sequence.cache != 1));
    }

    /// A counter that changes whenever the session draws from a `CACHE 1` sequence, or reads its state.
    pub fn uncached_draws(&self) -> u32 {
        self.state.lock().uncached_draws
    }

    /// Starts or stops recording the regions that the session waits for to get values.
    pub fn set_region_trace(&self, trace: Option<txn::RegionTrace>) {
        self.state.lock().trace = trace;
    }

    fn trace(&self) -> Option<txn::RegionTrace> {
        self.state.lock().trace.clone()
    }

    /// The current results of `currval` and `lastval`.
    pub fn last_values(&self) -> LastValues {
        self.state.lock().values.clone()
    }

    /// Restores them for a retry. The values that were drawn meanwhile become gaps.
    pub fn restore_last_values(&self, earlier: &LastValues) {
        self.state.lock().values.clone_from(earlier);
    }

    /// Sets `currval` and `lastval` after a job has drawn from a new sequence on the session's behalf.
    ///
    /// # Errors
    /// As any read.
    pub async fn adopt_last_value(&self, id: u32) -> Result<(), SqlError> {
        let catalog = self.node.manager.current();
        let Some(sequence) = catalog.sequence(id) else { return Ok(()) };

        let state = self.node.state(&catalog, sequence).await?;
        if state.is_called {
            self.state.lock().returned(id, state.last_value);
        }
        Ok(())
    }

    /// DISCARD SEQUENCES.
    pub fn discard(&self) {
        *self.state.lock() = Drawn::default();
    }

    /// Reserves the next `count` values at once.
    pub async fn prepare(
        &self,
        catalog: &Catalog,
        pinned: &Arc<SequenceDescriptor>,
        count: usize,
    ) -> Result<(), SqlError> {
        if catalog.is_temporary(pinned.schema_id) {
            return Ok(());
        }

        let (sequence, lease) = self.node.manager.lease_sequence(catalog, pinned).await?;
        let ready: i64 =
            self.state.lock().usable(&sequence, &lease).map_or(0, |blocks| blocks.iter().map(Block::remaining).sum());

        let mut missing = count as i64 - ready;
        while missing > 0 {
            let block = match self.node.manager.sequence_cache.take(&sequence, missing, &lease) {
                Some(block) => block,
                None => self.node.take(catalog, pinned, missing, self.trace()).await?,
            };
            missing -= block.remaining();
            self.state.lock().ready.entry(sequence.id).or_default().push_back(block);
        }
        Ok(())
    }

    /// `nextval`; 2200H when the sequence is exhausted.
    pub async fn next(&self, catalog: &Catalog, pinned: &Arc<SequenceDescriptor>) -> Result<i64, SqlError> {
        let manager = &self.node.manager;
        let (sequence, lease) = manager.lease_sequence(catalog, pinned).await?;

        let ready =
            self.state.lock().usable(&sequence, &lease).and_then(|blocks| Some(blocks.front_mut()?.split_off(1)));
        let mut block = match ready.or_else(|| manager.sequence_cache.take(&sequence, 1, &lease)) {
            Some(block) => block,
            None if catalog.is_temporary(sequence.schema_id) => {
                let value = self.node.temporary.next(&sequence).ok_or_else(|| exhausted(&sequence))?;
                self.state.lock().returned(sequence.id, value);
                return Ok(value);
            }
            None => Box::pin(self.node.take(catalog, pinned, 1, self.trace())).await?,
        };
        self.node.prefetch(catalog, &sequence, lease);

        if let Some(tentative) = &self.tentative {
            tentative.lock().push(block.clone());
        }
        let value = block.pop().ok_or_else(|| exhausted(&sequence))?;

        let mut state = self.state.lock();
        state.uncached_draws = state.uncached_draws.wrapping_add(u32::from(sequence.cache == 1));
        if self.tentative.is_none() {
            state.returned(sequence.id, value);
        }
        Ok(value)
    }

    /// `last_value` and `is_called`, without the values that the session has reserved for later rows. It counts among
    /// the [draws](Self::uncached_draws).
    ///
    /// # Errors
    /// As [`NodeSequences::state`].
    pub async fn read(&self, catalog: &Catalog, sequence: &Arc<SequenceDescriptor>) -> Result<SequenceState, SqlError> {
        let reserved = Vec::from_iter(self.state.lock().ready.get(&sequence.id).into_iter().flatten().cloned());
        let read = self.node.state_without(catalog, sequence, &reserved).await?;

        let mut state = self.state.lock();
        state.uncached_draws = state.uncached_draws.wrapping_add(u32::from(sequence.cache == 1));
        Ok(read)
    }

    /// Whether the values that it returns can be [given back](Self::give_back).
    pub fn is_tentative(&self) -> bool {
        self.tentative.is_some()
    }

    /// `currval`; 55000 before the first `nextval`.
    pub fn current(&self, sequence: &SequenceDescriptor) -> Result<i64, SqlError> {
        let value = self.state.lock().values.current.get(&sequence.id).copied();
        value.ok_or_else(|| undefined(&format!("currval of sequence \"{}\"", sequence.name)))
    }

    /// `lastval`; 55000 also if the sequence was dropped, 42501 without a privilege on it.
    pub fn last(&self, catalog: &Catalog, roles: &EnabledRoles) -> Result<i64, SqlError> {
        let last = self.state.lock().values.last;
        let sequence = last.and_then(|id| catalog.sequence(id)).ok_or_else(|| undefined("lastval"))?;
        roles.require(sequence.securable(), Privileges::USAGE | Privileges::SELECT)?;
        self.current(sequence)
    }

    /// `setval`; 22003 for a value outside the sequence's bounds.
    pub async fn set(
        &self,
        catalog: &Catalog,
        sequence: &Arc<SequenceDescriptor>,
        last_value: i64,
        is_called: bool,
    ) -> Result<(), SqlError> {
        Box::pin(self.node.set(catalog, sequence, SequenceState { last_value, is_called })).await?;
        if is_called {
            self.state.lock().values.current.insert(sequence.id, last_value);
        }
        Ok(())
    }
}

fn values_of(forks: &[Arc<SessionSequences>]) -> impl Iterator<Item = Block> {
    forks.iter().flat_map(|fork| &fork.tentative).flat_map(|values| values.lock().clone())
}

fn undefined(what: &str) -> SqlError {
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("{what} is not yet defined in this session"))
}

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
    pub(crate) node: Arc<NodeSequences>,
    state: Mutex<Drawn>,
}

#[derive(Default)]
struct Drawn {
    /// Values reserved for a batch, by sequence. They are revoked like those of the node.
    ready: BTreeMap<u32, VecDeque<Block>>,
    /// `currval`, by sequence.
    current: BTreeMap<u32, i64>,
    /// The sequence of the last `nextval`.
    last: Option<u32>,
}

impl Drawn {
    fn usable(&mut self, sequence: &SequenceDescriptor, lease: &BlockLease) -> Option<&mut VecDeque<Block>> {
        let blocks = self.ready.get_mut(&sequence.id)?;
        blocks.retain(|block| block.is_usable(sequence, lease));
        Some(blocks)
    }
}

impl SessionSequences {
    /// Nothing drawn.
    pub fn new(node: &Arc<NodeSequences>) -> Arc<Self> {
        Arc::new(SessionSequences { node: node.clone(), state: Mutex::default() })
    }

    /// DISCARD SEQUENCES.
    pub fn discard(&self) {
        *self.state.lock() = Drawn::default();
    }

    /// Reserves the next `count` values at once.
    pub(crate) async fn prepare(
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
            let block = self.node.take(catalog, pinned, missing).await?;
            missing -= block.remaining();
            self.state.lock().ready.entry(sequence.id).or_default().push_back(block);
        }
        Ok(())
    }

    /// `nextval`; 2200H when the sequence is exhausted.
    pub(crate) async fn next(&self, catalog: &Catalog, pinned: &Arc<SequenceDescriptor>) -> Result<i64, SqlError> {
        let manager = &self.node.manager;
        let (sequence, lease) = manager.lease_sequence(catalog, pinned).await?;

        let ready = self.state.lock().usable(&sequence, &lease).and_then(VecDeque::front_mut).map(Block::pop);
        let cached = ready.or_else(|| manager.sequence_cache.take(&sequence, 1, &lease).as_mut().map(Block::pop));
        let value = match cached {
            Some(value) => value,
            None if catalog.is_temporary(sequence.schema_id) => self.node.temporary.next(&sequence),
            None => Box::pin(self.node.take(catalog, pinned, 1)).await?.pop(),
        };
        let value = value.ok_or_else(|| exhausted(&sequence))?;

        let mut state = self.state.lock();
        state.last = Some(sequence.id);
        state.current.insert(sequence.id, value);
        Ok(value)
    }

    /// `currval`; 55000 before the first `nextval`.
    pub(crate) fn current(&self, sequence: &SequenceDescriptor) -> Result<i64, SqlError> {
        let value = self.state.lock().current.get(&sequence.id).copied();
        value.ok_or_else(|| undefined(&format!("currval of sequence \"{}\"", sequence.name)))
    }

    /// `lastval`; 55000 also if the sequence was dropped, 42501 without a privilege on it.
    pub(crate) fn last(&self, catalog: &Catalog, roles: &EnabledRoles) -> Result<i64, SqlError> {
        let last = self.state.lock().last;
        let sequence = last.and_then(|id| catalog.sequence(id)).ok_or_else(|| undefined("lastval"))?;
        roles.require(sequence.securable(), Privileges::USAGE | Privileges::SELECT)?;
        self.current(sequence)
    }

    /// `setval`; 22003 for a value outside the sequence's bounds.
    pub(crate) async fn set(
        &self,
        catalog: &Catalog,
        sequence: &Arc<SequenceDescriptor>,
        last_value: i64,
        is_called: bool,
    ) -> Result<(), SqlError> {
        Box::pin(self.node.set(catalog, sequence, SequenceState { last_value, is_called })).await?;
        if is_called {
            self.state.lock().current.insert(sequence.id, last_value);
        }
        Ok(())
    }
}

fn undefined(what: &str) -> SqlError {
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("{what} is not yet defined in this session"))
}

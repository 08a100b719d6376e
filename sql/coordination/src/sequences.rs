//! Sequences on one node: reserves blocks of values from the counters, and reads and sets their state.
//!
//! An ordered sequence (`CACHE 1`) has no blocks: each call or batch of rows draws from the counter's leaseholder.
//!
//! None of this is part of the client's transaction. [`sql_catalog::sequence_cache`] says when a block may be used.

mod handover;
mod prefetch;
mod session;
mod temporary;

pub use handover::CounterHandover;
pub use session::{LastValues, SessionSequences};
pub use temporary::TemporaryCounters;

use std::ops::Range;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::{Either, select, try_join};
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::sequence_cache::{Block, BlockLease};
use sql_catalog::sequence_counter::{CounterRecord, SequenceState};
use sql_catalog::{Catalog, CatalogManager, SequenceDescriptor, sequence_key, sequence_offset_key};
use sql_error::{RetryScope, SqlError, code};
use sql_peers::Peers;
use txn::{RegionTrace, RegionTrips};

/// A sequence with fewer values is not cached by default: other nodes would find it exhausted too early.
const CACHED_VALUES_MIN: u64 = 1024;

/// A failure skips at most this many values of an ordered sequence, and at most this fraction of them.
const RESERVE_MAX: u64 = 1024;
const RESERVES_MIN: u64 = 1024;

/// How often `setval` tries to read the leases while their range is unavailable.
const REVOKE_ATTEMPTS: u32 = 5;

/// The sequences, as all sessions of a node use them. Methods take a sequence with the catalog that it was found in.
pub struct NodeSequences {
    /// The counters of temporary sequences.
    pub temporary: TemporaryCounters,
    database: txn::Database,
    /// The node's catalog, which also has the cached blocks.
    pub manager: Arc<CatalogManager>,
    peers: Arc<Peers>,
    /// The block size of a sequence whose `cache` is 0.
    default_cache: i64,
    /// What the last reservation has cost. Calls that wait for the reservation of another report this.
    last_trips: Mutex<RegionTrips>,
}

impl NodeSequences {
    /// With nothing cached.
    pub fn new(database: txn::Database, manager: Arc<CatalogManager>, peers: Arc<Peers>, default_cache: i64) -> Self {
        NodeSequences {
            temporary: TemporaryCounters::default(),
            database,
            manager,
            peers,
            default_cache,
            last_trips: Mutex::default(),
        }
    }

    /// `last_value` and `is_called`.
    ///
    /// # Errors
    /// What reading the counter meets.
    pub async fn state(&self, catalog: &Catalog, pinned: &Arc<SequenceDescriptor>) -> Result<SequenceState, SqlError> {
        self.state_without(catalog, pinned, &[]).await
    }

    /// The same, as if the `unused` blocks of an ordered sequence had not been reserved.
    async fn state_without(
        &self,
        catalog: &Catalog,
        pinned: &Arc<SequenceDescriptor>,
        unused: &[Block],
    ) -> Result<SequenceState, SqlError> {
        if catalog.is_temporary(pinned.schema_id) {
            return Ok(self.temporary.state(pinned));
        }
        loop {
            let (sequence, lease) = self.manager.lease_sequence(catalog, pinned).await?;
            self.finish_prefetch(catalog, &sequence).await;

            let unused = unused.iter().filter(|block| sequence.cache == 1 && block.is_usable(&sequence, &lease));
            let unused = Vec::from_iter(unused.map(|block| block.positions.clone()));
            match self.read_state(&sequence, &unused).await? {
                Some(state) => return Ok(state),
                None => self.find_successor(catalog, pinned, &sequence).await?,
            }
        }
    }

    /// Reads a counter, and meanwhile asks the other nodes for their unused values; `None` if it is retired.
    async fn read_state(
        &self,
        sequence: &SequenceDescriptor,
        unused: &[Range<i64>],
    ) -> Result<Option<SequenceState>, SqlError> {
        let counter = sequence.counter().id;
        let read = async {
            match CounterRecord::read(&self.database, counter).await {
                Err(error) if error.retry != RetryScope::None => self.swap_record(sequence, None).await,
                read => read,
            }
        };
        // Values cached under a CACHE clause count as used, as in PostgreSQL.
        if sequence.cache != 0 {
            let Some(mut record) = read.await? else { return Ok(None) };
            for positions in unused.iter().rev() {
                if positions.end == record.end {
                    record.end = positions.start;
                }
            }
            return Ok(Some(record.state(sequence)));
        }

        let blocks = self.peers.unused_blocks(counter, false).boxed().shared();
        let record = match select(read.boxed(), blocks.clone()).await {
            Either::Left((record, _)) => record?,
            Either::Right((_, read)) => read.await?,
        };
        let Some(mut record) = record else { return Ok(None) };

        if record.has_moved() {
            let end = record.end;
            let others = async move {
                let early = blocks.await;
                // The last block may have been reserved after its node answered.
                match early.iter().any(|block| block.1 == end) {
                    true => early,
                    false => self.peers.unused_blocks(counter, false).await,
                }
            };
            record.end = self.peers.first_unused_among(counter, end, false, others).await;
        }
        Ok(Some(record.state(sequence)))
    }

    /// `setval`, for all nodes.
    async fn set(
        &self,
        catalog: &Catalog,
        pinned: &Arc<SequenceDescriptor>,
        state: SequenceState,
    ) -> Result<(), SqlError> {
        loop {
            let (sequence, _) = self.manager.lease_sequence(catalog, pinned).await?;
            let SequenceDescriptor { name, min, max, .. } = &*sequence;
            if !(*min..=*max).contains(&state.last_value) {
                let value = state.last_value;
                let message = format!("setval: value {value} is out of bounds for sequence \"{name}\" ({min}..{max})");
                return Err(SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message));
            }

            if catalog.is_temporary(sequence.schema_id) {
                return self.temporary.set(&sequence, state);
            }
            self.finish_prefetch(catalog, &sequence).await;
            match self.swap_record(&sequence, Some(CounterRecord::at(&sequence, state)?)).await? {
                Some(old) => return self.revoke(&sequence, old).await,
                None => self.find_successor(catalog, pinned, &sequence).await?,
            }
        }
    }

    /// Returns once no node can use the values that were reserved before the counter's record `old` was replaced.
    ///
    /// Its error must not make the session retry the statement: setting the counter again would repeat values.
    async fn revoke(&self, sequence: &SequenceDescriptor, old: CounterRecord) -> Result<(), SqlError> {
        let mut attempts = 1;
        while let Err(error) = self.try_revoke(sequence, old).await {
            if error.retry == RetryScope::None || attempts == REVOKE_ATTEMPTS {
                let message =
                    format!("sequence \"{}\" is set, but other nodes may still use cached values", sequence.name);
                return Err(SqlError::new(code::STATEMENT_COMPLETION_UNKNOWN, message).detail(error.message.clone()));
            }
            attempts += 1;
        }
        Ok(())
    }

    async fn try_revoke(&self, sequence: &SequenceDescriptor, old: CounterRecord) -> Result<(), SqlError> {
        // An unused counter has no blocks, as when a dump is restored.
        if old != CounterRecord::default() {
            self.peers.revoke_sequence_blocks(sequence.counter().id).await?;
        }

        // An ALTER may have committed without being acknowledged yet, so that a node still uses the previous counter.
        if sequence.counter().id != sequence.id {
            self.manager.wait_until_known().await?;
        }
        Ok(())
    }

    /// Takes at least one value and at most `count`, and refills the node's block if need be. Calls that wait for
    /// the same counter share one increment.
    async fn take(
        &self,
        catalog: &Catalog,
        pinned: &Arc<SequenceDescriptor>,
        count: i64,
        trace: Option<RegionTrace>,
    ) -> Result<Block, SqlError> {
        let record_wait =
            || trace.iter().for_each(|trace| trace.record(trace.rounds(), self.last_trips.lock().clone()));
        let cache = &self.manager.sequence_cache;
        let request = cache.request(pinned.counter().id, count);
        let _turn = cache.lock_refill(pinned.counter().id).await;
        let mut granted = request.granted.lock().take();
        drop(request);

        // Lowered when the counter is about to overflow.
        let mut room = i64::MAX;
        loop {
            let (sequence, lease) = self.manager.lease_sequence(catalog, pinned).await?;
            let usable = granted.take().filter(|block| block.is_usable(&sequence, &lease));
            if let Some(block) = usable.or_else(|| cache.take(&sequence, count, &lease)) {
                record_wait();
                return Ok(block);
            }

            // Lets calls that are ready to run join this increment.
            tokio::task::yield_now().await;
            let others = cache.take_requests(sequence.counter().id);
            let wanted = others.iter().fold(count, |sum, other| sum.saturating_add(other.count));

            let sizes = self.prefetch_sizes(catalog, &sequence);
            let size = sizes.map_or_else(|| self.block_size(&sequence), |sizes| *sizes.start());
            let positions = wanted.max(size).min(room / sequence.stride()) * sequence.stride();
            if positions == 0 {
                return Err(exhausted(&sequence));
            }
            match self.reserve(&sequence, positions, lease).await {
                Ok(mut block) => {
                    let taken = block.split_off(count);
                    for other in others {
                        *other.granted.lock() = Some(block.split_off(other.count));
                    }
                    cache.put(block);
                    record_wait();
                    return Ok(taken);
                }
                Err(refusal @ txn::Error::Internal(_)) => match self.swap_record(&sequence, None).await? {
                    None => self.find_successor(catalog, pinned, &sequence).await?,
                    Some(record) if record.end.checked_add(positions).is_none() => room = i64::MAX - record.end,
                    Some(_) => return Err(refusal.into()),
                },
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn block_size(&self, sequence: &SequenceDescriptor) -> i64 {
        match sequence.cache {
            0 if sequence.max.abs_diff(sequence.min) / sequence.increment.unsigned_abs() < CACHED_VALUES_MIN => 1,
            0 => {
                let values = Shortcut::SequenceBlocks.batch_rows(self.default_cache as usize);
                Shortcut::SequenceBlocks.reached_if(values > 1);
                values as i64
            }
            cache => cache,
        }
    }

    async fn reserve(
        &self,
        sequence: &Arc<SequenceDescriptor>,
        positions: i64,
        lease: BlockLease,
    ) -> Result<Block, txn::Error> {
        let counter = sequence.counter();
        let trace = RegionTrace::default();
        let reserve_max = reserve_max(sequence);
        let end = self.database.draw(sequence_key(counter.id), positions, reserve_max);
        let offset = async {
            match counter.step.unsigned_abs() {
                1 => Ok(0),
                _ => self.database.draw(sequence_offset_key(counter.id), 0, 1).await,
            }
        };
        let (end, offset) = trace.clone().scope(try_join(end, offset)).await?;
        *self.last_trips.lock() = trace.trips();
        Ok(Block { positions: end - positions..end, offset, sequence: sequence.clone(), lease })
    }

    /// Reads a counter, and atomically replaces it if `new` is given; `None` if it is retired.
    async fn swap_record(
        &self,
        sequence: &SequenceDescriptor,
        new: Option<CounterRecord>,
    ) -> Result<Option<CounterRecord>, SqlError> {
        let counter = sequence.counter().id;
        Box::pin(self.manager.retrying(move |transaction| async move {
            let old = CounterRecord::lock(&transaction, counter).await?;
            if let Some(new) = old.and(new) {
                new.write(&transaction, counter).await?;
            }
            Ok(old)
        }))
        .await
    }

    /// Revokes the last block, if it was cached by default, and returns the state without its unused values.
    async fn revoke_last_block(&self, sequence: &SequenceDescriptor, mut record: CounterRecord) -> SequenceState {
        if sequence.cache == 0 && record.has_moved() {
            record.end = self.peers.first_unused_position(sequence.counter().id, record.end, true).await;
        }
        record.state(sequence)
    }

    /// Loads the catalog in which a retired counter's sequence has its next one.
    async fn find_successor(
        &self,
        catalog: &Catalog,
        pinned: &Arc<SequenceDescriptor>,
        retired: &SequenceDescriptor,
    ) -> Result<(), SqlError> {
        Box::pin(self.manager.refresh()).await?;
        if self.manager.lease_sequence(catalog, pinned).await?.0.counter() == retired.counter() {
            return Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", retired.name)));
        }
        Ok(())
    }
}

/// How far ahead the counter's leaseholder may store its bound. Blocks already save the consensus rounds.
fn reserve_max(sequence: &SequenceDescriptor) -> u32 {
    let values = sequence.max.abs_diff(sequence.min) / sequence.increment.unsigned_abs();
    let is_ordered = sequence.cache == 1 && sequence.stride() == 1;
    if is_ordered { (values / RESERVES_MIN).clamp(1, RESERVE_MAX) as u32 } else { 1 }
}

fn exhausted(sequence: &SequenceDescriptor) -> SqlError {
    let (which, bound) = if sequence.increment > 0 { ("maximum", sequence.max) } else { ("minimum", sequence.min) };
    let message = format!("nextval: reached {which} value of sequence \"{}\" ({bound})", sequence.name);
    SqlError::new(code::SEQUENCE_LIMIT_EXCEEDED, message)
}

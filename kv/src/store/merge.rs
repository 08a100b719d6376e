//! The two replicas of a merge on one store; [`crate::replica`] has the protocol.
//!
//! ```text
//!   prepared: left at g │ right frozen, synced ─┬─ left applies the merge ───────────┬▶ right has no data ─▶ destroyed
//!                                               ├─ left is sent a snapshot over it ──┘
//!                                               └─ left is removed, or leaves g otherwise ─▶ right is cleared with its data,
//!                                                                                            once it hears that it was merged
//! ```
//!
//! The right replica gives its data up in the very batch in which the left one takes it, by a record that names no replicas. Its group
//! may run on for a moment, even after a restart: being frozen it writes nothing but its own position.

use std::time::Duration;

use prost::Message;

use super::lifecycle::Work;
use super::local::Tombstone;
use super::{Store, snapshot};
use crate::descriptor::RangeDescriptor;
use crate::engine::{EngineError, WriteBatch};
use crate::keys;
use crate::mutation::{self, Mutant};
use crate::replica::RangeState;

/// How long a frozen range waits for its slowest replica, before the merge is given up.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// How often it is looked whether the replicas have caught up.
pub(super) const CATCH_UP_PAUSE: Duration = Duration::from_millis(2);

/// The first replica ID that may come back of a range that was merged away: none has it.
const MERGED_AWAY: u64 = u64::MAX;

/// Whether this is what is left of a replica that gave its data to its left neighbour.
pub(super) fn is_subsumed(descriptor: &RangeDescriptor) -> bool {
    descriptor.freeze.is_some() && !descriptor.is_initialized()
}

impl Store {
    /// Returns once a frozen range and the left neighbour that it names are here as such, and will be after a power loss.
    ///
    /// # Errors
    /// In words, when they are not within [`CATCH_UP_TIMEOUT`]; at once when they never will be.
    pub(crate) async fn prepare_merge(&self, right: &RangeDescriptor) -> Result<(), String> {
        let caught_up = async {
            let is_frozen = || self.held(right.range_id).is_some_and(|held| held.replica.descriptor() == *right);
            while !(is_frozen() && self.may_be_subsumed(right)?) {
                if self.has_left_moved_on(right)? {
                    return Ok(false);
                }
                tokio::time::sleep(CATCH_UP_PAUSE).await;
            }
            self.steps().sync().await.map(|()| true)
        };
        match tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await {
            Ok(Ok(true)) => Ok(()),
            Ok(Ok(false)) => Err("its left neighbour has changed".to_owned()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("its replicas lag".to_owned()),
        }
    }

    /// A range was merged away. Its replica goes, unless the left neighbour here has still to apply that, and needs its data.
    pub(crate) fn told_of_merge(&self, range_id: u64) {
        let Some(held) = self.held(range_id) else { return };
        let is_needed = self.may_be_subsumed(&held.replica.descriptor()).unwrap_or(true);
        if !is_needed || mutation::is(Mutant::MergedClearedEarly) {
            self.destroy_merged(range_id, held.replica.replica_id());
        }
    }

    /// No replica of the range ever comes back.
    pub(super) fn destroy_merged(&self, range_id: u64, replica_id: u64) {
        self.ask(Work::Destroy { range_id, replica_id, next_replica_id: MERGED_AWAY });
    }

    /// The ID of this node's replica of a range; 0 for none.
    pub(super) fn own_replica_id(&self, range: &RangeDescriptor) -> u64 {
        range.replica_on(self.parts.node_id).map_or(0, |own| own.replica_id)
    }

    /// Has the batch say that the replica of a frozen range has no data any more.
    pub(super) fn put_subsumed(&self, right: &RangeDescriptor, batch: &mut WriteBatch) {
        let emptied = RangeDescriptor { replicas: Vec::new(), ..right.clone() };
        snapshot::put_record(self.own_replica_id(right), &emptied, batch);
    }

    /// The frozen right neighbour of a replica here, if a snapshot for that replica reaches into it: the merge is in the snapshot.
    pub(super) fn subsumed_by(&self, left: &RangeDescriptor, snapshot: &RangeDescriptor) -> Option<RangeDescriptor> {
        let right = self.parts.engine.snapshot().get(&keys::range_descriptor(&left.end)).ok()??;
        let right = self.stored(RangeDescriptor::decode(right).ok()?.range_id).ok()??;
        (right.freeze.as_ref()?.names(left) && snapshot.supersedes(&right)).then_some(right)
    }

    /// Whether a range is frozen, and the left neighbour that it names is here as such.
    fn may_be_subsumed(&self, right: &RangeDescriptor) -> Result<bool, EngineError> {
        let Some(freeze) = &right.freeze else { return Ok(false) };
        Ok(self.stored(freeze.left_range_id)?.is_some_and(|left| freeze.names(&left)))
    }

    /// Whether the left neighbour that a frozen range names is beyond that generation here, or was itself merged away.
    fn has_left_moved_on(&self, right: &RangeDescriptor) -> Result<bool, EngineError> {
        let Some(freeze) = &right.freeze else { return Ok(false) };
        let tombstone = Tombstone::load(&*self.parts.engine.snapshot(), freeze.left_range_id)?;
        Ok(tombstone.is_some_and(|tombstone| tombstone.next_replica_id == MERGED_AWAY)
            || self.stored(freeze.left_range_id)?.is_some_and(|left| left.generation > freeze.left_generation))
    }

    /// The descriptor of a replica in the engine, whether or not it runs.
    pub(super) fn stored(&self, range_id: u64) -> Result<Option<RangeDescriptor>, EngineError> {
        Ok(RangeState::load(&*self.parts.engine.snapshot(), range_id)?.map(|(record, _)| record.descriptor))
    }
}

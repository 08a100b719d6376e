//! What a range replicates: the effects of an evaluated request, with what is needed to apply them alike everywhere.
//!
//! ```text
//!   Command { proposal, lease sequence, write batch, statistics, trigger }
//!       │          │          │                                  └ what a write batch cannot say: split, merge, lease, descriptor, threshold, check
//!       │          │          └ application rejects the command when the applied sequence is another
//!       │          └ which waiting request it answers, on the replica that proposed it
//!       └ prost, encoded once
//! ```
//!
//! Invariant: `deterministic_application` (whether and how a command applies depends on the command and the applied
//! state alone). The module knows nothing of requests.

use clock::Timestamp;

use crate::api::{CarriedLocks, FrozenRange, Span};
use crate::descriptor::RangeDescriptor;
use crate::engine::WriteBatch;
use crate::lease::LeaseChange;
use crate::mvcc::{Ingested, MvccStats};

/// An evaluated request on its way through the log.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Command {
    /// Random; by it the proposing replica finds the request that waits.
    #[prost(fixed64, tag = "1")]
    pub proposal: u64,
    /// The lease sequence it was evaluated under.
    #[prost(uint64, tag = "2")]
    pub lease_sequence: u64,
    /// The effects.
    #[prost(message, required, tag = "3")]
    pub batch: WriteBatch,
    /// What the effects add to the range's statistics.
    #[prost(message, optional, tag = "4")]
    pub stats_delta: Option<MvccStats>,
    /// What else happens.
    #[prost(oneof = "Trigger", tags = "5, 6, 7, 8, 9, 10, 11, 12, 16")]
    pub trigger: Option<Trigger>,
    /// Every write at or below it lies before this entry in the log.
    #[prost(message, optional, tag = "13")]
    pub closed_timestamp: Option<Timestamp>,
    /// More effects: the rows of a bulk load. The batch has none of their keys.
    #[prost(message, optional, boxed, tag = "14")]
    pub ingested: Option<Box<Ingested>>,
    /// With a lease transfer: the range's unreplicated locks.
    #[prost(message, repeated, tag = "15")]
    pub locks: Vec<CarriedLocks>,
}

impl Command {
    /// Whether the two can be one: they only write batches, and whatever rejects one rejects the other.
    pub fn may_append(&self, later: &Command) -> bool {
        let is_plain = |command: &Command| command.trigger.is_none() && command.ingested.is_none();
        is_plain(self) && is_plain(later) && self.lease_sequence == later.lease_sequence
    }

    /// Takes on the effects of another, after its own. REQUIRES: [it may](Command::may_append).
    pub fn append(&mut self, later: Command) {
        self.batch.append(later.batch);
        if let Some(delta) = &later.stats_delta {
            self.stats_delta.get_or_insert_default().add(delta);
        }
        self.closed_timestamp = self.closed_timestamp.max(later.closed_timestamp);
    }

    /// The proposal ID of an encoded command, which is its first field.
    pub fn proposal_of(encoded: &[u8]) -> Option<u64> {
        /// Field 1, of 64 bits.
        const KEY: u8 = 1 << 3 | 1;
        Some(u64::from_le_bytes(*encoded.strip_prefix(&[KEY])?.first_chunk()?))
    }

    /// Whether an encoded command does more than to write. Its effects are not decoded for that.
    pub fn has_trigger(encoded: &[u8]) -> bool {
        <OnlyTrigger as prost::Message>::decode(encoded).is_ok_and(|command| command.trigger.is_some())
    }
}

/// A [`Command`] without its other fields.
#[derive(Clone, PartialEq, prost::Message)]
struct OnlyTrigger {
    #[prost(oneof = "Trigger", tags = "5, 6, 7, 8, 9, 10, 11, 12, 16")]
    trigger: Option<Trigger>,
}

/// What a command does besides writing.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Trigger {
    /// The lease changes. Judged by the lease's own rules, not by the command's lease sequence.
    #[prost(message, tag = "5")]
    Lease(LeaseChange),
    /// The range is split.
    #[prost(message, tag = "6")]
    Split(Split),
    /// The replicas change.
    #[prost(message, tag = "7")]
    Descriptor(DescriptorChange),
    /// Nothing can be read below the threshold any more.
    #[prost(message, tag = "8")]
    GcThreshold(GcThreshold),
    /// Every replica takes a snapshot, to be compared.
    #[prost(message, tag = "9")]
    Check(Check),
    /// Some replicas are not what a majority is.
    #[prost(message, tag = "10")]
    Condemn(Condemn),
    /// The range takes in its right neighbour.
    #[prost(message, tag = "11")]
    Merge(FrozenRange),
    /// All versions and intents of the range, which lie in this span, go.
    #[prost(message, tag = "12")]
    Clear(Span),
    /// The range gets a bound on its versions' timestamps, or completes it. Requires cluster version 6.
    #[prost(message, tag = "16")]
    NewestWrite(NewestWriteChange),
}

/// The left range ends earlier, and a right one begins there.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Split {
    /// The left range afterwards.
    #[prost(message, required, tag = "1")]
    pub left: RangeDescriptor,
    /// The new right range.
    #[prost(message, required, tag = "2")]
    pub right: RangeDescriptor,
    /// The right range's statistics; the left keeps the rest.
    #[prost(message, required, tag = "3")]
    pub right_stats: MvccStats,
    /// The unreplicated locks on the right range's keys.
    #[prost(message, repeated, tag = "4")]
    pub right_locks: Vec<CarriedLocks>,
}

/// A new descriptor with the same bounds.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DescriptorChange {
    /// The generation that must be the applied one.
    #[prost(uint64, tag = "1")]
    pub expected_generation: u64,
    /// The descriptor from then on.
    #[prost(message, required, tag = "2")]
    pub descriptor: RangeDescriptor,
}

/// A new garbage collection threshold.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct GcThreshold {
    /// Inclusive: reads at or above it are answered.
    #[prost(message, required, tag = "1")]
    pub threshold: Timestamp,
}

/// A step towards a complete [`NewestWrite`](crate::api::NewestWrite).
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct NewestWriteChange {
    /// The generation that must be the applied one. A merge brings versions that were neither read nor applied here.
    #[prost(uint64, tag = "1")]
    pub expected_generation: u64,
    /// In the second step: the newest version that the range had at some time after the first.
    #[prost(message, optional, tag = "2")]
    pub found: Option<Timestamp>,
}

/// Every replica takes a snapshot at this entry: see [`crate::consistency`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Check {
    /// By which it is asked for.
    #[prost(fixed64, tag = "1")]
    pub check_id: u64,
    /// The snapshot is kept to be read, instead of its digest being computed.
    #[prost(bool, tag = "2")]
    pub keep_view: bool,
}

/// Some replicas do not hold what a majority holds: their nodes leave service.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Condemn {
    /// Replica IDs.
    #[prost(uint64, repeated, tag = "1")]
    pub replicas: Vec<u64>,
    /// What was found, for people.
    #[prost(string, tag = "2")]
    pub words: String,
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn the_proposal_is_read_without_decoding() {
        let command = |proposal| Command { proposal, lease_sequence: 9, ..Command::default() }.encode_to_vec();
        assert_eq!(Command::proposal_of(&command(0x0102_0304_0506_0708)), Some(0x0102_0304_0506_0708));
        assert_eq!(Command::proposal_of(&command(0)), None);
    }
}

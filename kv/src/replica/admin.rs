//! Changes of the range itself: split, lease transfer, replicas.

use std::sync::Arc;

use bytes::Bytes;

use super::Replica;
use super::propose::ProposalOutcome;
use super::touched::Watch;
use crate::api::*;
use crate::command::{Command, DescriptorChange, Split, Trigger};
use crate::concurrency::latches::{LatchAccess, LatchSpan, whole};
use crate::descriptor::RangeDescriptor;
use crate::directory::ROOT_END;
use crate::engine::{EngineError, Reader};
use crate::keys;
use crate::limits;
use crate::mvcc::{self, MvccStats};

/// The counter that range IDs are allocated from. Its value is the newest ID in use.
pub const RANGE_ID_COUNTER: &str = "range-id";

/// Keys touched while a side of a split was counted, that are counted again under its latches.
const TOUCHED_MAX: usize = 10_000;
/// How often a side is counted at most, as long as more than that are touched.
const COUNTS_MAX: u32 = 3;

impl Replica {
    /// Splits the range so that a new one begins at the key; 0 when one begins there already.
    pub(super) async fn split(&self, SplitRange { key, is_sticky }: &SplitRange) -> Result<u64, KvError> {
        if *key < ROOT_END {
            return Err(KvError::invalid("the root of the directory is not split"));
        }
        // An automatic split may move to a shorter key nearby; a manual one is exact or fails.
        let shortened = limits::local_prefix(key);
        let key = if *is_sticky || shortened <= self.descriptor().start { key } else { &shortened };
        limits::check_local(key)?;

        let now = self.clock_now()?;
        self.lease_for(now).await?;
        self.check_split_key(key)?;
        if self.descriptor().start == *key {
            if *is_sticky {
                self.set_sticky(key, true).await?;
            }
            return Ok(0);
        }
        // Before any latch is taken: the counter may live in this very range.
        let right_range_id = self.allocate_range_id().await?;
        let counted = self.count_from(key).await?;
        let latches = self.concurrency.latch(whole()).await;
        let held = self.lease_to_write(self.clock_now()?).await?;
        let (view, reader) = self.read_view()?;
        let descriptor = &view.descriptor;
        self.check_split_key(key)?;
        let generation = descriptor.generation + 1;
        let left = RangeDescriptor { end: key.clone(), generation, ..descriptor.clone() };
        let right = RangeDescriptor {
            range_id: right_range_id,
            start: key.clone(),
            generation,
            is_sticky: *is_sticky,
            ..descriptor.clone()
        };
        // Even if the end is the same again: what was split off and merged back meanwhile was written to unwatched.
        if counted.end != right.end || counted.rewrites != view.rewrites {
            return Err(self.mismatch());
        }
        let right_stats = counted.now(&*reader).map_err(|error| self.engine_failed(&error))?;
        drop((reader, counted));
        let right_locks = self.export_locks(key);
        let trigger = Some(Trigger::Split(Split { left, right, right_stats, right_locks }));
        let command = Command { trigger, ..Command::default() };
        match self.propose(command, held, latches, Vec::new()).await? {
            ProposalOutcome::Applied => Ok(right_range_id),
            ProposalOutcome::Rejected => Err(self.not_leaseholder(0)),
            ProposalOutcome::Unknown => Err(self.ambiguous("the outcome of the proposed split is unknown")),
        }
    }

    /// Says whether the boundary at a key is to stay, if the range begins there.
    pub(super) async fn set_sticky(&self, key: &Bytes, is_sticky: bool) -> Result<(), KvError> {
        self.lease_for(self.clock_now()?).await?;
        self.check_split_key(key)?;
        let descriptor = self.read_view()?.0.descriptor.clone();
        if descriptor.start != *key || descriptor.is_sticky == is_sticky {
            return Ok(());
        }
        self.change_descriptor(RangeDescriptor { is_sticky, ..descriptor }).await
    }

    /// Counts what the right side of a split holds, on a thread that may block and under no latch; once more while too much is
    /// written meanwhile.
    pub(super) async fn count_from(&self, key: &Bytes) -> Result<Counted, KvError> {
        let mut counted = self.count_once(key).await?;
        for _ in 1..COUNTS_MAX {
            if counted.watch.len() <= TOUCHED_MAX {
                break;
            }
            counted = self.count_once(key).await?;
        }
        Ok(counted)
    }

    async fn count_once(&self, key: &Bytes) -> Result<Counted, KvError> {
        // No write may be under way when the watch begins: see `touched`.
        let latches = self.concurrency.latch(whole()).await;
        let end = self.descriptor().end;
        let replica = self.handle();
        let watch = replica.touched.watch(key.clone(), end.clone());
        let (rewrites, reader) = match self.read_view() {
            Ok((view, reader)) => (view.rewrites, reader),
            Err(error) => {
                replica.touched.end(&watch);
                return Err(error);
            }
        };
        drop(latches);
        let mut counted = Counted { replica, watch, reader, end, rewrites, stats: MvccStats::default() };
        let start = key.clone();
        let count = move || {
            counted.stats = mvcc::compute_stats(&*counted.reader, &start, &counted.end)?;
            Ok(counted)
        };
        self.tasks.blocking(count).await.map_err(|error: EngineError| self.engine_failed(&error))
    }

    /// The key in the middle of the range. It is found on a thread that may block, and not looked for again in a range that had no
    /// such key until it has grown. `None` when there is none.
    ///
    /// # Errors
    /// When the engine fails.
    pub async fn find_split_key(&self) -> Result<Option<Bytes>, KvError> {
        let bytes = self.stats().total_bytes();
        if self.upkeep.is_known_whole(bytes) {
            return Ok(None);
        }
        let half = u64::try_from(bytes / 2).unwrap_or(0);
        let replica = self.handle();
        let search = move || {
            let (view, reader) = replica.read_view()?;
            mvcc::find_split_key(&*reader, &view.descriptor.start, &view.descriptor.end, half, &limits::local_prefix)
                .map_err(|error| replica.engine_failed(&error))
        };
        let found = self.tasks.blocking(search).await?;
        self.upkeep.note_search(found.is_none().then_some(bytes));
        Ok(found.map(|key| key.max(Bytes::from_static(ROOT_END))))
    }

    /// Replaces the descriptor by a changed copy of it, with the same bounds, and gives that the next generation. What the
    /// group's own membership needs is the caller's.
    ///
    /// # Errors
    /// `NotLeaseholder`; `RangeMismatch` when the descriptor changed since; `Ambiguous`.
    pub async fn change_descriptor(&self, mut next: RangeDescriptor) -> Result<(), KvError> {
        let expected_generation = next.generation;
        next.generation += 1;
        let now = self.clock_now()?;
        self.lease_for(now).await?;
        let spans = match next.freeze {
            // The locks of a frozen range are exported, so none may be granted while it freezes.
            Some(_) => whole(),
            // A write that follows in the log must have been evaluated as one to a GLOBAL range.
            None if next.lead_ms > 0 && self.lead().is_none() => whole(),
            None => {
                vec![LatchSpan::key(keys::range_descriptor(&next.start), LatchAccess::Write(clock::Timestamp::MIN))]
            }
        };
        let latches = self.concurrency.latch(spans).await;
        let held = self.lease_to_write(now).await?;
        let current = self.descriptor();
        let same_bounds = (&current.start, &current.end) == (&next.start, &next.end);
        if current.generation != expected_generation || !same_bounds {
            return Err(self.mismatch());
        }
        let trigger = Some(Trigger::Descriptor(DescriptorChange { expected_generation, descriptor: next }));
        let command = Command { trigger, ..Command::default() };
        match self.propose(command, held, latches, Vec::new()).await? {
            ProposalOutcome::Applied => Ok(()),
            ProposalOutcome::Rejected => Err(self.not_leaseholder(0)),
            ProposalOutcome::Unknown => {
                Err(self.ambiguous("the outcome of the proposed range descriptor change is unknown"))
            }
        }
    }

    /// The unreplicated locks at or above `start`, for the next leaseholder of those keys.
    pub(crate) fn export_locks(&self, start: &[u8]) -> Vec<CarriedLocks> {
        self.concurrency.lock_table().export(start)
    }

    /// Takes over the locks that the previous leaseholder exported.
    pub(crate) fn import_locks(&self, locks: &[CarriedLocks]) {
        if !locks.is_empty() {
            self.concurrency.lock_table().import(locks, clock::Timestamp::new(self.hlc.interval().latest_ns, 0));
        }
    }

    async fn allocate_range_id(&self) -> Result<u64, KvError> {
        let increment = Increment { key: keys::counter(RANGE_ID_COUNTER), by: 1, reserve_max: 0 };
        let batch =
            BatchRequest { requests: vec![RequestKind::Increment(increment).into()], ..BatchRequest::default() };
        let response = self.sender.send(batch).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            // What was split off is newer than what it was split off from.
            Some(ResponseKind::Counter(Counter { value })) if value > self.range_id().cast_signed() => {
                Ok(value.unsigned_abs())
            }
            other => Err(KvError::invalid(format!("the counter of range IDs answered {other:?}"))),
        }
    }

    fn check_split_key(&self, key: &Bytes) -> Result<(), KvError> {
        if self.descriptor().contains(key) { Ok(()) } else { Err(self.mismatch()) }
    }

    pub(super) fn mismatch(&self) -> KvError {
        let view = self.view.read().clone();
        let mut descriptors = vec![view.descriptor.clone()];
        descriptors.extend(view.split_off.iter().cloned());
        KvError::RangeMismatch(error_detail::RangeMismatch { descriptors })
    }

    pub(super) fn ambiguous(&self, message: &str) -> KvError {
        KvError::Ambiguous(error_detail::Ended { message: message.to_owned(), other: None })
    }
}

/// What the right side of a split held at some time, and what was touched there since.
pub(super) struct Counted {
    replica: Arc<Replica>,
    watch: Arc<Watch>,
    reader: Box<dyn Reader>,
    end: Bytes,
    rewrites: u64,
    stats: MvccStats,
}

impl Counted {
    /// What it holds now. REQUIRES: latches on all of it.
    pub fn now(&self, reader: &dyn Reader) -> Result<MvccStats, EngineError> {
        let mut stats = self.stats;
        stats.add(&self.watch.change(&*self.reader, reader)?);
        Ok(stats)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.replica.touched.end(&self.watch);
    }
}

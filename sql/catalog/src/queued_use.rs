//! Gives a weak lock its turn among the strong ones, without storing it.
//!
//! A strong request waits for the uses that are older than the catalog version that stored it. A blocked use therefore
//! registers at the current version, and waits only for the requests that this version lists:
//!
//! ```text
//!   version 5: A holds t ─▶ reader R registers at 5, behind A ─▶ version 6: B asks for t, and waits for A and R
//! ```
//!
//! It also waits for a holder's later request, which then ignores it. To end a deadlock, it registers again.
//!
//! Sequences are locked the same way, when a statement first calls for them (`sequence_change_excludes_use`).

use std::sync::Arc;
use std::time::Duration;

use sql_context::SessionBase;
use sql_error::{SqlError, code};

use crate::deadlock::Detector;
use crate::legacy::version_4::is_locked_in_descriptor;
use crate::lock_queue::{Holdings, LockSet};
use crate::locks::QueuePlace;
use crate::manager::{ALWAYS_OLDER, PinId, Place, Requester};
use crate::mutation::{self, Mutant};
use crate::{Catalog, CatalogManager, TableUse};

/// A transaction's place in the queue of a table, and then its lock. Dropping it gives up either.
pub(crate) struct QueuedUse {
    pub wanted: TableUse,
    manager: Arc<CatalogManager>,
    pin: PinId,
    id: u64,
}

impl QueuedUse {
    /// Waits for a weak lock.
    pub async fn acquire(
        manager: &Arc<CatalogManager>,
        session: &SessionBase,
        pin: PinId,
        wanted: TableUse,
        lock_timeout: Option<Duration>,
    ) -> Result<QueuedUse, SqlError> {
        let queued = QueuedUse { wanted, manager: manager.clone(), pin, id: manager.new_holder().number };
        let holdings = manager.holdings(&session.activity, Some(pin));
        let report = manager.report_wait(Requester::of(session), wanted);

        let is_waiting = |must_yield: bool| {
            let place = queued.advance(&holdings, must_yield);
            place.map(|place| report.set_place(place)).is_some()
        };
        let is_blocked = |_: &Catalog| is_waiting(false);

        let tables = [wanted.0];
        let mut granted = Box::pin(manager.wait_while(&is_blocked, &tables, lock_timeout));
        let mut detector = Detector::new(manager, Requester::of(session));
        loop {
            tokio::select! {
                biased;
                result = &mut granted => break result?,
                verdict = detector.must_yield() => verdict?,
            }
            if !is_waiting(true) {
                break;
            }
        }

        drop(granted);
        Ok(queued)
    }

    /// Brings the place up to date with the current catalog. Returns it, unless the lock is granted.
    fn advance(&self, holdings: &Holdings, must_yield: bool) -> Option<QueuePlace> {
        let wanted = self.wanted;
        let has_queue = self.manager.peers().is_some_and(|peers| peers.has_lock_queue());

        // No catalog is installed while the pins are locked.
        let mut pins = self.manager.pins.lock();
        let current = self.manager.current();
        let blockers = holdings.blockers(&current.explicit_locks, &LockSet([wanted].into()));
        let last = QueuePlace {
            version: current.version,
            request: None,
            behind: blockers.iter().map(|entry| entry.holder.clone()).collect(),
        };

        let places = &mut pins.open.get_mut(&self.pin)?.places;
        let place = places.entry(self.id).or_insert_with(|| Place { wanted, waiting: Some(last.clone()) });
        let waiting = place.waiting.as_mut()?;
        waiting.behind.retain(|request| last.behind.contains(request));

        let is_altered = is_locked_in_descriptor(&current, holdings, wanted.0);
        if waiting.behind.is_empty() && !is_altered {
            place.waiting = None;
            return None;
        }

        let (version, count) = (waiting.version, waiting.behind.len());
        waiting.behind.extend(blockers.iter().filter(|entry| !entry.is_fair).map(|entry| entry.holder.clone()));
        let is_passed = waiting.behind.len() > count;

        // Nodes of cluster version 5 do not name their requests, and wait for every older use.
        let goes_last = must_yield || is_altered || (is_passed && !has_queue);
        if goes_last {
            *waiting = last;
        }
        let place = waiting.clone();
        self.manager.uses_ended(&pins, (is_passed || goes_last).then_some(version));
        Some(place)
    }
}

impl Drop for QueuedUse {
    fn drop(&mut self) {
        let mut pins = self.manager.pins.lock();
        if let Some(record) = pins.open.get_mut(&self.pin) {
            record.places.remove(&self.id);
        }
        self.manager.uses_ended(&pins, [ALWAYS_OLDER]);
    }
}

impl CatalogManager {
    /// Waits until a lock could be granted, and does not keep it.
    ///
    /// # Errors
    /// 55P03 and 40P01.
    pub async fn wait_for_turn(
        self: &Arc<Self>,
        session: &SessionBase,
        pin: PinId,
        wanted: TableUse,
        lock_timeout: Option<Duration>,
    ) -> Result<(), SqlError> {
        if self.current().explicit_locks.iter().any(|entry| entry.conflicts_with(wanted)) {
            Box::pin(QueuedUse::acquire(self, session, pin, wanted, lock_timeout)).await?;
        }
        Ok(())
    }

    /// Takes a weak lock on a sequence until the transaction ends, unless a strong one conflicts. Sends nothing.
    pub fn try_lock_sequence(&self, pin: PinId, wanted: TableUse) -> bool {
        let mut pins = self.pins.lock();
        let Some(record) = pins.open.get_mut(&pin) else { return true };
        if record.sequences.contains_key(&wanted) || mutation::is(Mutant::SequenceUsedUnlocked) {
            return true;
        }

        let current = self.current();
        let is_free = !current.explicit_locks.iter().any(|entry| entry.conflicts_with(wanted));
        if is_free {
            record.sequences.insert(wanted, current.version);
        }
        is_free
    }

    /// Waits for the lock that [`CatalogManager::try_lock_sequence`] has refused.
    ///
    /// # Errors
    /// 55P03 and 40P01; 42P01 if the sequence was dropped meanwhile.
    pub async fn lock_sequence(
        self: &Arc<Self>,
        session: &SessionBase,
        pin: PinId,
        wanted: TableUse,
    ) -> Result<(), SqlError> {
        let _queued = QueuedUse::acquire(self, session, pin, wanted, session.settings.timeouts.lock).await?;
        if self.current().sequence(wanted.0).is_none() {
            return Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation with OID {} does not exist", wanted.0)));
        }

        if let Some(record) = self.pins.lock().open.get_mut(&pin) {
            record.sequences.insert(wanted, ALWAYS_OLDER);
        }
        Ok(())
    }
}

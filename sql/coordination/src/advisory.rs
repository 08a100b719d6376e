//! Advisory locks: those that mean what the application says they mean.
//!
//! ```text
//!   session ─┬─ its transactions, one after the other
//!            └─ a holder: a transaction of its own, which writes nothing and lives for as long as there is a lock
//! ```
//!
//! Each lock is a replicated lock of the holder. So it queues, is shared, takes part in the search for deadlocks and survives the loss
//! of nodes as the lock on a row does; and it goes when its session does, or when that session's node has been silent for a few
//! seconds. How often the session has taken it, and for how long, is known here alone.
//!
//! A wait that is given up does not end at a leaseholder on another node, which may yet grant the lock to nobody who knows of it. So
//! for as long as that request can live, whatever it has been granted is released again and again.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use clock::Tasks;
use parking_lot::Mutex;
use sql_bind::tree::{Advisory, AdvisoryScope};
use sql_catalog::AdvisoryKey;
use sql_context::SessionView;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::{RetryScope, SqlError, code};
use sql_types::Datum;
use txn::{Database, HeldLocks, LockStrength, Transaction, TxnOptions, WaitPolicy};

/// What a call of one of the functions is made in.
#[allow(missing_docs, reason = "the fields are those of the calling statement")]
pub struct AdvisoryCaller<'a> {
    pub database: &'a Database,
    pub tasks: &'a Tasks,
    pub transaction: &'a Transaction,
    pub session: &'a SessionView,
    pub memory: &'a ClientMemory,
}

/// What a lock takes here and at its leaseholder, and what each further taking of it does.
const LOCK_BYTES: usize = 1 << 10;
const TAKING_BYTES: usize = 64;

/// How often what an abandoned request may have been granted is released.
const SWEEP_PAUSE: Duration = Duration::from_millis(100);

/// One session's advisory locks.
#[derive(Default)]
pub struct AdvisoryLocks(Mutex<State>);

#[derive(Default)]
struct State {
    holder: Option<Arc<Transaction>>,
    held: BTreeMap<Lock, Held>,
    /// What the open transaction has taken, and the statement in hand, in order.
    taken: Vec<(Lock, AdvisoryScope, Hold)>,
    /// How often the session has given up a lock.
    unlocks: u64,
    warnings: Vec<SqlError>,
}

type Lock = (AdvisoryKey, LockStrength);

struct Held {
    at_range: HeldLocks,
    /// How often it is held for the session, and for the transaction.
    for_session: u64,
    for_transaction: u64,
    _memory: Hold,
}

impl Held {
    fn count(&mut self, scope: AdvisoryScope) -> &mut u64 {
        match scope {
            AdvisoryScope::Session => &mut self.for_session,
            AdvisoryScope::Transaction => &mut self.for_transaction,
        }
    }
}

/// A request for a lock whose outcome is not known. Dropped as such, it sees to it that the holder is not left with the lock.
struct Pending<'a> {
    holder: &'a Arc<Transaction>,
    tasks: &'a Tasks,
    /// How long a leaseholder works on a request.
    request_timeout: Duration,
    key: AdvisoryKey,
    is_answered: bool,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if !self.is_answered {
            let sweep = sweep(Arc::downgrade(self.holder), self.key, self.request_timeout * 3 / 2);
            self.tasks.spawn("release an abandoned advisory lock", sweep);
        }
    }
}

/// Releases the holder's locks on a key whose requests were abandoned, for as long as they may be granted. Those that the session holds, or takes meanwhile, stay.
async fn sweep(holder: Weak<Transaction>, key: AdvisoryKey, time: Duration) {
    for _ in 0..time.as_millis().div_ceil(SWEEP_PAUSE.as_millis()) {
        // A holder that has ended holds nothing.
        let Some(holder) = holder.upgrade() else { return };
        // An unlock takes along all locks on its key that do not count any more, so one of no locks at all takes just those.
        let Ok(none) = holder.lock(&[], LockStrength::Share, WaitPolicy::NoWait).await else { return };
        // The next round makes up for one that fails.
        let _ = holder.unlock(key.encode(), none).await;
        drop(holder);
        tokio::time::sleep(SWEEP_PAUSE).await;
    }
}

/// A place in the open transaction to go back to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AdvisoryMark {
    taken: usize,
    warnings: usize,
    unlocks: u64,
}

impl AdvisoryLocks {
    /// Calls one of the functions, with arguments that are not NULL.
    pub async fn call(&self, caller: &AdvisoryCaller<'_>, what: Advisory, args: &[Datum]) -> Result<Datum, SqlError> {
        let lock = |is_shared| {
            let strength = if is_shared { LockStrength::Share } else { LockStrength::Exclusive };
            (key_of(caller.session.database_id, args), strength)
        };
        let holder = self.current_holder().filter(|_| !matches!(what, Advisory::Lock { .. }));
        if let Some(holder) = holder {
            // A lock that is released here will not fence the commit.
            Box::pin(caller.transaction.confirm_alive(&holder)).await?;
        }

        match what {
            Advisory::Lock { scope, is_shared, is_tried } => {
                let is_granted = self.lock(caller, lock(is_shared), scope, is_tried).await?;
                Ok(if is_tried { Datum::Bool(is_granted) } else { Datum::Text(String::new()) })
            }
            Advisory::Unlock { is_shared } => {
                let was_held = self.0.lock().unlock(lock(is_shared));
                self.release().await.map(|()| Datum::Bool(was_held))
            }
            Advisory::UnlockAll => self.unlock_all().await.map(|()| Datum::Text(String::new())),
        }
    }

    async fn lock(
        &self,
        caller: &AdvisoryCaller<'_>,
        lock: Lock,
        scope: AdvisoryScope,
        is_tried: bool,
    ) -> Result<bool, SqlError> {
        let taking = caller.memory.hold(TAKING_BYTES)?;
        if !self.0.lock().held.contains_key(&lock) {
            let (memory, holder) = (caller.memory.hold(LOCK_BYTES)?, self.holder(caller)?);
            let policy = if is_tried { WaitPolicy::NoWait } else { WaitPolicy::Wait };
            let (tasks, request_timeout) = (caller.tasks, caller.database.settings().request_timeout);
            let mut pending = Pending { holder: &holder, tasks, request_timeout, key: lock.0, is_answered: false };
            let answer = holder.lock(&[lock.0.encode()], lock.1, policy).await;
            pending.is_answered = matches!(answer, Ok(_) | Err(txn::Error::LockTimeout(_)));
            let at_range = match answer {
                Err(txn::Error::LockTimeout(_)) if is_tried => return Ok(false),
                // A new attempt of the transaction would hold what the session holds now.
                answer => answer.map_err(|error| SqlError::from(error).retrying(RetryScope::None))?,
            };
            caller.transaction.set_companion(&holder);
            self.0.lock().held.insert(lock, Held { at_range, for_session: 0, for_transaction: 0, _memory: memory });
        }
        let mut state = self.0.lock();
        state.held.entry(lock).and_modify(|held| *held.count(scope) += 1);
        state.taken.push((lock, scope, taking));
        Ok(true)
    }

    /// The holder, begun if there is none, and ready to wait for the statement in hand.
    fn holder(&self, caller: &AdvisoryCaller<'_>) -> Result<Arc<Transaction>, SqlError> {
        let mut state = self.0.lock();
        let holder = match &state.holder {
            Some(holder) => holder.clone(),
            None => caller.database.begin(TxnOptions { priority: 1, ..TxnOptions::default() })?,
        };
        caller.session.activity.state.lock().advisory_holder = Some(holder.id());
        holder.set_lock_timeout(caller.session.settings.timeouts.lock);
        holder.set_companion(caller.transaction);
        Ok(state.holder.insert(holder).clone())
    }

    /// `pg_advisory_unlock_all`.
    ///
    /// # Errors
    /// As a write; the locks go all the same, a little later.
    pub async fn unlock_all(&self) -> Result<(), SqlError> {
        {
            let mut state = self.0.lock();
            state.held.values_mut().for_each(|held| held.for_session = 0);
            state.unlocks += 1;
        }
        self.release().await
    }

    /// Releases what is not held any more, and returns when another session can have it.
    async fn release(&self) -> Result<(), SqlError> {
        let (holder, unheld) = {
            let state = &mut *self.0.lock();
            let unheld: Vec<_> =
                state.held.extract_if(.., |_, held| held.for_session + held.for_transaction == 0).collect();
            // Dropped, it lets go of whatever it may have.
            (if state.held.is_empty() { state.holder.take() } else { state.holder.clone() }, unheld)
        };
        let Some(holder) = holder else { return Ok(()) };
        let unlocks = unheld.iter().map(|((key, _), held)| holder.unlock(key.encode(), held.at_range));
        futures::future::join_all(unlocks).await.into_iter().try_for_each(|unlocked| Ok(unlocked?))
    }

    /// Whether the session has nothing to do with advisory locks at the moment.
    pub fn is_empty(&self) -> bool {
        let state = self.0.lock();
        state.holder.is_none() && state.taken.is_empty() && state.warnings.is_empty()
    }

    /// Lets a transaction of the session be found in a deadlock that runs through these locks.
    pub fn accompany(&self, transaction: &Transaction) {
        self.0.lock().holder.iter().for_each(|holder| transaction.set_companion(holder));
    }

    /// Makes a transaction's commit depend on the locks that the session holds now.
    pub fn fence(&self, transaction: &Transaction) {
        if let Some(holder) = self.current_holder() {
            transaction.fence_by(holder);
        }
    }

    /// For PREPARE TRANSACTION: hands over the holder if it has transaction-level locks.
    ///
    /// # Errors
    /// 0A000 if it also has session-level locks.
    pub fn detach_from_session(&self) -> Result<Option<Arc<Transaction>>, SqlError> {
        let mut state = self.0.lock();
        if state.held.values().all(|held| held.for_transaction == 0) {
            return Ok(None);
        }
        if state.held.values().any(|held| held.for_session > 0) {
            let message = "cannot PREPARE while holding both session-level and transaction-level advisory locks";
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        }

        state.held.clear();
        state.taken.clear();
        Ok(state.holder.take())
    }

    /// The holder, if the session has any lock.
    fn current_holder(&self) -> Option<Arc<Transaction>> {
        let state = self.0.lock();
        state.holder.clone().filter(|_| !state.held.is_empty())
    }

    /// # Errors
    /// 55000 for as long as the session believes that it holds locks which others may have by now.
    pub fn check_still_held(&self) -> Result<(), SqlError> {
        let state = self.0.lock();
        if state.held.is_empty() || state.holder.as_ref().is_none_or(|holder| holder.failure().is_none()) {
            return Ok(());
        }
        Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "the session's advisory locks were lost")
            .detail("The other nodes did not hear from this one for so long that they thought it dead.")
            .hint("Connect again, or run DISCARD ALL."))
    }

    /// Where the open transaction stands now.
    pub fn mark(&self) -> AdvisoryMark {
        let state = self.0.lock();
        AdvisoryMark { taken: state.taken.len(), warnings: state.warnings.len(), unlocks: state.unlocks }
    }

    /// Gives up what was taken for the transaction since a mark; from the default one, all of that.
    pub async fn roll_back_to(&self, mark: AdvisoryMark) {
        self.give_up(mark, |scope| scope == AdvisoryScope::Transaction).await;
    }

    /// Gives up all that was taken since a mark, so that a statement can be executed again. It cannot, and `false` is answered, if
    /// it has unlocked something: another may have that now.
    pub async fn undo(&self, mark: AdvisoryMark) -> bool {
        let can_be_undone = self.0.lock().unlocks == mark.unlocks;
        if can_be_undone {
            self.0.lock().warnings.truncate(mark.warnings);
            self.give_up(mark, |_| true).await;
        }
        can_be_undone
    }

    async fn give_up(&self, mark: AdvisoryMark, is_meant: impl Fn(AdvisoryScope) -> bool) {
        /// Whoever rolls back does not wait for a range without a quorum.
        const PATIENCE: Duration = Duration::from_secs(2);
        {
            let state = &mut *self.0.lock();
            let since = state.taken.drain(mark.taken.min(state.taken.len())..);
            for (lock, scope, _) in since.filter(|(_, scope, _)| is_meant(*scope)) {
                state.held.entry(lock).and_modify(|held| *held.count(scope) -= 1);
            }
        }
        // What is not released now goes with the holder.
        let _ = tokio::time::timeout(PATIENCE, self.release()).await;
    }

    /// What the client is to be warned of since the last call.
    pub fn take_warnings(&self) -> Vec<SqlError> {
        std::mem::take(&mut self.0.lock().warnings)
    }
}

impl State {
    fn unlock(&mut self, lock: Lock) -> bool {
        const WARNINGS_MAX: usize = 100;
        if let Some(held) = self.held.get_mut(&lock).filter(|held| held.for_session > 0) {
            held.for_session -= 1;
            self.unlocks += 1;
            return true;
        }
        let mode = if lock.1 == LockStrength::Share { "ShareLock" } else { "ExclusiveLock" };
        self.warnings.push(SqlError::new("01000", format!("you don't own a lock of type {mode}")));
        self.warnings.truncate(WARNINGS_MAX);
        false
    }
}

fn key_of(database: u32, args: &[Datum]) -> AdvisoryKey {
    let number = |place: usize| args[place].as_i64().unwrap_or_default();
    match args.len() {
        1 => AdvisoryKey { database, class: (number(0) >> 32) as u32, object: number(0) as u32, parts: 1 },
        _ => AdvisoryKey { database, class: number(0) as u32, object: number(1) as u32, parts: 2 },
    }
}

//! Which tables the sessions and jobs of this node hold or wait for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use sql_context::SessionBase;
use sql_context::activity::Activity;
use txn::TxnId;

use super::{CatalogManager, PinId};
use crate::lock_queue::Holdings;
use crate::locks::{LockReport, QueuePlace, TableWait};
use crate::{LockMode, TableLock, TableUse, prepared};

/// When a job first looks for cycles through its wait.
const JOB_DEADLOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// What pins do not tell: all waits, and the strong modes.
#[derive(Default)]
pub(super) struct Requests {
    next: u64,
    open: BTreeMap<u64, Request>,
    /// The sessions that evaluate expressions for jobs, each with its job's process ID.
    helpers: BTreeMap<u64, (Weak<Activity>, u32)>,
}

struct Request {
    by: Owner,
    wanted: TableUse,
    wait: TableWait,
    is_granted: bool,
}

enum Owner {
    Process { activity: Arc<Activity>, is_job: bool },
    Prepared([u8; 16]),
}

/// The session or job that asks for a lock.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    pub activity: &'a Arc<Activity>,
    /// `None` for a job.
    pub session: Option<&'a SessionBase>,
}

impl<'a> Requester<'a> {
    pub fn of(session: &'a SessionBase) -> Self {
        Requester { activity: &session.activity, session: Some(session) }
    }

    pub fn deadlock_timeout(&self) -> Duration {
        self.session.map_or(JOB_DEADLOCK_TIMEOUT, |session| session.settings.timeouts.deadlock.unwrap_or_default())
    }
}

/// Has a session reported as waiting for a table, and then as holding it; until dropped.
pub(crate) struct LockRequest {
    manager: Arc<CatalogManager>,
    id: u64,
}

impl LockRequest {
    /// The wait is over.
    pub fn grant(&self) {
        self.update(|request| request.is_granted = true);
    }

    /// It has joined the queue, or moved in it.
    pub fn set_place(&self, place: QueuePlace) {
        self.update(|request| request.wait.place = Some(place));
    }

    /// It goes on waiting outside the queue.
    pub fn leave_queue(&self) {
        self.update(|request| request.wait.place = None);
    }

    fn update(&self, update: impl FnOnce(&mut Request)) {
        self.manager.requests.lock().open.entry(self.id).and_modify(update);
    }
}

impl Drop for LockRequest {
    fn drop(&mut self) {
        self.manager.requests.lock().open.remove(&self.id);
    }
}

impl CatalogManager {
    /// Reports the start of a wait for a table.
    pub(crate) fn report_wait(self: &Arc<Self>, requester: Requester<'_>, wanted: TableUse) -> LockRequest {
        let since_micros = self.now_micros();
        let check_micros = since_micros + requester.deadlock_timeout().as_micros() as i64;
        let by = Owner::Process { activity: requester.activity.clone(), is_job: requester.session.is_none() };
        let wait = TableWait { since_micros, check_micros, place: None };
        self.report(Request { by, wanted, wait, is_granted: false })
    }

    /// Reports the locks of a prepared transaction, which belongs to no node, on behalf of its waiter.
    pub(super) fn report_prepared(self: &Arc<Self>, entry: &prepared::Entry) -> Vec<LockRequest> {
        let since_micros = (entry.record.since_ns / 1_000) as i64;
        let report = |wanted: &TableUse| {
            let wait = TableWait { since_micros, check_micros: since_micros, place: None };
            self.report(Request { by: Owner::Prepared(entry.record.id), wanted: *wanted, wait, is_granted: true })
        };
        entry.tables.iter().map(report).collect()
    }

    fn report(self: &Arc<Self>, request: Request) -> LockRequest {
        let Requests { next, open, .. } = &mut *self.requests.lock();
        *next += 1;
        open.insert(*next, request);
        LockRequest { manager: self.clone(), id: *next }
    }

    /// Reports the locks of an internal session as those of the job that waits for it.
    pub fn report_as_job(&self, session: &Arc<Activity>, job: &Activity) {
        let helpers = &mut self.requests.lock().helpers;
        helpers.retain(|_, (helper, _)| helper.strong_count() > 0);
        helpers.insert(session.id, (Arc::downgrade(session), job.backend_pid));
    }

    /// The process ID under which a session's locks are reported.
    pub fn reported_pid(&self, session: &Activity) -> u32 {
        self.requests.lock().job_of(session).unwrap_or(session.backend_pid)
    }

    /// The stored locks of a session or job, and the weak ones of its transaction. A job's sessions share its locks.
    pub(crate) fn holdings(&self, owner: &Activity, pin: Option<PinId>) -> Holdings {
        let mut holdings = Holdings::default();
        let pid = self.reported_pid(owner);
        for request in self.requests.lock().open.values().filter(|request| request.is_granted) {
            if matches!(&request.by, Owner::Process { activity, .. } if activity.backend_pid == pid)
                && let Some(QueuePlace { request: Some(stored), .. }) = &request.wait.place
            {
                holdings.locks.0.insert(request.wanted);
                holdings.requests.insert(stored.clone());
            }
        }

        let weak = pin.and_then(|pin| Some(self.pins.lock().open.get(&pin)?.granted()));
        holdings.locks.0.extend(weak.unwrap_or_default());
        holdings
    }

    /// The stored requests that this node's sessions and jobs have been granted.
    pub(crate) fn granted_requests(&self) -> BTreeSet<TableLock> {
        let requests = self.requests.lock();
        let granted = requests.open.values().filter(|request| request.is_granted);
        granted.filter_map(|request| request.wait.place.as_ref()?.request.clone()).collect()
    }

    /// The locks on tables of this node's sessions, in no order. ACCESS SHARE is left out beside a stronger mode, which always brings it.
    pub fn table_locks(&self) -> Vec<LockReport> {
        let now = self.now_micros();
        let current = self.current();
        let requests = self.requests.lock();
        let (mut locks, mut covered) = (Vec::new(), BTreeSet::new());
        let mut stored = BTreeSet::new();

        for Request { by, wanted, wait, is_granted } in requests.open.values() {
            let mut lock = match by {
                Owner::Process { activity, is_job } => {
                    covered.extend(is_granted.then_some((activity.id, wanted.0)));
                    stored.extend(is_granted.then_some((activity.id, *wanted)));
                    let lock = requests.held_by(activity, *wanted, now);
                    LockReport { is_job: lock.is_job || *is_job, ..lock }
                }
                Owner::Prepared(transaction) => LockReport { transaction: *transaction, ..held(*wanted) },
            };
            lock.is_granted = *is_granted;
            lock.age_micros = (now - wait.since_micros).max(0);
            lock.wait = (!is_granted).then(|| wait.clone());
            locks.push(lock);

            // The job may be paused, or between two nodes.
            if !is_granted && current.table(wanted.0).is_some_and(|table| table.has_pending_change()) {
                locks.push(LockReport { is_job: true, ..held((wanted.0, LockMode::ShareUpdateExclusive)) });
            }
        }

        for record in self.pins.lock().open.values() {
            for (table, mode) in
                record.granted().into_iter().rev().filter(|used| !stored.contains(&(record.by.id, *used)))
            {
                if table != crate::ANY_TABLE && (covered.insert((record.by.id, table)) || mode != LockMode::AccessShare)
                {
                    locks.push(requests.held_by(&record.by, (table, mode), now));
                }
            }
        }
        locks
    }

    fn now_micros(&self) -> i64 {
        self.database.now().map_or(0, |now| (now.wall_ns / 1_000) as i64)
    }
}

impl Requests {
    fn job_of(&self, session: &Activity) -> Option<u32> {
        self.helpers.get(&session.id).map(|(_, job)| *job)
    }

    /// A granted lock that is as old as the session's transaction.
    fn held_by(&self, session: &Activity, lock: TableUse, now_micros: i64) -> LockReport {
        let job = self.job_of(session);
        let state = session.state.lock();
        LockReport {
            transaction: state.transaction.map(TxnId::to_bytes).unwrap_or_default(),
            age_micros: state.transaction_micros.map_or(0, |since| (now_micros - since).max(0)),
            backend_pid: Some(job.unwrap_or(session.backend_pid)),
            is_job: job.is_some(),
            ..held(lock)
        }
    }
}

/// A granted lock without an owner.
fn held(lock: TableUse) -> LockReport {
    LockReport {
        key: kv_types::keys::table_prefix(lock.0.into()),
        table: Some(lock),
        transaction: [0; 16],
        strength: 0,
        is_granted: true,
        age_micros: 0,
        backend_pid: None,
        is_job: false,
        wait: None,
    }
}

//! Which tables the sessions of this node hold or wait for, to be shown and to find deadlocks. No lock relies on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_context::activity::Activity;
use txn::TxnId;

use super::CatalogManager;
use crate::locks::LockReport;
use crate::{LockMode, TableUse};

/// What pins do not tell: all waits, and the strong modes.
#[derive(Default)]
pub(super) struct Requests {
    next: u64,
    open: BTreeMap<u64, Request>,
}

struct Request {
    by: Arc<Activity>,
    wanted: TableUse,
    since_micros: i64,
    is_granted: bool,
    is_job: bool,
}

/// The session or job that asks for a lock.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    pub activity: &'a Arc<Activity>,
    pub is_job: bool,
}

/// Has a session reported as waiting for a table, and then as holding it; until dropped.
pub(crate) struct LockRequest {
    manager: Arc<CatalogManager>,
    id: u64,
}

impl LockRequest {
    /// The wait is over.
    pub fn grant(&self) {
        self.manager.requests.lock().open.entry(self.id).and_modify(|request| request.is_granted = true);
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
        let (by, since_micros) = (requester.activity.clone(), self.now_micros());
        let Requests { next, open } = &mut *self.requests.lock();
        *next += 1;
        open.insert(*next, Request { by, wanted, since_micros, is_granted: false, is_job: requester.is_job });
        LockRequest { manager: self.clone(), id: *next }
    }

    /// The locks on tables of this node's sessions, in no order. ACCESS SHARE is left out beside a stronger mode, which always brings it.
    pub fn table_locks(&self) -> Vec<LockReport> {
        let now = self.now_micros();
        let report = |by: &Activity, (table, mode): TableUse, is_granted, since_micros: Option<i64>| {
            let state = by.state.lock();
            LockReport {
                key: kv_types::keys::table_prefix(table.into()),
                table: Some((table, mode)),
                transaction: state.transaction.map(TxnId::to_bytes).unwrap_or_default(),
                strength: 0,
                is_granted,
                age_micros: since_micros.or(state.transaction_micros).map_or(0, |since| (now - since).max(0)),
                backend_pid: Some(by.backend_pid),
                is_job: false,
            }
        };
        let (mut locks, mut covered, requests) = (Vec::new(), BTreeSet::new(), self.requests.lock());
        for Request { by, wanted, since_micros, is_granted, is_job } in requests.open.values() {
            locks.push(LockReport { is_job: *is_job, ..report(by, *wanted, *is_granted, Some(*since_micros)) });
            covered.extend(is_granted.then_some((by.id, wanted.0)));
        }
        for used in self.pins.lock().open.values() {
            // A table's stronger modes are noted after its weakest.
            for &((table, mode), _) in used.tables.iter().rev() {
                if covered.insert((used.by.id, table)) || mode != LockMode::AccessShare {
                    locks.push(report(&used.by, (table, mode), true, None));
                }
            }
        }
        locks
    }

    fn now_micros(&self) -> i64 {
        self.database.now().map_or(0, |now| (now.wall_ns / 1_000) as i64)
    }
}

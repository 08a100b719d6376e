//! The locks of all nodes. A lock on a key is known at its range's leaseholder, and its session at its gateway: so all are asked twice.
//!
//! The answers are not of one moment: a transaction that ends in between may have a lock and no session.

use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::locks::{LockReport, by_key, in_turns};
use sql_catalog::peer_message::{Answer, Question};
use sql_context::activity::Activity;
use txn::TxnId;

use super::{Peers, warning};

impl Peers {
    /// The locks of all nodes with their sessions, those of one key together; with `only_contended`, none on keys where nobody waits.
    /// `asker` is warned of what is left out.
    pub async fn locks(&self, asker: Option<&Activity>, only_contended: bool) -> Vec<LockReport> {
        const MISSING: &str = "The locks that it serves, and which ones its sessions have, are left out.";
        let (mut locks, mut tables) = (Vec::new(), Vec::new());
        for answer in self.ask_all(&Question::Locks { only_contended }, MISSING, asker).await {
            let Answer::Locks(mut of_node) = answer else { continue };
            if let Some(asker) = asker.filter(|_| of_node.is_cut) {
                asker.warn(warning("there are too many locks to show all for which nobody waits".to_owned()));
            }
            locks.append(&mut of_node.locks);
            tables.append(&mut of_node.tables);
        }
        if locks.is_empty() {
            return in_turns(tables);
        }
        let question = Question::Processes(locks.iter().map(|lock| lock.transaction).collect());
        let mut processes = BTreeMap::new();
        for answer in self.ask_all(&question, MISSING, asker).await {
            if let Answer::Processes(found) = answer {
                processes.extend(found);
            }
        }
        locks.iter_mut().for_each(|lock| lock.backend_pid = processes.get(&lock.transaction).copied());
        locks.extend(in_turns(tables));
        locks
    }

    pub(super) async fn own_locks(&self, only_contended: bool) -> Answer {
        let mut own = self.network.own_locks().await;
        if only_contended {
            let contended = by_key(&own.locks).filter(|of_key| of_key.iter().any(|lock| !lock.is_granted));
            (own.locks, own.is_cut) = (contended.flatten().cloned().collect(), false);
        }
        own.tables = self.manager.table_locks();
        Answer::Locks(own)
    }

    pub(super) fn own_processes(&self, wanted: &BTreeSet<[u8; 16]>) -> Answer {
        let mut found = Vec::new();
        for session in self.sessions.all() {
            let pid = self.manager.reported_pid(&session);
            let state = session.state.lock();
            let own = [state.transaction, state.advisory_holder].into_iter().flatten().map(TxnId::to_bytes);
            found.extend(own.filter(|id| wanted.contains(id)).map(|id| (id, pid)));
        }
        Answer::Processes(found)
    }
}

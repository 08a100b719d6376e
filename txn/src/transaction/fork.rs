//! Forks: a READ COMMITTED query keeps its snapshot while later statements of its transaction take new ones.
//!
//! ```text
//!   root   DECLARE at 10 ── SELECT at 12 ── SELECT at 15 ── COMMIT
//!   fork      └ reads at 10 ────────────────────────▶
//! ```
//!
//! A fork is a [leaf](super::leaf) on the gateway. It also sees the root's earlier buffered writes, and may move its own
//! snapshot past an uncertain row. Its `state` is locked before the root's.
//!
//! Invariant: `fork_reads_for_root`.

use std::sync::{Arc, Weak};

use kv_types::api::Isolation;

use super::{State, Transaction, TxnOptions};
use crate::Error;
use crate::mutation::{self, Mutant};

impl Transaction {
    /// The transaction for a query that may outlast the current statement: a fork at READ COMMITTED, otherwise this one.
    /// REQUIRES: the statement neither locks nor writes.
    ///
    /// # Errors
    /// As [`Transaction::finish_bulk`].
    pub async fn fork(self: &Arc<Self>) -> Result<Arc<Transaction>, Error> {
        if self.historical || self.isolation() != Isolation::ReadCommitted || mutation::is(Mutant::ForkSkipped) {
            return Ok(self.clone());
        }
        self.finish_bulk().await?;

        let meta = self.state.lock().meta.clone();
        let fork = Transaction::begin(self.gateway.clone(), meta, TxnOptions::default());
        fork.root.get_or_init(|| Arc::downgrade(self));
        fork.set_region_trace(self.region_trace());
        self.share_local(&fork);
        {
            let (mut state, mut root) = (fork.state.lock(), self.state.lock());
            root.forks += 1;
            state.is_leaf = true;
            if !mutation::is(Mutant::ForkMissesWrites) {
                state.buffer = root.buffer.share();
            }
            state.statement_sequence = root.meta.sequence;
            state.non_blocking = root.non_blocking;
            state.lock_timeout = root.lock_timeout;
            state.visible_at = root.visible_at;
            state.companion.clone_from(&root.companion);
        }
        Ok(fork)
    }

    /// The transaction that this is a fork of.
    pub(super) fn root(&self) -> Option<Arc<Transaction>> {
        self.root.get().and_then(Weak::upgrade)
    }

    /// Makes the root's commit wait for the versions that a fork has seen.
    ///
    /// # Errors
    /// If the root has failed or ended, because its intents may be gone.
    pub(super) fn report_to_root(&self, state: &State) -> Result<(), Error> {
        let Some(transaction) = self.root.get() else { return Ok(()) };
        assert!(state.locks.is_empty(), "fork_reads_for_root: a fork holds locks, which its root would not release");

        let transaction = transaction.upgrade().ok_or(Error::Finished)?;
        let mut root = transaction.state.lock();
        match root.check_active() {
            Ok(()) | Err(Error::StatementRetry(_)) => {}
            Err(error) => return Err(error),
        }

        if mutation::is(Mutant::ForkReadsUnwaited) {
            return Ok(());
        }
        root.observed = root.observed.max(state.observed);
        root.observed_strict = root.observed_strict.max(state.observed_strict);
        root.visible_at = root.visible_at.max(state.visible_at);
        Ok(())
    }
}

//! Verifies a transaction's checks at its commit timestamp.
//!
//! ```text
//!   refresh what they have read ─┬─ unchanged ─▶ commit
//!                                └─ changed ─▶ repeat them at the commit timestamp ─┬─ they pass ─▶ commit
//!                                                                                   └─ one fails ─▶ roll back
//! ```
//!
//! The refresh is only a filter, so its spans may be much wider than the rows that matter.
//!
//! Invariant: `checks_hold_at_commit`. The repeated reads keep later writes above the commit, as a refresh does.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use kv_types::api::{Isolation, KvError, Refresh, RetryReason, TxnMeta};
use shortcuts::Shortcut;

use crate::buffer::WriteBuffer;
use crate::checks::{CheckKind, Checked};
use crate::mutation::{self, Mutant};
use crate::transaction::refresh::Attempts;
use crate::{Conflict, Error, Transaction, TxnOptions};

/// The most checks that one request verifies.
const CHECKS_A_REQUEST: usize = 8_192;

/// Repeats a transaction's constraint checks.
pub trait Recheck: Send + Sync {
    /// Whether all of them pass. `reader` sees the data as the commit will leave it, and must neither lock nor write.
    fn passes(&self, reader: Arc<Transaction>) -> BoxFuture<'_, bool>;
}

impl Transaction {
    /// Lets the commit repeat outdated checks. Otherwise any write to what they have read fails it.
    pub fn set_recheck(&self, recheck: Weak<dyn Recheck>) {
        self.state.lock().recheck = Some(recheck);
    }

    /// For the reader of a [`Recheck`]: another that sees the data as a rollback would leave it.
    pub fn without_own_writes(&self) -> Arc<Transaction> {
        let meta = TxnMeta { sequence: 0, ..self.state.lock().meta.clone() };
        let reader = self.reader_at_commit(&meta);
        {
            let mut state = reader.state.lock();
            state.buffer = WriteBuffer::default();
            state.statement_sequence = 0;
        }
        reader
    }

    /// Shows that the checks hold at the snapshot, which is where the commit is to be.
    pub(in crate::transaction) async fn verify_checks(&self) -> Result<(), Error> {
        if self.state.lock().checks.is_empty() || mutation::is(Mutant::ChecksNotVerified) {
            return Ok(());
        }
        Box::pin(self.verify_at_snapshot()).await.map_err(|error| match error {
            KvError::RefreshFailed(found) => {
                let changed = Some(found.key.clone());
                self.fail(Error::Retry(Box::new(Conflict {
                    changed,
                    ..Conflict::new(RetryReason::CheckOutdated, found)
                })))
            }
            other => self.fail(other.into()),
        })
    }

    async fn verify_at_snapshot(&self) -> Result<(), KvError> {
        let (meta, mut refreshes, recheck) = {
            let state = self.state.lock();
            let mut refreshes = state.checks.refreshes(state.meta.read_timestamp, |_| true);
            state.granted.mark_checks(&mut refreshes);
            (state.meta.clone(), refreshes, state.recheck.as_ref().and_then(Weak::upgrade))
        };

        match (self.refresh_checks(&meta, &refreshes).await, recheck) {
            (Err(changed @ KvError::RefreshFailed(_)), Some(recheck)) => {
                // Repeating the checks makes up neither for a lost lock nor for a statement's outdated read.
                refreshes.retain(|refresh| refresh.locked_at.is_some());
                let reads = self.state.lock().checks.refreshes(meta.read_timestamp, |kind| kind == CheckKind::Snapshot);
                refreshes.extend(reads);
                self.refresh_checks(&meta, &refreshes).await?;

                if !self.repeat_checks(&meta, recheck).await && !mutation::is(Mutant::RecheckIgnored) {
                    return Err(changed);
                }
            }
            (refreshed, _) => refreshed?,
        }

        self.state.lock().checks.hold_at(meta.read_timestamp);
        Ok(())
    }

    async fn refresh_checks(&self, meta: &TxnMeta, refreshes: &[Refresh]) -> Result<(), KvError> {
        for batch in refreshes.chunks(Shortcut::CheckBatches.batch_rows(CHECKS_A_REQUEST)) {
            let mut attempts = Attempts::default();
            while let Err(error) = self.send_refreshes(meta, batch.to_vec()).await {
                if !(matches!(error, KvError::LockUnavailable(_)) && self.waits_on(&mut attempts)) {
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    async fn repeat_checks(&self, meta: &TxnMeta, recheck: Arc<dyn Recheck>) -> bool {
        let reader = self.reader_at_commit(meta);
        let passes = recheck.passes(reader.clone()).await;

        let (mut state, read) = (self.state.lock(), reader.state.lock());
        assert!(
            read.meta.read_timestamp == meta.read_timestamp,
            "checks_hold_at_commit: the checks were repeated at another timestamp"
        );
        state.observed = state.observed.max(read.observed);
        state.observed_strict = state.observed_strict.max(read.observed_strict);

        // The commit may yet be pushed, and the checks may have read other rows this time.
        let checked = Checked { at: meta.read_timestamp, sequence: 0 };
        for span in read.reads.to_sorted().into_iter().chain(read.statement_reads.to_sorted()) {
            state.checks.insert(span, checked, CheckKind::Search, self.gateway.settings.read_span_bytes);
        }
        passes
    }

    /// A leaf transaction that also sees the buffered writes. As it is serializable, even its checks read its snapshot.
    /// Like a refresh, it pushes open writers above the commit, where their own checks will meet it.
    fn reader_at_commit(&self, meta: &TxnMeta) -> Arc<Transaction> {
        let mut meta = TxnMeta { uncertainty_limit: meta.read_timestamp, ..meta.clone() };
        meta.set_isolation(Isolation::Serializable);
        let reader = Transaction::begin(self.gateway.clone(), meta, TxnOptions::default());
        {
            let (mut state, mut leaf) = (self.state.lock(), reader.state.lock());
            state.recheck_reader = Arc::downgrade(&reader);
            leaf.is_leaf = true;
            leaf.non_blocking = true;
            leaf.buffer = state.buffer.share();
            leaf.statement_sequence = state.meta.sequence;
            leaf.lock_timeout = state.lock_timeout;
            leaf.visible_at = state.visible_at;
        }
        reader
    }
}

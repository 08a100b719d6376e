//! The conditional commit: a one-phase commit whose puts check the keys that were assumed to be absent.
//!
//! ```text
//!   [puts if absent, EndTxn one phase] ─┬─ committed, without a read
//!                                       └─ a key exists or is locked, or there are several ranges
//!                                            └▶ verify the assumptions by reading ─┬─ they hold ─▶ commit as usual
//!                                                                                  └─ error ─▶ record a rollback
//! ```
//!
//! A refusal decides nothing, and the request waits for no lock. The ordinary check therefore still chooses which writers
//! to wait for and which duplicate to report.
//!
//! Unlike a timestamp conflict, an existing key or a lock can go away. So no error is final before the rollback is recorded
//! (`refused_insert_stays_refused`). Otherwise a second copy of the request could commit later:
//!
//! ```text
//!   k exists ─▶ the first copy is refused ─▶ the client gets 23505 ─▶ k is deleted ─▶ the second copy inserts k
//! ```

use std::time::Duration;

use kv_types::api::{KvError, error_detail};
use shortcuts::Shortcut;

use super::{Committed, OnePhase, Phase, Transaction};
use crate::Error;

impl Transaction {
    /// Makes a running commit give up its lock waits. It still finds out its outcome.
    pub fn stop_waiting(&self) {
        self.set_lock_timeout(Some(Duration::ZERO));
        self.stopped_waiting.notify_one();
    }

    /// Whether there are open assumptions, and a one-phase commit can check all of them.
    pub(super) fn may_commit_conditionally(&self) -> bool {
        let state = self.state.lock();
        // A put does not report the deletion that freed its key, which a relaxed transaction may have to wait for.
        let is_plain = !state.meta.relaxed && !state.loaded && state.intents.is_empty() && self.local.get().is_none();
        // A GLOBAL key is read locally, and a refused commit would have to wait for its future timestamp.
        let is_checkable = |key: &[u8]| state.buffer.get(key).flatten().is_some() && !self.is_global(key);

        is_plain
            && state.assumptions.are_conditions(is_checkable)
            && state.buffer.fits_one_command()
            && Shortcut::OnePhaseCommit.is_enabled()
            && Shortcut::ConditionalCommit.is_taken()
    }

    /// REQUIRES: [`Transaction::may_commit_conditionally`].
    pub(super) async fn commit_conditionally(&self) -> Result<Committed, Error> {
        self.choose_commit_timestamp().await?;
        let refused = match self.one_phase().await? {
            OnePhase::Committed(committed) => return Ok(committed),
            OnePhase::Unsuitable => return self.verify_and_commit().await,
            OnePhase::ConditionFailed(sent) => sent,
        };

        let snapshot = self.read_timestamp();
        let committed = match self.verify_and_commit().await {
            Err(unknown @ Error::Ambiguous(_)) => return Err(unknown),
            Err(error) => self.confirm_refusal(&refused, error).await?,
            Ok(committed) => committed,
        };

        // A copy of the refused request commits with its own snapshot, even if the verification has moved past it.
        let meta = &mut self.state.lock().meta;
        if committed.timestamp < meta.read_timestamp {
            meta.read_timestamp = snapshot;
        }
        Ok(committed)
    }

    async fn verify_and_commit(&self) -> Result<Committed, Error> {
        // A range may have turned out to be GLOBAL, and only a commit reads in the future.
        self.gateway.hlc.reach(self.read_timestamp()).await?;

        self.state.lock().phase = Phase::Active;
        let verified = tokio::select! {
            biased;
            verified = self.verify_assumptions() => verified,
            // A read that is under way has the former lock timeout.
            () = self.stopped_waiting.notified() => self.verify_assumptions().await,
        };
        self.state.lock().enter_commit();

        verified?;
        self.send_commit(false).await
    }
}

/// Whether a conditional commit was refused for a reason that reading its keys may resolve. A range may have split after
/// another copy of the request had committed.
pub(super) fn is_failed_condition(error: &KvError) -> bool {
    matches!(
        error,
        KvError::KeyExists(_)
            | KvError::LockUnavailable(_)
            | KvError::Overwritten(_)
            | KvError::BelowGcThreshold(_)
            | KvError::NotOnePhase(error_detail::Ended { other: Some(_), .. })
    )
}

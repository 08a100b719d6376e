//! The parallel commit: the record is written STAGING beside the writes, so that one round of consensus commits over any ranges.
//!
//! ```text
//!   [puts, EndTxn staging] ─┬─ staged, no write above it ─▶ committed, implicitly; the record is told behind
//!                           ├─ all written, but one was pushed ─▶ it is not committed, and cannot be: on as in two phases
//!                           └─ any error ─▶ withdraw ─┬─ PENDING ─▶ on as in two phases, from the writes
//!                                                     └─ recovery was first ─▶ as it has decided
//! ```
//!
//! After an error nobody knows whether every write is there: an answer may have been lost, or a copy be on its way. The coordinator
//! may neither fail nor write again before the record has left STAGING:
//!
//! ```text
//!   all is there at 10 ─▶ recovery sees that ─▶ written again at 20 ─▶ a reader at 15 passes the intent ─▶ recovery commits at 10
//! ```
//!
//! It is tried once, and only by a transaction that has no intents yet: so an intent that is found is the write that was listed.

use kv_types::api::{
    BatchResponse, EndTxn, HeartbeatTxn, KvError, RequestKind, ResponseKind, TxnRecord, TxnStatus, error_detail,
};
use shortcuts::Shortcut;

use super::ambiguous_commit::{FIRST_PAUSE, LONGEST_PAUSE};
use super::{Attempts, Committed, Sent, Transaction};
use crate::Error;
use crate::mutation::{self, Mutant};
use crate::spans::point;

/// What a parallel commit came to.
pub(super) enum Staged {
    /// It has committed.
    Committed(Committed),
    /// It has not, and all that it writes is there as intents.
    Written,
    /// It has not, and its writes are still to be sent.
    Unwritten,
}

impl Transaction {
    /// Tries a parallel commit, if the transaction is one for that.
    pub(super) async fn stage(&self) -> Result<Staged, Error> {
        let settings = &self.gateway.settings;
        let may_stage = {
            let state = self.state.lock();
            let (keys, bytes) = (state.buffer.keys().len(), state.buffer.bytes());
            state.intents.is_empty() && keys <= settings.parallel_commit_keys && bytes <= settings.write_batch_bytes
        };
        if !(may_stage && Shortcut::ParallelCommit.is_taken()) {
            return Ok(Staged::Unwritten);
        }
        self.catch_up().await?;
        let end = self.prepare_commit().await?;
        let (sent, moves) = {
            let mut state = self.state.lock();
            self.expect_intents(&mut state);
            state.has_record = true;
            let intents = state.buffer.keys().map(|key| point(key.clone())).collect();
            let requests = state.writes_and(EndTxn { stage: true, intents, ..end });
            (Sent::new(false, self.header(&state), requests), state.moves)
        };
        let error = match self.send(sent.header.clone(), sent.requests.clone()).await {
            Ok(response) => return self.read_staging(&response),
            // Nothing was sent, so there is nothing to withdraw.
            Err(KvError::Unavailable(lost)) if !lost.key.is_empty() => return Err(KvError::Unavailable(lost).into()),
            Err(error) => error,
        };
        if let Some(committed) = self.withdraw(&sent, &error).await? {
            return Ok(Staged::Committed(committed));
        }
        self.recover(error, moves, &mut Attempts::default()).await.map(|()| Staged::Unwritten)
    }

    fn read_staging(&self, response: &BatchResponse) -> Result<Staged, Error> {
        let Some(ResponseKind::Ended(ended)) = response.responses.last().and_then(|answer| answer.kind.as_ref()) else {
            return Err(Error::Ambiguous("a commit was answered by something else".into()));
        };
        self.state.lock().absorb(response);
        let committed = Committed::already(ended.commit_timestamp, false);
        let is_above = response.write_timestamp > ended.commit_timestamp && !mutation::is(Mutant::StagedBelowWrite);
        Ok(match ended.status() {
            TxnStatus::Committed => Staged::Committed(committed),
            TxnStatus::Staging if !is_above => {
                Staged::Committed(Committed { is_implicit: true, is_answered: true, ..committed })
            }
            _ => Staged::Written,
        })
    }

    /// Takes the record out of STAGING, or keeps it from getting there. Answers how it has committed, where recovery was first.
    async fn withdraw(&self, sent: &Sent, error: &KvError) -> Result<Option<Committed>, Error> {
        if mutation::is(Mutant::StagingNotWithdrawn) {
            return Ok(None);
        }
        // The time that a lock was waited for does not count towards the bound.
        let bound = self.gateway.settings.ambiguous_commit_bound;
        let is_silence = matches!(error, KvError::Ambiguous(_) | KvError::Unavailable(_));
        let left = if is_silence { bound.saturating_sub(sent.at.elapsed()) } else { bound };
        let unknown = |why: &str| Error::Ambiguous(format!("{error}; {why}"));
        let Ok(answer) = tokio::time::timeout(left, self.ask_to_withdraw(sent)).await else {
            return Err(unknown(&format!("nobody could say within {bound:?} what became of it")));
        };
        let record = answer.filter(TxnRecord::is_certain);
        let record = record.ok_or_else(|| unknown("it lasted longer than records are kept"))?;
        match record.status() {
            TxnStatus::Committed => Ok(Some(Committed::already(record.txn.write_timestamp, false))),
            TxnStatus::Aborted => {
                let message = "another transaction ended it, or its coordinator was silent for too long".to_owned();
                Err(self.fail(KvError::TxnAborted(error_detail::Ended { message, other: None }).into()))
            }
            TxnStatus::Pending => Ok(None),
            TxnStatus::Staging => Err(unknown("its record is still staged")),
        }
    }

    /// The record afterwards, however long that takes; `None` if it may have been forgotten.
    async fn ask_to_withdraw(&self, sent: &Sent) -> Option<TxnRecord> {
        let mut pause = FIRST_PAUSE;
        loop {
            let now = self.gateway.hlc.now().unwrap_or_default();
            let withdraw = RequestKind::HeartbeatTxn(HeartbeatTxn { now, withdraw: true, committing: true });
            let answer = self.send(sent.header.clone(), vec![withdraw.into()]).await;
            match answer.map(|answer| answer.responses.into_iter().next().and_then(|answer| answer.kind)) {
                Ok(Some(ResponseKind::Record(record))) => return Some(record),
                Err(KvError::Forgotten(_)) => return None,
                _ => tokio::time::sleep(pause).await,
            }
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }
}

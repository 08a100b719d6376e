//! Prepares a transaction: everything that can make a commit fail happens now, and the record then replaces the coordinator.

use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{Prepared, Refresh, TxnId};

use super::{Phase, Transaction};
use crate::Error;
use crate::spans::SpanSet;

/// Locates the record of a transaction that is prepared, or is about to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedTxn {
    /// The transaction.
    pub id: TxnId,
    /// The key of its record.
    pub anchor: Bytes,
    /// When it began to prepare.
    pub since: Timestamp,
}

impl Transaction {
    /// Fixes where the record is; at `fallback` if the transaction holds no key. Store the result before calling
    /// [`Transaction::prepare`], or nobody could end the transaction after a crash.
    ///
    /// # Errors
    /// The error that ended the transaction, if any. [`Error::ReadOnly`] for a historical one.
    pub fn locate_record(&self, fallback: &Bytes) -> Result<PreparedTxn, Error> {
        if self.historical {
            return Err(Error::ReadOnly);
        }

        let since = self.gateway.hlc.now()?;
        let mut state = self.state.lock();
        state.check_active()?;
        state.choose_anchor();
        state.anchor_at(fallback);
        state.has_record = true;
        self.keep_alive(&mut state);
        Ok(PreparedTxn { id: state.meta.id, anchor: state.meta.anchor.clone(), since })
    }

    /// Makes the transaction durable without committing it. From then on only
    /// [`Database::finish_prepared`](crate::Database::finish_prepared) ends it.
    ///
    /// REQUIRES: [`Transaction::locate_record`], cluster version 5, and no use of local tables or bulk loads.
    ///
    /// # Errors
    /// As [`Transaction::commit`]. Only after [`Error::Ambiguous`] may it be prepared.
    pub async fn prepare(&self) -> Result<(), Error> {
        if self.is_finished() {
            return Err(Error::Finished);
        }
        if let Err(error) = Box::pin(self.try_prepare()).await {
            return Err(self.abandon_commit(error).await);
        }

        self.end(Phase::Unknown, super::Ending::RollBack);
        self.wait_for_effect().await.map(drop).map_err(|fenced| Error::Ambiguous(fenced.to_string()))
    }

    async fn try_prepare(&self) -> Result<(), Error> {
        self.verify_assumptions().await?;
        let (wrote, _) = self.begin_commit(true).await?;
        let writes = wrote || self.buffer_outcome()?;
        self.state.lock().enter_commit();
        if !wrote {
            // Without writes it is serialized at its snapshot, whatever the record's timestamp.
            self.state.lock().forget_reads();
        }
        if writes {
            self.aim_ahead(Duration::ZERO)?;
            self.catch_up().await?;
            self.write_intents(false).await?;
        }

        let prepared = {
            let state = self.state.lock();
            let spans = SpanSet::to_sorted_together([&state.reads, &state.statement_reads]);
            let mut reads = state.checks.refreshes(Timestamp::MAX, |_| true);
            reads.extend(spans.into_iter().map(|span| Refresh { span, ..Refresh::default() }));
            Box::new(Prepared { reads, unreplicated_locks: state.locks.to_sorted() })
        };
        let timestamp = self.write_record(Some(prepared)).await?.timestamp;

        // Followers of a GLOBAL range may lack the intents until then.
        let visible_at = self.state.lock().visible_at;
        self.observe(timestamp.max(visible_at.unwrap_or_default()));
        Ok(())
    }
}

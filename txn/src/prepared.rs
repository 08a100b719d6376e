//! Inspects and ends prepared transactions, from any node. The transaction's record is the only authority on its state.

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{PushTxn, RequestKind, ResponseKind, TxnId, TxnMeta, TxnRecord, TxnStatus, UpdatePrepared};

use crate::cleanup::{self, Ending, Leftovers};
use crate::transaction::PreparedTxn;
use crate::{Database, Error};

/// The state of a [`PreparedTxn`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreparedState {
    /// Its coordinator may still prepare it.
    Preparing,
    /// It waits for [`Database::finish_prepared`].
    Prepared,
    /// It was rolled back, or has committed at a timestamp that is now in the past.
    Ended,
}

impl Database {
    /// Returns a transaction's state. Aborts it if its coordinator died before preparing it.
    ///
    /// # Errors
    /// Those of the record's range.
    pub async fn prepared_state(&self, txn: &PreparedTxn) -> Result<PreparedState, Error> {
        let record = self.push(txn, Timestamp::MIN).await?;
        Ok(match record.status() {
            TxnStatus::Committed => {
                self.gateway.hlc.commit_wait(record.txn.write_timestamp).await?;
                PreparedState::Ended
            }
            TxnStatus::Aborted => PreparedState::Ended,
            _ if record.prepared.is_some() => PreparedState::Prepared,
            _ => PreparedState::Preparing,
        })
    }

    /// Moves a prepared transaction above a past timestamp, if its reads still hold there. Once it has fallen below the
    /// garbage collection threshold, they cannot be checked any more.
    ///
    /// # Errors
    /// Those of the record's range.
    pub async fn advance_prepared(&self, txn: &PreparedTxn, above: Timestamp) -> Result<(), Error> {
        self.push(txn, above).await.map(drop)
    }

    /// Commits or rolls back a prepared transaction, and returns after commit wait. Returns `false` if it was not
    /// prepared, or has ended the other way.
    ///
    /// # Errors
    /// [`Error::Ambiguous`]. Repeating the call is safe.
    pub async fn finish_prepared(&self, txn: &PreparedTxn, commit: bool) -> Result<bool, Error> {
        let status = if commit { TxnStatus::Committed } else { TxnStatus::Aborted };
        let update = UpdatePrepared { txn: meta_of(txn.id, &txn.anchor), status: status as i32 };
        let record = self.send_to_record(RequestKind::UpdatePrepared(Box::new(update))).await.map_err(unknown)?;
        if !record.exists || !record.is_certain() {
            return Err(unknown("its record has expired"));
        }
        let has_status = record.status() == status;
        let Some(prepared) = record.prepared.filter(|_| has_status) else { return Ok(false) };

        let timestamp = record.txn.write_timestamp;
        let leftovers = Leftovers {
            meta: record.txn,
            // An ended record lists the replicated locks among the intents.
            intents: record.intents,
            replicated_locks: Vec::new(),
            locks: prepared.unreplicated_locks,
            has_record: false,
        };
        let ending = if commit { Ending::Committed(timestamp) } else { Ending::RollBack };
        if let Some(release) = cleanup::start(&self.gateway, leftovers, ending) {
            release.wait().await;
        }
        if commit {
            self.gateway.hlc.commit_wait(timestamp).await.map_err(unknown)?;
        }
        Ok(true)
    }

    async fn push(&self, txn: &PreparedTxn, push_to: Timestamp) -> Result<TxnRecord, Error> {
        // Without a record, its silence counts from here. It cannot have committed earlier.
        let pushee = TxnMeta { begin_timestamp: txn.since, ..meta_of(txn.id, &txn.anchor) };
        self.send_to_record(RequestKind::PushTxn(Box::new(PushTxn { pushee, push_to, ..PushTxn::default() }))).await
    }

    async fn send_to_record(&self, request: RequestKind) -> Result<TxnRecord, Error> {
        let response = cleanup::send_with_patience(&self.gateway, None, &[request.into()]).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Record(record)) => Ok(record),
            _ => Err(Error::Internal("a request for a transaction record got another kind of response".into())),
        }
    }
}

fn meta_of(id: TxnId, anchor: &Bytes) -> TxnMeta {
    TxnMeta { id, anchor: anchor.clone(), ..TxnMeta::default() }
}

fn unknown(reason: impl std::fmt::Display) -> Error {
    Error::Ambiguous(reason.to_string())
}

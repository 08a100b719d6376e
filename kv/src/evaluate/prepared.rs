//! The record of a prepared transaction. It is PENDING, needs no heartbeats, and can always commit at its timestamp.
//!
//! ```text
//!   EndTxn with `prepare` ─▶ prepared ─┬─ UpdatePrepared, from any node ─▶ COMMITTED or ABORTED
//!                              ▲       └─ a reader pushes ─▶ its reads are refreshed ─┐
//!                              └───────────────── at a later timestamp ───────────────┘
//! ```
//!
//! Invariants: `prepared_is_durable` (no push aborts it), `prepared_reads_hold` (its reads hold at its timestamp).

use super::records::{StoredRecord, TxnRecordStore, answer, told};
use super::{Evaluation, Refusal};
use crate::api::*;

impl Evaluation<'_> {
    /// Stores the record. REQUIRES: the transaction could commit at the batch's timestamp.
    pub(super) fn prepare_txn(&mut self, txn: &TxnMeta, end: &EndTxn) -> ResponseKind {
        let record = StoredRecord { prepared: end.prepare.clone(), ..self.pending_record(txn, end) };
        self.put_record(&txn.anchor, txn.id, &record);
        acknowledge(&record)
    }

    /// Changes nothing, but tells the replica whether moving the transaction would let the pusher pass.
    pub(super) fn push_prepared(&self, push: &PushTxn, record: &StoredRecord) -> ResponseKind {
        let needs_recovery = (record.write_timestamp..=self.stand.write).contains(&push.push_to);
        ResponseKind::Record(TxnRecord { needs_recovery, ..told(&push.pushee, record, true) })
    }

    /// Leaves a record that is not prepared, or has ended, as it is.
    pub(super) fn update_prepared(&mut self, update: &UpdatePrepared) -> Result<ResponseKind, Refusal> {
        let txn = &update.txn;
        let Some(mut record) = TxnRecordStore::load(&self.overlay, &txn.anchor, txn.id)? else {
            return Ok(answer(txn, &StoredRecord::default(), false));
        };
        if !record.is_prepared() {
            return Ok(answer(txn, &record, true));
        }

        match update.status() {
            TxnStatus::Pending => {
                assert!(
                    txn.write_timestamp <= txn.read_timestamp,
                    "prepared_reads_hold: {} is moved above its refreshed reads",
                    txn.id
                );
                record.write_timestamp = record.write_timestamp.max(txn.write_timestamp);
            }
            status @ (TxnStatus::Committed | TxnStatus::Aborted) => record.end(status, self.input.now),
            TxnStatus::Staging => return Err(KvError::invalid("a prepared transaction cannot be staged").into()),
        }
        self.put_record(&txn.anchor, txn.id, &record);
        Ok(answer(txn, &record, true))
    }
}

/// The response to a request that prepared the transaction, and to each copy of it.
pub(super) fn acknowledge(record: &StoredRecord) -> ResponseKind {
    ResponseKind::Ended(Ended { status: record.status, commit_timestamp: record.write_timestamp, ..Ended::default() })
}

//! ALTER SEQUENCE without RESTART: the sequence continues on a new counter where it stops on the old one.
//!
//! ```text
//!   ALTER    copy the state to a new counter, which only this transaction knows; others go on using the old one
//!   COMMIT   lock the old counter ─▶ revoke its last block ─▶ copy the state again if it has moved ─▶ retire it
//! ```
//!
//! A node that has not seen the commit yet finds the old counter retired, so no value is reserved from both.

use sql_catalog::SequenceDescriptor;
use sql_catalog::sequence_counter::{CounterRecord, SequenceState};
use sql_error::{SqlError, code};
use txn::Transaction;

use super::NodeSequences;

/// A change of counters that takes effect when its transaction commits.
#[derive(Clone, Debug)]
pub struct CounterHandover {
    old: SequenceDescriptor,
    new: SequenceDescriptor,
    copied: SequenceState,
}

impl CounterHandover {
    /// Gives `new` a counter of its own, in the state that `old` is in.
    ///
    /// # Errors
    /// What writing the counter meets.
    pub async fn begin(
        node: &NodeSequences,
        old: &SequenceDescriptor,
        new: &mut SequenceDescriptor,
        state: SequenceState,
    ) -> Result<Self, SqlError> {
        new.restart(node.manager.allocate_id().await?, state.last_value);
        node.swap_record(new, Some(CounterRecord::at(new, state)?)).await?;
        Ok(CounterHandover { old: old.clone(), new: new.clone(), copied: state })
    }

    /// The sequence's OID.
    pub fn sequence_id(&self) -> u32 {
        self.new.id
    }

    /// Retires the old counter, right before the transaction commits.
    ///
    /// # Errors
    /// 40001 if both this transaction and another one have used the sequence since it was altered.
    pub async fn finish(&self, node: &NodeSequences, transaction: &Transaction) -> Result<(), SqlError> {
        let [old, new] = [&self.old, &self.new].map(|sequence| sequence.counter().id);
        let record = CounterRecord::lock(transaction, old).await?.ok_or_else(|| self.conflict())?;

        let state = node.revoke_last_block(&self.old, record).await;
        if state != self.copied {
            if CounterRecord::lock(transaction, new).await? != Some(CounterRecord::at(&self.new, self.copied)?) {
                return Err(self.conflict());
            }
            CounterRecord::at(&self.new, state)?.write(transaction, new).await?;
        }
        CounterRecord::retire(transaction, old).await
    }

    fn conflict(&self) -> SqlError {
        let message = format!("could not serialize access due to concurrent use of sequence \"{}\"", self.new.name);
        SqlError::new(code::SERIALIZATION_FAILURE, message).hint("Commit the change of the sequence before using it.")
    }
}

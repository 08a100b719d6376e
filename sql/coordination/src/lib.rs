//! What sessions share across nodes outside their transactions: sequences, advisory locks and transaction IDs.
//!
//! Knows nothing of plans or rows. The executor checks privileges before it calls.

mod advisory;
mod sequences;
mod transaction_ids;

pub use advisory::{AdvisoryCaller, AdvisoryLocks, AdvisoryMark};
pub use sequences::{CounterHandover, LastValues, NodeSequences, SessionSequences};
pub use transaction_ids::{TransactionIds, TransactionStatus};

//! Golden bytes of transaction records.

use golden::samples::*;

use super::*;

#[test]
fn transaction_records() {
    let mut golden = golden::open!("transaction_records");

    golden::fields! { golden:
        StoredRecord {
            status: TxnStatus::Staging.into(), epoch: U32, write_timestamp: TIMESTAMP, heartbeat: Some(TIMESTAMP),
            intents: vec![Span::default()], priority: U32, ended: Some(TIMESTAMP),
            ignored: vec![SequenceSpan::default()], presumed: true, locks: vec![Span::default()], withdrawn: true,
            committing: true, prepared: Some(Box::<Prepared>::default()),
        }
    }
}

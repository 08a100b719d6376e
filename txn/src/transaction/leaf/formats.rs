//! Golden bytes of leaf transactions.

use golden::samples::*;

use super::*;

#[test]
fn leaf_transactions() {
    let mut golden = golden::open!("leaf_transactions");

    golden::fields! { golden:
        LeafInput {
            meta: TxnMeta { anchor: blob(), ..Default::default() }, non_blocking: true, lock_timeout_ms: U64,
            visible_at: Some(TIMESTAMP),
        }
        LeafOutput {
            reads: vec![Span::default()], read_timestamp: TIMESTAMP, observed: TIMESTAMP, ranges: vec![U64],
            cost: Cost { network_rounds: U32, ..Default::default() },
        }
    }
}

//! Golden bytes of distributed scan RPCs.

use golden::samples::*;

use super::*;

#[test]
fn fragment_rpcs() {
    let mut golden = golden::open!("fragment_rpcs");

    golden::fields! { golden:
        Request {
            fragment: blob(), transaction: input(), span: Span { start: blob(), ..Default::default() }, pages: U32,
        }
        Answer { batches: blob(), transaction: output(), resume: blob().into(), rows_read: U64, rows_cached: U64 }
    }
}

/// With a lock timeout of 1 ms. The fields are private to `txn`, which pins them.
fn input() -> LeafInput {
    prost::Message::decode(&[3 << 3, 1][..]).expect("a valid message")
}

fn output() -> LeafOutput {
    let mut output = LeafOutput::default();
    output.cost.network_rounds = 1;
    output
}

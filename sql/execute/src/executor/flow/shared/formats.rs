//! Golden bytes of flow RPCs.

use golden::samples::*;

use super::*;

#[test]
fn flow_rpcs() {
    let mut golden = golden::open!("flow_rpcs");

    golden::fields! { golden:
        Setup { spec: blob(), transaction: input(), task: Some(SetPlan::default()), role: U32 }
        Call { request: Some(Request::SetPlan(SetPlan::default())) }
        SetPlan { stage: U64, plan: blob() }
        Pull { stage: U64, partition: U64, sequence: U64 }
        Report { transaction: output(), bytes_received: U64, scans: vec![ScanReport::default()] }
        ScanReport { rows_read: U64, rows_cached: U64, rows_given: U64, resume: blob() }
    }

    let variants = golden::variants! { Request:
        SetPlan(SetPlan::default()), Pull(Pull::default()), Renew(()), Finish(U64),
    };
    golden.oneof(|request| Call { request }, variants);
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

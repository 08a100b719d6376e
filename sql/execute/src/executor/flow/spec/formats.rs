//! Golden JSON of flow specifications.

use super::*;

#[test]
fn flow_specs() {
    let mut golden = golden::open!("flow_specs");

    let scan = ScanSpec { pipeline: Pipeline::sample(), parts: vec![(3, vec![4, 1], vec![4, 2])], pages: 4 };
    let function = FunctionSpec {
        name: "f1".to_owned(),
        expr: WireExpr::sample(),
        columns: vec![(1, PgType::Bool)],
        gives_keys: true,
    };

    let scans = vec![golden.json("ScanSpec", scan)];
    let functions = vec![golden.json("FunctionSpec", function)];
    golden.json("FlowSpec", FlowSpec { nodes: vec![1, 3], partitions: 2, is_single_stage: true, scans, functions });
}

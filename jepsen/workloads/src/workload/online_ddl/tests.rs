use super::*;
use crate::history::Kind;

/// The anomalies after one write of 1 to key 2, if the rows and the schema then show these values.
fn anomalies(f: &str, outcome: Kind, row: u64, property: u64) -> Vec<String> {
    let mut rows: Value = (0..ROWS).map(|id| json!([id, 0, 0, id])).collect();
    rows[2][3] = row.into();
    let mut schema = vec![0; CHANGES.len()];
    schema[2] = property;

    let recorder = Recorder::new();
    for (process, f, outcome, value) in [
        (0, f, outcome, json!({"key": 2, "value": 1})),
        (1, "schema-read", Kind::Ok, json!([schema])),
        (1, clients::FINAL_READ, Kind::Ok, rows),
    ] {
        recorder.record(Kind::Invoke, process, f, value.clone(), None);
        recorder.record(outcome, process, f, value, None);
    }
    OnlineDdl.check(&recorder.history()).names().into_iter().map(str::to_owned).collect()
}

#[tokio::test]
async fn reads_show_acknowledged_statements_and_no_failed_ones() {
    for outcome in [Kind::Ok, Kind::Info] {
        assert!(anomalies("update", outcome, 1, 0).is_empty());
        assert!(anomalies("change", outcome, 2, 1).is_empty());
    }
    assert!(anomalies("update", Kind::Info, 2, 0).is_empty());

    assert_eq!(anomalies("update", Kind::Ok, 2, 0), ["wrong row"]);
    assert_eq!(anomalies("update", Kind::Fail, 1, 0), ["wrong row"]);
    assert_eq!(anomalies("change", Kind::Ok, 2, 0), ["wrong schema"]);
    assert_eq!(anomalies("change", Kind::Fail, 2, 1), ["wrong schema"]);
}

use serde_json::Value;

use super::*;
use crate::checker::Validity;
use crate::history::Kind;

fn acknowledge(recorder: &Recorder, f: &str, asked: Value, answer: Value) {
    recorder.record(Kind::Invoke, 0, f, asked, None);
    recorder.record(Kind::Ok, 0, f, answer, None);
}

/// A history of the uniqueness workload with many writes to some tables.
fn busy_history(tables: &[u64]) -> Recorder {
    let recorder = Recorder::new();
    for table in tables.repeat(20) {
        acknowledge(&recorder, "write", json!({ "table": table }), json!({ "table": table }));
        for f in [mixed_clients::MOVE, clients::FINAL_READ, verdict::CHECK_TABLE] {
            acknowledge(&recorder, f, Value::Null, json!([]));
        }
    }
    recorder
}

fn verdict_on(recorder: &Recorder) -> Verdict {
    named(UNIQUE).unwrap().check(&recorder.history())
}

#[tokio::test]
async fn a_history_needs_commits_in_every_locality() {
    assert_eq!(verdict_on(&busy_history(&[0, 1, 2])).validity(), Validity::Valid);
    assert_eq!(verdict_on(&busy_history(&[1, 2])).unknown, ["too few writes to teams succeeded: 0 of 3"]);
}

#[tokio::test]
async fn each_anomaly_of_uniqueness_is_found() {
    let cases = [
        (json!([[0, 7], [1, 1, 1, 7, 1, 1], [2, 1, 2, 1]]), ""),
        (json!([[1, 1], [1, 1]]), "unique value twice"),
        (json!([[1, 1, 1, null, 5], [1, 2, 2, null, 5]]), "unique value twice"),
        (json!([[1, 1, 1, null, 1, 5], [1, 2, 2, null, 2, 5]]), "unique value twice"),
        (json!([[1, 1, 1, 7]]), "orphan"),
        (json!([[1, 1], [2, 1, 2, 3]]), "orphan"),
        (json!([[1, 1, 9]]), "aborted read"),
        (json!([]), "missing row"),
    ];
    for (rows, anomaly) in cases {
        let recorder = busy_history(&[0, 1, 2]);
        acknowledge(&recorder, "write", json!({ "creates": 1 }), Value::Null);
        acknowledge(&recorder, "build", Value::Null, Value::Null);
        recorder.record(Kind::Invoke, 0, "write", json!({ "token": 9, "removes": 1 }), None);
        recorder.record(Kind::Fail, 0, "write", Value::Null, Some("23503: referenced".to_owned()));

        acknowledge(&recorder, "read", Value::Null, rows.clone());
        assert_eq!(verdict_on(&recorder).names().join(", "), anomaly, "{rows}");
    }
}

#[tokio::test]
async fn internal_errors_and_corruption_are_anomalies() {
    let recorder = busy_history(&[0, 1, 2]);
    acknowledge(&recorder, verdict::CHECK_TABLE, Value::Null, json!([["missing entry"]]));
    recorder.record(Kind::Invoke, 0, mixed_clients::MOVE, Value::Null, None);
    recorder.record(Kind::Fail, 0, mixed_clients::MOVE, Value::Null, Some("XX000: bug".to_owned()));

    assert_eq!(verdict_on(&recorder).names(), ["corrupt table", "unexpected error"]);
}

#[tokio::test]
async fn a_move_updates_exactly_one_row() {
    for (rows, anomaly) in [(0, "wrong row count"), (1, ""), (2, "wrong row count")] {
        let recorder = busy_history(&[0, 1, 2]);
        acknowledge(&recorder, mixed_clients::MOVE, Value::Null, json!({ "rows": rows }));
        assert_eq!(verdict_on(&recorder).names().join(", "), anomaly);
    }
}

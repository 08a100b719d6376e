//! From metrics to chart points, across nodes, in virtual time.

use tokio::time::advance;

use super::*;

/// A node whose statements so far took up to one second (`fast`) or up to two (`slow`). As many failed as were slow.
fn sample(node_id: u64, unix_seconds: u64, fast: u32, slow: u32) -> Sample {
    let all = fast + slow;
    let metrics = format!(
        "# HELP meridian_leases Leases, at least 0\n\
         # TYPE meridian_leases gauge\n\
         meridian_leases 7\n\
         # TYPE meridian_sql_errors counter\n\
         meridian_sql_errors_total{{code=\"40001\"}} {slow}\n\
         # TYPE meridian_sql_statement_seconds histogram\n\
         meridian_sql_statement_seconds_bucket{{le=\"1.0\"}} {fast}\n\
         meridian_sql_statement_seconds_bucket{{le=\"2.0\"}} {all}\n\
         meridian_sql_statement_seconds_bucket{{le=\"+Inf\"}} {all}\n\
         # EOF\n"
    );
    Sample { node_id, region: format!("r{node_id}"), unix_seconds, metrics, ..Sample::default() }
}

fn points(monitor: &Monitor, region: Option<&str>) -> Value {
    monitor.history(Duration::MAX, region)["points"].take()
}

#[tokio::test(start_paused = true)]
async fn histograms_of_all_nodes_are_merged_once() {
    let (local, remote) = (Monitor::default(), Monitor::default());
    local.record(sample(1, 100, 1_000, 0));
    remote.record(sample(2, 100, 0, 0));
    advance(REPORT_INTERVAL).await;

    local.record(sample(1, 105, 1_050, 0));
    assert_eq!(points(&local, None), json!([]), "the other report is still on its way");
    let report = remote.record(sample(2, 105, 0, 50));
    local.receive(&report).unwrap();
    local.receive(&report).unwrap();
    advance(SETTLING_TIME).await;

    let point = &points(&local, None)[0];
    assert_eq!(point["statements"], json!({ "r1": 10.0, "r2": 10.0 }));
    assert_eq!(point["errors"], json!({ "40001": 10.0 }));
    assert_eq!([&point["p50"], &point["p95"]], [&json!(1.0), &json!(1.9)]);
    assert_eq!(points(&local, Some("r2"))[0]["p50"], 1.5);
    assert_eq!(local.reports()[1]["gauges"], json!({ "leases": 7.0 }));
    assert_eq!(local.reports()[1]["increases"], json!({ "sql_errors_total{code=\"40001\"}": 50.0 }));
}

#[tokio::test(start_paused = true)]
async fn old_traffic_is_forgotten() {
    let monitor = Monitor::default();
    for step in 0..800 {
        monitor.record(sample(1, 5 * step, 0, u32::from(step > 0)));
        advance(REPORT_INTERVAL).await;
    }

    let points = points(&monitor, None);
    assert_eq!(points.as_array().unwrap().len(), 721);
    assert!(points[0]["p99"].is_null(), "an idle node has no latency");
    assert_eq!(monitor.reports()[0]["increases"], json!({}));
    assert!(monitor.receive(b"\xff").is_err());
}

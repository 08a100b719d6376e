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
    let end = monitor.state.lock().settled_seconds();
    monitor.history(Duration::MAX, end, region)["points"].take()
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

#[tokio::test(start_paused = true)]
async fn a_console_fetches_what_it_is_not_sent_even_of_a_lost_region() {
    let regions = BTreeMap::from_iter((0..9).map(|node| (node, format!("r{}", node / 3))));
    let monitors = Vec::from_iter(regions.keys().map(|_| Monitor::default()));
    let report_all = async |step: u32, nodes: std::ops::Range<u64>| {
        advance(REPORT_INTERVAL - SETTLING_TIME).await;
        for node in nodes {
            let sample = Sample { region: regions[&node].clone(), ..sample(node, 5 * u64::from(step), 5 * step, 0) };
            let report = monitors[node as usize].record(sample);
            let recipients = monitors[node as usize].recipients(&regions);
            assert!(recipients.len() == 2 && recipients.iter().all(|other| regions[other] != regions[&node]));
            recipients.iter().for_each(|other| monitors[*other as usize].receive(&report).unwrap());
        }
        advance(SETTLING_TIME).await;
    };
    let calls = std::cell::Cell::new(0);
    let call = |node: u64, request: Vec<u8>| {
        calls.set(calls.get() + 1);
        std::future::ready((node < 6).then(|| monitors[node as usize].answer(&request).unwrap()))
    };

    report_all(1, 0..9).await;
    report_all(2, 0..9).await;
    report_all(3, 0..6).await;
    assert_eq!(monitors[0].fetch(call).await, 15);
    let first_calls = calls.get();
    monitors[0].fetch(call).await;
    assert_eq!(calls.get(), first_calls, "once an interval");

    report_all(4, 0..6).await;
    monitors[0].fetch(call).await;
    let statements =
        Vec::from_iter(points(&monitors[0], None).as_array().unwrap().iter().map(|it| it["statements"].clone()));
    let (all, two) = (json!({ "r0": 3.0, "r1": 3.0, "r2": 3.0 }), json!({ "r0": 3.0, "r1": 3.0 }));
    assert_eq!(statements, [all, two.clone(), two]);

    let ages = Vec::from_iter(monitors[0].reports().as_array().unwrap().iter().map(|it| it["age"].as_f64().unwrap()));
    assert_eq!(ages, [1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 11.0, 11.0, 11.0]);
}

fn with_facts(unix_seconds: u64, facts: &[(&str, &str)]) -> Sample {
    let facts = facts.iter().map(|(subject, state)| ((*subject).to_owned(), (*state).to_owned())).collect();
    Sample { facts: vec![("schema", facts)], ..sample(1, unix_seconds, unix_seconds as u32, 0) }
}

#[tokio::test(start_paused = true)]
async fn charts_and_events_are_restored_from_what_was_saved() {
    let (monitor, mut saved, mut after) = (Monitor::default(), Vec::new(), 0);
    for (time, facts) in [(100, &[("a", "1"), ("b", "1")][..]), (105, &[("a", "2"), ("b", "1")]), (110, &[("a", "2")])]
    {
        monitor.record(with_facts(time, facts));
        let (through, bytes) = monitor.save(after).await;
        saved.push(bytes);
        after = through;
        advance(REPORT_INTERVAL).await;
    }

    let restarted = Monitor::default();
    restarted.record(with_facts(200, &[("c", "1")]));
    saved.iter().for_each(|bytes| restarted.restore(bytes).unwrap());
    advance(REPORT_INTERVAL).await;

    assert_eq!(points(&restarted, None), points(&monitor, None));
    assert_eq!(points(&restarted, None)[1]["statements"], json!({ "r1": 1.0 }));
    let events = restarted.events();
    let changes = events["rows"].as_array().unwrap().iter().map(|it| json!([it["subject"], it["before"], it["after"]]));
    assert_eq!(
        Value::from_iter(changes),
        json!([["Node 1", "", "started"], ["b", "1", ""], ["a", "1", "2"], ["Node 1", "", "started"]])
    );
}

#[test]
fn a_flood_of_changes_is_counted_and_displaces_no_other_topic() {
    let monitor = Monitor::default();
    for round in 1..30 {
        let facts = (0..60).map(|table| (format!("t{table}"), round.to_string())).collect();
        monitor.record(Sample { facts: vec![("schema", facts)], ..sample(1, 5 * round, 0, 0) });
    }

    let events = monitor.events();
    assert_eq!(events["rows"].as_array().unwrap().len(), 501);
    assert_eq!([&events["rows"][50]["subject"], &events["rows"][500]["after"]], ["10 more", "started"]);
}

#[tokio::test(start_paused = true)]
async fn vitals_of_many_nodes_are_averaged_over_longer_steps() {
    let monitors = [(); 10].map(|()| Monitor::default());
    for step in 0..=720 {
        for (node_id, monitor) in (0..).zip(&monitors) {
            let cpu = 10 * (step / 2) * node_id;
            let metrics = format!("# TYPE x counter\nmeridian_process_cpu_seconds_total {cpu}\n");
            let report = monitor.record(Sample { node_id, unix_seconds: 5 * step, metrics, ..Sample::default() });
            monitors[0].receive(&report).unwrap();
        }
        advance(REPORT_INTERVAL).await;
    }

    let all = monitors[0].vitals(Duration::MAX, 3_600, None);
    assert_eq!(
        [&all["step"], &all["names"][0], &all["points"][0]["nodes"]["3"][0]],
        [&json!(10), &json!("cpu"), &json!(3.0)]
    );
    assert!(all["points"][0]["nodes"]["3"][1].is_null(), "a missing metric is no zero");
    let one = monitors[0].vitals(Duration::MAX, 3_600, Some(3));
    assert_eq!([0, 1].map(|point| one["points"][point]["nodes"]["3"][0].clone()), [0.0, 6.0]);
}

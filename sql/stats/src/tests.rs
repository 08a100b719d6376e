use std::time::Duration;

use crate::statements::{BYTES_MAX, ENTRIES_MAX};
use crate::{Counter, Execution, NodeStats, Report, Request, StatementKey};

fn record(node: &NodeStats, query_id: u64, time_ms: u64, text_bytes: usize) {
    let execution = Execution { time: Duration::from_millis(time_ms), ..Execution::default() };
    node.statements.record(&StatementKey { query_id, ..StatementKey::default() }, execution, || "x".repeat(text_bytes));
}

#[test]
fn the_distribution_is_that_of_all_nodes_together() {
    let nodes = [NodeStats::new(0), NodeStats::new(0)];
    (1..=1_000).for_each(|ms| record(&nodes[usize::from(ms > 900)], 1, ms, 1));

    let report = Report::merged(nodes.iter().map(|node| node.answer(Request::Statements, 0)));
    let latencies = &report.statements[0].latencies;
    assert_eq!((latencies.count, latencies.min_ms, latencies.max_ms), (1_000, 1.0, 1_000.0));
    assert!((latencies.stddev_ms() - (999_999.0_f64 / 12.0).sqrt()).abs() < 1e-6);
    for (found, exact) in latencies.quantiles_ms([0.5, 0.99]).into_iter().zip([500.0, 990.0]) {
        assert!((found / exact - 1.0).abs() < 0.01, "{found} instead of {exact}");
    }
}

#[test]
fn a_flood_of_statements_is_bounded_and_spares_frequent_and_slow_ones() {
    for text_bytes in [10, 8_000] {
        let node = NodeStats::new(0);
        record(&node, 1, 60_000, 1);
        for query_id in 2..8_000 {
            record(&node, 0, 0, 1);
            record(&node, query_id, 0, text_bytes);
        }

        let kept = Report::merged([node.answer(Request::Statements, 0)]).statements;
        assert!(kept.len() <= ENTRIES_MAX.min(BYTES_MAX / text_bytes));
        assert_eq!((kept[0].latencies.count, kept[1].key.query_id), (7_998, 1));
        assert!(node.answer(Request::StatementsInfo, 0).evictions > 0);
    }
}

#[test]
fn dropped_tables_are_forgotten_but_stay_in_the_totals() {
    let node = NodeStats::new(0);
    for table in 0..2_000 {
        node.counters.recorder(1, 5).add_to_relation((table, None), &[(Counter::SeqRows, 1)]);
    }
    node.counters.prune(|_| true, |(table, _)| table == 7);

    assert_eq!(node.answer(Request::Relations(5), 0).relations.len(), 1);
    assert_eq!(node.answer(Request::Databases, 0).databases[0].1.counts.get(Counter::SeqRows), 2_000);
}

#[test]
fn conflicts_are_bounded_and_expire() {
    let node = crate::NodeStats::new(0);
    for query_id in 0..1_000 {
        let counts = crate::ConflictCounts { errors: 1, last_micros: query_id as i64, ..Default::default() };
        node.conflicts.record(&[crate::StatementKey { query_id, ..Default::default() }], counts);
    }

    let kept = node.answer(crate::Request::Conflicts, 1_000).conflicts;
    assert_eq!((kept.len(), kept[0].statements[0].query_id), (crate::conflicts::ENTRIES_MAX, 800));
    assert_eq!(node.answer(crate::Request::Conflicts, 3_600_000_989).conflicts.len(), 10);
}

#[test]
fn old_traces_make_room_by_count_and_by_size() {
    let traces = crate::Traces::default();
    let record = |id: u128, spans: usize| {
        let summary = crate::TraceSummary { id: format!("{id:032x}"), ..Default::default() };
        traces.record(crate::StatementTrace { summary, spans: vec![Default::default(); spans] }.into());
    };

    (0..1_001).for_each(|id| record(id, 1));
    assert_eq!((traces.find(0), traces.find(1).map(|trace| trace.spans.len())), (None, Some(1)));

    (2_000..2_030).for_each(|id| record(id, 2_000));
    assert_eq!(traces.summaries().len(), 25);
    assert!(traces.find(2_004).is_none() && traces.find(2_029).is_some());
}

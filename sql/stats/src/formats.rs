//! Golden JSON of the statistics that nodes exchange.

use std::time::Duration;

use crate::{ConflictCounts, Counter, Execution, NodeStats, Report, Request, StatementKey, TableChanges};

#[test]
fn statistics_messages() {
    let mut golden = golden::open!("statistics_messages");
    golden.json_variants(golden::variants! { Request:
        Statements, StatementsInfo, Databases, Relations(5), ResetStatements(10, 5, 77), ResetCounters(5, Some(16_384)),
        Conflicts, Traces, Trace([7; 16]),
    });

    let attribute = golden.json("Attribute", traces::Attribute { name: "range".into(), value: "7".into() });
    let span = traces::SpanRecord {
        id: 2,
        parent_id: 1,
        node_id: 3,
        name: "range request".into(),
        start_micros: 40,
        duration_micros: 500,
        attributes: vec![attribute],
    };
    let summary = crate::TraceSummary {
        id: format!("{:032x}", 77),
        node_id: 1,
        backend_pid: 9,
        user_id: 10,
        user: "ann".into(),
        database: "shop".into(),
        started_micros: 100,
        duration_micros: 600,
        statement: Some("SELECT $1".into()),
        error_code: Some("57014".into()),
    };
    let (summary, span) = (golden.json("TraceSummary", summary), golden.json("SpanRecord", span));
    let trace = golden.json("StatementTrace", crate::StatementTrace { summary, spans: vec![span] });
    golden.json("Report, of traces", Report { traces: vec![trace], ..Report::default() });

    let node = NodeStats::new(100);
    let key =
        golden.json("StatementKey", StatementKey { query_id: 77, user_id: 10, database_id: 5, is_top_level: true });
    let execution = Execution { time: Duration::from_millis(500), rows: 3, ..Execution::default() };
    node.statements.record(&key, execution, || "SELECT $1".to_owned());
    node.counters.recorder(1, 5).add_to_relation((16_384, None), &[(Counter::Inserted, 4)]);
    node.counters.recorder(1, 5).add_committed(16_384, 9, &[(Counter::Inserted, 4)]);

    let requests = [Request::Statements, Request::Databases, Request::Relations(5)];
    let mut report = golden.json("Report", Report::merged(requests.map(|request| node.answer(request, 200))));
    let statement = golden.json("StatementReport", report.statements.remove(0));
    golden.json("Latencies", statement.latencies);
    golden.json("DatabaseReport", report.databases.remove(0).1);
    let relation = golden.json("RelationReport", report.relations.remove(0).1);
    golden.json("Counts", relation.counts);
    golden.json("TableChanges", TableChanges { table: 16_384, index_id: 1, inserted: 4, updated: 3, deleted: 2 });

    let counts =
        ConflictCounts { retries: 1, errors: 2, lock_waits: 3, lock_wait_micros: 4, key: vec![5], last_micros: 6 };
    node.conflicts.record(&[key], golden.json("ConflictCounts", counts));
    let mut report = golden.json("Report, of conflicts", node.answer(Request::Conflicts, 200));
    golden.json("ConflictReport", report.conflicts.remove(0));
}

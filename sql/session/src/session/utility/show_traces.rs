//! `SHOW TRACES` and `SHOW TRACE`. A role sees the traces of the sessions whose statements it may see.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use sql_context::Row;
use sql_error::{SqlError, code};
use sql_stats::{Request, StatementTrace};
use sql_types::PgType::{Float8, Int4, Int8, Text};
use sql_types::{Datum, PgType};

use crate::session::Session;

const LISTED_MAX: usize = 1_000;

pub(super) const TRACE_COLUMNS: &[(&str, PgType)] = &[
    ("trace_id", Text),
    ("node_id", Int8),
    ("pid", Int4),
    ("started", PgType::TimestampTz),
    ("duration_ms", Float8),
    ("user_name", Text),
    ("database_name", Text),
    ("statement", Text),
    ("error_code", Text),
];

pub(super) const SPAN_COLUMNS: &[(&str, PgType)] = &[
    ("span_id", Int8),
    ("parent_id", Int8),
    ("node_id", Int8),
    ("start_ms", Float8),
    ("duration_ms", Float8),
    ("operation", Text),
    ("details", Text),
];

pub(super) async fn list(session: &Session) -> Vec<Row> {
    let mut traces = visible_traces(session, Request::Traces).await;
    traces.sort_by_key(|trace| Reverse(trace.summary.started_micros));

    let row = |StatementTrace { summary, .. }| {
        vec![
            Datum::Text(summary.id),
            Datum::Int8(summary.node_id as i64),
            Datum::Int4(summary.backend_pid as i32),
            Datum::TimestampTz(summary.started_micros),
            milliseconds(summary.duration_micros),
            Datum::Text(summary.user),
            Datum::Text(summary.database),
            summary.statement.map_or(Datum::Null, Datum::Text),
            summary.error_code.map_or(Datum::Null, Datum::Text),
        ]
    };
    traces.into_iter().take(LISTED_MAX).map(row).collect()
}

/// The spans of a trace, or of the session's latest.
///
/// # Errors
/// 42704.
pub(super) async fn spans(session: &Session, id: Option<u128>) -> Result<Vec<Row>, SqlError> {
    let Some(id) = id else {
        return session.tracer.latest.as_deref().map(span_rows).ok_or_else(|| {
            SqlError::new(code::UNDEFINED_OBJECT, "this session has no trace")
                .hint("Run SET statement_trace.enabled = on, and then the statement.")
        });
    };
    visible_traces(session, Request::Trace(id.to_be_bytes())).await.first().map(span_rows).ok_or_else(|| {
        SqlError::new(code::UNDEFINED_OBJECT, format!("trace \"{id:032x}\" does not exist"))
            .hint("Each node keeps only its latest traces. SHOW TRACES lists them.")
    })
}

async fn visible_traces(session: &Session, request: Request) -> Vec<StatementTrace> {
    let mut traces = session.shared.resources.peers.statistics(request, &session.activity).await.traces;
    let roles = session.roles();
    traces.retain(|trace| roles.sees_sessions_of(trace.summary.user_id));
    traces
}

fn span_rows(trace: &StatementTrace) -> Vec<Row> {
    // The position and the depth of each span so far, by its ID.
    let mut seen = BTreeMap::<u32, (i64, usize)>::new();
    let mut rows = Vec::new();
    for (span, number) in trace.spans.iter().zip(1..) {
        let parent = seen.get(&span.parent_id).copied();
        let depth = parent.map_or(0, |(_, depth)| depth + 1);
        seen.insert(span.id, (number, depth));

        let details = span.attributes.iter().map(|attribute| format!("{}={}", attribute.name, attribute.value));
        rows.push(vec![
            Datum::Int8(number),
            parent.map_or(Datum::Null, |(number, _)| Datum::Int8(number)),
            Datum::Int8(span.node_id as i64),
            milliseconds(span.start_micros),
            milliseconds(span.duration_micros),
            Datum::Text("  ".repeat(depth) + &span.name),
            Datum::Text(Vec::from_iter(details).join(" ")),
        ]);
    }
    rows
}

fn milliseconds(micros: u64) -> Datum {
    Datum::Float8(micros as f64 / 1e3)
}

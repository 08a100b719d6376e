//! OTLP's `ExportTraceServiceRequest` in JSON. Attribute names follow OpenTelemetry's conventions for databases.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use sql::{StatementTrace, TraceSummary};
use traces::SpanRecord;

const KIND_INTERNAL: u8 = 1;
const KIND_SERVER: u8 = 2;
const STATUS_ERROR: u8 = 2;

/// Each node is a resource.
pub(super) fn request(traces: &[Arc<StatementTrace>]) -> Value {
    let mut by_node = BTreeMap::<u64, Vec<Value>>::new();
    for trace in traces {
        for record in &trace.spans {
            by_node.entry(record.node_id).or_default().push(span(&trace.summary, record));
        }
    }

    let resource = |(node_id, spans): (u64, Vec<Value>)| {
        let attributes =
            [attribute("service.name", "meridian"), attribute("service.instance.id", &format!("n{node_id}"))];
        let mut scope = json!({"scope": {"name": "meridian"}});
        scope["spans"] = spans.into();
        let mut resource = json!({"resource": {"attributes": attributes}});
        resource["scopeSpans"] = vec![scope].into();
        resource
    };
    Value::from_iter([("resourceSpans", Vec::from_iter(by_node.into_iter().map(resource)))])
}

fn span(summary: &TraceSummary, record: &SpanRecord) -> Value {
    let start_micros = summary.started_micros.saturating_add_unsigned(record.start_micros);
    let nanos = |micros: i64| (i128::from(micros) * 1_000).to_string();
    let span_id = |id: u32| format!("{}{id:08x}", &summary.id[..8]);
    let mut attributes = Vec::from_iter(record.attributes.iter().map(|field| attribute(&field.name, &field.value)));

    let mut span = json!({
        "traceId": summary.id,
        "spanId": span_id(record.id),
        "name": record.name,
        "kind": if record.parent_id == 0 { KIND_SERVER } else { KIND_INTERNAL },
        "startTimeUnixNano": nanos(start_micros),
        "endTimeUnixNano": nanos(start_micros.saturating_add_unsigned(record.duration_micros)),
    });
    if record.parent_id == 0 {
        attributes.extend([
            attribute("db.system.name", "meridian"),
            attribute("db.namespace", &summary.database),
            attribute("user.name", &summary.user),
        ]);
        attributes.extend(summary.statement.as_deref().map(|text| attribute("db.query.text", text)));
        if let Some(code) = &summary.error_code {
            attributes.push(attribute("db.response.status_code", code));
            span["status"] = json!({"code": STATUS_ERROR});
        }
    } else {
        span["parentSpanId"] = span_id(record.parent_id).into();
    }
    span["attributes"] = attributes.into();
    span
}

fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

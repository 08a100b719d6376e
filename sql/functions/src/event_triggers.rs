//! The functions by which an event trigger learns about its event.

use std::sync::Arc;

use PgType::{Bool, Int4, Oid, Text, TextArray};
use sql_context::{Row, TriggerEvent};
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::registry::{FunctionContext, Registry, Ret, Rows, fields_of};

const EVENT_TRIGGER_PROTOCOL_VIOLATED: &str = "39P03";

type Columns = &'static [(&'static str, PgType)];

const COMMAND: Columns = &[
    ("classid", Oid),
    ("objid", Oid),
    ("objsubid", Int4),
    ("command_tag", Text),
    ("object_type", Text),
    ("schema_name", Text),
    ("object_identity", Text),
    ("in_extension", Bool),
    ("command", Text),
];

const DROPPED: Columns = &[
    ("classid", Oid),
    ("objid", Oid),
    ("objsubid", Int4),
    ("original", Bool),
    ("normal", Bool),
    ("is_temporary", Bool),
    ("object_type", Text),
    ("schema_name", Text),
    ("object_name", Text),
    ("object_identity", Text),
    ("address_names", TextArray),
    ("address_args", TextArray),
];

/// They are volatile, because their results differ between two firings within one statement.
pub(super) fn register(r: &mut Registry) {
    r.set("pg_event_trigger_ddl_commands", &[], Ret::Columns(COMMAND), |call, _| {
        let event = current(call.context, |event| event.name != "login", "ddl_commands", "an")?;
        Ok(records(COMMAND, event.commands.clone()))
    })
    .volatile();
    r.set("pg_event_trigger_dropped_objects", &[], Ret::Columns(DROPPED), |call, _| {
        let event = current(call.context, |event| event.name == "sql_drop", "dropped_objects", "a sql_drop")?;
        Ok(records(DROPPED, event.dropped.clone()))
    })
    .volatile();
    r.strict("pg_event_trigger_table_rewrite_oid", &[], Oid, |call, _| {
        rewrite(call.context, "table_rewrite_oid").map(|(table, _)| Datum::Oid(table))
    })
    .volatile();
    r.strict("pg_event_trigger_table_rewrite_reason", &[], Int4, |call, _| {
        rewrite(call.context, "table_rewrite_reason").map(|(_, reason)| Datum::Int4(reason))
    })
    .volatile();
}

fn rewrite(context: FunctionContext<'_>, function: &str) -> Result<(u32, i32), SqlError> {
    let event = current(context, |event| event.rewrite.is_some(), function, "a table_rewrite")?;
    Ok(event.rewrite.unwrap_or_default())
}

/// The event of the innermost event trigger, if it is of the kind that a function is for.
fn current(
    context: FunctionContext<'_>,
    fits: fn(&TriggerEvent) -> bool,
    function: &str,
    kind: &str,
) -> Result<Arc<TriggerEvent>, SqlError> {
    let event = context.session.activity.state.lock().trigger_event.clone();
    event.filter(|event| fits(event)).ok_or_else(|| {
        let message = format!("pg_event_trigger_{function}() can only be called in {kind} event trigger function");
        SqlError::new(EVENT_TRIGGER_PROTOCOL_VIOLATED, message)
    })
}

fn records(columns: Columns, rows: Vec<Row>) -> Rows {
    let fields = fields_of(columns);
    Box::new(rows.into_iter().map(move |values| Datum::record(fields.clone(), values)))
}

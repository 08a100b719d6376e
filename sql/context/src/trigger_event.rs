//! The event for which an event trigger fires, as its function can see it.

use crate::Row;

/// An event and its details.
#[derive(Clone, Debug, Default)]
pub struct TriggerEvent {
    /// `TG_EVENT`.
    pub name: &'static str,
    /// `TG_TAG`.
    pub tag: String,
    /// The rows of `pg_event_trigger_ddl_commands()`.
    pub commands: Vec<Row>,
    /// The rows of `pg_event_trigger_dropped_objects()`.
    pub dropped: Vec<Row>,
    /// The OID of the table that is about to be rewritten, and PostgreSQL's bits for the reasons.
    pub rewrite: Option<(u32, i32)>,
}

//! Finds and runs the event triggers of a DDL statement.

use sql_catalog::{DdlEvent, EventTriggerDescriptor};
use sql_context::TriggerEvent;
use sql_error::SqlError;

use crate::context::Ddl;

impl Ddl<'_> {
    /// Whether a trigger fires for one of these events of the statement.
    pub(crate) fn has_triggers(&self, events: &[DdlEvent]) -> bool {
        events.iter().any(|event| !self.trigger_functions(*event).is_empty())
    }

    /// Runs the triggers of an event. The event's name and the command tag are added to `details`.
    pub(crate) async fn fire(&mut self, event: DdlEvent, details: TriggerEvent) -> Result<(), SqlError> {
        let functions = self.trigger_functions(event);
        let Some(tag) = self.record.tag.clone().filter(|_| !functions.is_empty()) else { return Ok(()) };
        self.host.run_event_triggers(functions, TriggerEvent { name: event.name(), tag, ..details }).await
    }

    fn trigger_functions(&self, event: DdlEvent) -> Vec<u32> {
        let Some(tag) = &self.record.tag else { return Vec::new() };
        EventTriggerDescriptor::functions(self.catalog().all(self.activity.database_id), &self.view(), event, tag)
    }
}

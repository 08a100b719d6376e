//! `pg_event_trigger`.

use sql_catalog::EventTriggerDescriptor;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_context::Row;

use super::{Rows, char, oid, text, texts};

pub(super) fn pg_event_trigger(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "evtname", "evtevent", "evtowner", "evtfoid", "evtenabled", "evttags"]);
    for trigger in context.catalog.all::<EventTriggerDescriptor>(context.session.database_id) {
        rows.push([
            oid(trigger.id),
            text(&trigger.name),
            text(trigger.event.name()),
            oid(trigger.owner),
            oid(trigger.function),
            char(trigger.firing.code()),
            texts(trigger.tags.iter().cloned()),
        ]);
    }
    rows.finish()
}

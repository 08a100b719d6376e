//! Event triggers: functions that run when DDL is executed in a database, or a client logs in to it.

use serde::{Deserialize, Serialize};

use super::header::{Kind, catalog_object};
use super::trigger::Firing;
use super::visit::{IdKind, Ids, VisitIds, Visitor, visit_fields};

/// An event trigger.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EventTriggerDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Its database.
    #[serde(rename = "database_id")]
    pub database_id: u32,
    /// Name, unique in the database. Triggers fire in the order of their names.
    #[serde(rename = "name")]
    pub name: String,
    /// The role that owns it.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// When it fires.
    #[serde(rename = "event")]
    pub event: DdlEvent,
    /// The command tags that it fires for, in capitals; empty for all.
    #[serde(rename = "tags")]
    pub tags: Vec<String>,
    /// The OID of its function.
    #[serde(rename = "function")]
    pub function: u32,
    /// In which sessions it fires.
    #[serde(rename = "firing")]
    pub firing: Firing,
    /// Set by COMMENT ON.
    #[serde(rename = "comment")]
    pub comment: Option<String>,
}

/// The event of an event trigger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is named as it is written")]
pub enum DdlEvent {
    #[serde(rename = "ddl_command_start")]
    DdlCommandStart,
    #[serde(rename = "ddl_command_end")]
    DdlCommandEnd,
    #[serde(rename = "sql_drop")]
    SqlDrop,
    #[serde(rename = "table_rewrite")]
    TableRewrite,
    #[serde(rename = "login")]
    Login,
}

catalog_object!(EventTriggerDescriptor { kind: |_| EventTriggerDescriptor::KIND, parent: Database(database_id) });

visit_fields! {
    EventTriggerDescriptor {
        ids: [id: Own, database_id: Reference, owner: Role, function: Reference],
        nested: [],
        plain: [name, event, tags, firing, comment]
    }
}

impl EventTriggerDescriptor {
    /// Its kind. Its function runs as whoever executes DDL, which may be a superuser.
    pub const KIND: Kind = Kind { needs_superuser: true, ..Kind::new("event trigger", "pg_event_trigger") };

    /// The OIDs of the functions that these triggers run for an event and a command tag in a session, in order.
    pub fn functions<'a>(
        triggers: impl Iterator<Item = &'a Self>,
        session: &sql_context::SessionView,
        event: DdlEvent,
        tag: &str,
    ) -> Vec<u32> {
        let fires = |trigger: &&Self| {
            trigger.event == event
                && trigger.firing.fires_in(session)
                && (trigger.tags.is_empty() || trigger.tags.iter().any(|own| own == tag))
                && session.settings.changed("event_triggers") != Some("off")
        };

        let mut firing = Vec::from_iter(triggers.filter(fires));
        firing.sort_by_key(|trigger| &trigger.name);
        firing.into_iter().map(|trigger| trigger.function).collect()
    }
}

impl DdlEvent {
    /// The events that a DDL statement can cause.
    pub const OF_STATEMENTS: [DdlEvent; 4] =
        [DdlEvent::DdlCommandStart, DdlEvent::TableRewrite, DdlEvent::SqlDrop, DdlEvent::DdlCommandEnd];

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            DdlEvent::DdlCommandStart => "ddl_command_start",
            DdlEvent::DdlCommandEnd => "ddl_command_end",
            DdlEvent::SqlDrop => "sql_drop",
            DdlEvent::TableRewrite => "table_rewrite",
            DdlEvent::Login => "login",
        }
    }

    /// The event with this name.
    pub fn named(name: &str) -> Option<DdlEvent> {
        let all = [Self::DdlCommandStart, Self::DdlCommandEnd, Self::SqlDrop, Self::TableRewrite, Self::Login];
        all.into_iter().find(|event| event.name() == name)
    }
}

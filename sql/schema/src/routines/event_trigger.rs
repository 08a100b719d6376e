//! CREATE EVENT TRIGGER, and ENABLE and DISABLE. [`crate::events`] fires them.

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::{CatalogObject, DdlEvent, Descriptor, EventTriggerDescriptor, Firing};
use sql_error::{SqlError, code};
use sql_parser::{EventTriggerStatement, ObjectClass, RoutineName, may_fire_event_triggers};
use sql_types::PgType;
use sqlparser::ast::ObjectName;

use super::routine::routine_named;
use crate::context::{CommandTag, Ddl, done};

pub(crate) async fn run(ddl: &mut Ddl<'_>, statement: &EventTriggerStatement) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    match statement {
        EventTriggerStatement::Create { name, event, filters, function } => {
            create(ddl, normalize(name), event, filters, function).await.and(done("CREATE EVENT TRIGGER"))
        }
        EventTriggerStatement::SetFiring { name, words } => {
            let name = normalize(name);
            let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("event trigger \"{name}\" does not exist"));
            let trigger = find(ddl, &name).ok_or_else(missing)?;
            ddl.roles().require_owner(trigger.header())?;

            let trigger = EventTriggerDescriptor { firing: Firing::of_words(words), ..trigger };
            ddl.put_descriptor(Descriptor::EventTrigger(trigger)).await.and(done("ALTER EVENT TRIGGER"))
        }
    }
}

fn find(ddl: &Ddl<'_>, name: &str) -> Option<EventTriggerDescriptor> {
    ddl.catalog().all::<EventTriggerDescriptor>(ddl.activity.database_id).find(|own| own.name == name).cloned()
}

async fn create(
    ddl: &mut Ddl<'_>,
    name: String,
    event: &str,
    filters: &[(String, Vec<String>)],
    function: &ObjectName,
) -> Result<(), SqlError> {
    if !ddl.roles().is_superuser {
        return Err(SqlError::denied(format!("permission denied to create event trigger \"{name}\""))
            .hint("Must be superuser to create an event trigger."));
    }
    ddl.node.cluster.require(Feature::EVENT_TRIGGERS)?;

    let event =
        DdlEvent::named(event).ok_or_else(|| SqlError::syntax(format!("unrecognized event name \"{event}\"")))?;
    let tags = tags_of(event, filters)?;
    if find(ddl, &name).is_some() {
        return Err(SqlError::new(code::DUPLICATE_OBJECT, format!("event trigger \"{name}\" already exists")));
    }

    let named = RoutineName { class: ObjectClass::Function, name: function.clone(), parameters: Some(Vec::new()) };
    let routine = routine_named(ddl, &named)?;
    if routine.result.pg_type() != PgType::EventTrigger {
        let message = format!("function {function} must return type event_trigger");
        return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
    }

    let trigger = EventTriggerDescriptor {
        id: ddl.node.manager.allocate_id().await?,
        database_id: ddl.activity.database_id,
        name,
        owner: ddl.view().user().id,
        event,
        tags,
        function: routine.id,
        firing: Firing::Origin,
        comment: None,
    };
    ddl.put_descriptor(Descriptor::EventTrigger(trigger)).await
}

/// The command tags of a WHEN clause.
fn tags_of(event: DdlEvent, filters: &[(String, Vec<String>)]) -> Result<Vec<String>, SqlError> {
    let unsupported = |message: String| Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    if let Some((variable, _)) = filters.iter().find(|(variable, _)| variable != "tag") {
        return Err(SqlError::syntax(format!("unrecognized filter variable \"{variable}\"")));
    }
    let values = match filters {
        [] => return Ok(Vec::new()),
        [_] if event == DdlEvent::Login => {
            return unsupported("tag filtering is not supported for login event triggers".to_owned());
        }
        [(_, values)] => values,
        _ => return Err(SqlError::syntax("filter variable \"tag\" specified more than once")),
    };

    let mut tags = Vec::new();
    for value in values {
        let tag = value.to_ascii_uppercase();
        let may_fire = match event {
            DdlEvent::TableRewrite => Some(matches!(&*tag, "ALTER TABLE" | "ALTER TYPE" | "ALTER MATERIALIZED VIEW")),
            _ => may_fire_event_triggers(&tag),
        };
        match may_fire {
            Some(true) => tags.push(tag),
            Some(false) => return unsupported(format!("event triggers are not supported for {value}")),
            None => {
                return Err(SqlError::syntax(format!(
                    "filter value \"{value}\" not recognized for filter variable \"tag\""
                )));
            }
        }
    }
    Ok(tags)
}

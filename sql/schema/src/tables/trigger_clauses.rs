//! The clauses of CREATE TRIGGER that declare transition tables and constraints.

use kv_types::version::Feature;
use sql_bind::{find_relation, name_parts, normalize};
use sql_catalog::{ConstraintTrigger, Privileges, Table};
use sql_error::{SqlError, code};
use sql_parser::NewTrigger;

use crate::context::Ddl;
use crate::indexes::index_definition::enforced_deferrability;
use crate::tables::build::check_constraint_name;

const TRANSITION_TABLES: Feature = Feature::catalog_v5("a transition table");
const CONSTRAINT_TRIGGERS: Feature = Feature::catalog_v5("CREATE CONSTRAINT TRIGGER");

/// Validates the REFERENCING clause, if there is one.
pub(crate) fn check_transition_tables(ddl: &Ddl<'_>, table: &Table, new: &NewTrigger) -> Result<(), SqlError> {
    if new.old_table.is_none() && new.new_table.is_none() {
        return Ok(());
    }
    if table.is_plain_view() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is a view", table.name))
            .detail("Triggers on views cannot have transition tables."));
    }

    let unsupported = |what| Err(SqlError::unsupported(format!("a transition table for {what}")));
    let invalid = |message| Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
    match new.events[..] {
        _ if new.is_for_each_row && table.is_partitioned() => unsupported("a ROW trigger on a partitioned table"),
        _ if new.is_for_each_row && !table.parents.is_empty() => {
            unsupported("a ROW trigger on a partition or an inheritance child")
        }
        _ if new.is_before => invalid("transition table name can only be specified for an AFTER trigger"),
        ["truncate"] => unsupported("a TRUNCATE trigger"),
        [_, _, ..] => unsupported("a trigger with more than one event"),
        _ if !new.columns.is_empty() => unsupported("a trigger with a column list"),
        ["delete"] if new.new_table.is_some() => {
            invalid("NEW TABLE can only be specified for an INSERT or UPDATE trigger")
        }
        ["insert"] if new.old_table.is_some() => {
            invalid("OLD TABLE can only be specified for a DELETE or UPDATE trigger")
        }
        _ if new.old_table == new.new_table => invalid("OLD TABLE name and NEW TABLE name cannot be the same"),
        _ => ddl.node.cluster.require(TRANSITION_TABLES),
    }
}

/// The constraint of a new trigger, if it is a constraint trigger.
pub(crate) async fn new_constraint(
    ddl: &mut Ddl<'_>,
    table: &Table,
    new: &NewTrigger,
) -> Result<Option<ConstraintTrigger>, SqlError> {
    let Some((from, characteristics)) = &new.constraint else { return Ok(None) };
    if new.or_replace {
        return Err(SqlError::unsupported("CREATE OR REPLACE CONSTRAINT TRIGGER"));
    }
    ddl.node.cluster.require(CONSTRAINT_TRIGGERS)?;
    check_constraint_name(table, &normalize(&new.name))?;

    let catalog = ddl.catalog();
    let referenced = from.as_ref().map(|name| find_relation(&catalog, &ddl.view(), &name_parts(name)?)).transpose()?;
    referenced.iter().try_for_each(|other| ddl.roles().require(other.securable(), Privileges::TRIGGER))?;
    if referenced
        .as_ref()
        .is_some_and(|other| catalog.is_temporary(other.schema_id) != catalog.is_temporary(table.schema_id))
    {
        return Err(SqlError::unsupported("a constraint trigger between a temporary and a permanent table"));
    }
    Ok(Some(ConstraintTrigger {
        id: ddl.node.manager.allocate_id().await?,
        deferrability: enforced_deferrability(*characteristics)?,
        referenced: referenced.map(|other| other.id),
    }))
}

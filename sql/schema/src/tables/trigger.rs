//! CREATE, ENABLE and DISABLE TRIGGER, and RENAME of both triggers and policies.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::dml::find_column;
use sql_bind::{Binder, Clause, find_relation, name_parts, normalize};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{
    BuiltInTrigger, Command, Firing, Privileges, Table, TableDescriptor, TablePart, TriggerDescriptor, ViewDefinition,
};
use sql_error::{SqlError, code};
use sql_parser::{NamedPart, NewTrigger, ObjectClass, RoutineName};
use sqlparser::ast::{Ident, ObjectName};

use crate::context::{CommandTag, Ddl, done};
use crate::definitions::functions;
use crate::routines::routine::routine_named;
use crate::tables::trigger_clauses::{check_transition_tables, new_constraint};

pub(crate) async fn create_trigger(ddl: &mut Ddl<'_>, new: &NewTrigger) -> Result<CommandTag, SqlError> {
    let (name, parts) = (normalize(&new.name), name_parts(&new.table)?);
    let found = ddl.find_to_change(|catalog, view| find_relation(catalog, view, &parts)).await?;
    check_kind(&found, new)?;
    let table =
        ddl.locked_table_if(found.id, |roles, table| roles.require(table.securable(), Privileges::TRIGGER)).await?;
    let mut events: Vec<Command> = new.events.iter().filter_map(|word| Command::named(word)).collect();

    events.sort();
    if events.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(SqlError::syntax("duplicate trigger events specified"));
    }
    if new.is_for_each_row && events.contains(&Command::Truncate) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "TRUNCATE FOR EACH ROW triggers are not supported"));
    }

    let condition = new
        .condition
        .as_ref()
        .map(|text| condition_of(&ddl.context(), &table, text, &events, new.is_for_each_row))
        .transpose()?;
    if let Some(condition) = condition.as_ref().filter(|_| new.is_before) {
        refuse_new_generated(&ddl.context(), &table, condition)?;
    }

    check_transition_tables(ddl, &table, new)?;
    let function = trigger_function(ddl, &new.function)?;
    let columns = updated_columns(&table, &new.columns)?;
    let constraint = new_constraint(ddl, &table, new).await?;

    let mut descriptor = table.descriptor().clone();
    let old = descriptor.triggers.extract_if(.., |trigger| trigger.name == name).next();
    let id = match old {
        Some(old) if new.or_replace && old.constraint.is_none() && old.parent.is_none() => old.id,
        Some(_) => return Err(part_exists(true, &name, &table)),
        None => ddl.node.manager.allocate_id().await?,
    };

    let NewTrigger { is_before, is_instead, is_for_each_row, .. } = *new;
    let (arguments, firing) = (new.arguments.clone(), Firing::Origin);
    descriptor.triggers.push(TriggerDescriptor {
        id,
        name,
        parent: None,
        is_before,
        is_instead,
        is_for_each_row,
        events,
        columns,
        condition,
        function,
        arguments,
        firing,
        old_table: new.old_table.clone(),
        new_table: new.new_table.clone(),
        constraint,
    });

    descriptor.triggers.sort_by(|one, other| one.name.cmp(&other.name));
    ddl.put_table(descriptor).await.and(done("CREATE TRIGGER"))
}

/// The IDs of the columns after UPDATE OF.
fn updated_columns(table: &Table, names: &[Ident]) -> Result<Vec<u32>, SqlError> {
    let mut ids = Vec::new();
    for name in names.iter().map(normalize) {
        let id = table.columns[find_column(table, &name)?].id;
        if ids.contains(&id) {
            return Err(SqlError::new(code::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once")));
        }
        ids.push(id);
    }
    Ok(ids)
}

/// The OID of the function that a new trigger names.
fn trigger_function(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<u32, SqlError> {
    let named = RoutineName { class: ObjectClass::Function, name: name.clone(), parameters: Some(Vec::new()) };
    let function = match (routine_named(ddl, &named), BuiltInTrigger::named(&name_parts(name)?)) {
        // A user's function of the same name wins: earlier releases needed it in place of the built-in one.
        (Err(_), Some(built_in)) => {
            ddl.node.cluster.require(Feature::BUILT_IN_TRIGGERS)?;
            let id = built_in as u32;
            return crate::routines::attributes::require_execute(ddl, id).map(|()| id);
        }
        (found, _) => found?,
    };

    ddl.roles().require(function.securable(), Privileges::EXECUTE)?;
    if !function.is_trigger() {
        let message = format!("function {} must return type trigger", function.name);
        return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
    }
    Ok(function.id)
}

/// ENABLE or DISABLE TRIGGER. `words` precede the keyword TRIGGER. ALL includes foreign key checks.
pub(crate) async fn set_firing(
    ddl: &mut Ddl<'_>,
    table: &Table,
    words: &str,
    which: &Ident,
) -> Result<Arc<Table>, SqlError> {
    let firing = Firing::of_words(words);
    let (name, mut descriptor) = (normalize(which), table.descriptor().clone());
    let is_for_all = which.quote_style.is_none() && matches!(&*name, "all" | "user");
    if !is_for_all && table.triggers.iter().all(|trigger| trigger.name != name) {
        return Err(no_such_part(true, &name, table));
    }

    descriptor
        .triggers
        .iter_mut()
        .filter(|trigger| is_for_all || trigger.name == name)
        .for_each(|trigger| trigger.firing = firing);
    if is_for_all && name == "all" {
        let has_keys = !table.foreign_keys.is_empty() || ddl.catalog().references_to(table.id).next().is_some();
        if has_keys {
            ddl.roles().require_superuser("enable or disable the triggers of foreign keys")?;
        }
        descriptor.skips_foreign_keys = has_keys && firing == Firing::Disabled;
    }
    ddl.put_table(descriptor).await
}

/// Finds a trigger or a policy, and locks its table.
async fn part_to_change(ddl: &mut Ddl<'_>, part: &NamedPart) -> Result<(Arc<Table>, TablePart), SqlError> {
    let (name, parts) = (normalize(&part.name), name_parts(&part.table)?);
    let found = ddl.find_to_change(|catalog, view| find_relation(catalog, view, &parts)).await?;
    let table = ddl.table_to_change_by_id(found.id).await?;
    let found =
        part_named(&table, part.is_trigger, &name).ok_or_else(|| no_such_part(part.is_trigger, &name, &table))?;
    Ok((table, found))
}

/// The trigger or policy that a statement names.
pub(crate) fn find_part(ddl: &Ddl<'_>, part: &NamedPart) -> Result<ObjectAddress, SqlError> {
    let name = normalize(&part.name);
    let table = find_relation(&ddl.catalog(), &ddl.view(), &name_parts(&part.table)?)?;
    match part_named(&table, part.is_trigger, &name) {
        Some(TablePart::Trigger(id)) => Ok(ObjectAddress::new(table.id, Part::Trigger(id))),
        Some(TablePart::Policy(id)) => Ok(ObjectAddress::new(table.id, Part::Policy(id))),
        _ => Err(no_such_part(part.is_trigger, &name, &table)),
    }
}

pub(crate) async fn rename_part(ddl: &mut Ddl<'_>, part: &NamedPart, name: String) -> Result<CommandTag, SqlError> {
    let (table, found) = part_to_change(ddl, part).await?;
    if let Some(clone) = table.triggers.iter().find(|own| found == TablePart::Trigger(own.id) && own.parent.is_some()) {
        let message = format!("cannot rename trigger \"{}\" on table \"{}\"", clone.name, table.name);
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
            .hint("Rename the trigger on the partitioned table instead."));
    }
    if part_named(&table, part.is_trigger, &name).is_some() {
        return Err(part_exists(part.is_trigger, &name, &table));
    }

    let mut descriptor = table.descriptor().clone();
    let (triggers, policies) = (&mut descriptor.triggers, &mut descriptor.row_security.policies);
    triggers
        .iter_mut()
        .filter(|trigger| found == TablePart::Trigger(trigger.id))
        .for_each(|trigger| trigger.name.clone_from(&name));

    policies
        .iter_mut()
        .filter(|policy| found == TablePart::Policy(policy.id))
        .for_each(|policy| policy.name.clone_from(&name));
    triggers.sort_by(|one, other| one.name.cmp(&other.name));
    policies.sort_by(|one, other| one.name.cmp(&other.name));

    ddl.put_table(descriptor).await.and(done(format!("ALTER {}", word(part.is_trigger).to_uppercase())))
}

/// Resolves a WHEN condition. It may use OLD or NEW only if every event has that row.
fn condition_of(
    context: &Context,
    table: &Arc<Table>,
    text: &str,
    events: &[Command],
    is_for_each_row: bool,
) -> Result<ViewDefinition, SqlError> {
    let define =
        |names: &[&str]| Binder::resolve_condition(functions(context), table, text, names, Clause::Plain("WHEN"));
    let definition = define(&["old", "new"])?;
    let rows = [("old", Command::Insert), ("new", Command::Delete)].into_iter();
    let there: Vec<&str> =
        rows.filter(|(_, lacking)| is_for_each_row && !events.contains(lacking)).map(|(name, _)| name).collect();

    let message = "the WHEN condition of a trigger cannot reference a row that its events do not have";
    define(&there).map(|_| definition).map_err(|_| SqlError::new(code::INVALID_OBJECT_DEFINITION, message))
}

/// Generated columns are computed after BEFORE triggers, so their conditions cannot use the new values.
fn refuse_new_generated(context: &Context, table: &Arc<Table>, condition: &ViewDefinition) -> Result<(), SqlError> {
    let mut binder = Binder::new(functions(context), "", &[]);
    let (old, new) = (binder.row_of(table), binder.row_of(table));
    let bound = binder.kept_condition(table, condition, &[("old", &old), ("new", &new)], Clause::Plain("WHEN"))?;

    // Released programs compare whole rows. There the generated columns of NEW still have their old values.
    let used = bound.columns();
    let has_whole_row = crate::definitions::uses_whole_row(&condition.query)
        && table.visible_positions.iter().all(|at| used.contains(&new[*at]));
    if !has_whole_row
        && table.columns.iter().zip(&new).any(|(column, id)| column.generated.is_some() && used.contains(id))
    {
        let message = "BEFORE trigger's WHEN condition cannot reference NEW generated columns";
        return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
    }
    Ok(())
}

/// Views take row-level INSTEAD OF triggers and statement triggers. Tables take all but INSTEAD OF.
fn check_kind(table: &Table, new: &NewTrigger) -> Result<(), SqlError> {
    let wrong = |kind, detail| {
        Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is a {kind}", table.name)).detail(detail))
    };
    let refuse = |what| Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("INSTEAD OF triggers {what}")));
    match (table.is_plain_view(), new.is_instead) {
        (false, false) => check_is_table(table),
        (false, true) => wrong(table.kind().name(), "Tables cannot have INSTEAD OF triggers."),
        (true, false) if new.is_for_each_row => wrong("view", "Views cannot have row-level BEFORE or AFTER triggers."),
        _ if new.events.contains(&"truncate") => wrong("view", "Views cannot have TRUNCATE triggers."),
        (_, true) if !new.is_for_each_row => refuse("must be FOR EACH ROW"),
        (_, true) if new.condition.is_some() => refuse("cannot have WHEN conditions"),
        (_, true) if !new.columns.is_empty() => refuse("cannot have column lists"),
        _ => Ok(()),
    }
}

pub(crate) fn check_is_table(table: &Table) -> Result<(), SqlError> {
    if !table.kind().has_query() {
        Ok(())
    } else {
        Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name)))
    }
}

fn word(is_trigger: bool) -> &'static str {
    if is_trigger { "trigger" } else { "policy" }
}

fn part_named(table: &TableDescriptor, is_trigger: bool, name: &str) -> Option<TablePart> {
    match is_trigger {
        true => {
            table.triggers.iter().find(|trigger| trigger.name == name).map(|trigger| TablePart::Trigger(trigger.id))
        }
        false => table
            .row_security
            .policies
            .iter()
            .find(|policy| policy.name == name)
            .map(|policy| TablePart::Policy(policy.id)),
    }
}

pub(crate) fn no_such_part(is_trigger: bool, name: &str, table: &Table) -> SqlError {
    SqlError::new(
        code::UNDEFINED_OBJECT,
        format!("{} \"{name}\" for table \"{}\" does not exist", word(is_trigger), table.name),
    )
}

pub(crate) fn part_exists(is_trigger: bool, name: &str, table: &Table) -> SqlError {
    SqlError::new(
        code::DUPLICATE_OBJECT,
        format!("{} \"{name}\" for table \"{}\" already exists", word(is_trigger), table.name),
    )
}

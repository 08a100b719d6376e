//! Rebuilds an index in the transaction that changes one of its user functions. See [`sql_bind::index_functions`].

mod text_search;

use std::collections::{BTreeMap, BTreeSet};

use sql_bind::index_functions::{Reachable, changed_scope, rename_stored_schema};
use sql_catalog::{CastDescriptor, Catalog, ColumnDescriptor, LockMode, PendingChange, RoutineVolatility, Table};
use sql_error::{RetryScope, SqlError, code};
use sql_parser::Statement;

use self::text_search::TextSearchChange;
use crate::change::{Change, Online};
use crate::context::Ddl;
use crate::definitions::functions;
use crate::indexes::reindex::rebuild;

/// Applies the statement's changes of functions, schemas and text search objects to indexes.
/// `before` is the catalog at its start.
pub(crate) async fn follow_changes(ddl: &mut Ddl<'_>, statement: &Statement, before: &Catalog) -> Result<(), SqlError> {
    let after = ddl.catalog();
    let mut changed = before.changed_objects(&after);
    wait_for_dependent_job(ddl, before, &changed).await?;

    let text_search = Vec::from_iter(changed.iter().filter_map(|id| TextSearchChange::of(before, &after, *id)));
    changed.retain(|id| may_concern_bodies(before, &after, *id));
    if changed.is_empty() && text_search.is_empty() {
        return Ok(());
    }
    retry_if_indexed_meanwhile(ddl, &changed, &text_search)?;

    for &id in &changed {
        check_still_immutable(before, &after, id)?;
        follow_schema_rename(ddl, before, id).await?;
    }
    Box::pin(update_scopes(ddl, before, &changed)).await?;

    let after = ddl.catalog();
    for table in Vec::from_iter(after.tables_with_function_indexes().cloned()) {
        let Some(old_table) = before.table(table.id) else { continue };
        let is_stale = |new: &&ColumnDescriptor| {
            let old = old_table.function_index_columns().find(|old| old.id == new.id);
            old.is_some_and(|old| needs_rebuild((before, old), (&after, new)))
                || text_search.iter().any(|change| change.affects(before, &after, new))
        };
        let stale: Vec<u32> = table.function_index_columns().filter(is_stale).map(|column| column.id).collect();
        if stale.is_empty() {
            continue;
        }

        if after.has_children(table.id) && table.partition_columns().any(|column| stale.contains(&column.id)) {
            return Err(SqlError::unsupported(format!(
                "changing a function that the partition key of \"{}\" calls",
                table.name
            ))
            .hint("Detach the partitions first. Attaching them again validates their rows."));
        }

        ddl.lock_mode = LockMode::AccessExclusive;
        let change = Change::begin(ddl, table.id, Online::Never).await?;
        let mut indexes = Vec::new();
        for index in &table.indexes {
            if index.column_ids().any(|id| stale.contains(&id)) {
                ddl.notice(format!(
                    "rebuilding index \"{}\", because a function that it calls has changed",
                    index.name
                ));
                indexes.push(index.id);
            }
        }

        ddl.index_builder = weaker_author(ddl, &table);
        let rebuilt = Box::pin(rebuild(ddl, statement, change, Some(&indexes))).await;
        ddl.index_builder = None;
        rebuilt?;
    }
    Ok(())
}

/// The current user, if it can change a function of a table's indexes and has fewer privileges than the table's owner.
/// Its statement must not run that function as the owner.
fn weaker_author(ddl: &Ddl<'_>, table: &Table) -> Option<u32> {
    let catalog = ddl.catalog();
    let user = ddl.roles();
    let owner = catalog.enabled_roles(table.owner, ddl.activity.database_id);

    let is_author = |column: &ColumnDescriptor| {
        let Reachable { functions, casts, .. } = Reachable::of(&catalog, column);
        functions.values().map(|routine| routine.owner).chain(casts.into_values()).any(|owner| user.has(owner))
    };
    let is_weaker = owner.has(user.id) && !user.has(table.owner);
    (is_weaker && table.function_index_columns().any(is_author)).then_some(user.id)
}

/// Whether a change of this object may change what a function body does.
fn may_concern_bodies(before: &Catalog, after: &Catalog, id: u32) -> bool {
    let is_cast = before.get::<CastDescriptor>(id).or(after.get(id)).is_some();
    if is_cast || before.routine(id).or(after.routine(id)).is_some() || before.schema_by_id(id).is_some() {
        return true;
    }

    let (old, new) = (before.named_object(id), after.named_object(id));
    if old == new || after.tables_with_function_indexes().next().is_none() {
        return false;
    }

    // Tables come in large numbers, and few bodies name them.
    let is_named = |name: String| after.routines().any(|routine| routine.body.to_lowercase().contains(&name));
    let permanent = old.into_iter().chain(new).filter(|object| !after.is_temporary(object.schema_id));
    before.table(id).or(after.table(id)).is_none() || permanent.map(|object| object.name.to_lowercase()).any(is_named)
}

/// Stores the scopes that the changed objects enter. The tables of other indexes are not touched.
async fn update_scopes(ddl: &mut Ddl<'_>, before: &Catalog, changed: &BTreeSet<u32>) -> Result<(), SqlError> {
    let context = ddl.context();
    let mut tables = Vec::from_iter(context.catalog.tables_with_function_indexes().cloned());
    tables.retain(|table| {
        context.catalog.schema_by_id(table.schema_id).is_some_and(|own| own.database_id == context.session.database_id)
    });
    if tables.is_empty() || !ddl.has_name_rules() {
        return Ok(());
    }

    for table in tables {
        let Some(old_table) = before.table(table.id) else { continue };
        let scopes = BTreeMap::from_iter(table.function_index_columns().filter_map(|new| {
            let old = old_table.function_index_columns().find(|old| old.id == new.id)?;
            Some((new.id, changed_scope((before, old), (functions(&context), new), table.owner, changed)?))
        }));
        if scopes.is_empty() {
            continue;
        }

        ddl.lock_mode = LockMode::AccessExclusive;
        let mut descriptor = ddl.locked_table(table.id).await?.descriptor().clone();
        for column in &mut descriptor.columns {
            if let Some(scope) = scopes.get(&column.id) {
                column.scope = Some(Box::new(scope.clone()));
            }
        }
        ddl.put_table(descriptor).await?;
    }
    Ok(())
}

/// The statement may have waited for the lock on a function while another transaction built an index that reaches it.
fn retry_if_indexed_meanwhile(
    ddl: &mut Ddl<'_>,
    changed: &BTreeSet<u32>,
    text_search: &[TextSearchChange],
) -> Result<(), SqlError> {
    let newest = ddl.node.manager.current();
    let known = ddl.host.locker().0.pin.committed().clone();

    let tables = newest.tables_with_function_indexes().filter(|table| known.table(table.id) != Some(*table));
    let mut columns = tables.flat_map(|table| table.function_index_columns());
    let is_affected = |column| {
        Reachable::of(&newest, column).executed().any(|id| changed.contains(&id))
            || text_search.iter().any(|change| change.affects(&newest, &newest, column))
    };
    if columns.any(is_affected) {
        return Err(concurrent_use());
    }
    Ok(())
}

/// Waits for a job that evaluates a redefined function or text search object, and then has the statement retried.
async fn wait_for_dependent_job(ddl: &mut Ddl<'_>, before: &Catalog, changed: &BTreeSet<u32>) -> Result<(), SqlError> {
    let (after, newest) = (ddl.catalog(), ddl.node.manager.current());
    let (mut functions, mut objects) = (BTreeSet::new(), BTreeSet::new());
    for &id in changed {
        let versions = before.routine(id).zip(after.routine(id));
        if versions.is_some_and(|(old, new)| old.volatility != new.volatility || !old.computes_same_as(new)) {
            functions.insert(id);
        } else if before.object(id).zip(after.object(id)).is_some_and(|(old, new)| old.definition != new.definition) {
            objects.extend(after.referrers(id).into_iter().filter(|user| after.object(*user).is_some()).chain([id]));
        }
    }
    if functions.is_empty() && objects.is_empty() {
        return Ok(());
    }

    // A job calls functions only for indexes, which its shadow shows once it has one.
    let has_shadow = |job: u64| newest.pending_changes().any(|other| other.job == job && other.shadow.is_some());
    let depends = |pending: &PendingChange| {
        pending.uses.iter().any(|id| objects.contains(id) || (functions.contains(id) && !has_shadow(pending.job)))
    };
    let reserved = newest.tables().find(|table| table.pending.as_ref().is_some_and(depends)).map(|table| table.id);
    let Some(table_id) = reserved else { return Ok(()) };

    ddl.lock_tables(&[table_id], LockMode::ShareUpdateExclusive).await?;
    Err(concurrent_use())
}

/// Retries a statement whose catalog lacks a new use of the object that it changes.
pub(crate) fn concurrent_use() -> SqlError {
    let message = "could not serialize access due to a concurrent change of a table that uses the object";
    SqlError::new(code::SERIALIZATION_FAILURE, message).retrying(RetryScope::Statement)
}

fn check_still_immutable(before: &Catalog, catalog: &Catalog, id: u32) -> Result<(), SqlError> {
    let Some(routine) = catalog.routine(id).filter(|routine| routine.volatility != RoutineVolatility::Immutable) else {
        return Ok(());
    };

    // An index accepted it because of its body, which has not changed, or was copied from a template with the index.
    if before.routine(id).is_none_or(|old| {
        old.volatility == routine.volatility
            && old.is_security_definer == routine.is_security_definer
            && old.computes_same_as(routine)
    }) {
        return Ok(());
    }

    let calls_it = |column: &ColumnDescriptor| column.called_functions().any(|called| called == id);
    for table in catalog.referrers(id).into_iter().filter_map(|referrer| catalog.table(referrer)) {
        if table.columns.iter().chain(table.function_index_columns()).any(calls_it) {
            let message = format!("function \"{}\" must remain IMMUTABLE", routine.name);
            let detail = format!("An index or a generated column of table \"{}\" calls it.", table.name);
            return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message).detail(detail));
        }
    }
    Ok(())
}

/// Updates the stored search paths, if `id` is a schema that was renamed.
async fn follow_schema_rename(ddl: &mut Ddl<'_>, before: &Catalog, id: u32) -> Result<(), SqlError> {
    let after = ddl.catalog();
    let Some((old, new)) =
        before.schema_by_id(id).zip(after.schema_by_id(id)).filter(|(old, new)| old.name != new.name)
    else {
        return Ok(());
    };

    for table in Vec::from_iter(after.tables_with_function_indexes().cloned()) {
        if after.schema_by_id(table.schema_id).is_none_or(|schema| schema.database_id != new.database_id) {
            continue;
        }

        let mut descriptor = table.descriptor().clone();
        descriptor.columns.iter_mut().for_each(|column| rename_stored_schema(column, &old.name, &new.name));
        let searches_it = |column: &ColumnDescriptor| {
            let mut renamed = column.clone();
            rename_stored_schema(&mut renamed, &old.name, &new.name);
            renamed != *column
        };
        let is_affected = table.function_index_columns().any(searches_it);
        if is_affected {
            ddl.put_table(descriptor).await?;
        }
    }
    Ok(())
}

fn needs_rebuild(
    (before, former): (&Catalog, &ColumnDescriptor),
    (after, column): (&Catalog, &ColumnDescriptor),
) -> bool {
    let (old, new) = (Reachable::of(before, former), Reachable::of(after, column));

    // A body calls a function that is gone, so writes fail. The statement that creates it again rebuilds the index.
    let is_broken = |name: &String| new.unmatched.contains(name) && !old.unmatched.contains(name);
    if old.functions.iter().any(|(id, routine)| !new.functions.contains_key(id) && is_broken(&routine.name)) {
        return false;
    }

    // A word that matches only tables is most likely a variable.
    let entries = || former.scope.iter().flat_map(|scope| &scope.entries);
    let has_new_meaning = new.meanings.iter().any(|(word, id)| match old.meanings.get(word) {
        Some(previous) => previous != id && (before.table(*previous).is_none() || after.table(*id).is_none()),
        None => after.table(*id).is_none() && entries().any(|entry| entry.name == word.2 && entry.id != *id),
    });

    has_new_meaning
        || old.calls != new.calls
        || !old.executed().eq(new.executed())
        || old.functions.values().zip(new.functions.values()).any(|(old, new)| !old.computes_same_as(new))
}

//! Evaluates generated columns, index expressions and index predicates.

use sql_bind::index_functions::Reachable;
use sql_bind::tree::EvalContext;
use sql_catalog::{IndexDescriptor, Privileges, Table};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_plan::physical::Computed;
use sql_types::Datum;
use txn::LockStrength;

use crate::codec::{index_entries, is_indexed};
use crate::executor::project;
use crate::row_lock::are_identical;
use crate::{Actor, Running};

/// Whether two rows differ in an input of a column.
pub(super) fn inputs_differ(column: &Computed, old: &[Datum], new: &[Datum]) -> bool {
    column.value.uses(|at| old.get(at).zip(new.get(at)).is_none_or(|(old, new)| !are_identical(old, new)))
}

/// Computes a column and stores it in the row.
pub(super) async fn fill(column: &Computed, running: &Running, row: &mut [Datum]) -> Result<(), SqlError> {
    row[column.position] = match &column.calls {
        Some(calls) => Box::pin(project(calls, running, vec![row.to_vec()])).await?.swap_remove(0).swap_remove(0),
        None => {
            let context = FunctionContext { session: &running.view.in_default_style(), ..running.functions() };
            column.value.eval(&EvalContext { row, ..EvalContext::new(context) })?
        }
    };
    Ok(())
}

/// Whether the index entries of stored rows are computed as the table's owner rather than as the current user.
/// REQUIRES: no domain is checked.
pub(super) fn indexes_run_as_owner(running: &Running, table: &Table) -> bool {
    let steps_down = Actor::AtMostOwner(table).role(&running.catalog, &running.view) == table.owner;
    (steps_down || is_safe_for_peer(running, table)) && !excludes_owner(running, table)
}

/// Whether a table's owner lacks the current user's privileges, and that user cannot affect which code its indexes run.
fn is_safe_for_peer(running: &Running, table: &Table) -> bool {
    let catalog = &*running.catalog;
    let user = catalog.enabled_in(&running.view);
    if catalog.enabled_roles(table.owner, running.view.database_id).has(user.id) {
        return false;
    }

    // Without a scope, a name could find the session's temporary objects.
    table.function_index_columns().all(|column| {
        let Some(scope) = &column.scope else { return false };
        let ids = scope.entries.iter().map(|entry| entry.id).chain(column.called_functions());
        ids.filter_map(|id| catalog.named_object(id)).all(|object| !user.has(object.owner))
    })
}

/// Whether a table's indexes use only objects of superusers and of the current user, and call a function that the table's
/// owner cannot.
fn excludes_owner(running: &Running, table: &Table) -> bool {
    let catalog = &*running.catalog;
    let owner = catalog.enabled_roles(table.owner, running.view.database_id);
    let is_trusted = |id: u32| id == running.view.user().id || catalog.role(id).is_some_and(|role| role.is_superuser);

    let mut is_excluded = false;
    for column in table.function_index_columns() {
        let Reachable { functions, seen, .. } = Reachable::of(catalog, column);
        let mut objects = functions.keys().chain(&seen).filter_map(|id| catalog.named_object(*id));
        if objects.any(|object| object.id != table.id && !is_trusted(object.owner)) {
            return false;
        }

        is_excluded |= functions.values().any(|routine| {
            !owner.may(routine.securable(), Privileges::EXECUTE) || !catalog.may_use_schema(&owner, routine.schema_id)
        });
    }
    is_excluded
}

/// Refuses a new or changed row that could violate the constraint of an invalid index.
pub(super) fn check_enforceable(table: &Table, old: Option<&[Datum]>, new: &[Datum]) -> Result<(), SqlError> {
    for index in table.indexes.iter().filter(|index| index.is_invalid && (index.unique || index.exclusion.is_some())) {
        let mut inputs = (0..table.columns.len()).filter(|at| table.index_reads(index, table.columns[*at].id));
        if old.is_none_or(|old| inputs.any(|at| !are_identical(&old[at], &new[at]))) {
            let message =
                format!("cannot check a row of table \"{}\": index \"{}\" is invalid", table.name, index.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint("REINDEX the index, or drop it. Rows can still be deleted."));
        }
    }
    Ok(())
}

/// Checks that the recomputed entries of locked rows are those in the index. Otherwise, changing the rows would leave
/// their actual entries dangling.
pub(super) async fn verify_entries(
    running: &Running,
    table: &Table,
    index: &IndexDescriptor,
    rows: &[&mut [Datum]],
) -> Result<(), SqlError> {
    let mut expected = Vec::new();
    for row in rows {
        if is_indexed(table, index, row) {
            expected.extend(index_entries(table, index, row)?.map(|entry| (entry, true)));
        } else if let Some(predicate) = index.predicate.and_then(|id| table.position_of_id(id)) {
            // The predicate may have held when the row was written. A key that cannot be encoded has no entry.
            let mut row = row.to_vec();
            row[predicate] = Datum::Bool(true);
            expected.extend(index_entries(table, index, &row).into_iter().flatten().map(|entry| (entry, false)));
        }
    }

    let keys = expected.iter().map(|(entry, _)| entry.key.clone()).collect();
    let stored = running.transaction.get_many(keys, LockStrength::None).await?;
    if expected.iter().zip(stored).all(|((entry, exists), value)| (value.as_ref() == Some(&entry.value)) == *exists) {
        return Ok(());
    }

    let message = format!("index \"{}\" does not match a row of table \"{}\"", index.name, table.name);
    Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .detail("A function of the index is marked IMMUTABLE, but its result has changed since the row was written.")
        .hint("REINDEX the index, or drop it if the function's result can change again."))
}

//! Evaluates generated columns, index expressions and index predicates.

use sql_bind::ColumnInfo;
use sql_bind::index_functions::Reachable;
use sql_bind::tree::{EvalContext, Expr, Op, Traits};
use sql_catalog::{IndexDescriptor, Privileges, Table};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_types::{CastContext, Datum};
use txn::LockStrength;

use crate::codec::{index_entries, is_indexed};
use crate::executor::Projection;
use crate::row_lock::are_identical;
use crate::{Actor, Running};

/// A column that is computed from the others in its row.
#[derive(Debug)]
pub(super) struct Computed {
    pub position: usize,
    /// Its column IDs are positions in the table.
    pub value: Expr,
    /// Evaluates `value` if that calls routines.
    calls: Option<Projection>,
    /// Set if `value` casts to a domain.
    unchecked: Option<Box<Computed>>,
}

impl Computed {
    pub fn all(values: Vec<(usize, Expr)>, columns: &[ColumnInfo]) -> Vec<Computed> {
        values.into_iter().map(|(position, value)| Computed::new(position, value, columns)).collect()
    }

    fn new(position: usize, value: Expr, columns: &[ColumnInfo]) -> Computed {
        let unchecked = without_domain_checks(&value).map(|value| Box::new(Computed::new(position, value, columns)));
        let projection = || Projection::new((0..columns.len()).collect(), vec![value.clone()], columns);
        Computed { position, calls: value.traits.has(Traits::WAITS).then(projection), value, unchecked }
    }

    pub fn calls_routines(&self) -> bool {
        self.calls.is_some()
    }

    pub fn checks_domain(&self) -> bool {
        self.unchecked.is_some()
    }

    /// Itself, or its form for a row that has already passed its casts to domains.
    pub fn form(&self, checks_domains: bool) -> &Computed {
        self.unchecked.as_deref().filter(|_| !checks_domains).unwrap_or(self)
    }

    /// Whether two rows differ in one of its inputs.
    pub fn has_other_inputs(&self, old: &[Datum], new: &[Datum]) -> bool {
        self.value.uses(|at| old.get(at).zip(new.get(at)).is_none_or(|(old, new)| !are_identical(old, new)))
    }

    /// Computes the column and stores it in the row.
    pub async fn fill(&self, running: &Running, row: &mut [Datum]) -> Result<(), SqlError> {
        row[self.position] = match &self.calls {
            Some(calls) => Box::pin(calls.apply(running, vec![row.to_vec()])).await?.swap_remove(0).swap_remove(0),
            None => {
                let context = FunctionContext { session: &running.view.in_default_style(), ..running.functions() };
                self.value.eval(&EvalContext { row, ..EvalContext::new(context) })?
            }
        };
        Ok(())
    }
}

/// The same value without its domain checks, if it has any.
fn without_domain_checks(value: &Expr) -> Option<Expr> {
    let mut has_check = false;
    value.walk(&mut |part| has_check |= matches!(part.op, Op::Constrain(_)));

    let mut value = has_check.then(|| value.clone())?;
    value.walk_mut(&mut |part| {
        if matches!(part.op, Op::Constrain(_)) {
            part.op = Op::Cast(CastContext::Explicit);
        }
        let rebuilt = Expr::new(part.op.clone(), std::mem::take(&mut part.args), part.ty.clone());
        part.traits = rebuilt.traits;
        part.args = rebuilt.args;
    });
    Some(value)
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

//! Detects DDL that has invalidated a plan while its job ran.
//!
//! The job's tables are reserved. Other objects can still take the new names, or come to depend on the old columns.

use sql_catalog::dependency::{Edge, Part};
use sql_catalog::{Catalog, Descriptor, RelationRef};
use sql_error::{SqlError, code};

use super::payload::Payload;
use crate::change::row_constructors::has_constructor;
use crate::names::exists_already;

/// Fails unless the payload's results can be published on top of `current`.
pub(super) fn check(current: &Catalog, payload: &Payload) -> Result<(), SqlError> {
    check_names(current, payload)?;

    let target = &payload.plan.target;
    let conflict = |detail: &str| {
        let message = format!("the change of table \"{}\" conflicts with a concurrent schema change", target.name);
        Err(SqlError::new(code::OBJECT_IN_USE, message).detail(detail).hint("Run the statement again."))
    };

    let mut unreserved = payload.others.iter().filter(|other| !payload.tables.contains(&other.id));
    if unreserved.any(|other| current.descriptor(other.id) != other.before) {
        return conflict("An object that the statement changes was altered or dropped.");
    }

    let after = payload.applied_to(current);
    let pending = current.table(target.id).and_then(|table| table.pending.as_ref());
    let mut used = pending.into_iter().flat_map(|pending| &pending.uses).chain([&target.owner]);
    if used.any(|id| after.descriptor(*id).is_none()) {
        return conflict("An object that the new definition uses was dropped.");
    }

    let mut dropped = payload.others.iter().filter(|other| other.after.is_none());
    if dropped.any(|other| !after.referrers(other.id).is_empty())
        || current.edges_to(target.id).iter().any(|edge| is_broken(current, payload, edge))
    {
        return conflict("A new object depends on something that the statement changes or drops.");
    }
    Ok(())
}

fn check_names(current: &Catalog, payload: &Payload) -> Result<(), SqlError> {
    for (_, after) in payload.results() {
        let (schema_id, names) = match &after {
            Some(Descriptor::Sequence(sequence)) => (sequence.schema_id, vec![&sequence.name]),
            Some(Descriptor::Table(table)) => {
                (table.schema_id, table.indexes.iter().chain(table.primary_key()).map(|index| &index.name).collect())
            }
            _ => continue,
        };

        for name in names {
            use RelationRef::{Composite, Index, Sequence, Table};
            if let Some(Table(id) | Index { table: id, .. } | Sequence(id) | Composite(id)) =
                current.relation(schema_id, name)
                && !is_changed(payload, id)
            {
                return Err(exists_already(name));
            }
        }
    }
    Ok(())
}

/// Whether an object outside the plan needs a part of the table that the plan changes or drops.
fn is_broken(current: &Catalog, payload: &Payload, edge: &Edge) -> bool {
    let (plan, dependent) = (&payload.plan, edge.dependent);
    if is_changed(payload, dependent.descriptor) {
        return false;
    }

    match edge.referenced.part {
        Part::Column(id) => {
            // Foreign keys were checked by the statement, and owned sequences do not depend on the type.
            let follows_type =
                matches!(dependent.part, Part::Constraint(_)) || current.sequence(dependent.descriptor).is_some();
            plan.target.column_by_id(id).is_none() || (plan.mapping.conversion(id).is_some() && !follows_type)
        }
        Part::RowType | Part::ArrayType => {
            has_constructor(current, dependent.descriptor)
                && plan.source.row_type().attributes() != plan.target.row_type().attributes()
        }
        Part::Index(id) | Part::Constraint(id) => {
            plan.source.all_indexes().any(|old| old.id == id) && plan.target.all_indexes().all(|new| new.id != id)
        }
        _ => false,
    }
}

fn is_changed(payload: &Payload, id: u32) -> bool {
    id == payload.plan.target.id || payload.others.iter().any(|other| other.id == id)
}

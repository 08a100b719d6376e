//! Gives existing tables back the foreign keys and policies that were dropped along with a restored table.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::dependency::{DependencyKind, Part};
use sql_catalog::{Catalog, Descriptor, FIRST_USER_ID, ForeignKeyDescriptor, Table, TablePart};
use sql_error::{SqlError, code};

use super::counterparts::{are_comparable, check_edge, renumber};
use super::draft::{Draft, describe};
use super::links::Addition;
use super::matching::check_compatible;

/// Adds a foreign key of the backup's table `old`. `after` has the restored objects.
pub(super) fn add_key(draft: &mut Draft<'_>, after: &Catalog, old: &Table, id: u32) -> Result<(), SqlError> {
    let Some(key) = old.foreign_keys.iter().find(|key| key.id == id) else { return Ok(()) };
    let existing = check_part(draft, old, Part::Constraint(id))?;
    let other = &draft.counterparts[&old.id];
    let [columns, set_on_delete] =
        [&key.columns, &key.set_on_delete].map(|ids| Vec::from_iter(ids.iter().map(|id| other.column_id(*id))));
    let key = ForeignKeyDescriptor {
        columns,
        set_on_delete,
        referenced_table: draft.ids.object(key.referenced_table),
        referenced_index: draft.ids.object(key.referenced_index),
        ..key.clone()
    };

    let referenced = after.table(key.referenced_table).filter(|table| draft.target.table(table.id).is_none());
    let referenced = referenced.ok_or_else(|| obstacle("it refers to the parent of the restored partition"))?;
    let types = key.columns.iter().filter_map(|id| Some(existing.column_by_id(*id)?.ty));
    if !are_comparable(types, referenced, &key.referenced_columns) {
        return Err(obstacle("the types of the columns cannot be compared"));
    }
    let is_new = |own: &&ForeignKeyDescriptor| old.foreign_keys.iter().all(|saved| saved.name != own.name);
    let mut added = existing.foreign_keys.iter().filter(is_new);
    if let Some(successor) = added.find(|own| key.columns.iter().all(|id| own.columns.contains(id))) {
        return Err(obstacle(&format!("foreign key \"{}\" has taken its place", successor.name)));
    }

    let namesakes = draft.links.keys.iter().filter(|added| added.part.name == key.name);
    let taken = BTreeSet::from_iter(namesakes.flat_map(|added| draft.target.ids_with_partitions(added.table_id)));
    for table in draft.target.with_partitions(existing.id) {
        if taken.contains(&table.id) || table.constraints().any(|(_, name, _)| name == key.name) {
            return Err(obstacle("its name is taken"));
        }
        let columns = table.matching_ids(&existing, &key.columns);
        sql_schema::check_actions(&ForeignKeyDescriptor { columns, ..key.clone() }, table)?;
    }

    let comment = old.comment(TablePart::Constraint(id)).map(str::to_owned);
    draft.links.keys.push(Addition { table_id: existing.id, part: key, comment });
    Ok(())
}

/// Adds a policy of the backup's table `old`.
pub(super) fn add_policy(draft: &mut Draft<'_>, old: &Table, id: u32) -> Result<(), SqlError> {
    let existing = check_part(draft, old, Part::Policy(id))?;
    let mut holder = old.descriptor().clone();
    holder.row_security.policies.retain(|policy| policy.id == id);
    let mut holder = Descriptor::Table(Box::new(holder));
    renumber(draft, &mut holder);

    let Descriptor::Table(holder) = draft.ids.descriptor(holder) else { return Ok(()) };
    for mut policy in holder.row_security.policies {
        if existing.row_security.policies.iter().any(|other| other.name == policy.name) {
            return Err(obstacle("its name is taken"));
        }
        if policy.is_permissive {
            check_not_wider(draft, old, &existing)?;
        }
        policy.roles.retain(|role| *role != draft.ids.unused);
        if policy.roles.is_empty() {
            return Err(obstacle("its roles do not exist"));
        }

        let comment = old.comment(TablePart::Policy(id)).map(str::to_owned);
        draft.links.policies.push(Addition { table_id: existing.id, part: policy, comment });
    }
    Ok(())
}

/// A permissive policy is safe only among the policies that it was written for.
fn check_not_wider(draft: &Draft<'_>, old: &Table, existing: &Table) -> Result<(), SqlError> {
    let (saved, current) = (&old.row_security.policies, &existing.row_security.policies);
    if let Some(new) = current.iter().find(|new| saved.iter().all(|own| own.name != new.name)) {
        return Err(obstacle(&format!("policy \"{}\" may have taken its place", new.name)));
    }

    let added = draft.links.policies.iter().filter(|added| added.table_id == existing.id).map(|added| &added.part);
    let restrictive =
        BTreeSet::from_iter(current.iter().chain(added).filter(|own| !own.is_permissive).map(|own| &own.name));
    match saved.iter().find(|own| !own.is_permissive && !restrictive.contains(&own.name)) {
        Some(missing) => Err(obstacle(&format!("restrictive policy \"{}\" is missing", missing.name))),
        None => Ok(()),
    }
}

/// Checks the privileges and the dependencies of a part, and returns the existing table that is to have it.
fn check_part(draft: &Draft<'_>, old: &Table, part: Part) -> Result<Arc<Table>, SqlError> {
    let existing = draft.counterparts.get(&old.id).map(|other| &other.new).filter(|new| !new.kind().has_query());
    let existing = existing.ok_or_else(|| obstacle("its table does not exist"))?;
    let roles = draft.roles(draft.target.database_of(existing.schema_id).unwrap_or_default());
    roles.require_ownership(existing.securable())?;
    if draft.source.has_legacy_text(old.id) || draft.target.has_legacy_text(existing.id) {
        return Err(obstacle("its table has definitions from an earlier release"));
    }

    let object = Descriptor::Table(Box::new(old.descriptor().clone()));
    let mut used = BTreeSet::new();
    // A partition gets a part of its own only if it has left its parent.
    for edge in
        object.edges().iter().filter(|edge| edge.dependent.part == part && edge.kind != DependencyKind::Partition)
    {
        let id = draft.source.provider(old.id, edge.referenced.descriptor);
        if id >= FIRST_USER_ID && !draft.ids.objects.contains_key(&id) {
            let name = draft.source.descriptor(id).as_ref().map_or_else(|| format!("object {id}"), describe);
            return Err(obstacle(&format!("it depends on {name}, which does not exist")));
        }
        if let Some(schema_id) = draft.existing(id).and_then(|existing| existing.schema_id()) {
            draft.target.require_schema_usage(&roles, schema_id)?;
        }
        check_edge(draft, &object, edge)?;
        used.insert(id);
    }
    used.extend(draft.source.with_dependencies(used.clone()));
    check_compatible(draft, &used)?;
    Ok(existing.clone())
}

fn obstacle(reason: &str) -> SqlError {
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, reason)
}

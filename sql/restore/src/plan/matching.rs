//! Matches the backup's objects with existing ones by name, and checks that those can stand in for them.

use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::{
    Descriptor, Header, Parent, RelationRef, RoutineDescriptor, RoutineVolatility, TypeDefinition, TypeDescriptor,
};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};

use super::draft::{Counterpart, Draft, contents_of, describe};
use crate::request::{SKIP_ROUTINES, Selection};

/// Adds the existing objects to the draft's OID map.
pub(super) fn match_existing(draft: &mut Draft<'_>) -> Result<(), SqlError> {
    let Draft { source, target, request, .. } = *draft;
    for role in source.roles() {
        let existing = if role.is_built_in() { target.role(role.id) } else { target.role_named(&role.name).ok() };
        let existing = request.roles.get(&role.id).and_then(|id| target.role(*id)).or(existing);
        draft.ids.roles.extend(existing.map(|existing| (role.id, existing.id)));
    }

    match &request.selection {
        Selection::Cluster => {
            require_empty_cluster(draft)?;
            draft.ids.objects = draft.ids.roles.clone();
            for database in source.databases() {
                if let Some(existing) = target.database(&database.name) {
                    match_database(draft, database.id, existing.id);
                }
            }
        }
        Selection::Databases(_) => {}
        Selection::Relations(ids) => {
            let databases = BTreeSet::from_iter(ids.iter().filter_map(|id| source.database_of(*id)));
            for database in databases.into_iter().filter_map(|id| source.database_by_id(id)) {
                let name = request.into_database.as_ref().unwrap_or(&database.name);
                let existing = target.database(name).ok_or_else(|| {
                    SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
                        .hint("Create it, or name another with the option into_db.")
                })?;
                match_database(draft, database.id, existing.id);
                match_unsaved_configurations(draft, existing.id);
            }
        }
    }
    Ok(())
}

fn require_empty_cluster(draft: &Draft<'_>) -> Result<(), SqlError> {
    let target = draft.target;
    for database in target.databases() {
        let mut objects = contents_of(target, database.id).filter_map(|id| target.descriptor(id));
        if let Some(object) = objects.find(|object| !matches!(object, Descriptor::Schema(_))) {
            let message = format!(
                "a cluster restore needs an empty cluster, but database \"{}\" has {}",
                database.name,
                describe(&object)
            );
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint("Restore into a new cluster, or use RESTORE DATABASE or RESTORE TABLE."));
        }
    }
    Ok(())
}

/// The existing schemas that the backup lacks, in the databases that a cluster restore replaces.
pub(super) fn replaced_schemas(draft: &Draft<'_>) -> Vec<u32> {
    let kept = BTreeSet::from_iter(draft.ids.objects.values().copied());
    let replaced = draft
        .target
        .databases()
        .filter(|database| draft.request.selection == Selection::Cluster && kept.contains(&database.id));
    replaced.flat_map(|database| contents_of(draft.target, database.id)).filter(|id| !kept.contains(id)).collect()
}

fn match_database(draft: &mut Draft<'_>, old_id: u32, new_id: u32) {
    let Draft { source, target, .. } = *draft;
    let members = member_schemas(draft, new_id);
    let ids = &mut draft.ids;
    ids.objects.insert(old_id, new_id);

    let mut routines = Vec::new();
    for object in contents_of(source, old_id).filter_map(|id| source.descriptor(id)) {
        let id = object.id();
        let schema = members.get(&id).or_else(|| ids.objects.get(&object.schema_id()?)).copied();
        match (schema, object) {
            (_, Descriptor::Schema(old)) => {
                ids.objects.extend(target.schema(new_id, &old.name).map(|new| (id, new.id)))
            }
            (_, Descriptor::Extension(old)) => {
                ids.objects.extend(target.extension(new_id, &old.name).map(|new| (id, new.id)))
            }
            (Some(schema), Descriptor::Object(old)) => {
                ids.objects.extend(target.object_in(schema, old.class(), &old.name).map(|new| (id, new.id)))
            }
            (Some(schema), Descriptor::Type(old)) => {
                let existing = target.type_in(schema, &old.name).filter(|new| new.pg_type().relation().is_none());
                ids.objects.extend(existing.into_iter().flat_map(|new| type_ids(&old, new)));
            }
            (Some(schema), Descriptor::Routine(old)) => routines.push((schema, old)),
            (Some(schema), relation @ (Descriptor::Table(_) | Descriptor::Sequence(_))) => {
                let existing = target.relation(schema, relation.header().name);
                if let Some(RelationRef::Table(new) | RelationRef::Sequence(new)) = existing {
                    ids.namesakes.insert(id, new);
                }
            }
            (schema, other) => {
                let Header { kind, name, parent, .. } = other.header();
                let parent = if parent == Parent::Database(old_id) { Some(new_id) } else { schema };
                ids.objects.extend(
                    parent.and_then(|parent| target.object_named(parent, kind.word, name)).map(|new| (id, new.id)),
                );
            }
        }
    }

    // With that option, a routine whose signature names another relation is skipped rather than matched.
    let skips_routines = draft.request.has(SKIP_ROUTINES);
    if !skips_routines {
        match_relations(draft, old_id, new_id);
    }

    // Signatures can be compared only once all types are matched.
    let ids = &mut draft.ids;
    for (schema, old) in routines {
        let signature = Vec::from_iter(old.inputs().map(|input| ids.pg_type(input.ty.pg_type())));
        let mut overloads = target.overloads_of(&[schema], &old).into_iter();
        let existing = overloads.find(|new| new.inputs().map(|input| input.ty.pg_type()).eq(signature.iter().copied()));
        ids.objects.extend(existing.map(|new| (old.id, new.id)));
    }
    for old in source.user_casts(old_id) {
        let existing = target.user_cast(new_id, ids.pg_type(old.source), ids.pg_type(old.target));
        ids.objects.extend(existing.map(|new| (old.id, new.id)));
    }

    if skips_routines {
        match_relations(draft, old_id, new_id);
    }
}

/// The schema that has each member of the backup's extensions in an existing database.
fn member_schemas(draft: &Draft<'_>, database_id: u32) -> BTreeMap<u32, u32> {
    let mut schemas = BTreeMap::new();
    for old in draft.source.extensions() {
        if let Some(new) = draft.target.extension(database_id, &old.name) {
            schemas.extend(old.members.iter().map(|id| (*id, new.schema_id)));
        }
    }
    schemas
}

/// Finds the existing relations for those that are not restored: by name, or else by OID if they were renamed.
///
/// Any role may have taken a free name, and would then decide what a policy shows. So the owner must match too.
fn match_relations(draft: &mut Draft<'_>, old_database: u32, new_database: u32) {
    let Draft { source, target, request, .. } = *draft;
    let Some(is_same_cluster) = request.connections.as_ref().map(|known| known.is_same_cluster) else { return };

    // Backups of tables from before cluster version 6 have only the OIDs of other tables.
    let mut ids = BTreeSet::from_iter(contents_of(source, old_database));
    let referenced = Vec::from_iter(ids.iter().flat_map(|id| source.referenced_ids(*id)));
    ids.extend(referenced);

    for id in &ids - &draft.selected {
        let original = Some(id).filter(|_| is_same_cluster && old_database == new_database);
        if let Some(old) = source.sequence(id) {
            let namesake = draft.ids.namesakes.get(&id).and_then(|id| target.sequence(*id));
            let namesake =
                namesake.filter(|new| draft.trusts(new.owner) || draft.ids.roles.get(&old.owner) == Some(&new.owner));
            let existing = namesake.or_else(|| target.sequence(original?));
            draft.ids.objects.extend(existing.map(|new| (id, new.id)));
        }

        let home = if source.table(id).is_none() && is_same_cluster { target } else { source };
        let Some(old) = home.table(id) else { continue };
        let schema = home.schema_by_id(old.schema_id).and_then(|schema| target.schema(new_database, &schema.name));
        let namesake = match schema.and_then(|schema| target.relation(schema.id, &old.name)) {
            Some(RelationRef::Table(namesake)) => target.table(namesake),
            _ => None,
        };
        let namesake = namesake.filter(|new| {
            new.kind().has_query() == old.kind().has_query()
                && (draft.trusts(new.owner) || draft.ids.roles.get(&old.owner) == Some(&new.owner))
        });
        if let Some(new) = namesake.or_else(|| target.table(original?)) {
            let is_same = is_same_cluster && new.id == id;
            draft.ids.objects.insert(id, new.id);
            draft.counterparts.insert(id, Counterpart { old: old.clone(), new: new.clone(), is_same });
        }
    }
}

/// Only the cluster that wrote the backup can know the name of an object that the backup lacks.
fn match_unsaved_configurations(draft: &mut Draft<'_>, database_id: u32) {
    let Draft { target, request, .. } = *draft;
    let Some(known) = &request.connections else { return };
    for &id in &known.unsaved_configurations {
        let existing = target.object(id).filter(|_| known.is_same_cluster).and_then(|original| {
            let schema = target.schema(database_id, &target.schema_by_id(original.schema_id)?.name)?;
            target.object_in(schema.id, original.class(), &original.name)
        });
        match existing {
            Some(new) => _ = draft.ids.namesakes.insert(id, new.id),
            None => draft.notices.push(format!("some values name text search object {id}, which the backup lacks")),
        }
    }
}

fn type_ids(old: &TypeDescriptor, new: &TypeDescriptor) -> Vec<(u32, u32)> {
    let labels = old.labels().iter().filter_map(|label| {
        new.labels().iter().find(|other| other.label == label.label).map(|other| (label.id, other.id))
    });
    (0..TypeDescriptor::OIDS).map(|offset| (old.id + offset, new.id + offset)).chain(labels).collect()
}

/// Whether an existing object gives expressions the same values as a translated one of the backup.
pub(super) fn has_same_meaning(old: &Descriptor, new: &Descriptor) -> bool {
    match (old, new) {
        (Descriptor::Routine(old), Descriptor::Routine(new)) => old.computes_same_as(new) && old.result == new.result,
        (Descriptor::Cast(old), Descriptor::Cast(new)) => old.function == new.function,
        (Descriptor::Object(old), Descriptor::Object(new)) => old.definition == new.definition,
        (Descriptor::Type(old), Descriptor::Type(new)) => {
            type_difference(old, new).is_none() && old.stored_definitions().eq(new.stored_definitions())
        }
        _ => true,
    }
}

/// The routines that a table's generated columns and indexes call directly.
fn stored_functions(object: &Descriptor) -> Vec<u32> {
    let Descriptor::Table(table) = object else { return Vec::new() };
    table.columns.iter().flat_map(|column| column.called_functions()).collect()
}

/// Refuses an existing object that cannot stand in for the backup's, even after a rebuild and a validation.
pub(super) fn check_compatible(draft: &Draft<'_>, reused: &BTreeSet<u32>) -> Result<(), SqlError> {
    let stored = BTreeSet::from_iter(draft.objects.values().flat_map(stored_functions));

    for &id in reused {
        let Some((old, existing)) = draft.source.descriptor(id).zip(draft.existing(id)) else { continue };
        let difference = match (&draft.ids.descriptor(old), &existing) {
            (Descriptor::Object(old), Descriptor::Object(new)) if old.class() == ObjectClass::Collation => {
                (old.definition != new.definition).then(|| "Its definition differs.".into())
            }
            (Descriptor::Type(old), Descriptor::Type(new)) => type_difference(old, new),
            (Descriptor::Routine(old), Descriptor::Routine(new)) => routine_difference(old, new, stored.contains(&id)),
            _ => None,
        };
        if let Some(difference) = difference {
            let message = format!("existing {} is incompatible with the one in the backup", describe(&existing));
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message)
                .detail(difference)
                .hint("Restore into an empty database with the option into_db."));
        }
    }
    Ok(())
}

/// A multirange type is found by its range type's OID, so both must be new, or match one existing pair.
pub(super) fn check_range_pairs(draft: &Draft<'_>, reused: &BTreeSet<u32>) -> Result<(), SqlError> {
    for ty in draft.objects.keys().chain(reused).filter_map(|id| draft.source.type_by_id(*id)) {
        let range = ty.pg_type().range().map(|range| draft.ids.pg_type(range));
        if range != draft.ids.pg_type(ty.pg_type()).range() {
            let message =
                format!("multirange type \"{}\" and its range type match existing types only in part", ty.name);
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message)
                .hint("Restore into an empty database with the option into_db."));
        }
    }
    Ok(())
}

fn type_difference(old: &TypeDescriptor, new: &TypeDescriptor) -> Option<String> {
    match (&old.definition, &new.definition) {
        (TypeDefinition::Enum(old), TypeDefinition::Enum(new)) => {
            let label = old.iter().find(|old| !new.iter().any(|new| new.label == old.label && new.key == old.key))?;
            Some(format!("Label \"{}\" is missing, or is stored differently.", label.label))
        }
        (TypeDefinition::Composite(_), TypeDefinition::Composite(_)) => {
            let is_same = old.attributes() == new.attributes() && old.dropped_attributes == new.dropped_attributes;
            (!is_same).then(|| "The attributes differ.".to_owned())
        }
        (TypeDefinition::Domain(old), TypeDefinition::Domain(new)) => {
            (old.over != new.over).then(|| "The base types differ.".to_owned())
        }
        (TypeDefinition::Range(_), TypeDefinition::Range(_))
        | (TypeDefinition::Multirange(_), TypeDefinition::Multirange(_)) => {
            (old.pg_type().subtype() != new.pg_type().subtype()).then(|| "The subtypes differ.".to_owned())
        }
        _ => Some("They are different kinds of type.".to_owned()),
    }
}

fn routine_difference(old: &RoutineDescriptor, new: &RoutineDescriptor, has_stored_results: bool) -> Option<String> {
    let accepts_same_calls = old.parameters.iter().zip(&new.parameters).all(|(old, new)| {
        old.mode == new.mode
            && (old.name.is_empty() || old.name == new.name)
            && (old.default.is_none() || new.default.is_some())
    });
    let is_same_kind = old.kind() == new.kind() && old.returns_set == new.returns_set;
    if !(accepts_same_calls && is_same_kind && old.types().eq(new.types())) {
        return Some("The parameters or the result types differ.".to_owned());
    }

    let is_same = old.computes_same_as(new) && old.volatility == new.volatility;
    (has_stored_results && !is_same && new.volatility != RoutineVolatility::Immutable)
        .then(|| "An index or a generated column calls it, but it is not IMMUTABLE.".to_owned())
}

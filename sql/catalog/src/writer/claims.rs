//! Derives the object locks of a change from its descriptors, and finds the commits that conflict with them.
//!
//! | strength | on | others must not |
//! |---|---|---|
//! | `KeyShare` | a referenced object | drop it, or change what a reference relies on |
//! | `Share` | a table that gets an index; a role that gets a member; the database of a new locality | change it, except by adding indexes |
//! | `NoKeyUpdate` | a changed object | change it |
//! | `Exclusive` | an object that is dropped, or changed so that references break | change or reference it |
//! | `Exclusive` | a new name | take it |
//! | `Exclusive` | a changed [entry](super::entries), whose descriptor counts as referenced | change that entry |

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_types::PgType;
use txn::LockStrength;

use super::entries::{Split, has_entries};
use super::merge::{is_same_definition, only_adds_indexes};
use crate::dependency::{Edge, ObjectAddress, Part};
use crate::mutation::{self, Mutant};
use crate::{CastDescriptor, Catalog, Descriptor, Parent, RelationRef, TableDescriptor, keys};

/// A thing to lock.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resource {
    Object(u32),
    /// A name or an entry, by the key of its lock.
    Name(Bytes),
}

/// A set of object locks.
#[derive(Clone, Debug, Default)]
pub(super) struct Claims(imbl::OrdMap<Resource, LockStrength>);

impl Claims {
    /// The locks for changing an object from its state in `base` to that in `changed`.
    pub fn of_change(base: &Catalog, changed: &Catalog, id: u32) -> Claims {
        let mut claims = Claims::of_entries(base, changed, id).unwrap_or_default();
        if let Some(strength) = strength_of_change(base, changed, id) {
            claims.add(Resource::Object(id), strength);
        }
        for name in added_names(base, changed, id) {
            claims.add(Resource::Name(name), LockStrength::Exclusive);
        }

        // A new locality relies on the regions that the database has.
        if let Some(table) = changed.table(id).filter(|table| !table.locality.is_default())
            && base.table(id).is_none_or(|old| old.locality != table.locality)
            && let Some(schema) = changed.schema_by_id(table.schema_id)
        {
            claims.add(Resource::Object(schema.database_id), LockStrength::Share);
        }

        for referenced in added_references(base, changed, id) {
            let referenced = changed.provider(id, referenced);
            // Nobody else sees the objects that the transaction has created.
            if base.header(referenced).is_some() {
                claims.add(Resource::Object(referenced), LockStrength::KeyShare);
            }
            // Two new memberships could close a cycle.
            if changed.role(id).is_some() && changed.role(referenced).is_some() {
                for role in changed.memberships_of(referenced, 0) {
                    claims.add(Resource::Object(role), LockStrength::Share);
                }
            }
        }
        claims
    }

    /// The locks for the changed entries of a database or a role.
    fn of_entries(base: &Catalog, changed: &Catalog, id: u32) -> Option<Claims> {
        let (old, new) = split_versions(base, changed, id)?;
        let entries = new.changed_since(&old);
        let mut claims = Claims::default();
        for entry in &entries {
            claims.add(Resource::Name(keys::name_lock_key(keys::Namespace::Entry, id, entry)), LockStrength::Exclusive);
        }

        // An object needs its lock even if another entry names it, because that entry can be removed meanwhile.
        for named in
            new.references_added_to(old, &entries, base).into_iter().filter(|id| base.descriptor(*id).is_some())
        {
            claims.add(Resource::Object(named), LockStrength::KeyShare);
        }
        Some(claims)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn strength(&self, resource: &Resource) -> LockStrength {
        self.0.get(resource).copied().unwrap_or(LockStrength::None)
    }

    pub fn add(&mut self, resource: Resource, strength: LockStrength) {
        let strength = strength.max(self.strength(&resource));
        self.0.insert(resource, strength);
    }

    pub fn extend(&mut self, more: Claims) {
        more.0.into_iter().for_each(|(resource, strength)| self.add(resource, strength));
    }

    /// The claims that `held` does not include.
    pub fn without(self, held: &Claims) -> Claims {
        Claims(self.0.into_iter().filter(|(resource, strength)| held.strength(resource) < *strength).collect())
    }

    /// The keys to lock.
    pub fn keys(&self) -> Vec<(Bytes, LockStrength)> {
        let key_of = |resource: &Resource| match resource {
            Resource::Object(id) => keys::object_lock_key(*id),
            Resource::Name(key) => key.clone(),
        };
        self.0.iter().map(|(resource, strength)| (key_of(resource), *strength)).collect()
    }

    /// Describes an object whose change between two committed catalogs conflicts with these claims.
    pub fn conflict(&self, old: &Catalog, new: &Catalog) -> Option<String> {
        if old.version == new.version || self.is_empty() || mutation::is(Mutant::DdlIgnoresConflicts) {
            return None;
        }

        let conflicts = |id: &u32| {
            let theirs = Claims::of_change(old, new, *id);
            theirs.0.iter().any(|(resource, strength)| self.strength(resource).conflicts_with(*strength))
        };
        let id = old.changed_objects(new).into_iter().filter(|id| !is_unchanged(old, new, *id)).find(conflicts)?;

        new.header(id).or_else(|| old.header(id)).map(|object| object.to_string())
    }
}

/// Panics if committing the objects `ids` of `changed` over `newest` would duplicate a relation name or orphan an object.
pub(super) fn assert_consistent(newest: &Catalog, changed: &Catalog, ids: &BTreeSet<u32>) {
    for table in ids.iter().filter(|id| newest.table(**id).is_none()).filter_map(|id| changed.table(*id)) {
        let is_taken = matches!(newest.relation(table.schema_id, &table.name),
            Some(RelationRef::Table(other)) if !ids.contains(&other));
        assert!(!is_taken, "catalog_is_consistent: the name of table {} is taken", table.id);

        let has_schema = changed.schema_by_id(table.schema_id).is_some();
        assert!(has_schema, "catalog_is_consistent: the schema of table {} is gone", table.id);
    }
}

/// A table's children count as part of it. Otherwise two transactions could attach partitions that overlap.
fn is_unchanged(old: &Catalog, new: &Catalog, id: u32) -> bool {
    match old.table(id).zip(new.table(id)) {
        Some((before, after)) => is_same_definition(before, after) && old.has_same_children(new, id),
        None => old.descriptor(id) == new.descriptor(id),
    }
}

fn split_versions(base: &Catalog, changed: &Catalog, id: u32) -> Option<(Split, Split)> {
    if !has_entries(base, id) {
        return None;
    }
    Split::of(base.descriptor(id)?).zip(Split::of(changed.descriptor(id)?))
}

/// `None` for a new object.
fn strength_of_change(base: &Catalog, changed: &Catalog, id: u32) -> Option<LockStrength> {
    if split_versions(base, changed, id).is_some_and(|(old, new)| old.rest == new.rest) {
        return Some(LockStrength::KeyShare);
    }

    let is_compatible = match base.table(id).zip(changed.table(id)) {
        Some((old, new)) if only_adds_indexes(old, new) && base.has_same_children(changed, id) => {
            return Some(LockStrength::Share);
        }
        Some((old, new)) => old.name == new.name && old.schema_id == new.schema_id && keeps_columns_and_keys(old, new),
        None => {
            let old = base.descriptor(id)?;
            changed.descriptor(id).is_some_and(|new| keeps_references(&old, &new))
        }
    };
    Some(if is_compatible { LockStrength::NoKeyUpdate } else { LockStrength::Exclusive })
}

/// Whether a definition that was bound to `old`, which is no table, is valid for `new`. Names count because nodes store definitions as text
/// until they learn of cluster version 5.
fn keeps_references(old: &Descriptor, new: &Descriptor) -> bool {
    // Definitions do not name roles.
    let has_same_name = old.header().name == new.header().name || matches!(old, Descriptor::Role(_));
    has_same_name
        && old.schema_id() == new.schema_id()
        && match (old, new) {
            (Descriptor::Routine(old), Descriptor::Routine(new)) => {
                // An index holds the results of an immutable function.
                old.volatility == new.volatility
                    && (old.volatility != crate::RoutineVolatility::Immutable || old.computes_same_as(new))
            }
            // Tables keep copies of their types.
            (Descriptor::Type(old), Descriptor::Type(new)) => old == new,
            _ => true,
        }
}

fn keeps_columns_and_keys(old: &TableDescriptor, new: &TableDescriptor) -> bool {
    let mut keys = old.all_indexes().filter(|index| index.unique);
    old.row_type() == new.row_type() && keys.all(|old| new.all_indexes().any(|new| new.id == old.id))
}

/// The other objects that an object references in `changed`, or references further parts of, compared with `base`.
fn added_references(base: &Catalog, changed: &Catalog, id: u32) -> BTreeSet<u32> {
    let (old, new) = (references(base, id), references(changed, id));
    new.difference(&old).map(|address| address.descriptor).filter(|other| *other != id).collect()
}

/// The same for an object that is about to be written, without roles and databases.
pub(super) fn added_uses(base: &Catalog, new: &Descriptor) -> BTreeSet<u32> {
    let id = new.id();
    let old = used_objects(id, base.edges_from(id), base.table(id).map(|table| table.descriptor()));
    let new = used_objects(id, &new.edges(), if let Descriptor::Table(table) = new { Some(table) } else { None });
    new.difference(&old).map(|address| address.descriptor).filter(|other| *other != id).collect()
}

fn references(catalog: &Catalog, id: u32) -> BTreeSet<ObjectAddress> {
    let Some(mut object) = catalog.descriptor(id) else { return BTreeSet::new() };

    // Roles and databases are not in the dependency graph.
    let mut others = object.named_roles();
    if let Parent::Database(id) = object.header().parent {
        others.push(id);
    }
    if let Descriptor::Role(role) = &object {
        others.extend(role.memberships.iter().map(|membership| membership.role));
    }

    let mut all = used_objects(id, catalog.edges_from(id), catalog.table(id).map(|table| table.descriptor()));
    all.extend(others.into_iter().map(ObjectAddress::whole));
    all
}

/// The ends of an object's edges. A table also uses the types that it has copies of, and the objects that its job needs.
fn used_objects(id: u32, edges: &[Edge], table: Option<&TableDescriptor>) -> BTreeSet<ObjectAddress> {
    let unlisted = table.into_iter().flat_map(|table| {
        let pending = table.pending.iter().flat_map(|pending| pending.uses.iter().copied());
        table.types.iter().map(|ty| ty.id).chain(pending)
    });
    let unlisted = unlisted.map(|descriptor| ObjectAddress { descriptor, part: Part::Whole }.canonical());
    edges.iter().map(|edge| edge.referenced).filter(|address| address.descriptor != id).chain(unlisted).collect()
}

fn added_names(base: &Catalog, changed: &Catalog, id: u32) -> BTreeSet<Bytes> {
    &names(changed, id) - &names(base, id)
}

/// The lock keys of an object's names.
fn names(catalog: &Catalog, id: u32) -> BTreeSet<Bytes> {
    use keys::{Namespace, name_lock_key as key};

    if let Some(table) = catalog.table(id) {
        let schema = table.schema_id;
        let indexes = table.indexes.iter().chain(table.primary_key()).map(|index| &index.name);
        let relations = indexes.chain([&table.name]).map(|name| key(Namespace::Relation, schema, name));
        let statistics = table.statistics.iter().map(|object| key(Namespace::Statistics, schema, &object.name));
        return relations.chain(statistics).collect();
    }

    let Some(object) = catalog.descriptor(id) else { return BTreeSet::new() };
    let schema = object.schema_id().unwrap_or(0);
    let signature = |name: &str, types: Vec<PgType>| {
        let types = Vec::from_iter(types.into_iter().map(|ty| ty.oid().to_string()));
        key(Namespace::Routine, schema, &format!("{name}({})", types.join(",")))
    };

    let name = match &object {
        Descriptor::Sequence(sequence) => key(Namespace::Relation, schema, &sequence.name),

        Descriptor::Type(ty) => key(Namespace::Relation, schema, &ty.name),
        Descriptor::Routine(routine) => {
            signature(&routine.name, routine.signature().into_iter().map(|ty| ty.pg_type()).collect())
        }
        Descriptor::Cast(cast) => signature(CastDescriptor::STORED_NAME, vec![cast.source, cast.target]),
        Descriptor::Extension(extension) => {
            let database = catalog.schema_by_id(schema).map_or(0, |schema| schema.database_id);
            let types = crate::Extension::named(&extension.name).into_iter().flat_map(crate::Extension::reserved_types);
            let types = types.map(|ty| key(Namespace::Relation, schema, ty.typname()));
            return types.chain([key(Namespace::Extension, database, &extension.name)]).collect();
        }
        Descriptor::Schema(schema) => key(Namespace::Schema, schema.database_id, &schema.name),
        Descriptor::Database(database) => key(Namespace::Database, 0, &database.name),
        Descriptor::Role(role) => key(Namespace::Role, 0, &role.name),
        other => key(Namespace::Object, other.header().parent.id().unwrap_or(0), other.header().name),
    };
    BTreeSet::from([name])
}

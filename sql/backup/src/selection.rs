//! Selects the catalog objects of a backup.
//!
//! An object is selected if any of its revisions is a target, lies within one, or is needed by a selected object. With
//! revision history, that includes a table that had a target's name only between two backups.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sql_catalog::{Descriptor, RoutineDescriptor};
use sql_context::names::{is_named, is_temporary_schema};
use sql_error::SqlError;
use txn::Timestamp;

use crate::manifest::Revision;
use crate::revisions::decode;
use crate::scope::Scope;

/// The revisions of one object, newest first. `None` is its deletion.
pub(crate) struct ObjectHistory {
    pub key: Bytes,
    pub revisions: Vec<(Timestamp, Option<Descriptor>)>,
}

/// The objects of a backup, by OID.
pub(crate) struct Selection {
    pub objects: BTreeMap<u32, ObjectHistory>,
    pub whole_databases: Vec<u32>,
}

impl ObjectHistory {
    pub fn descriptors(&self) -> impl Iterator<Item = &Descriptor> {
        self.revisions.iter().filter_map(|(_, descriptor)| descriptor.as_ref())
    }
}

impl Selection {
    /// Selects from the revisions of all descriptors.
    pub fn new(scope: &Scope, revisions: &[Revision]) -> Result<Selection, SqlError> {
        let mut all = Selection { objects: BTreeMap::new(), whole_databases: Vec::new() };
        for of_key in revisions.chunk_by(|one, next| one.key == next.key) {
            let mut object = ObjectHistory { key: of_key[0].key.clone(), revisions: Vec::new() };
            for revision in of_key {
                object.revisions.push((revision.timestamp, revision.value.as_deref().map(decode).transpose()?));
            }
            let id = object.descriptors().next().map(Descriptor::id);
            all.objects.extend(id.map(|id| (id, object)));
        }

        let temporary =
            all.matching(|one| matches!(one, Descriptor::Schema(schema) if is_temporary_schema(&schema.name)));
        let temporary = all.with_contents(temporary);
        let dependent = all.matching(|one| {
            matches!(one, Descriptor::Routine(routine) if routine.row_relations().any(|id| temporary.contains(&id)))
        });
        all.objects.retain(|id, _| !temporary.contains(id) && !dependent.contains(id));

        let targets = match scope.is_cluster() {
            true => all.matching(|_| true),
            false => all.with_contents(scope.targets.iter().flat_map(|target| all.named(&target.path)).collect()),
        };
        all.whole_databases = Vec::from_iter(&targets & &all.matching(|one| matches!(one, Descriptor::Database(_))));

        let selected = all.with_dependencies(targets);
        all.objects.retain(|id, _| selected.contains(id));
        Ok(all)
    }

    pub fn descriptors(&self) -> impl Iterator<Item = &Descriptor> {
        self.objects.values().flat_map(ObjectHistory::descriptors)
    }

    fn matching(&self, is_wanted: impl Fn(&Descriptor) -> bool) -> BTreeSet<u32> {
        self.descriptors().filter(|one| is_wanted(one)).map(Descriptor::id).collect()
    }

    /// The databases, schemas or relations that have had a full name.
    fn named(&self, path: &[String]) -> BTreeSet<u32> {
        let Some((name, qualifier)) = path.split_last() else { return BTreeSet::new() };
        let parents = self.named(qualifier);
        self.matching(|one| {
            parent(one).map_or(qualifier.is_empty(), |parent| parents.contains(&parent))
                && (one.schema_id().is_none() || is_relation(one))
                && one.securable().is_some_and(|object| is_named(object.name, name))
        })
    }

    /// Adds the schemas of databases, the objects of schemas, and the sequences and descendants of tables.
    fn with_contents(&self, mut ids: BTreeSet<u32>) -> BTreeSet<u32> {
        loop {
            let added = self.matching(|one| {
                let owner = if let Descriptor::Sequence(sequence) = one { sequence.owned_by } else { None };
                let parents = if let Descriptor::Table(table) = one { &table.parents[..] } else { &[] };
                let mut containers =
                    parent(one).into_iter().chain(owner.map(|(table, _)| table)).chain(parents.iter().copied());
                !ids.contains(&one.id()) && containers.any(|id| ids.contains(&id))
            });
            if added.is_empty() {
                return ids;
            }
            ids.extend(added);
        }
    }

    /// Adds all roles, and whatever the objects need except other tables.
    fn with_dependencies(&self, targets: BTreeSet<u32>) -> BTreeSet<u32> {
        let tables = self.matching(|one| matches!(one, Descriptor::Table(_)));
        let mut selected = self.matching(|one| matches!(one, Descriptor::Role(_)));
        let mut pending = Vec::from_iter(targets);

        while let Some(id) = pending.pop() {
            if let Some(object) = self.objects.get(&id).filter(|_| selected.insert(id)) {
                pending
                    .extend(object.descriptors().flat_map(|one| self.needed_by(one)).filter(|id| !tables.contains(id)));
            }
        }
        selected
    }

    fn needed_by(&self, object: &Descriptor) -> Vec<u32> {
        let mut needed = Vec::from_iter(object.edges().iter().map(|edge| edge.referenced.descriptor));
        needed.extend(parent(object));

        match object {
            Descriptor::Table(table) => needed.extend(table.types.iter().map(|ty| ty.id)),
            Descriptor::Routine(routine) => needed.extend(self.mentioned_by(routine)),
            Descriptor::Database(database) => {
                // Indexes and routine bodies use extensions without naming their OIDs.
                let schemas = self.matching(|one| parent(one) == Some(database.id));
                needed.extend(self.matching(
                    |one| matches!(one, Descriptor::Extension(extension) if schemas.contains(&extension.schema_id)),
                ));
                needed.extend(database.regions.as_ref().map(|regions| regions.type_id));
            }
            _ => {}
        }
        needed
    }

    /// The routines and types whose names occur in a routine's body, which has no recorded dependencies.
    fn mentioned_by(&self, routine: &RoutineDescriptor) -> BTreeSet<u32> {
        let database_of = |schema_id: u32| self.objects.get(&schema_id)?.descriptors().find_map(parent);
        let database = database_of(routine.schema_id);
        if database.is_some_and(|id| self.whole_databases.contains(&id)) {
            return BTreeSet::new();
        }

        let body = routine.body.to_lowercase();
        self.matching(|one| {
            matches!(one, Descriptor::Routine(_) | Descriptor::Type(_))
                && one.schema_id().and_then(database_of) == database
                && one.securable().is_some_and(|object| body.contains(&object.name.to_lowercase()))
        })
    }
}

fn parent(object: &Descriptor) -> Option<u32> {
    if let Descriptor::Schema(schema) = object { Some(schema.database_id) } else { object.schema_id() }
}

fn is_relation(object: &Descriptor) -> bool {
    matches!(object, Descriptor::Table(_) | Descriptor::Sequence(_))
}

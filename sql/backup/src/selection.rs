//! Selects the catalog objects of a backup.
//!
//! An object is selected if any of its revisions is a target, lies within one, or is needed by a selected object. With
//! revision history, that includes a table that had a target's name only between two backups.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kv_types::version::Feature;
use sql_catalog::Descriptor;
use sql_context::names::{is_named, is_temporary_schema};
use sql_error::SqlError;
use txn::Timestamp;

use crate::manifest::Revision;
use crate::needs::Needs;
use crate::revisions::{NEIGHBOR_PREFIX, decode};
use crate::scope::Scope;

/// Older nodes would ignore them.
const NEIGHBORS: Feature = Feature::v6("saving the definitions of a table's neighbors");

/// The revisions of one object, newest first. `None` is its deletion.
pub(crate) struct ObjectHistory {
    pub key: Bytes,
    pub revisions: Vec<(Timestamp, Option<Descriptor>)>,
}

/// The objects of a backup, by OID.
pub(crate) struct Selection {
    pub objects: BTreeMap<u32, ObjectHistory>,
    /// The objects whose definitions a restore needs to connect the selected ones to an existing database.
    neighbors: Vec<ObjectHistory>,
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
        let mut all = Selection { objects: BTreeMap::new(), neighbors: Vec::new(), whole_databases: Vec::new() };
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
        let dependent = all.matching(|one| one.row_relations().any(|id| temporary.contains(&id)));
        all.objects.retain(|id, _| !temporary.contains(id) && !dependent.contains(id));

        let targets = match scope.is_cluster() {
            true => all.matching(|_| true),
            false => all.with_contents(scope.targets.iter().flat_map(|target| all.named(&target.path)).collect()),
        };
        all.whole_databases = Vec::from_iter(&targets & &all.matching(|one| matches!(one, Descriptor::Database(_))));

        let mut selected = &targets | &all.matching(|one| matches!(one, Descriptor::Role(_)));
        let mut neighbors = BTreeSet::new();
        let containers = all.parents_of(&(&targets | &all.parents_of(&targets)));
        for database in &(&containers - &targets) & &all.matching(|one| matches!(one, Descriptor::Database(_))) {
            let (saved, near) = all.part_of(database, &targets);
            selected.extend(saved);
            neighbors.extend(all.parents_of(&near).into_iter().chain(near));
        }

        for (id, object) in std::mem::take(&mut all.objects) {
            if selected.contains(&id) {
                all.objects.insert(id, object);
            } else if neighbors.contains(&id) {
                all.neighbors.push(object);
            }
        }
        Ok(all)
    }

    pub fn descriptors(&self) -> impl Iterator<Item = &Descriptor> {
        self.objects.values().flat_map(ObjectHistory::descriptors)
    }

    /// The OIDs of the tables that store large objects.
    pub fn large_object_tables(&self) -> BTreeSet<u32> {
        let schemas = self.matching(|one| matches!(one, Descriptor::Schema(schema) if schema.is_hidden()));
        self.matching(|one| one.schema_id().is_some_and(|id| schemas.contains(&id)))
    }

    /// The neighbors as a manifest of this cluster version stores them.
    pub fn neighbor_revisions(&self, cluster_version: u32) -> Result<Vec<Revision>, SqlError> {
        let mut revisions = Vec::new();
        for object in self.neighbors.iter().filter(|_| cluster_version >= NEIGHBORS.since.0) {
            let key = Bytes::from([NEIGHBOR_PREFIX, &object.key[..]].concat());
            for (timestamp, mut descriptor) in object.revisions.clone() {
                if let Some(Descriptor::Table(table)) = &mut descriptor {
                    table.discard_pending_change();
                    table.lock = None;
                    // The backup's role may have no right to these values.
                    table.columns.iter_mut().for_each(|column| column.missing = None);
                }
                let value = descriptor.as_ref().map(serde_json::to_vec).transpose().map_err(SqlError::internal)?;
                revisions.push(Revision { key: key.clone(), timestamp, value: value.map(Bytes::from) });
            }
        }
        Ok(revisions)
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
                && (matches!(one, Descriptor::Database(_) | Descriptor::Schema(_)) || is_relation(one))
                && is_named(one.header().name, name)
        })
    }

    /// Adds the contents of databases and schemas, and the sequences and descendants of tables.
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

    /// The objects to save from a database of which only `targets` were asked for, and their neighbors.
    fn part_of(&self, database: u32, targets: &BTreeSet<u32>) -> (BTreeSet<u32>, BTreeSet<u32>) {
        let contents = self.with_contents(BTreeSet::from([database]));
        let needs = Needs::new(self.revisions_of(&contents).into_iter().cloned());
        let targets = targets & &contents;
        let roots = self.revisions_of(&targets);

        // Dynamic SQL may use any extension.
        let implied = self.revisions_of(&contents).into_iter().filter_map(|one| match one {
            Descriptor::Extension(extension) => Some(extension.id),
            Descriptor::Database(database) => database.regions.as_ref().map(|regions| regions.type_id),
            _ => None,
        });
        let needed = needs.of_objects(&roots, &Vec::from_iter(implied.chain([database])), &|_| true);
        let saved = self.without_other_relations(&needed, &targets);

        if roots.iter().any(|one| matches!(one, Descriptor::Table(table) if Needs::are_in_rows(table))) {
            return (saved, contents);
        }

        // Dropping a partition also drops the foreign keys to its parent.
        let parents = roots.iter().filter_map(|one| match one {
            Descriptor::Table(table) if table.is_partition() => table.parents.first().copied(),
            _ => None,
        });
        let parents = BTreeSet::from_iter(parents);
        let mut near = self.matching(|one| {
            matches!(one, Descriptor::Table(table) if table.foreign_keys.iter().any(|key| parents.contains(&key.referenced_table)))
        });
        near.extend(&needed - &saved);
        near.extend(self.dependents(&contents, &targets));
        (saved, needs.of_objects(&self.revisions_of(&near), &[], &|_| true))
    }

    /// Removes the tables that are not targets. A sequence that only a routine's body names stays if it has the schema
    /// and the owner of a target, so that the backup needs no further privilege.
    fn without_other_relations(&self, needed: &BTreeSet<u32>, targets: &BTreeSet<u32>) -> BTreeSet<u32> {
        let home = |one: &Descriptor| (one.schema_id(), one.header().owner);
        let homes = BTreeSet::from_iter(self.revisions_of(targets).into_iter().map(home));

        let mut kept = self.revisions_of(needed);
        kept.retain(|one| targets.contains(&one.id()) || !matches!(one, Descriptor::Table(_)));
        let recorded =
            BTreeSet::from_iter(kept.iter().flat_map(|one| one.edges()).map(|edge| edge.referenced.descriptor));
        kept.retain(|one| !is_relation(one) || recorded.contains(&one.id()) || homes.contains(&home(one)));
        kept.into_iter().map(Descriptor::id).collect()
    }

    /// The objects among `contents` that DROP … CASCADE of the targets would drop or change.
    fn dependents(&self, contents: &BTreeSet<u32>, targets: &BTreeSet<u32>) -> BTreeSet<u32> {
        let mut referrers: BTreeMap<u32, Vec<&Descriptor>> = BTreeMap::new();
        for one in self.revisions_of(&(contents - targets)) {
            one.edges().iter().for_each(|edge| referrers.entry(edge.referenced.descriptor).or_default().push(one));
        }

        let mut found = BTreeSet::new();
        let mut pending = Vec::from_iter(targets.iter().copied());
        while let Some(id) = pending.pop() {
            for one in referrers.remove(&id).unwrap_or_default() {
                let survives = matches!(one, Descriptor::Table(table) if !table.kind().has_query());
                if found.insert(one.id()) && !survives {
                    pending.push(one.id());
                }
            }
        }
        found
    }

    fn revisions_of(&self, ids: &BTreeSet<u32>) -> Vec<&Descriptor> {
        ids.iter().filter_map(|id| self.objects.get(id)).flat_map(ObjectHistory::descriptors).collect()
    }

    fn parents_of(&self, ids: &BTreeSet<u32>) -> BTreeSet<u32> {
        self.revisions_of(ids).into_iter().filter_map(parent).collect()
    }
}

fn parent(object: &Descriptor) -> Option<u32> {
    object.header().parent.id()
}

fn is_relation(object: &Descriptor) -> bool {
    matches!(object, Descriptor::Table(_) | Descriptor::Sequence(_))
}

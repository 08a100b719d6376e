//! The state that the steps of planning share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_backup::Needs;
use sql_catalog::{Catalog, ColumnDescriptor, Descriptor, EnabledRoles, Table};

use super::links::Links;
use crate::ids::IdMap;
use crate::request::{RestoreRequest, Selection};

/// A plan under construction.
pub(super) struct Draft<'a> {
    /// The backup's catalog.
    pub source: &'a Catalog,
    /// This cluster's catalog.
    pub target: &'a Catalog,
    pub request: &'a RestoreRequest,
    /// The objects that the statement asks for.
    pub selected: BTreeSet<u32>,
    /// The objects to restore, still with the backup's OIDs.
    pub objects: BTreeMap<u32, Descriptor>,
    pub ids: IdMap,
    /// By OID in the backup.
    pub counterparts: BTreeMap<u32, Counterpart>,
    pub links: Links,
    pub notices: Vec<String>,
}

/// A table or view that is not restored, and the existing one that takes its place.
pub(super) struct Counterpart {
    /// Its definition in the backup or, if the backup has only its OID, in this cluster.
    pub old: Arc<Table>,
    pub new: Arc<Table>,
    /// Whether both are versions of one relation.
    pub is_same: bool,
}

impl Counterpart {
    /// The existing column for an ID of the backup.
    pub fn column(&self, id: u32) -> Option<&ColumnDescriptor> {
        let same = self.new.column_by_id(id).filter(|_| self.is_same);
        same.or_else(|| self.new.column(&self.old.column_by_id(id)?.name).filter(|column| column.is_nameable()))
    }

    /// Its ID, or one that no column has.
    pub fn column_id(&self, id: u32) -> u32 {
        self.column(id).map_or(u32::MAX, |column| column.id)
    }
}

impl<'a> Draft<'a> {
    pub fn new(source: &'a Catalog, target: &'a Catalog, request: &'a RestoreRequest, unused: u32) -> Self {
        let selected = selected_objects(source, &request.selection);
        let objects = selected.iter().filter_map(|&id| Some((id, source.descriptor(id)?))).collect();
        Draft {
            source,
            target,
            request,
            selected,
            objects,
            counterparts: BTreeMap::new(),
            links: Links::default(),
            ids: IdMap { unused, ..IdMap::default() },
            notices: Vec::new(),
        }
    }

    /// The privileges of the restoring role in a database of this cluster, or outside any with 0.
    pub fn roles(&self, database_id: u32) -> EnabledRoles {
        self.target.enabled_roles(self.request.role, database_id)
    }

    /// Whether a relation that was not selected may be restored because it is needed. Those with rows never are.
    pub fn can_bring(&self, id: u32) -> bool {
        let Some(known) = &self.request.connections else { return false };

        // A view needs the relations that it reads.
        let mut seen = BTreeSet::from([id]);
        let mut pending = vec![id];
        while let Some(id) = pending.pop() {
            if !is_without_rows(self.source, id) || known.unsaved_sequences.contains(&id) {
                return false;
            }
            let reads = self.source.table(id).into_iter().flat_map(|table| &table.view).flat_map(|view| &view.reads);
            let is_missing = |id: &u32| !self.selected.contains(id) && !self.counterparts.contains_key(id);
            pending.extend(reads.map(|read| read.table).filter(|id| is_missing(id) && seen.insert(*id)));
        }
        true
    }

    /// Whether the restore may rely on the objects of this role, whoever owned their namesakes in the backup.
    pub fn trusts(&self, owner: u32) -> bool {
        owner == self.request.role || self.target.role(owner).is_some_and(|role| role.is_superuser)
    }

    /// The objects that values in the rows name.
    pub fn named_by_values(&self) -> &'a [u32] {
        self.request.connections.as_ref().map(|known| known.named_by_values.as_slice()).unwrap_or_default()
    }

    /// The relations of a RESTORE TABLE, by their database in the backup. Other restores have none.
    pub fn tables_by_database(&self) -> BTreeMap<u32, Vec<&Descriptor>> {
        let mut databases: BTreeMap<u32, Vec<&Descriptor>> = BTreeMap::new();
        if matches!(self.request.selection, Selection::Relations(_)) {
            for (id, object) in self.objects.iter().filter(|(id, _)| is_relation(self.source, **id)) {
                databases.entry(self.source.database_of(*id).unwrap_or_default()).or_default().push(object);
            }
        }
        databases
    }

    /// The existing object that stands in for one of the backup.
    pub fn existing(&self, id: u32) -> Option<Descriptor> {
        self.target.descriptor(*self.ids.objects.get(&id)?)
    }
}

/// The selected objects with their contents. A table includes its descendants and the sequences that it owns.
pub(super) fn selected_objects(source: &Catalog, selection: &Selection) -> BTreeSet<u32> {
    let whole = |database: u32| contents_of(source, database).chain([database]);
    match selection {
        Selection::Cluster => source
            .databases()
            .flat_map(|database| whole(database.id))
            .chain(source.roles().map(|role| role.id))
            .collect(),
        Selection::Databases(ids) => ids.iter().copied().flat_map(whole).collect(),
        Selection::Relations(ids) => {
            let descendants = ids.iter().flat_map(|id| source.table_tree(*id)).map(|table| table.id);
            let ids = Vec::from_iter(descendants.chain(ids.iter().copied()));
            let sequences = ids.iter().flat_map(|id| source.owned_sequences(*id, None)).map(|sequence| sequence.id);
            sequences.chain(ids.iter().copied()).collect()
        }
    }
}

/// A database's objects, each schema followed by its own. Temporary ones are left out.
pub(super) fn contents_of(catalog: &Catalog, database_id: u32) -> impl Iterator<Item = u32> {
    let children = catalog.contents_of(database_id).filter(|id| !catalog.is_temporary(*id));
    children.flat_map(|id| std::iter::once(id).chain(catalog.contents_of(id)))
}

pub(super) fn is_relation(catalog: &Catalog, id: u32) -> bool {
    catalog.table(id).is_some() || catalog.sequence(id).is_some()
}

/// Whether it is a sequence or a plain view.
pub(super) fn is_without_rows(catalog: &Catalog, id: u32) -> bool {
    catalog.sequence(id).is_some() || catalog.table(id).is_some_and(|table| table.is_plain_view())
}

pub(super) fn needs_of(catalog: &Catalog, database_id: u32) -> Needs {
    Needs::new(contents_of(catalog, database_id).chain([database_id]).filter_map(|id| catalog.descriptor(id)))
}

/// An object's kind and name, for a message.
pub(super) fn describe(object: &Descriptor) -> String {
    object.header().to_string()
}

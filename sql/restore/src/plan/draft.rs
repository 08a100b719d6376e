//! The state that the steps of planning share.

use std::collections::{BTreeMap, BTreeSet};

use sql_catalog::{Catalog, Descriptor, EnabledRoles};

use crate::ids::IdMap;
use crate::request::{RestoreRequest, Selection};

/// A plan under construction.
pub(super) struct Draft<'a> {
    /// The backup's catalog.
    pub source: &'a Catalog,
    /// This cluster's catalog.
    pub target: &'a Catalog,
    pub request: &'a RestoreRequest,
    /// The objects to restore, still with the backup's OIDs.
    pub objects: BTreeMap<u32, Descriptor>,
    pub ids: IdMap,
    pub notices: Vec<String>,
}

impl<'a> Draft<'a> {
    pub fn new(source: &'a Catalog, target: &'a Catalog, request: &'a RestoreRequest, unused: u32) -> Self {
        let selected = selected_objects(source, &request.selection).into_iter();
        let objects = selected.filter_map(|id| Some((id, source.descriptor(id)?))).collect();
        Draft { source, target, request, objects, ids: IdMap { unused, ..IdMap::default() }, notices: Vec::new() }
    }

    /// The privileges of the restoring role in a database of this cluster, or outside any with 0.
    pub fn roles(&self, database_id: u32) -> EnabledRoles {
        self.target.enabled_roles(self.request.role, database_id)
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

/// A database's schemas, each followed by its objects. Temporary ones are left out.
pub(super) fn contents_of(catalog: &Catalog, database_id: u32) -> impl Iterator<Item = u32> {
    let schemas =
        catalog.schemas().filter(move |schema| schema.database_id == database_id && !catalog.is_temporary(schema.id));
    schemas.flat_map(|schema| std::iter::once(schema.id).chain(catalog.contents_of(schema.id)))
}

/// The database of a schema, or of an object in one.
pub(super) fn database_of(catalog: &Catalog, id: u32) -> Option<u32> {
    Some(catalog.schema_by_id(catalog.descriptor(id)?.schema_id().unwrap_or(id))?.database_id)
}

pub(super) fn is_relation(catalog: &Catalog, id: u32) -> bool {
    catalog.table(id).is_some() || catalog.sequence(id).is_some()
}

/// An object's kind and name, for a message.
pub(super) fn describe(object: &Descriptor) -> String {
    object.securable().map_or_else(|| "a role".to_owned(), |object| format!("{} \"{}\"", object.word, object.name))
}

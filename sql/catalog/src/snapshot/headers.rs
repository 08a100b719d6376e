//! Finds objects of any kind.

use std::sync::Arc;

use imbl::OrdMap;
use sql_context::names::is_named;

use super::{Catalog, differing, paired_with};
use crate::{CatalogObject, Descriptor, Header, IndexMethod, OperatorGroup, Parent, Variant};

/// The objects whose kinds need no index of their own, by [`Variant::NAME`] and OID.
#[derive(Clone, Debug, Default)]
pub(super) struct Unindexed(OrdMap<&'static str, OrdMap<u32, Arc<Descriptor>>>);

impl Unindexed {
    pub fn get(&self, id: u32) -> Option<&Descriptor> {
        self.0.values().find_map(|of_kind| of_kind.get(&id)).map(|object| &**object)
    }

    pub fn insert(&mut self, object: Descriptor) {
        self.0.entry(object.variant()).or_default().insert(object.id(), Arc::new(object));
    }

    pub fn remove(&mut self, id: u32) {
        if let Some(variant) = self.get(id).map(Descriptor::variant) {
            self.0.entry(variant).or_default().remove(&id);
        }
    }

    /// The OIDs of the objects that differ, or that only one side has.
    pub fn differing(&self, other: &Unindexed) -> Vec<u32> {
        let none = OrdMap::new();
        let mut ids = Vec::new();
        for variant in self.0.keys().chain(other.0.keys().filter(|variant| !self.0.contains_key(*variant))) {
            ids.extend(differing(self.0.get(variant).unwrap_or(&none), other.0.get(variant).unwrap_or(&none)));
        }
        ids
    }
}

impl Catalog {
    /// The header of the object with this OID.
    pub fn header(&self, id: u32) -> Option<Header<'_>> {
        fn find<T: CatalogObject>(all: &OrdMap<u32, Arc<T>>, id: u32) -> Option<Header<'_>> {
            all.get(&id).map(|object| object.header())
        }
        (self.table(id).map(|table| table.descriptor().header()))
            .or_else(|| find(&self.sequences, id))
            .or_else(|| find(&self.types, id))
            .or_else(|| find(&self.routines, id))
            .or_else(|| find(&self.extensions, id))
            .or_else(|| find(&self.schemas, id))
            .or_else(|| find(&self.objects, id))
            .or_else(|| find(&self.databases, id))
            .or_else(|| find(&self.roles, id))
            .or_else(|| self.unindexed.get(id).map(Descriptor::header))
    }

    /// The object with this OID, if it has this type. REQUIRES: the type has no accessor of its own, as tables do.
    pub fn get<T: Variant>(&self, id: u32) -> Option<&T> {
        T::of(self.unindexed.0.get(T::NAME)?.get(&id)?)
    }

    /// The objects of a type in a database, by OID. REQUIRES: as [`Catalog::get`].
    pub fn all<T: Variant>(&self, database_id: u32) -> impl Iterator<Item = &T> {
        let all = self.unindexed.0.get(T::NAME).into_iter().flatten().filter_map(|(_, object)| T::of(object));
        all.filter(move |object| self.database_above(object.header().parent) == Some(database_id))
    }

    /// Whether any database has an object of a type. REQUIRES: as [`Catalog::get`].
    pub(super) fn has_any<T: Variant>(&self) -> bool {
        self.unindexed.0.get(T::NAME).is_some_and(|objects| !objects.is_empty())
    }

    /// The OID of the database that contains an object.
    pub fn database_of(&self, id: u32) -> Option<u32> {
        self.database_above(self.header(id)?.parent)
    }

    /// The OIDs of all objects in a database. Each schema follows its contents.
    pub fn objects_in(&self, database_id: u32) -> impl Iterator<Item = u32> {
        paired_with(&self.contents, database_id).flat_map(|id| self.contents_of(id).chain([id]))
    }

    /// The object directly in a database or schema that has this [kind](crate::Kind::word) and name. It searches all of them.
    pub fn object_named(&self, parent_id: u32, kind: &str, name: &str) -> Option<Header<'_>> {
        let mut contents = paired_with(&self.contents, parent_id).filter_map(|id| self.header(id));
        contents.find(|object| object.kind.word == kind && !object.name.is_empty() && is_named(object.name, name))
    }

    /// The user-defined operator class or family of this name in a schema.
    pub fn operator_group_in(
        &self,
        schema_id: u32,
        is_class: bool,
        name: &str,
        method: IndexMethod,
    ) -> Option<&OperatorGroup> {
        self.all::<OperatorGroup>(self.schema_by_id(schema_id)?.database_id).find(|group| {
            (group.schema_id, group.class.is_some(), group.method) == (schema_id, is_class, method)
                && group.name == name
        })
    }

    fn database_above(&self, parent: Parent) -> Option<u32> {
        match parent {
            Parent::Cluster => None,
            Parent::Database(id) => Some(id),
            Parent::Schema(id) => self.schema_by_id(id).map(|schema| schema.database_id),
        }
    }
}

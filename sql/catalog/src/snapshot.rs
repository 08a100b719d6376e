//! The whole catalog as of one version, in memory.
//!
//! All maps are persistent B-trees. A clone takes constant time, a change copies one path, and comparing two related
//! versions skips the subtrees that they share.

mod built_in_access;
mod constants;
mod current_access;
mod dependencies;
mod derived;
mod extensions;
mod headers;
mod hierarchy;
mod index_names;
mod legacy;
mod name_rules;
mod names;
mod objects;
mod partition_parts;
mod publications;
mod regions;
mod role_limits;
mod roles;
mod routines;
mod user_types;

pub use name_rules::NameRules;
pub use publications::TablePublication;
pub use roles::EnabledRoles;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use sql_context::names::{is_named, is_temporary_schema, unaliased_schema};
use sql_error::{SqlError, code};
use sql_types::UserTypes;

use super::{
    DatabaseDescriptor, Descriptor, ExplicitLock, ExtensionDescriptor, RoleDescriptor, RoutineDescriptor,
    SchemaDescriptor, SequenceDescriptor, Table, TypeDescriptor,
};
use crate::dependency::{Graph, table_edges};
use names::Names;

/// The name of the hidden schema of large objects. Users cannot create one with this prefix.
pub(crate) const LARGE_OBJECT_SCHEMA: &str = "pg_large_objects";

/// Every role, every database and all that is in it, as of one catalog version. Never changes; a transaction that alters the
/// catalog works on a copy of its own.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Rises with every committed change, from 1; 0 for what was never committed: no plan made for that is good for another.
    pub version: u64,
    /// What LOCK TABLE holds, or waits for.
    pub explicit_locks: Vec<ExplicitLock>,
    /// The node's own, the same for all versions; they change by themselves.
    pub statistics: Arc<crate::Statistics>,
    /// At least the [`crate::TableDescriptor::row_id_floor_ns`] of every table.
    pub row_id_floor_ns: u64,
    /// The version that last revoked all cached sequence values.
    pub(crate) sequence_epoch: u64,
    /// In a transaction's own copy: the sequences that it has created or changed.
    pub(crate) uncommitted_sequences: OrdSet<u32>,
    /// In a session's own copy: its [private objects](crate::PrivateObjects).
    pub(crate) private: OrdSet<u32>,
    /// In a transaction's own copy: the partitions that it still sees, although their detach is pending.
    pub(crate) retained_partitions: OrdSet<u32>,
    databases: OrdMap<u32, Arc<DatabaseDescriptor>>,
    schemas: OrdMap<u32, Arc<SchemaDescriptor>>,
    /// The OIDs of `schemas`, by database and name.
    schema_names: Names<u32>,
    /// Pairs of a database or a schema, and an object directly in it.
    contents: OrdSet<(u32, u32)>,
    /// Set in the copy of a historical transaction, whose plans then test policies at the present time too.
    pub rechecks_policies: bool,
    /// Set in a historical catalog that has the privileges of a later one.
    pub has_later_privileges: bool,
    /// In such a catalog: the tables whose statistics may have values that the reader could never read.
    pub(crate) withheld_statistics: OrdSet<u32>,
    /// Pairs of a table and a sequence that it owns.
    sequence_owners: OrdSet<(u32, u32)>,
    tables: OrdMap<u32, Arc<Table>>,
    /// The tables whose indexes call user functions.
    function_indexed: OrdSet<u32>,
    /// The tables that a schema change job has reserved.
    reserved: OrdSet<u32>,
    sequences: OrdMap<u32, Arc<SequenceDescriptor>>,
    types: OrdMap<u32, Arc<TypeDescriptor>>,
    /// The OIDs of `types`, by schema and name.
    type_names: Names<u32>,
    /// Derived from `tables` and the system tables, by type OID.
    row_types: OrdMap<u32, Arc<TypeDescriptor>>,
    user_types: Arc<UserTypes>,
    /// Includes the dictionary of an `unaccent` extension, under the OID of the extension.
    objects: OrdMap<u32, Arc<crate::SchemaObject>>,
    roles: OrdMap<u32, Arc<RoleDescriptor>>,
    routines: OrdMap<u32, Arc<RoutineDescriptor>>,
    /// The OIDs of `routines`, by name.
    routine_names: OrdMap<String, OrdSet<u32>>,
    extensions: OrdMap<u32, Arc<ExtensionDescriptor>>,
    unindexed: headers::Unindexed,
    /// By schema and name.
    relations: Names<RelationRef>,
    graph: Graph,
    sizes: crate::sizes::Sizes,
    /// The descriptors that store a definition as SQL text.
    legacy: OrdSet<u32>,
    /// For each foreign key: the table that it refers to, and the one that has it.
    references: OrdSet<(u32, u32)>,
    /// Pairs of a table and a partition or an inheritance child of it.
    inheritance: OrdSet<(u32, u32)>,
    /// Cleared by every change.
    derived: derived::Derived,
}

/// What a name in a schema stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationRef {
    /// The table or the view of this ID.
    Table(u32),
    /// The index with this OID, of the table of this ID.
    Index {
        /// The table.
        table: u32,
        /// The index's OID.
        index: u32,
    },
    /// The sequence of this ID.
    Sequence(u32),
    /// The composite type of this ID.
    Composite(u32),
}

impl Catalog {
    /// A catalog with nothing in it but the built-in roles and the row types of system tables.
    pub fn empty(version: u64) -> Self {
        let roles = RoleDescriptor::built_in().map(|role| (role.id, Arc::new(role))).collect();
        Catalog { version, roles, ..Catalog::default() }.with_system_row_types()
    }

    /// A copy of the object with that OID, to be changed.
    pub fn descriptor(&self, id: u32) -> Option<Descriptor> {
        fn copy<T: Clone>(all: &OrdMap<u32, Arc<T>>, id: u32, wrap: fn(T) -> Descriptor) -> Option<Descriptor> {
            all.get(&id).map(|found| wrap(T::clone(found)))
        }
        (self.table(id).map(|table| Descriptor::Table(Box::new(table.descriptor().clone()))))
            .or_else(|| copy(&self.sequences, id, Descriptor::Sequence))
            .or_else(|| copy(&self.types, id, Descriptor::Type))
            .or_else(|| copy(&self.routines, id, Descriptor::Routine))
            .or_else(|| copy(&self.extensions, id, Descriptor::Extension))
            .or_else(|| copy(&self.schemas, id, Descriptor::Schema))
            .or_else(|| copy(&self.objects, id, Descriptor::Object))
            .or_else(|| copy(&self.databases, id, Descriptor::Database))
            .or_else(|| copy(&self.roles, id, Descriptor::Role))
            .or_else(|| self.unindexed.get(id).cloned())
    }

    /// The OIDs of the objects directly in a schema or a database: tables, sequences, types, routines, extensions, then others.
    pub fn contents_of(&self, parent_id: u32) -> impl Iterator<Item = u32> {
        let mut ids = Vec::from_iter(paired_with(&self.contents, parent_id));
        ids.sort_by_cached_key(|id| {
            [
                self.unindexed.get(*id).is_some(),
                self.extensions.contains_key(id),
                self.routines.contains_key(id),
                self.types.contains_key(id),
                self.sequences.contains_key(id),
            ]
        });
        ids.into_iter()
    }

    /// The OIDs of the objects that differ between two catalogs, or exist in only one. If one was derived from the other,
    /// this takes time in proportion to the changes.
    pub fn changed_objects(&self, other: &Catalog) -> BTreeSet<u32> {
        (differing(&self.tables, &other.tables))
            .chain(differing(&self.roles, &other.roles))
            .chain(differing(&self.databases, &other.databases))
            .chain(differing(&self.schemas, &other.schemas))
            .chain(differing(&self.objects, &other.objects))
            .chain(differing(&self.sequences, &other.sequences))
            .chain(differing(&self.types, &other.types))
            .chain(differing(&self.routines, &other.routines))
            .chain(differing(&self.extensions, &other.extensions))
            .chain(self.unindexed.differing(&other.unindexed))
            .collect()
    }

    /// The databases, by OID.
    pub fn databases(&self) -> impl Iterator<Item = &Arc<DatabaseDescriptor>> {
        self.databases.values()
    }

    /// The database of that name.
    pub fn database(&self, name: &str) -> Option<&Arc<DatabaseDescriptor>> {
        self.databases.values().find(|database| is_named(&database.name, name))
    }

    /// The database with that OID.
    pub fn database_by_id(&self, id: u32) -> Option<&Arc<DatabaseDescriptor>> {
        self.databases.get(&id)
    }

    /// The schemas of all databases, by OID.
    pub fn schemas(&self) -> impl Iterator<Item = &Arc<SchemaDescriptor>> {
        self.schemas.values()
    }

    /// The schema of that name in a database.
    pub fn schema(&self, database_id: u32, name: &str) -> Option<&Arc<SchemaDescriptor>> {
        self.schema_by_id(self.schema_names.find(database_id, name)?).filter(|schema| !schema.is_hidden())
    }

    /// The OID of the hidden schema that has a database's large objects.
    pub(crate) fn large_object_schema(&self, database_id: u32) -> Option<u32> {
        self.schema_names.find(database_id, LARGE_OBJECT_SCHEMA)
    }

    /// The schema with that OID.
    pub fn schema_by_id(&self, id: u32) -> Option<&Arc<SchemaDescriptor>> {
        self.schemas.get(&id)
    }

    /// The tables of all databases, by OID.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.tables.values()
    }

    /// The tables of a database.
    pub fn tables_of(&self, database_id: u32) -> impl Iterator<Item = &Arc<Table>> {
        let schemas = self.schema_names.within(database_id);
        let ids: BTreeSet<u32> = schemas.flat_map(|(_, schema)| paired_with(&self.contents, schema)).collect();
        ids.into_iter().filter_map(|id| self.table(id))
    }

    /// The schema changes that jobs are running.
    pub fn pending_changes(&self) -> impl Iterator<Item = &crate::PendingChange> {
        self.reserved.iter().filter_map(|id| self.table(*id)?.pending.as_ref())
    }

    /// The name of the table or sequence with that OID.
    pub fn relation_name(&self, id: u32) -> Option<&str> {
        self.table(id).map(|table| table.name.as_str()).or_else(|| Some(self.sequence(id)?.name.as_str()))
    }

    /// The table with that OID.
    pub fn table(&self, id: u32) -> Option<&Arc<Table>> {
        self.tables.get(&id)
    }

    /// Whether a schema is one that a session keeps its temporary objects in.
    pub fn is_temporary(&self, schema_id: u32) -> bool {
        self.schema_by_id(schema_id).is_some_and(|schema| is_temporary_schema(&schema.name))
    }

    /// Whether an object exists only in this session's copy of the catalog.
    pub fn is_private(&self, id: u32) -> bool {
        self.private.contains(&id)
    }

    /// The sequences of all databases, by OID.
    pub fn sequences(&self) -> impl Iterator<Item = &Arc<SequenceDescriptor>> {
        self.sequences.values()
    }

    /// The sequences that are dropped with a table, or with its column of this ID.
    pub fn owned_sequences(&self, table: u32, column: Option<u32>) -> impl Iterator<Item = &Arc<SequenceDescriptor>> {
        let is_owner = move |owner: (u32, u32)| owner == (table, column.unwrap_or(owner.1));
        let owned = paired_with(&self.sequence_owners, table).filter_map(|id| self.sequence(id));
        owned.filter(move |sequence| sequence.owned_by.is_some_and(is_owner))
    }

    /// The sequence with that OID.
    pub fn sequence(&self, id: u32) -> Option<&Arc<SequenceDescriptor>> {
        self.sequences.get(&id)
    }

    /// What a name in a schema stands for.
    pub fn relation(&self, schema_id: u32, name: &str) -> Option<RelationRef> {
        self.relations.find(schema_id, name)
    }

    /// The names in a schema, in order, with what they stand for.
    pub fn relations_in(&self, schema_id: u32) -> impl Iterator<Item = (&str, RelationRef)> {
        self.relations.within(schema_id)
    }

    /// What a possibly qualified name stands for, looked for along the search path (schema names, in order).
    ///
    /// # Errors
    /// 3F000 for an unknown schema, 0A000 for a name in another database. `Ok(None)` when there is no such relation.
    pub fn resolve(
        &self,
        database_id: u32,
        search_path: &[String],
        parts: &[&str],
    ) -> Result<Option<RelationRef>, SqlError> {
        let (schema_name, name) = match parts {
            [name] => {
                return Ok(search_path
                    .iter()
                    .filter_map(|schema| self.schema(database_id, schema))
                    .find_map(|schema| self.relation(schema.id, name)));
            }
            [.., schema, name] => (schema, name),
            [] => return Ok(None),
        };
        self.check_database_qualifier(database_id, parts)?;
        if is_temporary_schema(schema_name) && !search_path.iter().any(|own| own == schema_name) {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "cannot access temporary tables of other sessions"));
        }
        match self.schema(database_id, unaliased_schema(schema_name, search_path)) {
            Some(schema) => Ok(self.relation(schema.id, name)),
            None if matches!(*schema_name, "pg_catalog" | "information_schema" | "pg_temp") => Ok(None),
            None => Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema_name}\" does not exist"))),
        }
    }

    /// As [`Catalog::resolve`], where a query names a relation: in a schema that does not exist there is none.
    ///
    /// # Errors
    /// 0A000 for a name in another database.
    pub fn resolve_in_query(
        &self,
        database_id: u32,
        search_path: &[String],
        parts: &[&str],
    ) -> Result<Option<RelationRef>, SqlError> {
        match self.resolve(database_id, search_path, parts) {
            Err(error) if error.code == code::INVALID_SCHEMA_NAME => Ok(None),
            found => found,
        }
    }

    /// Checks what precedes the schema in an object's name.
    ///
    /// # Errors
    /// 0A000 for another database than this one, 42601 for more than three parts.
    pub fn check_database_qualifier(
        &self,
        database_id: u32,
        parts: &[impl std::borrow::Borrow<str>],
    ) -> Result<(), SqlError> {
        match parts {
            [database, _, _] if self.database_by_id(database_id).is_none_or(|own| own.name != database.borrow()) => {
                Err(SqlError::unsupported(format!("a reference to another database: \"{}\"", parts.join("."))))
            }
            [_, _, _, _, ..] => Err(SqlError::syntax(format!("improper qualified name: {}", parts.join(".")))),
            _ => Ok(()),
        }
    }

    /// Adds or replaces an object.
    pub fn insert(&mut self, descriptor: Descriptor) {
        self.remove(descriptor.id());
        self.contents.extend(descriptor.header().parent.id().map(|parent| (parent, descriptor.id())));

        if !matches!(descriptor, Descriptor::Table(_)) {
            self.sizes.insert_descriptor(&descriptor);
            self.graph.insert(descriptor.id(), descriptor.edges().into());
            self.index_legacy_text(descriptor.id(), descriptor.stored_definitions());
        }
        match descriptor {
            Descriptor::Database(database) => {
                self.databases.insert(database.id, Arc::new(database));
            }
            Descriptor::Schema(schema) => {
                self.schema_names.insert(schema.database_id, &schema.name, schema.id);
                self.schemas.insert(schema.id, Arc::new(schema));
            }
            Descriptor::Sequence(sequence) => {
                self.relations.insert(sequence.schema_id, &sequence.name, RelationRef::Sequence(sequence.id));
                self.sequence_owners.extend(sequence.owned_by.map(|(table, _)| (table, sequence.id)));
                self.sequences.insert(sequence.id, Arc::new(sequence));
            }
            Descriptor::Object(object) => {
                self.objects.insert(object.id, Arc::new(object));
            }
            Descriptor::Type(ty) => self.insert_type(ty),
            Descriptor::Role(role) => {
                self.roles.insert(role.id, Arc::new(role));
            }
            Descriptor::Routine(routine) => self.insert_routine(routine),
            Descriptor::Extension(extension) => {
                self.objects.extend(objects::of_extension(&extension).map(|object| (object.id, Arc::new(object))));
                self.extensions.insert(extension.id, Arc::new(extension));
            }
            Descriptor::Table(table) => self.insert_table(Arc::new(Table::new(*table))),
            other => self.unindexed.insert(other),
        }
    }

    /// Adds a sequence that can be used although no committed catalog has it.
    pub fn insert_uncommitted_sequence(&mut self, sequence: SequenceDescriptor) {
        self.uncommitted_sequences.insert(sequence.id);
        self.insert(Descriptor::Sequence(sequence));
    }

    /// Adds or replaces a table that is known already, as it is.
    pub fn insert_table(&mut self, table: Arc<Table>) {
        self.remove(table.id);

        relation_names(&table).for_each(|(name, relation)| self.relations.insert(table.schema_id, name, relation));
        self.contents.insert((table.schema_id, table.id));
        self.references.extend(table.foreign_keys.iter().map(|key| (key.referenced_table, table.id)));
        self.inheritance.extend(table.parents.iter().map(|parent| (*parent, table.id)));
        let size = table.size.get_or_init(|| self.sizes.measure(table.owner, table.schema_id, table.descriptor()));
        self.sizes.insert(table.id, size.clone());
        self.graph.insert(table.id, table.edges.get_or_init(|| table_edges(&table).into()).clone());
        self.insert_row_type(table.row_type());
        self.index_legacy_text(table.id, table.stored_definitions());
        self.function_indexed.extend(table.function_index_columns().next().map(|_| table.id));
        self.reserved.extend(table.has_pending_change().then_some(table.id));
        self.row_id_floor_ns = self.row_id_floor_ns.max(table.row_id_floor_ns.unwrap_or(0));
        self.tables.insert(table.id, table);
    }

    /// Takes from the tables the indexes that they no longer have in a newer catalog. What comes of it is of no version.
    pub fn forget_dropped_indexes(&mut self, newer: &Catalog) {
        let mut changed = Vec::new();
        for table in differing(&self.tables, &newer.tables).filter_map(|id| self.table(id)) {
            let Some(now) = newer.table(table.id) else { continue };
            let still = |id: u32| now.indexes.iter().any(|index| index.index_id == id);
            if table.indexes.iter().any(|index| !still(index.index_id)) {
                let mut descriptor = table.descriptor().clone();
                descriptor.indexes.retain(|index| still(index.index_id));
                changed.push(descriptor);
            }
        }
        if !changed.is_empty() {
            self.version = 0;
        }
        for descriptor in changed {
            self.insert(Descriptor::Table(Box::new(descriptor)));
        }
    }

    /// Removes an object; that there was none is no error.
    pub fn remove(&mut self, id: u32) {
        self.derived = derived::Derived::default();
        if let Some(parent) = self.header(id).and_then(|object| object.parent.id()) {
            self.contents.remove(&(parent, id));
        }
        self.graph.remove(id);
        self.sizes.remove(id);
        self.legacy.remove(&id);
        self.databases.remove(&id);
        self.roles.remove(&id);
        self.objects.remove(&id);
        self.extensions.remove(&id);
        self.unindexed.remove(id);
        self.remove_routine(id);
        self.remove_type(id);

        if let Some(schema) = self.schemas.remove(&id) {
            self.schema_names.remove(schema.database_id, &schema.name, id);
        }
        if let Some(table) = self.tables.remove(&id) {
            self.remove_row_type(id);
            relation_names(&table).for_each(|(name, relation)| self.relations.remove(table.schema_id, name, relation));
            self.function_indexed.remove(&id);
            self.reserved.remove(&id);
            table.parents.iter().for_each(|parent| _ = self.inheritance.remove(&(*parent, id)));
            table.foreign_keys.iter().for_each(|key| _ = self.references.remove(&(key.referenced_table, id)));
        }
        if let Some(sequence) = self.sequences.remove(&id) {
            self.relations.remove(sequence.schema_id, &sequence.name, RelationRef::Sequence(id));
            if let Some((table, _)) = sequence.owned_by {
                self.sequence_owners.remove(&(table, id));
            }
        }
    }
}

/// The names that a table and its indexes take in their schema.
fn relation_names(table: &Table) -> impl Iterator<Item = (&str, RelationRef)> {
    let indexes = table.indexes.iter().chain(table.primary_key());
    let indexes = indexes.map(|index| (index.name.as_str(), RelationRef::Index { table: table.id, index: index.id }));
    std::iter::once((table.name.as_str(), RelationRef::Table(table.id))).chain(indexes)
}

/// The second elements of the pairs that start with `first`.
fn paired_with(pairs: &OrdSet<(u32, u32)>, first: u32) -> impl Iterator<Item = u32> {
    pairs.range((first, 0)..=(first, u32::MAX)).map(|(_, second)| *second)
}

/// The keys whose values differ, or that only one map has.
fn differing<'a, T: PartialEq>(one: &'a OrdMap<u32, T>, other: &'a OrdMap<u32, T>) -> impl Iterator<Item = u32> {
    one.diff(other).map(|(DiffItem::Add(id, _) | DiffItem::Update { old: (id, _), .. } | DiffItem::Remove(id, _))| *id)
}

#[cfg(test)]
mod tests;

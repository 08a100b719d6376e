//! The whole catalog as of one version, in memory.

mod constants;
mod current_access;
mod roles;
mod routines;
mod user_types;

pub use roles::EnabledRoles;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use sql_context::names::{is_named, is_temporary_schema, truncated, unaliased_schema};
use sql_error::{SqlError, code};
use sql_types::UserTypes;

use super::{
    DatabaseDescriptor, Descriptor, ExplicitLock, ExtensionDescriptor, ForeignKeyDescriptor, RoleDescriptor,
    RoutineDescriptor, SchemaDescriptor, SequenceDescriptor, Table, TypeDescriptor,
};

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
    /// The version that last revoked all cached sequence values.
    pub(crate) sequence_epoch: u64,
    /// In a transaction's own copy: the sequences that it has created or changed.
    pub(crate) uncommitted_sequences: BTreeSet<u32>,
    databases: BTreeMap<u32, Arc<DatabaseDescriptor>>,
    schemas: BTreeMap<u32, Arc<SchemaDescriptor>>,
    tables: BTreeMap<u32, Arc<Table>>,
    sequences: BTreeMap<u32, Arc<SequenceDescriptor>>,
    types: BTreeMap<u32, Arc<TypeDescriptor>>,
    /// The OIDs of `types`, by schema and name.
    type_names: BTreeMap<u32, BTreeMap<String, u32>>,
    user_types: Arc<UserTypes>,
    roles: BTreeMap<u32, Arc<RoleDescriptor>>,
    routines: BTreeMap<u32, Arc<RoutineDescriptor>>,
    /// The OIDs of `routines`, by name.
    routine_names: BTreeMap<String, BTreeSet<u32>>,
    extensions: BTreeMap<u32, Arc<ExtensionDescriptor>>,
    /// By schema and name.
    relations: BTreeMap<u32, BTreeMap<String, RelationRef>>,
    /// For each foreign key: the table that it refers to, and the one that has it.
    references: BTreeSet<(u32, u32)>,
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
    /// A catalog with nothing in it but the built-in roles.
    pub fn empty(version: u64) -> Self {
        let roles = RoleDescriptor::built_in().map(|role| (role.id, Arc::new(role))).collect();
        Catalog { version, roles, ..Catalog::default() }
    }

    /// A copy of the object with that OID, to be changed.
    pub fn descriptor(&self, id: u32) -> Option<Descriptor> {
        fn copy<T: Clone>(all: &BTreeMap<u32, Arc<T>>, id: u32, wrap: fn(T) -> Descriptor) -> Option<Descriptor> {
            all.get(&id).map(|found| wrap(T::clone(found)))
        }
        (self.table(id).map(|table| Descriptor::Table(Box::new(table.descriptor().clone()))))
            .or_else(|| copy(&self.sequences, id, Descriptor::Sequence))
            .or_else(|| copy(&self.types, id, Descriptor::Type))
            .or_else(|| copy(&self.routines, id, Descriptor::Routine))
            .or_else(|| copy(&self.extensions, id, Descriptor::Extension))
            .or_else(|| copy(&self.schemas, id, Descriptor::Schema))
            .or_else(|| copy(&self.databases, id, Descriptor::Database))
            .or_else(|| copy(&self.roles, id, Descriptor::Role))
    }

    /// The OIDs of all that is in a schema.
    pub fn contents_of(&self, schema_id: u32) -> impl Iterator<Item = u32> {
        let tables = self.tables().map(|table| (table.id, table.schema_id));
        let all = (tables.chain(self.sequences().map(|sequence| (sequence.id, sequence.schema_id))))
            .chain(self.types().map(|ty| (ty.id, ty.schema_id)))
            .chain(self.routines().map(|routine| (routine.id, routine.schema_id)))
            .chain(self.extensions().map(|extension| (extension.id, extension.schema_id)));
        all.filter(move |(_, own)| *own == schema_id).map(|(id, _)| id)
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
        let is_it = |own: &str| is_named(own, name) || own == truncated(name);
        self.schemas.values().find(|schema| schema.database_id == database_id && is_it(&schema.name))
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
        let is_there = move |table: &&Arc<Table>| {
            self.schema_by_id(table.schema_id).is_some_and(|schema| schema.database_id == database_id)
        };
        self.tables().filter(is_there)
    }

    /// The table with that OID.
    pub fn table(&self, id: u32) -> Option<&Arc<Table>> {
        self.tables.get(&id)
    }

    /// The foreign keys that refer to a table, each with the table that has it.
    pub fn references_to(&self, id: u32) -> impl Iterator<Item = (&Arc<Table>, &ForeignKeyDescriptor)> {
        let tables = self.references.range((id, 0)..=(id, u32::MAX)).filter_map(|(_, table)| self.table(*table));
        tables.flat_map(move |table| {
            table.foreign_keys.iter().filter(move |key| key.referenced_table == id).map(move |key| (table, key))
        })
    }

    /// Whether a schema is one that a session keeps its temporary objects in.
    pub fn is_temporary(&self, schema_id: u32) -> bool {
        self.schema_by_id(schema_id).is_some_and(|schema| is_temporary_schema(&schema.name))
    }

    /// The sequences of all databases, by OID.
    pub fn sequences(&self) -> impl Iterator<Item = &Arc<SequenceDescriptor>> {
        self.sequences.values()
    }

    /// The sequences that are dropped with a table, or with its column of this ID.
    pub fn owned_sequences(&self, table: u32, column: Option<u32>) -> impl Iterator<Item = &Arc<SequenceDescriptor>> {
        let is_owner = move |owner: (u32, u32)| owner == (table, column.unwrap_or(owner.1));
        self.sequences().filter(move |sequence| sequence.owned_by.is_some_and(is_owner))
    }

    /// The sequence with that OID.
    pub fn sequence(&self, id: u32) -> Option<&Arc<SequenceDescriptor>> {
        self.sequences.get(&id)
    }

    /// What a name in a schema stands for.
    pub fn relation(&self, schema_id: u32, name: &str) -> Option<RelationRef> {
        // Of the names that begin so, the very one comes first; else perhaps one that an earlier build kept whole.
        let find = |name: &str| {
            let from = (Bound::Included(name), Bound::Unbounded);
            let (kept, relation) = self.relations.get(&schema_id)?.range::<str, _>(from).next()?;
            is_named(kept, name).then_some(*relation)
        };
        // A name from a string has not been truncated yet.
        find(name).or_else(|| Some(truncated(name)).filter(|short| short.len() < name.len()).and_then(find))
    }

    /// The names in a schema, in order, with what they stand for.
    pub fn relations_in(&self, schema_id: u32) -> impl Iterator<Item = (&str, RelationRef)> {
        self.relations.get(&schema_id).into_iter().flatten().map(|(name, relation)| (name.as_str(), *relation))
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
        match descriptor {
            Descriptor::Database(database) => {
                self.databases.insert(database.id, Arc::new(database));
            }
            Descriptor::Schema(schema) => {
                self.schemas.insert(schema.id, Arc::new(schema));
            }
            Descriptor::Sequence(sequence) => {
                let names = self.relations.entry(sequence.schema_id).or_default();
                names.insert(sequence.name.clone(), RelationRef::Sequence(sequence.id));
                self.sequences.insert(sequence.id, Arc::new(sequence));
            }
            Descriptor::Type(ty) => self.insert_type(ty),
            Descriptor::Role(role) => {
                self.roles.insert(role.id, Arc::new(role));
            }
            Descriptor::Routine(routine) => self.insert_routine(routine),
            Descriptor::Extension(extension) => {
                self.extensions.insert(extension.id, Arc::new(extension));
            }
            Descriptor::Table(table) => self.insert_table(Arc::new(Table::new(*table))),
        }
    }

    /// Adds or replaces a table that is known already, as it is.
    pub fn insert_table(&mut self, table: Arc<Table>) {
        self.remove(table.id);
        let names = self.relations.entry(table.schema_id).or_default();
        names.insert(table.name.clone(), RelationRef::Table(table.id));
        let named = table.indexes.iter().chain(table.primary_key());
        for index in named {
            names.insert(index.name.clone(), RelationRef::Index { table: table.id, index: index.id });
        }
        self.references.extend(table.foreign_keys.iter().map(|key| (key.referenced_table, table.id)));
        self.tables.insert(table.id, table);
    }

    /// Takes from the tables the indexes that they no longer have in a newer catalog. What comes of it is of no version.
    pub fn forget_dropped_indexes(&mut self, newer: &Catalog) {
        let mut changed = Vec::new();
        for table in self.tables.values() {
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
        self.databases.remove(&id);
        self.schemas.remove(&id);
        self.roles.remove(&id);
        self.extensions.remove(&id);
        self.remove_routine(id);
        self.remove_type(id);
        if let Some(table) = self.tables.remove(&id)
            && let Some(names) = self.relations.get_mut(&table.schema_id)
        {
            names.retain(|_, relation| !relation.belongs_to(id));
            table.foreign_keys.iter().for_each(|key| _ = self.references.remove(&(key.referenced_table, id)));
        }
        if let Some(sequence) = self.sequences.remove(&id)
            && let Some(names) = self.relations.get_mut(&sequence.schema_id)
        {
            names.retain(|_, relation| *relation != RelationRef::Sequence(id));
        }
    }
}

impl RelationRef {
    fn belongs_to(self, table_id: u32) -> bool {
        match self {
            RelationRef::Table(id) | RelationRef::Index { table: id, .. } => id == table_id,
            RelationRef::Sequence(_) | RelationRef::Composite(_) => false,
        }
    }
}

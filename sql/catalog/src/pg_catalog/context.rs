//! Whose catalog it is, and who asks: the objects of one database, and which of them the search path shows.

mod extensions;
mod objects;
mod operator_classes;
mod precedence;
mod range_constructors;
mod routines;
mod statistics;
mod user_types;

use std::sync::Arc;

use sql_context::names::{is_temporary_schema, quote_identifier, unaliased_schema};
use sql_context::{ObjectClass, PostgresVersion, SessionView};
use sql_error::{SqlError, code};
use sql_types::identifiers::{self, qualified_name};
use sql_types::{Names, PgType};

pub use self::precedence::Precedence;
use super::builtin::{
    built_in_type_id, built_in_type_name, function_id, function_inputs, function_name, function_taking, operators,
};
use super::{SystemTable, layout};
use crate::{
    Catalog, ColumnDescriptor, EnabledRoles, INFORMATION_SCHEMA_OID, IndexDescriptor, PG_CATALOG_OID, RelationRef,
    SchemaDescriptor, SequenceDescriptor, Table, TypeDescriptor,
};

/// What the system tables and functions are told from.
#[derive(Clone, Debug)]
pub struct Context {
    /// The catalog as the transaction sees it.
    pub catalog: Arc<Catalog>,
    /// The session.
    pub session: Arc<SessionView>,
}

/// A relation of the session's database, or a system table.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant is a kind of relation")]
pub enum Relation {
    System(&'static SystemTable),
    Table(Arc<Table>),
    Index(Arc<Table>, Box<IndexDescriptor>),
    Sequence(Arc<SequenceDescriptor>),
    Composite(Arc<TypeDescriptor>),
}

impl Context {
    /// A context whose session reads and prints `regclass` and user-defined types by this catalog and its own search path.
    pub fn with_names(catalog: Arc<Catalog>, mut session: SessionView) -> Context {
        session.types.user_types = catalog.user_types().clone();
        let names = Context { catalog: catalog.clone(), session: Arc::new(session.clone()) };
        session.types.names = Some(Arc::new(names));
        Context { catalog, session: Arc::new(session) }
    }

    /// Whose privileges the current user has.
    pub fn roles(&self) -> EnabledRoles {
        self.catalog.enabled_in(&self.session)
    }

    /// The schemas of the session's database, but for the temporary ones of other sessions.
    pub fn schemas(&self) -> impl Iterator<Item = &Arc<SchemaDescriptor>> {
        self.catalog.schemas().filter(|schema| self.is_own_schema(schema.id))
    }

    /// The OIDs of those schemas, of their contents, and of the database's other objects.
    pub fn object_ids(&self) -> impl Iterator<Item = u32> {
        let children = self.catalog.contents_of(self.session.database_id);
        let own = children.filter(|id| self.catalog.schema_by_id(*id).is_none() || self.is_own_schema(*id));
        own.flat_map(|id| self.catalog.contents_of(id).chain([id]))
    }

    /// The tables and views of the session's database.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.catalog.tables().filter(|table| self.is_own_schema(table.schema_id))
    }

    /// The sequences of the session's database.
    pub fn sequences(&self) -> impl Iterator<Item = &Arc<SequenceDescriptor>> {
        self.catalog.sequences().filter(|sequence| self.is_own_schema(sequence.schema_id))
    }

    fn is_own_schema(&self, schema_id: u32) -> bool {
        self.catalog.schema_by_id(schema_id).is_some_and(|schema| {
            schema.database_id == self.session.database_id
                && !schema.is_hidden()
                && (!is_temporary_schema(&schema.name) || schema.name == self.session.temporary_schema)
        })
    }

    /// A schema's name, built-in ones included.
    pub fn schema_name_of(&self, schema_id: u32) -> Option<&str> {
        match schema_id {
            PG_CATALOG_OID => Some("pg_catalog"),
            INFORMATION_SCHEMA_OID => Some("information_schema"),
            _ => self.catalog.schema_by_id(schema_id).map(|schema| schema.name.as_str()),
        }
    }

    /// A schema's OID, built-in ones included.
    pub(super) fn schema_id_of(&self, name: &str) -> Option<u32> {
        match name {
            "pg_catalog" => Some(PG_CATALOG_OID),
            "information_schema" => Some(INFORMATION_SCHEMA_OID),
            _ => {
                let name = unaliased_schema(name, &self.session.search_path);
                self.catalog.schema(self.session.database_id, name).map(|schema| schema.id)
            }
        }
    }

    /// The schemas searched for unqualified names, in order, those that exist and may be used; `pg_catalog` first unless it is named.
    pub(super) fn searched_schemas(&self) -> Vec<u32> {
        let (roles, named) = (self.roles(), self.session.search_path.iter().filter_map(|name| self.schema_id_of(name)));
        let is_for_index = Catalog::resolves_for_index(&self.session);
        let named = named.filter(|schema| is_for_index || self.catalog.may_use_schema(&roles, *schema));
        let mut schemas: Vec<u32> = Vec::new();
        if !self.session.search_path.iter().any(|name| name == "pg_catalog") {
            schemas.push(PG_CATALOG_OID);
        }
        for schema in named {
            if !schemas.contains(&schema) {
                schemas.push(schema);
            }
        }
        schemas
    }

    /// The version of PostgreSQL whose catalogs the session sees.
    pub fn version(&self) -> PostgresVersion {
        self.session.settings.postgres_version()
    }

    /// Whether the session sees a system table in this layout. Some tables need an extension.
    pub fn has_system_table(&self, table: &layout::SystemTable) -> bool {
        table.in_version(self.version()).is_some_and(|own| own.since == table.since)
            && (table.extension().is_none() || self.extension_schema(table).is_some())
    }

    /// The schema of the extension that provides a view. The view is found there as well as in `pg_catalog`.
    pub fn extension_schema(&self, view: &layout::SystemTable) -> Option<u32> {
        Some(self.catalog.extension(self.session.database_id, view.extension()?)?.schema_id)
    }

    /// The relation of that OID.
    pub fn relation(&self, oid: u32) -> Option<Relation> {
        if let Some(system) = layout::table_by_oid(oid) {
            return system.in_version(self.version()).map(Relation::System);
        }
        if let Some(table) = self.catalog.table(oid) {
            return Some(Relation::Table(table.clone()));
        }
        if let Some(sequence) = self.catalog.sequence(oid) {
            return Some(Relation::Sequence(sequence.clone()));
        }
        if let Some(ty) = self.composites().find(|ty| ty.relation_id() == oid) {
            return Some(Relation::Composite(ty.clone()));
        }
        self.tables().find_map(|table| {
            let index = shown_indexes(table).find(|index| index.id == oid)?;
            Some(Relation::Index(table.clone(), Box::new(index.clone())))
        })
    }

    /// The OID of the relation of that name in a schema.
    pub fn relation_id(&self, schema_id: u32, name: &str) -> Option<u32> {
        let system = layout::table_in(self.version(), "pg_catalog", name).filter(|table| self.has_system_table(table));
        match schema_id {
            PG_CATALOG_OID => system.map(|table| table.oid),
            _ if let Some(view) = system.filter(|view| self.extension_schema(view) == Some(schema_id)) => {
                Some(view.oid)
            }
            INFORMATION_SCHEMA_OID => {
                layout::table_in(self.version(), "information_schema", name).map(|table| table.oid)
            }
            _ => self.catalog.relation(schema_id, name).and_then(|relation| match relation {
                RelationRef::Table(id) | RelationRef::Sequence(id) => Some(id),
                RelationRef::Index { index, .. } => Some(index),
                RelationRef::Composite(id) => self.catalog.type_by_id(id).map(|ty| ty.relation_id()),
            }),
        }
    }

    /// The OID of the relation that a possibly qualified name, its parts unquoted, stands for.
    pub(super) fn find_relation(&self, parts: &[String]) -> Option<u32> {
        match parts {
            [name] => self.relation_schemas(name).into_iter().find_map(|schema| self.relation_id(schema, name)),
            [schema, name] => self.relation_id(self.schema_id_of(schema)?, name),
            [database, schema, name] if *database == self.session.database => {
                self.relation_id(self.schema_id_of(schema)?, name)
            }
            _ => None,
        }
    }

    /// See [`sql_types::TypeSettings::object_oid`].
    pub fn object_oid(&self, name: &str, ty: PgType) -> Result<u32, SqlError> {
        let mut settings = self.session.types.clone();
        settings.names = Some(Arc::new(self.clone()));
        settings.object_oid(name, ty)
    }

    /// Whether an unqualified name finds this relation.
    pub(super) fn is_visible(&self, relation: &Relation) -> bool {
        let found = self
            .relation_schemas(relation.name())
            .into_iter()
            .find_map(|schema| self.relation_id(schema, relation.name()));
        found == Some(relation.oid())
    }

    /// The relation's name as the search path requires it: qualified where it is not visible, quoted where it must be.
    pub fn display_name(&self, relation: &Relation) -> String {
        if self.is_visible(relation) {
            return quote_identifier(relation.name());
        }
        self.qualified_name(relation)
    }

    /// The relation's name with its schema.
    pub fn qualified_name(&self, relation: &Relation) -> String {
        self.name_in_schema(relation.schema_id(), relation.name())
    }

    /// The name and the OIDs of the types in `name(type, …)`; 0 for NONE.
    fn read_signature<'s>(&self, signature: &'s str) -> Option<(&'s str, Vec<u32>)> {
        let (name, types) = identifiers::signature(signature)?;
        let oid = |ty: &str| match ty.eq_ignore_ascii_case("none") {
            true => Some(0),
            false => {
                self.session.types.type_oid(ty).or_else(|| built_in_type_id(ty)).or_else(|| self.user_type_oid(ty))
            }
        };
        Some((name, types.into_iter().map(oid).collect::<Option<_>>()?))
    }

    /// A name behind that of a schema.
    pub fn name_in_schema(&self, schema_id: u32, name: &str) -> String {
        let schema = self.schema_name_of(schema_id).unwrap_or_default();
        let schema = if is_temporary_schema(schema) { "pg_temp" } else { schema };
        format!("{}.{}", quote_identifier(schema), quote_identifier(name))
    }
}

impl Relation {
    /// Its OID.
    pub fn oid(&self) -> u32 {
        match self {
            Relation::System(table) => table.oid,
            Relation::Table(table) => table.id,
            Relation::Index(_, index) => index.id,
            Relation::Sequence(sequence) => sequence.id,
            Relation::Composite(ty) => ty.relation_id(),
        }
    }

    /// Its name, without the schema.
    pub fn name(&self) -> &str {
        match self {
            Relation::System(table) => table.name,
            Relation::Table(table) => &table.name,
            Relation::Index(_, index) => &index.name,
            Relation::Sequence(sequence) => &sequence.name,
            Relation::Composite(ty) => &ty.name,
        }
    }

    /// Its schema's OID.
    pub fn schema_id(&self) -> u32 {
        match self {
            Relation::System(table) => system_schema_id(table),
            Relation::Table(table) | Relation::Index(table, _) => table.schema_id,
            Relation::Sequence(sequence) => sequence.schema_id,
            Relation::Composite(ty) => ty.schema_id,
        }
    }
}

impl Names for Context {
    fn check_qualifier(&self, parts: &[String]) -> Result<(), SqlError> {
        self.catalog.check_database_qualifier(self.session.database_id, parts)?;

        let [.., schema, _] = parts else { return Ok(()) };
        match self.schema_id_of(schema) {
            Some(id) => self.catalog.require_schema_usage(&self.roles(), id),
            None if schema == "pg_temp" => Ok(()),
            None => Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"))),
        }
    }

    fn relation_oid(&self, name: &str) -> Option<u32> {
        self.find_relation(&qualified_name(name).ok()?)
    }

    fn relation_name(&self, oid: u32) -> Option<String> {
        self.relation(oid).map(|relation| self.display_name(&relation))
    }

    fn schema_oid(&self, name: &str) -> Option<u32> {
        self.schema_id_of(name)
    }

    fn schema_name(&self, oid: u32) -> Option<String> {
        self.schema_name_of(oid).map(quote_identifier)
    }

    fn schema_object_oid(&self, parts: &[String], ty: PgType) -> Result<u32, SqlError> {
        let class = match ty {
            PgType::Regconfig => ObjectClass::Configuration,
            PgType::Regcollation => ObjectClass::Collation,
            _ => ObjectClass::Dictionary,
        };
        self.catalog.find_object(&self.session, class, parts).map(|object| object.id)
    }

    fn schema_object_name(&self, oid: u32) -> Option<String> {
        self.object_name(oid)
    }

    fn role_oid(&self, name: &str) -> Option<u32> {
        self.catalog.role_named(name).ok().map(|role| role.id)
    }

    fn role_name(&self, oid: u32) -> Option<String> {
        self.catalog.role(oid).map(|role| quote_identifier(&role.name))
    }

    fn user_type_oid(&self, name: &str) -> Option<u32> {
        self.find_type(name).map(PgType::oid)
    }

    fn hides_type(&self, built_in: PgType) -> bool {
        self.is_built_in_type_hidden(built_in)
    }

    fn user_type_name(&self, oid: u32) -> Option<String> {
        let of_user = self.catalog.type_by_id(oid).map(|ty| self.type_display_name(ty));
        of_user.or_else(|| PgType::from_oid(oid).filter(|ty| ty.is_from_extension()).map(|ty| self.type_name(ty, -1)))
    }

    fn listed_type_oid(&self, name: &str) -> Option<u32> {
        built_in_type_id(&built_in_name(name)?)
    }

    fn listed_type_name(&self, oid: u32) -> Option<String> {
        built_in_type_name(oid).map(quote_identifier)
    }

    fn function_oid(&self, name: &str) -> Option<u32> {
        match self.routines_called(name)[..] {
            [only] if built_in_name(name).is_none() || !self.yields_to_built_in(only) => Some(only.id),
            _ => built_in_name(name)
                .and_then(|name| function_id(self.version(), &name))
                .or_else(|| self.find_member(name, None)),
        }
    }

    fn is_overloaded(&self, name: &str) -> bool {
        self.routines_called(name).len() + self.constructors_called(name).len() > 1
    }

    fn signature_oid(&self, signature: &str) -> Option<u32> {
        let built_in = || {
            self.read_signature(signature)
                .and_then(|(name, types)| function_taking(self.version(), &built_in_name(name)?, &types))
        };
        let member = || self.read_signature(signature).and_then(|(name, types)| self.find_member(name, Some(&types)));
        let stored = |name: &str| self.routines_called(name).into_iter().cloned().collect();
        let constructor = || self.oid_by_signature(signature, |name| self.constructors_called(name));
        self.oid_by_signature(signature, stored).or_else(built_in).or_else(member).or_else(constructor)
    }

    fn signature(&self, oid: u32) -> Option<String> {
        if let Some(routine) = self.listed_routine(oid) {
            return Some(self.routine_signature(&routine));
        }
        let Some(name) = function_name(oid) else { return self.member_signature(oid) };
        written_signature(&quote_identifier(name), &function_inputs(oid)?)
    }

    fn operator_oid(&self, signature: &str) -> Option<u32> {
        let (name, sides) = self.read_signature(signature)?;
        let symbol = name.strip_prefix("pg_catalog.").unwrap_or(name);
        let built_in = operators().iter().find(|operator| operator.symbol == symbol && sides == operator.sides);
        built_in.map(|found| found.id).or_else(|| self.user_operator_oid(name, &sides))
    }

    fn operator_oids(&self, symbol: &str) -> Vec<u32> {
        self.operators_called(symbol).unwrap_or_default()
    }

    fn operator_name(&self, oid: u32) -> Option<String> {
        let (schema_id, symbol) = self.operator_place(oid)?;
        if self.operator_oids(symbol) == [oid] {
            return Some(symbol.to_owned());
        }
        Some(format!("{}.{symbol}", quote_identifier(self.schema_name_of(schema_id)?)))
    }

    fn operator_signature(&self, oid: u32) -> Option<String> {
        if let Some(operator) = self.catalog.routine(oid).filter(|routine| routine.operator.is_some()) {
            return Some(self.routine_signature(operator));
        }
        let Some(operator) = operators().iter().find(|operator| operator.id == oid) else {
            return self.member_signature(oid);
        };
        written_signature(operator.symbol, &operator.sides)
    }

    fn function_name(&self, oid: u32) -> Option<String> {
        let of_user = self.listed_routine(oid).map(|routine| self.routine_display_name(&routine));
        of_user.or_else(|| function_name(oid).map(quote_identifier)).or_else(|| self.member_name(oid))
    }
}

/// `name(type,…)` of what is built in.
fn written_signature(name: &str, types: &[u32]) -> Option<String> {
    let written = |oid: &u32| match PgType::from_oid(*oid) {
        Some(ty) => Some(ty.to_string()),
        None if *oid == 0 => Some("NONE".to_owned()),
        None => built_in_type_name(*oid).map(quote_identifier),
    };
    Some(format!("{name}({})", types.iter().map(written).collect::<Option<Vec<_>>>()?.join(",")))
}

/// The OID of the schema a system table stands in.
pub fn system_schema_id(table: &SystemTable) -> u32 {
    if table.schema == "pg_catalog" { PG_CATALOG_OID } else { INFORMATION_SCHEMA_OID }
}

/// The indexes a user sees: all but a primary index made of the hidden row ID.
pub fn shown_indexes(table: &Table) -> impl Iterator<Item = &IndexDescriptor> {
    table.primary_key().into_iter().chain(&table.indexes)
}

/// The columns a user sees.
pub fn shown_columns(table: &Table) -> impl Iterator<Item = &ColumnDescriptor> {
    table.columns.iter().filter(|column| !column.hidden)
}

/// The columns in `pg_attribute`, which must include all that other definitions name.
pub fn listed_columns<'a>(context: &'a Context, table: &'a Table) -> impl Iterator<Item = &'a ColumnDescriptor> {
    table.columns.iter().filter(move |column| context.catalog.lists_column(table, column))
}

/// The columns of an index, virtual ones too; and behind them those that it includes.
pub fn index_columns<'a>(table: &'a Table, index: &'a IndexDescriptor) -> Vec<&'a ColumnDescriptor> {
    let ids = index.declared_columns().iter().map(|part| part.column_id).chain(index.included.iter().copied());
    ids.filter_map(|id| table.column_by_id(id)).collect()
}

/// A column's number in `pg_attribute`; 0 for an expression.
pub fn attribute_number(column: &ColumnDescriptor) -> usize {
    if column.is_virtual() { 0 } else { column.id as usize }
}

/// The OID of the collation of a type's values; 0 if they have none.
pub fn collation_id(ty: &sql_types::Type) -> u32 {
    if ty.base.is_collatable() { ty.effective_collation().oid() } else { 0 }
}

/// The name of a built-in function in a text, unless the text names another schema.
fn built_in_name(text: &str) -> Option<String> {
    let mut parts = qualified_name(text).ok()?;
    let name = parts.pop()?;
    parts.last().is_none_or(|schema| schema == "pg_catalog").then_some(name)
}

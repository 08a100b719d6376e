//! CREATE and ALTER of enums, composite types, domains and ranges.

mod alter;
mod composite;
mod domain;

pub(crate) mod enums;
mod range;
pub(crate) mod target;

use sql_bind::{find_type_named, name_parts};
use sql_catalog::{Acl, Catalog, ColumnDescriptor, RelationRef, TypeDefinition, TypeDescriptor};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_parser::{Statement, TypeStatement};
use sql_types::{PgType, Type};
use sqlparser::ast::{DataType, ObjectName};

use crate::change::type_change::put_type;
use crate::context::{CommandTag, Ddl, done};
use crate::names::{exists_already, place};
use crate::types::user_type::alter::alter_type;
use crate::types::user_type::composite::new_composite;
use crate::types::user_type::domain::new_domain;
use crate::types::user_type::enums::new_enum;

/// Executes a statement about a type or a domain.
pub(crate) async fn run_type_statement(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    kind: &TypeStatement,
) -> Result<CommandTag, SqlError> {
    ddl.host.begin().await?;
    let (verb, is_domain) = match kind {
        TypeStatement::CreateEnum { name, labels } => {
            let definition = new_enum(ddl, labels).await?;
            create_type(ddl, name, definition, &[]).await.map(|()| ("CREATE", false))?
        }
        TypeStatement::CreateComposite { name, attributes } => {
            let definition = new_composite(ddl, attributes).await?;
            let written = Vec::from_iter(attributes.iter().map(|attribute| &attribute.data_type));
            create_type(ddl, name, definition, &written).await.map(|()| ("CREATE", false))?
        }
        TypeStatement::CreateRange { name, subtype, attributes } => {
            range::create_range(ddl, name, subtype, attributes).await.map(|()| ("CREATE", false))?
        }
        TypeStatement::CreateDomain { name, over, options } => {
            let definition = new_domain(ddl, statement, name, over, options).await?;
            create_type(ddl, name, definition, &[over]).await.map(|()| ("CREATE", true))?
        }
        TypeStatement::Alter { is_domain, name, change } => {
            alter_type(ddl, statement, name, *is_domain, change).await.map(|()| ("ALTER", *is_domain))?
        }
    };

    done(format!("{verb} {}", if is_domain { "DOMAIN" } else { "TYPE" }))
}

/// `written` has the syntax of its attributes' types, or of its base type.
async fn create_type(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    definition: TypeDefinition,
    written: &[&DataType],
) -> Result<(), SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, view) = (ddl.catalog(), ddl.view());
    let (schema_id, name) = place(&catalog, &view, name)?;
    let id = ddl.node.manager.allocate_ids(TypeDescriptor::OIDS).await?;
    let mut ty = new_type(ddl, id, (schema_id, name), definition);
    for (position, syntax) in written.iter().enumerate() {
        crate::types::array_dimensions::record(&mut ty, position, syntax);
    }

    // A dump of a multi-region database contains its region enum.
    if let Some(regions) = catalog.type_in(schema_id, &ty.name).filter(|old| catalog.is_region_type(old.id))
        && !ty.labels().is_empty()
        && ty.labels().iter().all(|new| regions.labels().iter().any(|old| old.label == new.label))
    {
        ddl.notice(format!("type \"{}\" already lists these regions, skipping", ty.name));
        return Ok(());
    }

    check_name_is_free(&catalog, &ty)?;
    put_type(ddl, ty).await
}

fn new_type(ddl: &Ddl<'_>, id: u32, (schema_id, name): (u32, String), definition: TypeDefinition) -> TypeDescriptor {
    TypeDescriptor {
        id,
        schema_id,
        name,
        owner: ddl.view().user().id,
        acl: Acl::default(),
        definition,
        dropped_attributes: Vec::new(),
        part_comments: Vec::new(),
        array_dimensions: Vec::new(),
        named_types: Vec::new(),
        named_at_version: ddl.naming_version(),
        comment: None,
    }
}

/// Finds a user-defined type that is about to change.
async fn type_named(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<Option<PgType>, SqlError> {
    ddl.begin_ddl().await?;
    find_type_named(&ddl.catalog(), &ddl.view(), &name_parts(name)?)
}

/// The composite type that a typed table names.
pub(crate) async fn type_of_table(ddl: &mut Ddl<'_>, name: &ObjectName) -> Result<TypeDescriptor, SqlError> {
    let Some(named) = type_named(ddl, name).await? else { return Err(undefined_type(name)?) };
    let catalog = ddl.catalog();
    let Some(ty) = catalog
        .type_by_id(named.oid())
        .filter(|ty| matches!(ty.definition, TypeDefinition::Composite(_)) && named.relation().is_none())
    else {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("type {named} is not a composite type")));
    };
    Ok(TypeDescriptor::clone(ty))
}

/// Refuses to give a table a name that a type has: in PostgreSQL each table is a type too.
pub(crate) fn check_no_type(catalog: &Catalog, schema_id: u32, name: &str) -> Result<(), SqlError> {
    let hint = "A relation has an associated type of the same name, so you must use a name that doesn't conflict with any existing type.";
    let is_taken = catalog.type_in(schema_id, name).is_some() || catalog.is_reserved_type_name(schema_id, name);
    if is_taken { Err(type_exists(name).hint(hint)) } else { Ok(()) }
}

/// Requires the USAGE privilege on a type.
pub(crate) fn require_usage(catalog: &Catalog, view: &SessionView, ty: &Type) -> Result<(), SqlError> {
    catalog.require_type_usage(&catalog.enabled_in(view), ty.declared())
}

/// Refuses an index on a composite type with JSON in it.
pub(crate) fn check_indexable(catalog: &Catalog, column: &ColumnDescriptor) -> Result<(), SqlError> {
    let parts = catalog.with_dependencies(column.ty.user_oid());
    let mut fields = parts.iter().filter_map(|id| catalog.type_by_id(*id)).flat_map(|ty| ty.attributes());
    match fields.any(|field| matches!(field.ty.base.element().unwrap_or(field.ty.base), PgType::Json | PgType::Jsonb)) {
        true => Err(SqlError::unsupported("an index on a composite type with json or jsonb in it")),
        false => Ok(()),
    }
}

pub(crate) fn check_name_is_free(catalog: &Catalog, ty: &TypeDescriptor) -> Result<(), SqlError> {
    match (catalog.type_in(ty.schema_id, &ty.name), catalog.relation(ty.schema_id, &ty.name)) {
        (Some(_), _) | (_, Some(RelationRef::Table(_))) => Err(type_exists(&ty.name)),
        _ if catalog.is_reserved_type_name(ty.schema_id, &ty.name) => Err(type_exists(&ty.name)),
        (_, Some(_)) if ty.pg_type().is_row() => Err(exists_already(&ty.name)),
        _ => Ok(()),
    }
}

fn type_exists(name: &str) -> SqlError {
    SqlError::new(code::DUPLICATE_OBJECT, format!("type \"{name}\" already exists"))
}

fn undefined_type(name: &ObjectName) -> Result<SqlError, SqlError> {
    Ok(SqlError::new(code::UNDEFINED_OBJECT, format!("type \"{}\" does not exist", name_parts(name)?.join("."))))
}

/// Whether no value can be stored as this type.
pub(crate) fn is_pseudo_type(ty: PgType) -> bool {
    matches!(ty.element().unwrap_or(ty).category(), 'P' | 'X')
}

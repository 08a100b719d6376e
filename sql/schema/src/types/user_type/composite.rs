//! The attributes of composite types.

use sql_bind::{find_collation, find_type, normalize};
use sql_catalog::dependency::{ObjectAddress, Part};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{TypeDefinition, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_parser::AttributeChange;
use sql_parser::ddl::{ColumnDef, ColumnOption};
use sql_types::Field;

use super::is_pseudo_type;
use crate::change::type_change::{Alteration, storing_column};
use crate::context::Ddl;
use crate::objects::dependents::{describe, drop_objects};
use crate::types::array_dimensions;

/// Maximum number of attributes, as in PostgreSQL.
const ATTRIBUTES_MAX: usize = 1600;

pub(super) async fn new_composite(ddl: &mut Ddl<'_>, definitions: &[ColumnDef]) -> Result<TypeDefinition, SqlError> {
    ddl.begin_ddl().await?;
    let (catalog, session) = (ddl.catalog(), ddl.view());
    let (context, mut attributes) = (Context { catalog, session }, Vec::<Field>::new());
    for definition in definitions {
        let new = attribute(definition, attributes.len(), &context)?;
        if attributes.iter().any(|known| known.name == new.name) {
            return Err(SqlError::new(
                code::DUPLICATE_COLUMN,
                format!("column \"{}\" specified more than once", new.name),
            ));
        }
        attributes.push(new);
    }
    Ok(TypeDefinition::Composite(attributes))
}

/// As in PostgreSQL, drops come first and additions last, whatever the written order.
pub(super) async fn alter_attributes(
    ddl: &mut Ddl<'_>,
    mut alteration: Alteration,
    changes: &[AttributeChange],
) -> Result<(), SqlError> {
    attributes_mut(&mut alteration.ty)?;

    for change in changes {
        let AttributeChange::Drop { if_exists, name, cascade } = change else { continue };
        match find_attribute(&alteration.ty, &normalize(name)) {
            Err(error) if *if_exists => ddl.notice(format!("{}, skipping", error.message)),
            found => {
                drop_objects(ddl, &[found?.1], *cascade).await?;
                alteration = Alteration::begin(ddl, alteration.ty.pg_type()).await?;
            }
        }
    }

    let Alteration { ty, context, .. } = &mut alteration;
    for change in changes {
        if let AttributeChange::SetType { definition, .. } = change {
            set_type(ty, definition, context)?;
        }
    }
    for change in changes {
        if let AttributeChange::Add { definition, .. } = change {
            let position = ty.attributes().len();
            let new = attribute(definition, position, context)?;
            check_name_is_new(ty, &new.name)?;
            attributes_mut(ty)?.push(new);
            array_dimensions::record(ty, position, &definition.data_type);
        }
    }
    alteration.finish(ddl).await
}

pub(super) fn rename_attribute(ty: &mut TypeDescriptor, old: &str, new: String) -> Result<(), SqlError> {
    let Some(position) = attributes_mut(ty)?.iter().position(|known| known.name == old) else {
        return Err(SqlError::new(code::UNDEFINED_COLUMN, format!("column \"{old}\" does not exist")));
    };
    check_name_is_new(ty, &new)?;
    attributes_mut(ty)?[position].name = new;
    Ok(())
}

/// Nothing is converted, so no table may store the type, and no definition may select the attribute.
fn set_type(ty: &mut TypeDescriptor, definition: &ColumnDef, context: &Context) -> Result<(), SqlError> {
    let (position, address) = find_attribute(ty, &normalize(&definition.name))?;
    let new = attribute(definition, position, context)?;

    if let Some(column) = storing_column(&context.catalog, ty.id) {
        let message = format!("cannot alter type \"{}\" because column \"{column}\" uses it", ty.name);
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    if let Some(edge) = context.catalog.dependents(address).first() {
        let user = if edge.dependent.part == Part::Rule { "a view or rule" } else { "another object" };
        return Err(SqlError::new(
            code::FEATURE_NOT_SUPPORTED,
            format!("cannot alter type of a column used by {user}"),
        )
        .detail(format!("{} depends on column \"{}\"", describe(context, edge.dependent), new.name)));
    }

    attributes_mut(ty)?[position] = new;
    array_dimensions::record(ty, position, &definition.data_type);
    Ok(())
}

/// An attribute's position and address.
fn find_attribute(ty: &TypeDescriptor, name: &str) -> Result<(usize, ObjectAddress), SqlError> {
    match ty.numbered_attributes().enumerate().find(|(_, (_, field))| field.name == name) {
        Some((position, (id, _))) => Ok((position, ObjectAddress::new(ty.id, Part::Column(id)))),
        None => Err(SqlError::new(
            code::UNDEFINED_COLUMN,
            format!("column \"{name}\" of relation \"{}\" does not exist", ty.name),
        )),
    }
}

fn attributes_mut(ty: &mut TypeDescriptor) -> Result<&mut Vec<Field>, SqlError> {
    match &mut ty.definition {
        TypeDefinition::Composite(attributes) => Ok(attributes),
        _ => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", ty.name))),
    }
}

fn check_name_is_new(ty: &TypeDescriptor, name: &str) -> Result<(), SqlError> {
    if ty.attributes().iter().any(|known| known.name == name) {
        let message = format!("column \"{name}\" of relation \"{}\" already exists", ty.name);
        return Err(SqlError::new(code::DUPLICATE_COLUMN, message));
    }
    Ok(())
}

/// Resolves the attribute that follows `before` others.
fn attribute(definition: &ColumnDef, before: usize, context: &Context) -> Result<Field, SqlError> {
    if before >= ATTRIBUTES_MAX {
        return Err(SqlError::new(code::TOO_MANY_COLUMNS, format!("tables can have at most {ATTRIBUTES_MAX} columns")));
    }
    let (name, mut ty) =
        (normalize(&definition.name), find_type(&context.catalog, &context.session, &definition.data_type)?);
    super::require_usage(&context.catalog, &context.session, &ty)?;
    if is_pseudo_type(ty.base) {
        return Err(SqlError::new(
            code::INVALID_TABLE_DEFINITION,
            format!("column \"{name}\" has pseudo-type {}", ty.base),
        ));
    }
    for option in &definition.options {
        if let ColumnOption::Collation(collation) = &option.option {
            ty.collation = find_collation(&context.catalog, &context.session, collation, ty.base)?;
        }
    }
    Ok(Field { name, ty })
}

//! ALTER TYPE and ALTER DOMAIN: a type changes together with all that depends on it.

use std::sync::Arc;

use sql_bind::normalize;
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Descriptor, Privileges, Table, TableDescriptor, TypeDescriptor};
use sql_error::{SqlError, code};
use sql_parser::{AttributeChange, TypeChange};
use sql_types::{PgType, TypeSettings, to_text};
use sqlparser::ast::ObjectName;

use super::expressions::{respell_types, texts, verify};
use super::{check_name_is_free, undefined_type};
use crate::context::Ddl;
use crate::ownership::new_owner;
use crate::user_type::domain::alter_domain;
use crate::user_type::{put_type, type_named};

/// A type while it is changed.
pub(super) struct Alteration {
    pub ty: TypeDescriptor,
    /// The tables that depend on it, locked, as they were.
    pub tables: Vec<Arc<Table>>,
    /// The domains that depend on it, and then those tables, as they become.
    pub dependents: Vec<Descriptor>,
    /// The catalog as it was.
    pub context: Context,
}

pub(super) async fn alter_type(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    is_domain: bool,
    change: &TypeChange,
) -> Result<(), SqlError> {
    let Some(ty) = type_named(ddl, name, true).await? else { return Err(undefined_type(name)?) };
    ddl.catalog().type_by_id(ty.oid()).iter().try_for_each(|ty| ddl.roles().require_ownership(ty.securable()))?;
    let mut alteration = begin_alteration(ddl, ty).await?;
    if is_domain && alteration.ty.domain().is_none() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{ty} is not a domain")));
    }
    match change {
        TypeChange::Rename(name) => alteration.rename(alteration.ty.schema_id, normalize(name))?,
        TypeChange::SetSchema(schema) => alteration.move_to(&normalize(schema))?,
        TypeChange::SetOwner(owner) => {
            let (new, ty) = (new_owner(ddl, owner, alteration.ty.schema_id)?, &mut alteration.ty);
            ty.acl.change_owner(std::mem::replace(&mut ty.owner, new), new);
        }
        TypeChange::AddValue { if_not_exists, label, is_before, neighbor } => {
            let id = ddl.node.manager.allocate_id().await?;
            match alteration.add_label(id, label, *is_before, neighbor.as_deref()) {
                Err(error) if *if_not_exists && error.code == code::DUPLICATE_OBJECT => {
                    ddl.notice(format!("{}, skipping", error.message));
                }
                added => added?,
            }
        }
        TypeChange::RenameValue { old, new } => alteration.rename_label(old, new)?,
        TypeChange::RenameAttribute { old, new } => alteration.rename_attribute(&normalize(old), normalize(new))?,
        TypeChange::Attributes(changes) => {
            // PostgreSQL drops before it adds, whatever the order.
            let (added, dropped): (Vec<_>, Vec<_>) =
                changes.iter().partition(|change| matches!(change, AttributeChange::Add(_)));
            for change in dropped.into_iter().chain(added) {
                alteration.change_attribute(change)?.into_iter().for_each(|notice| ddl.notice(notice));
            }
        }
        of_domain => alter_domain(ddl, &mut alteration, of_domain).await?,
    }
    let may_break_expressions = matches!(
        change,
        TypeChange::RenameValue { .. } | TypeChange::RenameAttribute { .. } | TypeChange::Attributes(_)
    );
    finish_alteration(ddl, alteration, may_break_expressions).await
}

/// Locks the tables that depend on a type. REQUIRES: `begin_ddl`.
pub(super) async fn begin_alteration(ddl: &mut Ddl<'_>, ty: PgType) -> Result<Alteration, SqlError> {
    if let Some(element) = ty.element() {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("cannot alter array type {ty}"))
            .hint(format!("You can alter type {element}, which will alter the array type as well.")));
    }
    let (id, mut tables) = (ty.oid(), Vec::new());
    let catalog = ddl.catalog();
    for table in catalog.tables().filter(|table| table.uses_type(id)) {
        tables.push(ddl.locked_table(table.id).await?);
    }
    let (catalog, session) = (ddl.catalog(), ddl.view());
    let domains = catalog.types().filter(|ty| ty.domain().is_some());
    let domains = domains.filter(|ty| catalog.with_dependencies(ty.dependencies()).contains(&id));
    let of_tables = tables.iter().map(|table| Descriptor::Table(Box::new(table.descriptor().clone())));
    let dependents = domains.map(|ty| Descriptor::Type((**ty).clone())).chain(of_tables).collect();
    let ty = catalog.type_by_id(id).ok_or_else(|| SqlError::internal("a name leads to no type"))?;
    Ok(Alteration { ty: (**ty).clone(), tables, dependents, context: Context { catalog: catalog.clone(), session } })
}

/// Writes the type and all that depends on it.
pub(super) async fn finish_alteration(
    ddl: &mut Ddl<'_>,
    alteration: Alteration,
    verifies: bool,
) -> Result<(), SqlError> {
    let Alteration { ty, dependents, context: former, .. } = alteration;
    put_type(ddl, ty).await?;
    for mut object in dependents.iter().cloned() {
        if let Descriptor::Table(table) = &mut object
            && let Some(old) = former.catalog.table(table.id)
        {
            respell_missing(table, old, &ddl.view().types)?;
        }
        ddl.put_descriptor(object).await?;
    }
    let (catalog, session) = (ddl.catalog(), ddl.view());
    let context = Context { catalog, session };
    let is_view =
        |object: &Descriptor| matches!(object, Descriptor::Table(table) if table.definitions().next().is_some());
    let mut doubtful = dependents.iter().filter(|object| verifies || is_view(object));
    doubtful.try_for_each(|object| verify(object, &context)).map_err(|error| {
        SqlError::unsupported("changing a type in a way that a default, a check constraint or a view cannot follow")
            .detail(format!("It would fail with: {}.", error.message))
            .hint("Drop the default, the constraint or the view, and add it again afterwards.")
    })
}

impl Alteration {
    fn rename(&mut self, schema_id: u32, name: String) -> Result<(), SqlError> {
        (self.ty.schema_id, self.ty.name) = (schema_id, name);
        check_name_is_free(&self.context.catalog, &self.ty)?;
        let mut all = self.dependents.iter_mut().flat_map(texts);
        all.try_for_each(|text| respell_types(text, &self.context, Some(&self.ty)).map(drop))
    }

    fn move_to(&mut self, schema: &str) -> Result<(), SqlError> {
        match self.context.catalog.schema(self.context.session.database_id, schema).cloned() {
            Some(schema) if schema.id == self.ty.schema_id => Ok(()),
            Some(schema) => {
                self.context.roles().require(schema.securable(), Privileges::CREATE)?;
                self.rename(schema.id, self.ty.name.clone())
            }
            None => Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"))),
        }
    }
}

/// What added columns read as in older rows is kept as text: it is read by the old types and written by the new, as if it were stored.
fn respell_missing(table: &mut TableDescriptor, old: &Table, new: &TypeSettings) -> Result<(), SqlError> {
    let values = old.codec.clone().with_types(new.user_types.clone()).decode(&old.codec.encode(&old.absent_row()))?;
    for (column, value) in table.columns.iter_mut().zip(values) {
        if column.ty.user_oid().is_some() && column.missing.is_some() {
            column.missing = Some(to_text(&value, column.ty, column.typmod, &TypeSettings::default()));
        }
    }
    Ok(())
}

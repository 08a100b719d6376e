//! `TABLES IN SCHEMA`.

use sql_bind::normalize;
use sql_catalog::{PublicationDescriptor, PublishedSchema};
use sql_context::names::is_temporary_schema;
use sql_error::{SqlError, code};
use sql_parser::MemberAction;
use sqlparser::ast::Ident;

use crate::context::Ddl;
use crate::objects::schema::schema_named;

/// Applies an action to the schemas of a publication, which the caller then writes.
pub(super) async fn change(
    ddl: &mut Ddl<'_>,
    publication: &mut PublicationDescriptor,
    action: MemberAction,
    names: &[Option<Ident>],
) -> Result<(), SqlError> {
    let mut listed = Vec::new();
    for name in names {
        let schema = resolve(ddl, name.as_ref())?;
        if !listed.contains(&schema) {
            listed.push(schema);
        }
    }

    match action {
        MemberAction::Add if !listed.is_empty() => check_no_column_lists(ddl, publication)?,
        MemberAction::Set => publication.schemas.retain(|member| listed.iter().any(|(id, _)| *id == member.schema_id)),
        _ => {}
    }

    for (schema_id, name) in listed {
        match (action, publication.has_schema(schema_id)) {
            (MemberAction::Drop, true) => publication.schemas.retain(|member| member.schema_id != schema_id),
            (MemberAction::Drop, false) => {
                let message = format!("tables from schema \"{name}\" are not part of the publication");
                return Err(SqlError::new(code::UNDEFINED_OBJECT, message));
            }
            (MemberAction::Add, true) => {
                let message = format!("schema \"{name}\" is already member of publication \"{}\"", publication.name);
                return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
            }
            (MemberAction::Set, true) => {}
            (_, false) => {
                let id = ddl.node.manager.allocate_id().await?;
                publication.schemas.push(PublishedSchema { id, schema_id });
            }
        }
    }
    Ok(())
}

/// The OID and the name of a schema that can be published. No name stands for `CURRENT_SCHEMA`.
fn resolve(ddl: &Ddl<'_>, name: Option<&Ident>) -> Result<(u32, String), SqlError> {
    let name = match name {
        Some(name) => normalize(name),
        None => ddl.catalog().explicit_path(&ddl.view()).into_iter().next().ok_or_else(|| {
            SqlError::new(code::INVALID_SCHEMA_NAME, "no schema has been selected for CURRENT_SCHEMA")
        })?,
    };

    let kind = match name.as_str() {
        "pg_catalog" | "information_schema" | "pg_toast" => "system",
        _ if is_temporary_schema(&name) => "temporary",
        _ => return Ok((schema_named(ddl, &name)?.id, name)),
    };
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("cannot add schema \"{name}\" to publication"))
        .detail(format!("This operation is not supported for {kind} schemas.")))
}

fn check_no_column_lists(ddl: &Ddl<'_>, publication: &PublicationDescriptor) -> Result<(), SqlError> {
    if ddl.catalog().listed_tables(publication.id).all(|(_, member)| member.columns.is_none()) {
        return Ok(());
    }

    let message = format!("cannot add schema to publication \"{}\"", publication.name);
    Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message).detail(
        "Schemas cannot be added if any tables that specify a column list are already part of the publication.",
    ))
}

//! COMMENT ON. A comment is stored in the descriptor of its object or of that object's table, and is dropped with it.

use sql_bind::dml::find_column;
use sql_bind::{find_relation, name_parts, normalize};
use sql_catalog::{
    DatabaseDescriptor, Descriptor, Extension, ExtensionDescriptor, RelationRef, RoutineDescriptor, SchemaDescriptor,
    SequenceDescriptor, Table, TablePart,
};
use sql_error::{SqlError, code};
use sql_parser::CommentTarget;
use sqlparser::ast::{ObjectName, ObjectType};

use crate::access::role::comment_on_role;
use crate::context::{CommandTag, Ddl, done};
use crate::names::resolve;
use crate::objects::extension::extension_to_change;
use crate::objects::schema::{database_to_change, schema_to_change};
use crate::routines::routine::routine_to_change;
use crate::tables::alter::constraint_named;
use crate::tables::sequence::sequence_to_change;
use crate::tables::statistics::statistics_to_change;
use crate::tables::trigger::part_to_change;
use crate::types::user_type::comment_on_type;

pub(crate) async fn comment(
    ddl: &mut Ddl<'_>,
    target: &CommentTarget,
    comment: Option<String>,
) -> Result<CommandTag, SqlError> {
    match target {
        CommentTarget::Relation(kind, name) => comment_on_relation(ddl, *kind, name, comment).await?,
        CommentTarget::Column(name) => {
            let mut parts = name_parts(name)?;
            let column = parts
                .pop()
                .filter(|_| !parts.is_empty())
                .ok_or_else(|| SqlError::syntax("column name must be qualified"))?;
            let id = commented_table(ddl, &parts).await?;
            comment_on_part(ddl, id, comment, |table| {
                Ok(TablePart::Column(table.columns[find_column(table, &column)?].id))
            })
            .await?;
        }
        CommentTarget::Constraint(name, table) => {
            let id = commented_table(ddl, &name_parts(table)?).await?;
            comment_on_part(ddl, id, comment, |table| {
                constraint_named(table, &normalize(name)).map(TablePart::Constraint)
            })
            .await?;
        }
        CommentTarget::Type(name, is_domain) => comment_on_type(ddl, name, *is_domain, comment).await?,
        CommentTarget::Role(name) => comment_on_role(ddl, name, comment).await?,
        CommentTarget::Routine(name) => {
            let routine = routine_to_change(ddl, name).await?;
            ddl.put_descriptor(Descriptor::Routine(RoutineDescriptor { comment, ..routine })).await?;
        }
        CommentTarget::Cast(types) => {
            let cast = crate::routines::cast::cast_to_change(ddl, types).await?;
            ddl.put_descriptor(Descriptor::Routine(RoutineDescriptor { comment, ..cast })).await?;
        }
        // Dumps repeat the built-in comment.
        CommentTarget::Extension(name)
            if normalize(name) == Extension::PLPGSQL.0.name
                && comment.as_deref() == Some(Extension::PLPGSQL.0.comment) => {}
        CommentTarget::Extension(name) => {
            let extension = extension_to_change(ddl, name).await?;
            ddl.put_descriptor(Descriptor::Extension(ExtensionDescriptor { comment, ..extension })).await?;
        }
        CommentTarget::Part(part) => {
            let (table, part) = part_to_change(ddl, part).await?;
            comment_on_part(ddl, table.id, comment, |_| Ok(part)).await?;
        }
        CommentTarget::Statistics(name) => {
            let (table, at) = statistics_to_change(ddl, name).await?;
            comment_on_part(ddl, table.id, comment, |_| Ok(TablePart::Statistics(table.statistics[at].id))).await?;
        }
        CommentTarget::SchemaObject(class, name) => {
            let mut object = crate::types::schema_object::object_to_change(ddl, *class, name).await?;
            object.comment = comment;
            ddl.put_descriptor(Descriptor::Object(object)).await?;
        }
        CommentTarget::Schema(name) => {
            let schema = schema_to_change(ddl, name).await?;
            ddl.put_descriptor(Descriptor::Schema(SchemaDescriptor { comment, ..schema })).await?;
        }
        CommentTarget::Database(name) => match database_to_change(ddl, name).await {
            // Old dumps name their source database.
            Err(missing) if missing.code == code::INVALID_CATALOG_NAME => ddl.warning(missing),
            database => ddl.put_descriptor(Descriptor::Database(DatabaseDescriptor { comment, ..database? })).await?,
        },
    }
    done("COMMENT")
}

async fn commented_table(ddl: &mut Ddl<'_>, parts: &[String]) -> Result<u32, SqlError> {
    ddl.find_to_change(|catalog, view| {
        let names: Vec<&str> = parts.iter().map(String::as_str).collect();
        match catalog.resolve(view.database_id, &view.search_path, &names)? {
            Some(RelationRef::Composite(_)) => Err(SqlError::unsupported("a comment on an attribute of a type")),
            _ => find_relation(catalog, view, parts).map(|table| table.id),
        }
    })
    .await
}

async fn comment_on_relation(
    ddl: &mut Ddl<'_>,
    kind: ObjectType,
    name: &ObjectName,
    comment: Option<String>,
) -> Result<(), SqlError> {
    let (asked, own) = (kind.to_string().to_lowercase(), name_parts(name)?.pop().unwrap_or_default());
    let article = if kind == ObjectType::Index { "an" } else { "a" };
    let other_kind = || SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{own}\" is not {article} {asked}"));
    let found = ddl.find_to_change(|catalog, view| match resolve(catalog, view, name)? {
        (Some(found), _) => Ok(found),
        (None, name) => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))),
    });
    match (found.await?, kind) {
        (RelationRef::Table(id), _) => {
            comment_on_part(ddl, id, comment, |table| {
                (table.kind().name() == asked).then_some(TablePart::Whole).ok_or_else(other_kind)
            })
            .await
        }
        (RelationRef::Index { table, index }, ObjectType::Index) => {
            comment_on_part(ddl, table, comment, |_| Ok(TablePart::Index(index))).await
        }
        (RelationRef::Sequence(_), ObjectType::Sequence) => {
            let sequence = sequence_to_change(ddl, name).await?;
            ddl.put_descriptor(Descriptor::Sequence(SequenceDescriptor { comment, ..sequence })).await
        }
        _ => Err(other_kind()),
    }
}

async fn comment_on_part(
    ddl: &mut Ddl<'_>,
    table_id: u32,
    comment: Option<String>,
    part: impl FnOnce(&Table) -> Result<TablePart, SqlError>,
) -> Result<(), SqlError> {
    let table = ddl.table_to_change_by_id(table_id).await?;
    let mut descriptor = table.descriptor().clone();
    descriptor.set_comment(part(&table)?, comment.as_deref());
    ddl.put_table(descriptor).await.map(drop)
}

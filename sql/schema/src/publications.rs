//! CREATE and ALTER PUBLICATION. DROP, RENAME, OWNER TO and COMMENT are in [`crate::any_object`].
//!
//! A table's membership is in the table's descriptor, and some rules span several descriptors: for example, a row filter
//! on a partitioned table needs `publish_via_partition_root`. Every ALTER therefore raises the publication's version,
//! which serializes the statements on one publication.
//!
//! Source: PostgreSQL's manual, "CREATE PUBLICATION" and "ALTER PUBLICATION".

mod options;
mod row_filter;
mod schemas;
mod tables;

use sql_bind::normalize;
use sql_catalog::{CatalogObject, Descriptor, Privileges, PublicationDescriptor, PublishedActions};
use sql_error::{SqlError, code};
use sql_parser::{MemberAction, PublicationMembers, PublicationOption, PublicationStatement, Statement};

use crate::context::{CommandTag, Ddl, done};
use crate::objects::ownership::require_on_database;

pub(crate) async fn run(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    about: &PublicationStatement,
) -> Result<CommandTag, SqlError> {
    ddl.begin_ddl().await?;
    match about {
        PublicationStatement::Create { name, has_all_tables, members, options } => {
            let publication = create(ddl, normalize(name), *has_all_tables, options).await?;
            if !members.schemas.is_empty() {
                ddl.roles().require_superuser("create FOR TABLES IN SCHEMA publication")?;
            }
            change_members(ddl, statement, publication, MemberAction::Add, members).await?;
            done("CREATE PUBLICATION")
        }
        PublicationStatement::ChangeMembers { name, action, members } => {
            let publication = next_version(ddl, &normalize(name))?;
            check_may_change_members(ddl, &publication, *action, members)?;
            change_members(ddl, statement, publication, *action, members).await?;
            done("ALTER PUBLICATION")
        }
        PublicationStatement::SetOptions { name, options } => {
            let mut publication = next_version(ddl, &normalize(name))?;
            options::apply(&mut publication, options)?;
            tables::check_partition_root_option(&ddl.catalog(), &publication)?;
            ddl.put_descriptor(Descriptor::Publication(publication)).await.and(done("ALTER PUBLICATION"))
        }
    }
}

/// A new publication without members. It is not written yet.
async fn create(
    ddl: &mut Ddl<'_>,
    name: String,
    has_all_tables: bool,
    options: &[PublicationOption],
) -> Result<PublicationDescriptor, SqlError> {
    require_on_database(ddl, Privileges::CREATE)?;
    if has_all_tables {
        ddl.roles().require_superuser("create FOR ALL TABLES publication")?;
    }
    ddl.node.cluster.require(sql_catalog::LOGICAL_REPLICATION)?;
    if find(ddl, &name).is_some() {
        return Err(SqlError::new(code::DUPLICATE_OBJECT, format!("publication \"{name}\" already exists")));
    }

    let mut publication = PublicationDescriptor {
        id: ddl.node.manager.allocate_id().await?,
        version: 1,
        database_id: ddl.activity.database_id,
        name,
        owner: ddl.view().user().id,
        has_all_tables,
        schemas: Vec::new(),
        actions: PublishedActions::ALL,
        is_via_root: false,
        has_generated_columns: false,
        comment: None,
    };
    options::apply(&mut publication, options)?;
    Ok(publication)
}

fn find(ddl: &Ddl<'_>, name: &str) -> Option<PublicationDescriptor> {
    ddl.catalog().publication_named(ddl.activity.database_id, name).ok().cloned()
}

/// A copy of a publication for its owner to change.
fn next_version(ddl: &Ddl<'_>, name: &str) -> Result<PublicationDescriptor, SqlError> {
    let publication = ddl.catalog().publication_named(ddl.activity.database_id, name)?.clone();
    ddl.roles().require_owner(publication.header())?;
    Ok(PublicationDescriptor { version: publication.version + 1, ..publication })
}

fn check_may_change_members(
    ddl: &Ddl<'_>,
    publication: &PublicationDescriptor,
    action: MemberAction,
    members: &PublicationMembers,
) -> Result<(), SqlError> {
    if action != MemberAction::Drop && !members.schemas.is_empty() {
        ddl.roles().require_superuser("add or set schemas")?;
    }
    if !publication.has_all_tables {
        return Ok(());
    }

    let kind = if members.schemas.is_empty() { "Tables" } else { "Schemas" };
    let message = format!("publication \"{}\" is defined as FOR ALL TABLES", publication.name);
    Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .detail(format!("{kind} cannot be added to or dropped from FOR ALL TABLES publications.")))
}

/// Writes the publication with its new schemas, and then the tables that join or leave it.
async fn change_members(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    mut publication: PublicationDescriptor,
    action: MemberAction,
    members: &PublicationMembers,
) -> Result<(), SqlError> {
    schemas::change(ddl, &mut publication, action, &members.schemas).await?;
    ddl.put_descriptor(Descriptor::Publication(publication.clone())).await?;
    tables::change(ddl, statement, &publication, action, &members.tables).await
}

//! Sends each DDL statement to the module of its object.

use std::sync::Arc;

use sql_bind::normalize;
use sql_catalog::{Descriptor, Extension, ExtensionDescriptor, SchemaDescriptor};
use sql_context::RunAs;
use sql_context::names::quote_identifier;
use sql_error::SqlError;
use sql_parser::{
    AccessStatement, GrantClauses, ObjectStatement, RoutineStatement, Statement, StatementKind, TableStatement,
};
use sql_types::Datum;
use sqlparser::ast;

use crate::access::grant::{alter_default_privileges, grant_privileges};
use crate::access::membership::grant_roles;
use crate::access::policy::put_policy;
use crate::access::role::{alter_role, configure, configure_all_roles, create_role, drop_roles, rename_role};

use crate::any_object::{alter_object, comment, drop_any_objects};
use crate::context::{CommandTag, Ddl, done};
use crate::databases::database::{alter_database, create_database, drop_database};
use crate::indexes::drop_index::drop_indexes;
use crate::indexes::reindex;
use crate::legacy::migration::Overlay;
use crate::objects::drop::drop_named;
use crate::objects::extension::{create_extension, script_search_path, uncommitted_objects, update_extension};
use crate::objects::ownership::{drop_owned, reassign_owned};
use crate::objects::schema::{create_schema, turn_of};
use crate::placement::region::database::alter_regions;
use crate::routines::aggregate::create_aggregate;
use crate::routines::cast::create_cast;
use crate::routines::operator::{alter_operator, create_operator};
use crate::routines::operator_group;
use crate::routines::routine::{alter_routine, create_routine};
use crate::tables::alter::alter_table;
use crate::tables::create::{create_table, create_table_as};
use crate::tables::index::{create_index, rename_index};
use crate::tables::partition_parts::{self, attach_index};
use crate::tables::sequence::{alter_sequence, create_sequence};
use crate::tables::statistics::run_statistics_statement;
use crate::tables::trigger::{create_trigger, rename_part};
use crate::tables::truncate::truncate;
use crate::tables::view::{create_materialized_view, create_view, refresh, refresh_concurrently};
use crate::types::reshape;
use crate::types::user_type::run_type_statement;

/// Executes `kind`, which is `statement` or an element of it. Returns the command tag.
///
/// # Errors
/// 0A000 if it is not supported DDL, and the errors of the statement.
pub(crate) async fn execute(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    kind: &StatementKind,
    params: &Arc<[Datum]>,
) -> Result<CommandTag, SqlError> {
    ddl.lock_mode = crate::descriptors::lock_level::of_statement(kind);
    ddl.allowed_use = crate::descriptors::lock_level::allowed_use(kind);

    let overlay = Box::pin(Overlay::begin(ddl, kind)).await?;
    let tag = run_statement(ddl, statement, kind, params).await?;
    if let Some(overlay) = overlay {
        Box::pin(overlay.finish(ddl)).await?;
    }
    Ok(tag)
}

async fn run_statement(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    kind: &StatementKind,
    params: &Arc<[Datum]>,
) -> Result<CommandTag, SqlError> {
    let before = ddl.catalog();
    let tag = match kind {
        StatementKind::Table(table) => Box::pin(run_table_statement(ddl, statement, table, params)).await,
        StatementKind::Type(user_type) => {
            let tag = Box::pin(run_type_statement(ddl, statement, user_type)).await?;
            Box::pin(crate::tables::alter::typed::follow_type(ddl, statement, user_type, &before)).await.and(Ok(tag))
        }
        StatementKind::CreateSchema { if_not_exists, name, owner, elements } => {
            if let Some(schema) = Box::pin(create_schema(ddl, name.as_ref(), owner.as_ref(), *if_not_exists)).await? {
                Box::pin(fill_schema(ddl, statement, &schema, elements)).await?;
            }
            done("CREATE SCHEMA")
        }
        StatementKind::Object(object) => Box::pin(run_object_statement(ddl, statement, object)).await,
        StatementKind::Sql(ast::Statement::Truncate(tables)) => Box::pin(truncate(ddl, tables)).await,
        _ => Err(SqlError::unsupported(kind.command())),
    }?;

    Box::pin(partition_parts::follow(ddl, statement, kind, &before)).await?;
    Box::pin(reshape::update_users(ddl, &before)).await?;
    Box::pin(crate::indexes::function_indexes::follow_changes(ddl, statement, &before)).await?;
    Ok(tag)
}

/// Executes the statements within CREATE SCHEMA, as the schema's owner and with the schema first on the search path.
async fn fill_schema(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    schema: &SchemaDescriptor,
    elements: &[StatementKind],
) -> Result<(), SqlError> {
    if elements.is_empty() {
        return Ok(());
    }
    let turns = elements.iter().map(|element| Ok((turn_of(element, &schema.name)?, element)));
    let mut elements = turns.collect::<Result<Vec<_>, SqlError>>()?;
    elements.sort_by_key(|(turn, _)| *turn);
    let path: Vec<String> =
        [&schema.name].into_iter().chain(&ddl.view().search_path).map(|name| quote_identifier(name)).collect();
    let values = [("search_path".to_owned(), path.join(", "))];

    let role = Some(ddl.catalog().user_of(schema.owner)?);
    ddl.host.enter(RunAs { role, ..RunAs::with_settings(&values) })?;
    for (_, element) in elements {
        Box::pin(execute(ddl, statement, element, &Arc::from([]))).await?;
    }
    ddl.host.leave();
    Ok(())
}

/// Executes the script of a new extension, if it has one, and records the created objects as its members.
async fn run_extension_script(ddl: &mut Ddl<'_>, mut extension: ExtensionDescriptor) -> Result<(), SqlError> {
    let Some(script) = Extension::named(&extension.name).and_then(|known| known.script) else { return Ok(()) };
    let values = [("search_path".to_owned(), script_search_path(&ddl.catalog(), &extension))];

    ddl.host.enter(RunAs::with_settings(&values))?;
    let before = uncommitted_objects(ddl, extension.schema_id);
    for statement in sql_parser::parse(script)? {
        Box::pin(execute(ddl, &statement, &statement.kind, &Arc::from([]))).await?;
    }
    ddl.host.leave();

    extension.members = uncommitted_objects(ddl, extension.schema_id).difference(&before).copied().collect();
    ddl.put_descriptor(Descriptor::Extension(extension)).await
}

/// Executes DDL on a table or a view.
async fn run_table_statement(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    about_table: &TableStatement,
    params: &Arc<[Datum]>,
) -> Result<CommandTag, SqlError> {
    match about_table {
        TableStatement::Create { new, elements, base, partition_by } => {
            create_table(ddl, statement, new, elements, base.as_ref(), partition_by.as_ref()).await
        }
        TableStatement::CreateAs { new, query, with_data } => {
            create_table_as(ddl, statement, new, query, with_data.then_some(params)).await
        }
        TableStatement::CreateView { new, query, or_replace } => {
            create_view(ddl, statement, new, query, *or_replace).await
        }
        TableStatement::CreateMaterialized { new, query, with_data } => {
            create_materialized_view(ddl, statement, new, query, *with_data).await
        }
        TableStatement::Refresh { name, concurrently: true, .. } => refresh_concurrently(ddl, name).await,
        TableStatement::Refresh { name, with_data, .. } => refresh(ddl, name, *with_data).await,
        TableStatement::CreateIndex(create) => create_index(ddl, statement, create).await,
        TableStatement::CreateSequence(create) => create_sequence(ddl, create).await,
        TableStatement::Drop(indexes) if indexes.object_type == ast::ObjectType::Index => {
            drop_indexes(ddl, statement, indexes).await
        }
        TableStatement::Drop(objects) => drop_named(ddl, objects).await,
        TableStatement::Reindex { kind, name, concurrently } => {
            reindex::reindex(ddl, statement, (*kind, name), *concurrently).await
        }
        TableStatement::Alter { kind, if_exists, only, name, changes } => {
            alter_table(ddl, statement, (*kind, name), *if_exists, *only, changes).await
        }
    }
}

/// Executes DDL on any other object.
async fn run_object_statement(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    about: &ObjectStatement,
) -> Result<CommandTag, SqlError> {
    match about {
        ObjectStatement::Comment { target, text } => Box::pin(comment(ddl, target, text.clone())).await,
        ObjectStatement::Alter { target, change } => Box::pin(alter_object(ddl, target, change)).await,
        ObjectStatement::Drop { targets, if_exists, cascade } => {
            Box::pin(drop_any_objects(ddl, targets, *if_exists, *cascade)).await
        }
        ObjectStatement::AlterSequence { if_exists, name, change } => {
            alter_sequence(ddl, name, *if_exists, change).await
        }
        ObjectStatement::CreateDatabase { if_not_exists, name, options, regions } => {
            create_database(ddl, normalize(name), *if_not_exists, options, regions).await
        }
        ObjectStatement::AlterRegions { name, change } => {
            Box::pin(alter_regions(ddl, name, change)).await.and(done("ALTER DATABASE"))
        }
        ObjectStatement::AlterDatabase { name, options } => alter_database(ddl, name, options).await,
        ObjectStatement::DropDatabase { name, if_exists, force } => {
            drop_database(ddl, &normalize(name), *if_exists, *force).await
        }
        ObjectStatement::AttachIndex { name, partition } => Box::pin(attach_index(ddl, name, partition)).await,
        ObjectStatement::RenameIndex { if_exists, name, new } => {
            rename_index(ddl, name, *if_exists, normalize(new)).await
        }
        ObjectStatement::SchemaObject(class, about) => {
            Box::pin(crate::types::schema_object::run(ddl, statement, *class, about)).await
        }
        ObjectStatement::EventTrigger(about) => Box::pin(crate::routines::event_trigger::run(ddl, about)).await,
        ObjectStatement::Publication(about) => Box::pin(crate::publications::run(ddl, statement, about)).await,
        ObjectStatement::OperatorGroup(name, action) => Box::pin(operator_group::run(ddl, name, action)).await,
        ObjectStatement::SetLargeObjectOwner { id, owner } => {
            Box::pin(crate::objects::ownership::set_large_object_owner(ddl, *id, owner)).await
        }
        ObjectStatement::RefreshCollationVersion(name) => {
            crate::objects::schema::database_to_change(ddl, name).await?;
            crate::types::schema_object::report_outdated_indexes(ddl);
            done("ALTER DATABASE")
        }
        ObjectStatement::Access(about) => Box::pin(run_access_statement(ddl, about)).await,
        ObjectStatement::Routine(about) => Box::pin(run_routine_statement(ddl, about)).await,
        ObjectStatement::Statistics(about) => Box::pin(run_statistics_statement(ddl, statement, about)).await,
        ObjectStatement::Subscription(about) => Box::pin(crate::subscriptions::run(ddl, about)).await,
        ObjectStatement::RenamePart { part, name } => rename_part(ddl, part, normalize(name)).await,
    }
}

async fn run_access_statement(ddl: &mut Ddl<'_>, about: &AccessStatement) -> Result<CommandTag, SqlError> {
    let verb = |change: &GrantClauses| if change.is_grant { "GRANT" } else { "REVOKE" };
    match about {
        AccessStatement::CreateRole { name, is_user, options } => {
            create_role(ddl, normalize(name), *is_user, options).await
        }
        AccessStatement::AlterRole { role, options } => alter_role(ddl, role, options).await,
        AccessStatement::AlterGroup { role, change } => {
            let options = sql_parser::MembershipOptions::default();
            grant_roles(ddl, std::slice::from_ref(role), change, options).await.and(done("ALTER ROLE"))
        }
        AccessStatement::RenameRole { role, name } => rename_role(ddl, role, normalize(name)).await,
        AccessStatement::DropRoles { roles, if_exists } => drop_roles(ddl, roles, *if_exists).await,
        AccessStatement::Configure { role, database, change } => {
            configure(ddl, role.as_ref(), database.as_ref(), change).await
        }
        AccessStatement::ConfigureAllRoles { database, change } => {
            configure_all_roles(ddl, database.as_ref(), change).await
        }
        AccessStatement::Membership { roles, change, options } => {
            grant_roles(ddl, roles, change, *options).await.and(done(format!("{} ROLE", verb(change))))
        }
        AccessStatement::Privileges { privileges, class, objects, change } => {
            grant_privileges(ddl, privileges, *class, objects, change).await.and(done(verb(change)))
        }
        AccessStatement::DefaultPrivileges { roles, schemas, privileges, class, change } => {
            alter_default_privileges(ddl, (roles, schemas), privileges, *class, change).await
        }
        AccessStatement::ReassignOwned { roles, to } => reassign_owned(ddl, roles, to).await,
        AccessStatement::DropOwned { roles, cascade } => drop_owned(ddl, roles, *cascade).await,
        AccessStatement::Policy(clauses) => put_policy(ddl, clauses).await,
    }
}

async fn run_routine_statement(ddl: &mut Ddl<'_>, about: &RoutineStatement) -> Result<CommandTag, SqlError> {
    match about {
        RoutineStatement::Create(new) => create_routine(ddl, new).await,
        RoutineStatement::CreateAggregate { or_replace, name, parameters, attributes } => {
            Box::pin(create_aggregate(ddl, name, parameters.as_deref(), attributes, *or_replace)).await
        }
        RoutineStatement::CreateOperator { name, attributes } => Box::pin(create_operator(ddl, name, attributes)).await,
        RoutineStatement::CreateCast { types, function, context } => {
            Box::pin(create_cast(ddl, types, function.as_ref(), *context)).await
        }
        RoutineStatement::AlterOperator { operator, attributes } => {
            Box::pin(alter_operator(ddl, operator, attributes)).await
        }
        RoutineStatement::Alter { routine, options } => alter_routine(ddl, routine, options).await,
        RoutineStatement::CreateTrigger(new) => create_trigger(ddl, new).await,
        RoutineStatement::CreateExtension { name, if_not_exists, schema, version, cascade } => {
            let created =
                create_extension(ddl, normalize(name), *if_not_exists, schema.as_ref(), version.as_deref(), *cascade);
            if let Some(extension) = created.await? {
                Box::pin(run_extension_script(ddl, extension)).await?;
            }
            done("CREATE EXTENSION")
        }
        RoutineStatement::UpdateExtension { name, version } => update_extension(ddl, name, version.as_deref()).await,
    }
}

//! CREATE, ALTER, DROP, TRUNCATE: descriptors changed within the client's transaction.
//!
//! ```text
//!   a new table        descriptor put; rows go to an index nobody else knows ─▶ commit shows all at once
//!   an existing table  lock it everywhere ─▶ new descriptor, indexes filled in chunks ─▶ commit shows all, takes the lock away
//!   TRUNCATE           new index IDs, empty; the old ones are cleared after the commit
//!   a large COPY       into an empty table: new indexes are filled ─▶ lock ─▶ as TRUNCATE
//! ```
//!
//! A rollback shows nothing of it; what was filled in vain is cleared in the background.
//!
//! Knows nothing of how nodes agree on the catalog: see [`sql_catalog`].

mod alter;
mod backfill;
mod build;
mod collation;
mod comment;
mod create;
mod dependents;
mod drop;
mod extension;
mod foreign_key;
mod grant;
mod index;
mod index_definition;
mod kept;
mod lock_table;
mod ownership;
mod partition;
mod policy;
mod print;
mod qualifiers;
mod reindex;
mod rename_schema;
mod role;
mod routine;
mod schema;
mod schema_usage;
mod sequence;
mod split;
mod staging;
mod statistics;
mod storage_parameters;
mod temporary;
mod trigger;
mod truncate;
mod user_type;
mod verify;
mod view;
mod visit;
mod zone;

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{name_parts, normalize};
use sql_catalog::{
    Catalog, CatalogPart, CatalogWriter, Descriptor, EnabledRoles, IndexDescriptor, IndexKeys, Privileges, RelationRef,
    Table, TableDescriptor, pg_catalog,
};
use sql_context::SessionView;
use sql_context::names::{generated_name, is_temporary_schema};
use sql_error::{SqlError, code};
use sql_parser::{AccessStatement, GrantClauses, ObjectStatement, RoutineStatement, Statement, TableStatement};
use sql_types::Datum;
use sqlparser::ast;

pub(super) use schema_usage::require_schema_usage;
pub(super) use staging::may_stage;

use crate::session::{DdlState, Handle, Outcome, Session, done};

impl Session {
    /// Executes a statement that changes the catalog, or whatever else has no plan.
    pub(crate) async fn run_ddl(&mut self, statement: &Statement, sql: &ast::Statement) -> Result<Outcome, SqlError> {
        match sql {
            ast::Statement::CreateIndex(create) => {
                self.check_kept_literals(statement)?;
                self.create_index(statement, create).await
            }
            ast::Statement::CreateSequence { .. } => self.create_sequence(sql, &statement.annotations).await,
            ast::Statement::Drop { .. } => self.drop_objects(sql).await,
            ast::Statement::Truncate(truncate) => self.truncate(truncate).await,
            ast::Statement::Copy { .. } => self.copy(statement, sql).await,
            _ => Err(SqlError::unsupported(statement.verbs())),
        }
    }

    /// Executes a statement that makes or changes a table or a view.
    pub(crate) async fn run_table_statement(
        &mut self,
        statement: &Statement,
        about_table: &TableStatement,
        params: &Arc<[Datum]>,
    ) -> Result<Outcome, SqlError> {
        match about_table {
            TableStatement::Create { new, elements } => self.create_table(statement, new, elements).await,
            TableStatement::CreateAs { new, query, with_data } => {
                self.create_table_as(statement, new, query, with_data.then_some(params)).await
            }
            TableStatement::CreateView { new, query, or_replace } => {
                self.create_view(statement, new, query, *or_replace).await
            }
            TableStatement::CreateMaterialized { new, query, with_data } => {
                self.create_materialized_view(statement, new, query, *with_data).await
            }
            TableStatement::Refresh { name, concurrently: true, .. } => self.refresh_concurrently(name).await,
            TableStatement::Refresh { name, with_data, .. } => self.refresh(name, *with_data).await,
            TableStatement::Reindex { kind, name } => reindex::reindex(self, *kind, name).await,
            TableStatement::Alter { kind, if_exists, name, changes } => {
                self.alter_table(statement, (*kind, name), *if_exists, changes).await
            }
        }
    }

    /// Executes a statement that makes or changes any other object.
    pub(crate) async fn run_object_statement(
        &mut self,
        statement: &Statement,
        about: &ObjectStatement,
    ) -> Result<Outcome, SqlError> {
        match about {
            ObjectStatement::Comment { target, text } => self.comment(target, text.clone()).await,
            ObjectStatement::AlterSequence { if_exists, name, change } => {
                self.alter_sequence(name, *if_exists, change).await
            }
            ObjectStatement::CreateDatabase { if_not_exists, name, options } => {
                self.create_database(normalize(name), *if_not_exists, options).await
            }
            ObjectStatement::LimitConnections { name, limit } => self.limit_database_connections(name, limit).await,
            ObjectStatement::DropDatabase { name, if_exists, force } => {
                self.drop_database(&normalize(name), *if_exists, *force).await
            }
            ObjectStatement::SetOwner { kind: ast::ObjectType::Schema, name, owner } => {
                self.set_schema_owner(name, owner).await
            }
            ObjectStatement::SetOwner { name, owner, .. } => self.set_database_owner(name, owner).await,
            ObjectStatement::Rename { kind: ast::ObjectType::Schema, name, new } => {
                Box::pin(self.rename_schema(name, normalize(new))).await
            }
            ObjectStatement::Rename { name, new, .. } => self.rename_database(name, normalize(new)).await,
            ObjectStatement::RenameIndex { if_exists, name, new } => {
                self.rename_index(name, *if_exists, normalize(new)).await
            }
            ObjectStatement::Access(about) => Box::pin(self.run_access_statement(statement, about)).await,
            ObjectStatement::Routine(about) => Box::pin(self.run_routine_statement(statement, about)).await,
            ObjectStatement::Statistics(about) => Box::pin(self.run_statistics_statement(about)).await,
            ObjectStatement::DropPart { part, if_exists } => self.drop_named_part(part, *if_exists).await,
            ObjectStatement::RenamePart { part, name } => self.rename_part(part, normalize(name)).await,
        }
    }

    async fn run_access_statement(
        &mut self,
        statement: &Statement,
        about: &AccessStatement,
    ) -> Result<Outcome, SqlError> {
        let verb = |change: &GrantClauses| if change.is_grant { "GRANT" } else { "REVOKE" };
        match about {
            AccessStatement::CreateRole { name, is_user, options } => {
                self.create_role(normalize(name), *is_user, options).await
            }
            AccessStatement::AlterRole { role, options } => self.alter_role(role, options).await,
            AccessStatement::RenameRole { role, name } => self.rename_role(role, normalize(name)).await,
            AccessStatement::DropRoles { roles, if_exists } => self.drop_roles(roles, *if_exists).await,
            AccessStatement::Configure { role, database, change } => {
                self.configure(role.as_ref(), database.as_ref(), change).await
            }
            AccessStatement::Membership { roles, change } => {
                self.grant_roles(roles, change).await.and(done(format!("{} ROLE", verb(change))))
            }
            AccessStatement::Privileges { privileges, class, objects, change } => {
                self.grant_privileges(privileges, *class, objects, change).await.and(done(verb(change)))
            }
            AccessStatement::DefaultPrivileges { roles, schemas, privileges, class, change } => {
                self.alter_default_privileges((roles, schemas), privileges, *class, change).await
            }
            AccessStatement::ReassignOwned { roles, to } => self.reassign_owned(roles, to).await,
            AccessStatement::DropOwned { roles, cascade } => self.drop_owned(roles, *cascade).await,
            AccessStatement::Policy(clauses) => {
                self.check_kept_literals(statement)?;
                self.put_policy(clauses).await
            }
        }
    }

    async fn run_routine_statement(
        &mut self,
        statement: &Statement,
        about: &RoutineStatement,
    ) -> Result<Outcome, SqlError> {
        match about {
            RoutineStatement::Create(new) => self.create_routine(new).await,
            RoutineStatement::Alter { routine, change } => self.alter_routine(routine, change).await,
            RoutineStatement::Drop { routines, if_exists, cascade } => {
                self.drop_routines(routines, *if_exists, *cascade).await
            }
            RoutineStatement::CreateTrigger(new) => {
                self.check_kept_literals(statement)?;
                self.create_trigger(new).await
            }
            RoutineStatement::CreateExtension { name, if_not_exists, schema, version } => {
                self.create_extension(normalize(name), *if_not_exists, schema.as_ref(), version.as_deref()).await
            }
            RoutineStatement::DropExtensions { names, if_exists, cascade } => {
                self.drop_extensions(names, *if_exists, *cascade).await
            }
        }
    }

    /// Makes the transaction one that changes the session's database.
    pub(crate) async fn begin_ddl(&mut self) -> Result<(), SqlError> {
        let handle = self.handle().await?;
        let part = CatalogPart::Database(handle.view.database_id);
        self.begin_ddl_of(part).await
    }

    /// Makes the transaction one that changes this part of the catalog.
    async fn begin_ddl_of(&mut self, part: CatalogPart) -> Result<(), SqlError> {
        let handle = self.handle().await?;
        // What it reads of the catalog, and of the tables that it alters, must hold when it commits.
        handle.transaction.promote();
        let catalog = &handle.catalog;
        let ddl = handle.ddl.get_or_insert_with(|| DdlState::new(CatalogWriter::new(catalog.clone())));
        ddl.writer.enter(&handle.transaction, part).await?;
        // Entering may have waited, or reloaded the catalog at the transaction's snapshot.
        self.follow_access();
        Ok(())
    }

    /// The transaction and what it changes. REQUIRES: `begin_ddl`.
    fn ddl(&mut self) -> (&mut Handle, Arc<Catalog>, Arc<SessionView>) {
        let view = self.view();
        let handle = self.open_handle();
        let catalog = handle.catalog().clone();
        (handle, catalog, view)
    }

    /// Writes an object. A table's version rises, and its lock goes.
    async fn put_descriptor(&mut self, mut descriptor: Descriptor) -> Result<(), SqlError> {
        let warning = collation::remove_gated(&mut descriptor, &self.context().catalog, &*self.shared.cluster);
        if let Some(warning) = warning {
            self.warning(warning);
        }
        let (handle, catalog, session) = self.ddl();
        let (context, is_new) =
            (pg_catalog::Context { catalog, session }, handle.catalog().descriptor(descriptor.id()).is_none());
        user_type::note_dependencies(&mut descriptor, &context)?;
        if is_new {
            grant::apply_default_privileges(&mut descriptor, &context);
        }
        ownership::check_roles_exist(&mut descriptor, &context.catalog)?;
        drop(context);
        let ddl = handle.ddl.as_mut().ok_or_else(|| SqlError::internal("the catalog is changed unprepared"))?;
        ddl.is_awaited |= match descriptor {
            Descriptor::Table(_) => false,
            Descriptor::Role(_) | Descriptor::Routine(_) | Descriptor::Extension(_) => true,
            // Whoever does not find a new one looks for a newer catalog.
            _ => !is_new,
        };
        if let Descriptor::Table(table) = &mut descriptor {
            table.version += 1;
            table.lock = None;
            table.prune_comments();
        }
        ddl.writer.put(&handle.transaction, descriptor).await
    }

    async fn put_table(&mut self, mut descriptor: TableDescriptor) -> Result<Arc<Table>, SqlError> {
        // The previous release accepts and ignores these hints, so they must not fail a statement during an upgrade. A table
        // that has some already got them through a node whose gate opened earlier.
        if let Err(gated) = self.shared.cluster.require(Feature::STORED_TUNING_HINTS)
            && self.table_by_id(descriptor.id).is_none_or(|old| !old.descriptor().clone().clear_gated_hints())
            && descriptor.clear_gated_hints()
        {
            self.activity.warn(gated.detail("The tuning hint was not stored."));
        }

        let id = descriptor.id;
        self.put_descriptor(Descriptor::Table(Box::new(descriptor))).await?;
        let (_, catalog, _) = self.ddl();
        catalog.table(id).cloned().ok_or_else(|| SqlError::internal("a table vanished while it was written"))
    }

    async fn delete_descriptor(&mut self, id: u32) -> Result<(), SqlError> {
        let handle = self.open_handle();
        let ddl = handle.ddl.as_mut().ok_or_else(|| SqlError::internal("the catalog is changed unprepared"))?;
        let catalog = &ddl.writer.catalog;
        ddl.is_awaited |=
            catalog.role(id).is_some() || catalog.routine(id).is_some() || catalog.extensions().any(|one| one.id == id);
        ddl.writer.delete(&handle.transaction, id).await
    }

    /// What a name stands for, for a statement that is about to change it.
    async fn find_to_change<T>(
        &mut self,
        find: impl Fn(&Catalog, &SessionView) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.handle().await?;
        let (_, catalog, view) = self.ddl();
        if let Ok(found) = find(&catalog, &view) {
            return Ok(found);
        }
        // Another node may have created it since this one last looked. Whoever changes the catalog sees it as it is.
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        find(&catalog, &view)
    }

    /// The table or the materialized view of that name, locked against everybody else, for its owner to change it.
    async fn table_to_change(&mut self, parts: &[String]) -> Result<Arc<Table>, SqlError> {
        let table = self.find_to_change(|catalog, view| sql_bind::find_table(catalog, view, parts)).await?;
        self.table_to_change_by_id(table.id).await
    }

    /// The same by its ID, be it a plain view.
    async fn table_to_change_by_id(&mut self, id: u32) -> Result<Arc<Table>, SqlError> {
        self.locked_table_if(id, |roles, table| roles.require_ownership(table.securable())).await
    }

    /// The same for whoever passes a test. That is made before the table is locked, which keeps others waiting, and again afterwards.
    async fn locked_table_if(
        &mut self,
        id: u32,
        test: impl Fn(&EnabledRoles, &Table) -> Result<(), SqlError>,
    ) -> Result<Arc<Table>, SqlError> {
        self.table_by_id(id).iter().try_for_each(|table| test(&self.roles(), table))?;
        let table = self.locked_table(id).await?;
        test(&self.roles(), &table).map(|()| table)
    }

    /// The same for anybody: it changes along with something else.
    async fn locked_table(&mut self, id: u32) -> Result<Arc<Table>, SqlError> {
        let gone = |name: &str| SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"));
        let table = self.table_by_id(id).ok_or_else(|| gone(&id.to_string()))?;
        self.lock_for_ddl(&table).await?;
        self.table_by_id(id).ok_or_else(|| gone(&table.name))
    }

    /// A copy of any object that nobody else can change from now on; none if it is gone.
    async fn descriptor_to_change(&mut self, id: u32) -> Result<Option<Descriptor>, SqlError> {
        if self.table_by_id(id).is_some() {
            self.locked_table(id).await?;
        } else if self.catalog().database_by_id(id).is_some() {
            self.begin_ddl_of(CatalogPart::Databases).await?;
            self.begin_ddl_of(CatalogPart::Database(id)).await?;
        } else {
            self.begin_ddl().await?;
        }
        Ok(self.catalog().descriptor(id))
    }

    /// A table as the transaction sees it now.
    fn table_by_id(&mut self, id: u32) -> Option<Arc<Table>> {
        self.open_handle().catalog().table(id).cloned()
    }

    /// What expressions are bound in: the transaction's catalog, and the session.
    fn context(&mut self) -> pg_catalog::Context {
        let (_, catalog, session) = self.ddl();
        pg_catalog::Context { catalog, session }
    }

    /// Writes a locked table with a new, empty place for each index. The old ones are cleared after the commit.
    async fn put_emptied(&mut self, mut table: TableDescriptor) -> Result<Arc<Table>, SqlError> {
        table.all_indexes().for_each(|index| self.mark_stale(table.id, index.index_id));
        self.give_new_places(&mut table).await?;
        let table = self.put_table(table).await?;
        self.begin_indexes(&table).await.map(|()| table)
    }

    async fn give_new_places(&self, table: &mut TableDescriptor) -> Result<(), SqlError> {
        for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
            index.index_id = self.shared.manager.allocate_id().await?;
        }
        Ok(())
    }

    /// Marks a table as one that nobody else can use before the commit.
    fn mark_created(&mut self, table_id: u32) {
        if let Some(ddl) = &mut self.open_handle().ddl {
            ddl.created.insert(table_id);
        }
    }

    /// Marks an index as one that nobody sees before the commit.
    /// Each of its buckets gets a range.
    async fn begin_index(&mut self, table_id: u32, index: &IndexDescriptor) -> Result<(), SqlError> {
        if let Some(ddl) = &mut self.open_handle().ddl {
            ddl.fresh.insert((table_id, index.index_id));
        }
        for prefix in IndexKeys::of(table_id, index).bucket_prefixes().into_iter().skip(1).rev() {
            self.shared.cluster.split_at(prefix.into()).await?;
        }
        Ok(())
    }

    /// The same of all of a table's.
    async fn begin_indexes(&mut self, table: &Table) -> Result<(), SqlError> {
        for index in table.all_indexes() {
            self.begin_index(table.id, index).await?;
        }
        Ok(())
    }

    /// Changes the index of this OID. REQUIRES: the table is locked.
    async fn change_index(
        &mut self,
        table: &Table,
        id: u32,
        change: impl FnOnce(&mut IndexDescriptor),
    ) -> Result<(), SqlError> {
        let mut table = table.descriptor().clone();
        change(table.indexes.iter_mut().find(|index| index.id == id).unwrap_or(&mut table.primary));
        self.put_table(table).await.map(drop)
    }

    /// Marks an index as one that nobody uses after the commit.
    fn mark_stale(&mut self, table_id: u32, index_id: u32) {
        if let Some(ddl) = &mut self.open_handle().ddl {
            ddl.stale.insert((table_id, index_id));
        }
    }
}

/// The schema that a new object goes to which is not temporary, if the session may create there, and its name.
fn place(catalog: &Catalog, view: &SessionView, name: &ast::ObjectName) -> Result<(u32, String), SqlError> {
    let mut parts = name_parts(name)?;
    catalog.check_database_qualifier(view.database_id, &parts)?;
    let own = parts.pop().unwrap_or_default();
    let missing =
        |schema: &str| SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"));
    let schema = match parts.pop() {
        Some(schema) => {
            if matches!(schema.as_str(), "pg_catalog" | "information_schema") {
                return Err(SqlError::denied(format!("permission denied to create \"{schema}.{own}\"")));
            }
            if schema == "pg_temp" || is_temporary_schema(&schema) {
                return Err(SqlError::unsupported("creating this in a temporary schema"));
            }
            catalog.schema(view.database_id, &schema).ok_or_else(|| missing(&schema))?
        }
        None => catalog
            .usable_path(view)
            .iter()
            .filter(|schema| **schema != view.temporary_schema)
            .find_map(|schema| catalog.schema(view.database_id, schema))
            .ok_or_else(|| SqlError::new(code::INVALID_SCHEMA_NAME, "no schema has been selected to create in"))?,
    };
    catalog.enabled_in(view).require(schema.securable(), Privileges::CREATE)?;
    Ok((schema.id, own))
}

/// Requires the privilege to add a name to a schema. A session always has it on its temporary schema.
fn require_create(context: &pg_catalog::Context, schema_id: u32) -> Result<(), SqlError> {
    let schema = context.catalog.schema_by_id(schema_id).filter(|_| !context.catalog.is_temporary(schema_id));
    schema.map_or(Ok(()), |schema| context.roles().require(schema.securable(), Privileges::CREATE))
}

/// The name that PostgreSQL gives to what a table has on these columns: `table_columns_label`, with a number if that is not free.
fn free_name(table: &str, columns: &str, label: &str, is_free: impl Fn(&String) -> bool) -> String {
    std::iter::once(label.to_owned())
        .chain((1..).map(|number| format!("{label}{number}")))
        .map(|label| generated_name(table, columns, &label))
        .find(is_free)
        .expect("the numbers do not end")
}

/// The error for a name that is in use.
fn exists_already(name: &str) -> SqlError {
    SqlError::new(code::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"))
}

/// What a name stands for, in the open transaction.
fn resolve(
    catalog: &Catalog,
    view: &SessionView,
    name: &ast::ObjectName,
) -> Result<(Option<RelationRef>, String), SqlError> {
    let parts = name_parts(name)?;
    let names: Vec<&str> = parts.iter().map(String::as_str).collect();
    Ok((catalog.resolve_for(view, &names)?, parts.join(".")))
}

/// The table of a name, or the index of that name with its table.
///
/// # Errors
/// As [`sql_bind::find_table`].
pub(crate) fn table_or_index(
    catalog: &Catalog,
    view: &SessionView,
    name: &ast::ObjectName,
) -> Result<(Arc<Table>, Option<IndexDescriptor>), SqlError> {
    if let (Some(RelationRef::Index { table, index }), _) = resolve(catalog, view, name)?
        && let Some(table) = catalog.table(table)
    {
        return Ok((table.clone(), table.all_indexes().find(|known| known.id == index).cloned()));
    }
    Ok((sql_bind::find_table(catalog, view, &name_parts(name)?)?, None))
}

//! DROP.

use std::time::Duration;

use sql_bind::name_parts;
use sql_catalog::peer_message::Signal;
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, RelationRef, RoleDescriptor};
use sql_error::{SqlError, code};
use sqlparser::ast::{self, ObjectName, ObjectType};

use super::kept::functions;
use super::ownership::objects_in;
use super::{dependents, resolve};
use crate::session::{Outcome, Session, done};

/// How long the other sessions of a database get to end before it is dropped or renamed, as in PostgreSQL; and how often they are looked for.
const SESSIONS_PATIENCE: Duration = Duration::from_secs(5);
const SESSIONS_PAUSE: Duration = Duration::from_millis(20);

impl Session {
    pub(super) async fn drop_objects(&mut self, sql: &ast::Statement) -> Result<Outcome, SqlError> {
        let ast::Statement::Drop { object_type, if_exists, names, cascade, .. } = sql else {
            return Err(SqlError::internal("not DROP"));
        };
        self.handle().await?;
        let mut tables = Vec::new();
        for name in names {
            let dropped = match object_type {
                ObjectType::Table | ObjectType::View | ObjectType::MaterializedView => {
                    let found = self.table_to_drop(name, *object_type).await?;
                    tables.extend(found);
                    found.is_some()
                }
                ObjectType::Index => self.drop_index(name, *cascade).await?,
                ObjectType::Sequence => self.drop_sequence(name, *cascade).await?,
                ObjectType::Schema => self.drop_schema(name, *cascade).await?,
                other => return Err(SqlError::unsupported(format!("DROP {other}"))),
            };
            if !dropped {
                let kind = object_type.to_string().to_lowercase();
                let (code, message) = match object_type {
                    ObjectType::Schema => (code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")),
                    ObjectType::Index => (code::UNDEFINED_OBJECT, format!("{kind} \"{name}\" does not exist")),
                    _ => (code::UNDEFINED_TABLE, format!("{kind} \"{name}\" does not exist")),
                };
                if !if_exists {
                    return Err(SqlError::new(code, message));
                }
                self.notice(format!("{message}, skipping"));
            }
        }
        self.drop_objects_by_id(&tables, *cascade).await?;
        done(format!("DROP {object_type}"))
    }

    /// What a name stands for. In an unknown schema there is nothing.
    async fn find(&mut self, name: &ObjectName) -> Result<Option<RelationRef>, SqlError> {
        let missing = || SqlError::new(code::UNDEFINED_TABLE, "there is none");
        match self.find_to_change(|catalog, view| resolve(catalog, view, name)?.0.ok_or_else(missing)).await {
            Err(error) if matches!(error.code, code::UNDEFINED_TABLE | code::INVALID_SCHEMA_NAME) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Locks the table or the view of this name, if there is one, and answers its ID.
    async fn table_to_drop(&mut self, name: &ObjectName, kind: ObjectType) -> Result<Option<u32>, SqlError> {
        let (found, kind) = (self.find(name).await?, kind.to_string().to_lowercase());
        match found {
            None => Ok(None),
            Some(RelationRef::Table(id))
                if let Some(table) = self.table_by_id(id).filter(|table| table.kind() == kind) =>
            {
                self.require_to_drop(table.securable(), table.schema_id)?;
                let table = self.locked_table(id).await?;
                self.require_to_drop(table.securable(), table.schema_id).map(|()| Some(id))
            }
            Some(_) => Err(wrong_kind(name, &kind)),
        }
    }

    /// Drops objects of any kind that schemas hold, and schemas. They may depend on each other.
    pub(super) async fn drop_objects_by_id(&mut self, ids: &[u32], cascade: bool) -> Result<(), SqlError> {
        let context = self.context();
        let (schemas, rest): (Vec<u32>, Vec<u32>) =
            ids.iter().partition(|id| context.catalog.schema_by_id(**id).is_some());
        let (types, rest): (Vec<u32>, Vec<u32>) =
            rest.iter().partition(|id| context.catalog.type_by_id(**id).is_some());
        let all = rest.iter().flat_map(|id| dependents::of_object(&context, *id));
        let others = all.filter(|dependent| !ids.contains(&dependent.object)).collect();
        let what =
            if let [only] = ids { dependents::describe(&context, *only) } else { "desired object(s)".to_owned() };
        self.drop_dependents(&what, others, cascade).await?;
        for id in rest {
            self.drop_with_dependents(id).await?;
        }
        if !types.is_empty() {
            self.drop_types_if(types.into_iter().collect(), cascade).await?;
        }
        for id in schemas {
            self.drop_schema_if(id, cascade).await?;
        }
        Ok(())
    }

    async fn drop_index(&mut self, name: &ObjectName, cascade: bool) -> Result<bool, SqlError> {
        let (table_id, id) = match self.find(name).await? {
            None => return Ok(false),
            Some(RelationRef::Index { table, index }) => (table, index),
            Some(_) => return Err(wrong_kind(name, "index")),
        };
        let (table, what) = (self.table_to_change_by_id(table_id).await?, format!("index {name}"));
        if table.all_indexes().any(|index| index.id == id && index.constraint) {
            return Err(constraint_needs(name, &table.name));
        }
        let referring =
            dependents::foreign_keys(&self.context().catalog, &table, &what, |key| key.referenced_index == id);
        self.drop_dependents(&what, referring, cascade).await?;
        let mut table = self.table_to_change_by_id(table_id).await?.descriptor().clone();
        self.remove_index(&mut table, id);
        self.put_table(table).await.map(|_| true)
    }

    async fn drop_sequence(&mut self, name: &ObjectName, cascade: bool) -> Result<bool, SqlError> {
        let id = match self.find(name).await? {
            None => return Ok(false),
            Some(RelationRef::Sequence(id)) => id,
            Some(_) => return Err(wrong_kind(name, "sequence")),
        };
        self.begin_ddl().await?;
        self.catalog()
            .sequence(id)
            .iter()
            .try_for_each(|sequence| self.require_to_drop(sequence.securable(), sequence.schema_id))?;
        self.drop_objects_by_id(&[id], cascade).await.map(|()| true)
    }

    async fn drop_schema(&mut self, name: &ObjectName, cascade: bool) -> Result<bool, SqlError> {
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        let name = name_parts(name)?.pop().unwrap_or_default();
        let Some(schema) = catalog.schema(view.database_id, &name).cloned() else { return Ok(false) };
        self.roles().require_ownership(schema.securable())?;
        self.drop_schema_if(schema.id, cascade).await.map(|()| true)
    }

    /// Drops a schema if it is empty, or with all that is in it. REQUIRES: `begin_ddl`.
    pub(super) async fn drop_schema_if(&mut self, schema_id: u32, cascade: bool) -> Result<(), SqlError> {
        let context = self.context();
        let (types, rest): (Vec<u32>, Vec<u32>) =
            context.catalog.contents_of(schema_id).partition(|id| context.catalog.type_by_id(*id).is_some());
        if let Some(first) = rest.first().or(types.first()).filter(|_| !cascade) {
            let [what, first] = [schema_id, *first].map(|id| dependents::describe(&context, id));
            return Err(dependents::still_needed(&what, format!("{first} depends on {what}")));
        }
        for id in rest {
            self.drop_with_dependents(id).await?;
        }
        self.drop_types(types.into_iter().collect()).await?;
        let mut database = self.own_database()?;
        if database.default_privileges.extract_if(.., |entry| entry.schema_id == schema_id).count() > 0 {
            self.put_descriptor(Descriptor::Database(database)).await?;
        }
        self.delete_descriptor(schema_id).await
    }

    pub(super) async fn drop_database(
        &mut self,
        name: &str,
        if_exists: bool,
        force: bool,
    ) -> Result<Outcome, SqlError> {
        self.begin_ddl_of(CatalogPart::Databases).await?;
        let database = match self.database_named(name) {
            Err(error) if if_exists => {
                self.notice(format!("{}, skipping", error.message));
                return done("DROP DATABASE");
            }
            found => found?,
        };
        self.roles().require_ownership(database.securable())?;
        if database.id == self.activity.database_id {
            return Err(SqlError::new(code::OBJECT_IN_USE, "cannot drop the currently open database"));
        }
        self.wait_until_unused(&database, force).await?;
        self.begin_ddl_of(CatalogPart::Database(database.id)).await?;
        // Nothing outside depends on what is in it.
        for id in Vec::from_iter(objects_in(&self.catalog(), database.id)) {
            if self.table_by_id(id).is_some() {
                let table = self.locked_table(id).await?;
                table
                    .all_indexes()
                    .filter(|_| !table.is_plain_view())
                    .for_each(|index| self.mark_stale(id, index.index_id));
            }
            self.delete_descriptor(id).await?;
        }
        for role in self.catalog().roles().filter(|role| role.settings.iter().any(|(id, ..)| *id == database.id)) {
            let mut role = RoleDescriptor::clone(role);
            role.settings.retain(|(id, ..)| *id != database.id);
            self.put_descriptor(Descriptor::Role(role)).await?;
        }
        self.delete_descriptor(database.id).await.and(done("DROP DATABASE"))
    }

    /// Returns once no node that answers has a session in a database. With `force` they are ended.
    ///
    /// # Errors
    /// 55006 if some stay; 42501 for one that the user may not end.
    pub(super) async fn wait_until_unused(
        &mut self,
        database: &DatabaseDescriptor,
        force: bool,
    ) -> Result<(), SqlError> {
        let (context, begun) = (self.context(), tokio::time::Instant::now());
        let peers = &self.shared.resources.peers;
        loop {
            let mut sessions = peers.sessions(&self.activity).await;
            sessions.retain(|session| session.database_id == database.id);
            if sessions.is_empty() {
                return Ok(());
            }
            if begun.elapsed() >= SESSIONS_PATIENCE {
                let message = format!("database \"{}\" is being accessed by other users", database.name);
                return Err(SqlError::new(code::OBJECT_IN_USE, message));
            }
            if force {
                for session in &sessions {
                    peers.check_signal(functions(&context), session.backend_pid, Signal::Terminate).await?;
                }
                for session in &sessions {
                    peers.signal(session.backend_pid, Signal::Terminate).await?;
                }
            }
            tokio::time::sleep(SESSIONS_PAUSE).await;
        }
    }
}

fn wrong_kind(name: &ObjectName, kind: &str) -> SqlError {
    let article = if kind == "index" { "an" } else { "a" };
    SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {article} {kind}"))
}

fn constraint_needs(name: &ObjectName, table: &str) -> SqlError {
    SqlError::new(
        code::DEPENDENT_OBJECTS_STILL_EXIST,
        format!("cannot drop index {name} because constraint {name} on table {table} requires it"),
    )
    .hint(format!("You can drop constraint {name} on table {table} instead."))
}

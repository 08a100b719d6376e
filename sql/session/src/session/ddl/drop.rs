//! DROP.

use sql_bind::name_parts;
use sql_catalog::{CatalogPart, RelationRef};
use sql_error::{SqlError, code};
use sqlparser::ast::{self, ObjectName, ObjectType};

use super::{dependents, resolve};
use crate::session::{Outcome, Session, done};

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
                ObjectType::Database => self.drop_database(name).await?,
                other => return Err(SqlError::unsupported(format!("DROP {other}"))),
            };
            if !dropped {
                let kind = object_type.to_string().to_lowercase();
                let (code, message) = match object_type {
                    ObjectType::Schema => (code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")),
                    ObjectType::Database => (code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist")),
                    ObjectType::Index => (code::UNDEFINED_OBJECT, format!("{kind} \"{name}\" does not exist")),
                    _ => (code::UNDEFINED_TABLE, format!("{kind} \"{name}\" does not exist")),
                };
                if !if_exists {
                    return Err(SqlError::new(code, message));
                }
                self.notice(format!("{message}, skipping"));
            }
        }
        self.drop_tables(&tables, *cascade).await?;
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
            Some(RelationRef::Table(id)) if self.table_by_id(id).is_some_and(|table| table.kind() == kind) => {
                self.table_to_change_by_id(id).await.map(|_| Some(id))
            }
            Some(_) => Err(wrong_kind(name, &kind)),
        }
    }

    /// Drops locked tables or views, which may depend on each other.
    async fn drop_tables(&mut self, ids: &[u32], cascade: bool) -> Result<(), SqlError> {
        let context = self.context();
        let tables: Vec<_> = ids.iter().filter_map(|id| context.catalog.table(*id)).collect();
        let all = tables.iter().flat_map(|table| dependents::of_relation(&context, table));
        let others = all.filter(|dependent| !ids.contains(&dependent.table)).collect();
        let what = if let [only] = tables[..] {
            format!("{} {}", only.kind(), only.name)
        } else {
            "desired object(s)".to_owned()
        };
        self.drop_dependents(&what, others, cascade).await?;
        for id in ids {
            self.drop_with_dependents(*id).await?;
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
        let users = dependents::of_sequence(&self.context(), id);
        self.drop_dependents(&format!("sequence {name}"), users, cascade).await?;
        self.delete_descriptor(id).await?;
        Ok(true)
    }

    async fn drop_schema(&mut self, name: &ObjectName, cascade: bool) -> Result<bool, SqlError> {
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        let name = name_parts(name)?.pop().unwrap_or_default();
        let Some(schema) = catalog.schema(view.database_id, &name).cloned() else { return Ok(false) };
        let is_empty =
            catalog.relations_in(schema.id).next().is_none() && catalog.types().all(|ty| ty.schema_id != schema.id);
        if !(cascade || is_empty) {
            return Err(SqlError::new(
                code::DEPENDENT_OBJECTS_STILL_EXIST,
                format!("cannot drop schema {name} because other objects depend on it"),
            )
            .hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        self.drop_schema_with_contents(schema.id).await.map(|()| true)
    }

    /// REQUIRES: `begin_ddl`.
    pub(super) async fn drop_schema_with_contents(&mut self, schema_id: u32) -> Result<(), SqlError> {
        let catalog = self.context().catalog;
        let relations: Vec<RelationRef> = catalog.relations_in(schema_id).map(|(_, relation)| relation).collect();
        for relation in &relations {
            if let RelationRef::Sequence(id) = relation {
                let is_outside = |table| catalog.table(table).is_some_and(|table| table.schema_id != schema_id);
                let mut users = dependents::of_sequence(&self.context(), *id);
                users.retain(|user| is_outside(user.table));
                self.drop_dependents("a sequence", users, true).await?;
            }
        }
        self.drop_relations(&relations).await?;
        self.drop_types(catalog.types().filter(|ty| ty.schema_id == schema_id).map(|ty| ty.id).collect()).await?;
        self.delete_descriptor(schema_id).await
    }

    async fn drop_relations(&mut self, relations: &[RelationRef]) -> Result<(), SqlError> {
        for relation in relations {
            if let RelationRef::Table(id) = relation {
                self.drop_with_dependents(*id).await?;
            }
        }
        for relation in relations {
            if let RelationRef::Sequence(id) = relation {
                self.delete_descriptor(*id).await?;
            }
        }
        Ok(())
    }

    async fn drop_database(&mut self, name: &ObjectName) -> Result<bool, SqlError> {
        self.begin_ddl_of(CatalogPart::Databases).await?;
        let (_, catalog, view) = self.ddl();
        let name = name_parts(name)?.pop().unwrap_or_default();
        let Some(database) = catalog.database(&name).cloned() else { return Ok(false) };
        if database.id == view.database_id {
            return Err(SqlError::new("55006", "cannot drop the currently open database"));
        }
        self.begin_ddl_of(CatalogPart::Database(database.id)).await?;
        let (_, catalog, _) = self.ddl();
        let schemas: Vec<u32> =
            catalog.schemas().filter(|schema| schema.database_id == database.id).map(|schema| schema.id).collect();
        for schema in schemas {
            let relations: Vec<RelationRef> = catalog.relations_in(schema).map(|(_, relation)| relation).collect();
            self.drop_relations(&relations).await?;
            for ty in catalog.types().filter(|ty| ty.schema_id == schema) {
                self.delete_descriptor(ty.id).await?;
            }
            self.delete_descriptor(schema).await?;
        }
        self.delete_descriptor(database.id).await?;
        Ok(true)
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

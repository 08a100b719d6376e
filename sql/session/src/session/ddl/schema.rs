//! CREATE SCHEMA, ALTER SCHEMA, CREATE DATABASE.

use sql_bind::{name_parts, normalize};
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, SchemaDescriptor};
use sql_error::{SqlError, code};
use sqlparser::ast::{self, SchemaName};

use super::role_named;
use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn create_schema(&mut self, sql: &ast::Statement) -> Result<Outcome, SqlError> {
        let ast::Statement::CreateSchema { schema_name, if_not_exists, .. } = sql else {
            return Err(SqlError::internal("not CREATE SCHEMA"));
        };
        let (name, owner) = match schema_name {
            SchemaName::Simple(name) => (name_parts(name)?.pop().unwrap_or_default(), None),
            SchemaName::NamedAuthorization(name, owner) => {
                (name_parts(name)?.pop().unwrap_or_default(), Some(role_named(owner)?))
            }
            SchemaName::UnnamedAuthorization(owner) => (normalize(owner), Some(role_named(owner)?)),
        };
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        if name.starts_with("pg_") || name == "information_schema" {
            return Err(SqlError::new("42939", format!("unacceptable schema name \"{name}\""))
                .detail("The prefix \"pg_\" is reserved for system schemas."));
        }
        if catalog.schema(view.database_id, &name).is_some() {
            if *if_not_exists {
                self.notice(format!("schema \"{name}\" already exists, skipping"));
                return done("CREATE SCHEMA");
            }
            return Err(SqlError::new(code::DUPLICATE_SCHEMA, format!("schema \"{name}\" already exists")));
        }
        let id = self.shared.manager.allocate_id().await?;
        let owner = owner.unwrap_or_else(|| view.user.clone());
        let schema = SchemaDescriptor { id, database_id: view.database_id, name, owner, comment: None };
        self.put_descriptor(Descriptor::Schema(schema)).await?;
        done("CREATE SCHEMA")
    }

    /// The schema of a name, for a statement that is about to change it.
    pub(super) async fn schema_to_change(&mut self, name: &ast::Ident) -> Result<SchemaDescriptor, SqlError> {
        self.begin_ddl().await?;
        let ((_, catalog, view), name) = (self.ddl(), normalize(name));
        match catalog.schema(view.database_id, &name) {
            Some(schema) => Ok(SchemaDescriptor::clone(schema)),
            None if matches!(&*name, "pg_catalog" | "information_schema") => {
                Err(SqlError::unsupported("changing a system schema"))
            }
            None => Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"))),
        }
    }

    pub(super) async fn set_schema_owner(
        &mut self,
        name: &ast::Ident,
        owner: &ast::Owner,
    ) -> Result<Outcome, SqlError> {
        let (schema, owner) = (self.schema_to_change(name).await?, self.new_owner(owner)?);
        self.put_descriptor(Descriptor::Schema(SchemaDescriptor { owner, ..schema })).await?;
        done("ALTER SCHEMA")
    }

    pub(super) async fn create_database(&mut self, sql: &ast::Statement) -> Result<Outcome, SqlError> {
        let ast::Statement::CreateDatabase { db_name, if_not_exists, .. } = sql else {
            return Err(SqlError::internal("not CREATE DATABASE"));
        };
        let name = name_parts(db_name)?.pop().unwrap_or_default();
        self.begin_ddl_of(CatalogPart::Databases).await?;
        let (_, catalog, view) = self.ddl();
        if catalog.database(&name).is_some() {
            if *if_not_exists {
                self.notice(format!("database \"{name}\" already exists, skipping"));
                return done("CREATE DATABASE");
            }
            return Err(SqlError::new(code::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")));
        }
        let id = self.shared.manager.allocate_id().await?;
        let public = self.shared.manager.allocate_id().await?;
        self.begin_ddl_of(CatalogPart::Database(id)).await?;
        let database = DatabaseDescriptor::new(id, &name, &view.user);
        let schema = database.public_schema(public);
        self.put_descriptor(Descriptor::Database(database)).await?;
        self.put_descriptor(Descriptor::Schema(schema)).await?;
        done("CREATE DATABASE")
    }
}

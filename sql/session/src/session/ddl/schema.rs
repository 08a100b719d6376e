//! CREATE and ALTER of schemas and databases.

use sql_bind::{name_parts, normalize};
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, SchemaDescriptor};
use sql_error::{SqlError, code};
use sqlparser::ast::{self, SchemaName};

use super::role_named;
use crate::session::utility::setting_text;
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

    /// The database of a name, likewise.
    pub(super) async fn database_to_change(&mut self, name: &ast::Ident) -> Result<DatabaseDescriptor, SqlError> {
        let find = |session: &mut Session, name: String| {
            let missing = || SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"));
            session.context().catalog.database(&name).map(|found| DatabaseDescriptor::clone(found)).ok_or_else(missing)
        };
        self.begin_ddl_of(CatalogPart::Databases).await?;
        let id = find(self, normalize(name))?.id;
        // Its zone is changed by whoever has entered the database itself.
        self.begin_ddl_of(CatalogPart::Database(id)).await?;
        find(self, normalize(name))
    }

    pub(super) async fn set_database_owner(
        &mut self,
        name: &ast::Ident,
        owner: &ast::Owner,
    ) -> Result<Outcome, SqlError> {
        let (database, owner) = (self.database_to_change(name).await?, self.new_owner(owner)?);
        self.put_descriptor(Descriptor::Database(DatabaseDescriptor { owner, ..database })).await?;
        done("ALTER DATABASE")
    }

    pub(super) async fn create_database(
        &mut self,
        name: String,
        if_not_exists: bool,
        options: &[(ast::Ident, ast::Expr)],
    ) -> Result<Outcome, SqlError> {
        let mut owner = self.view().user.clone();
        for (option, value) in options {
            match (&*normalize(option), setting_text(value, "")) {
                ("owner", role) => owner = role_named(&ast::Ident::with_quote('"', role))?,
                (option, value) => check_database_option(option, &value)?,
            }
        }
        self.begin_ddl_of(CatalogPart::Databases).await?;
        if self.context().catalog.database(&name).is_some() {
            if if_not_exists {
                self.notice(format!("database \"{name}\" already exists, skipping"));
                return done("CREATE DATABASE");
            }
            return Err(SqlError::new(code::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")));
        }
        let id = self.shared.manager.allocate_id().await?;
        let public = self.shared.manager.allocate_id().await?;
        self.begin_ddl_of(CatalogPart::Database(id)).await?;
        let database = DatabaseDescriptor::new(id, &name, &owner);
        let schema = database.public_schema(public);
        self.put_descriptor(Descriptor::Database(database)).await?;
        self.put_descriptor(Descriptor::Schema(schema)).await?;
        done("CREATE DATABASE")
    }
}

/// Refuses an option of CREATE DATABASE unless it says what all databases are.
fn check_database_option(option: &str, value: &str) -> Result<(), SqlError> {
    let taken: &[&str] = match option {
        "template" => &["template0", "template1"],
        "encoding" => &["utf8", "utf-8", "unicode", "6"],
        "locale" | "lc_collate" | "lc_ctype" => &["c", "posix", "c.utf-8", "c.utf8"],
        "locale_provider" => &["libc"],
        "tablespace" => &["pg_default"],
        "connection limit" => &["-1"],
        "allow_connections" => &["true", "on"],
        "is_template" => &["false", "off"],
        "strategy" => &["wal_log", "file_copy"],
        "icu_locale" | "collation_version" | "oid" => &[],
        _ => return Err(SqlError::syntax(format!("option \"{option}\" not recognized"))),
    };
    match taken.iter().any(|known| known.eq_ignore_ascii_case(value)) {
        true => Ok(()),
        false => Err(SqlError::unsupported(format!("CREATE DATABASE with {} {value}", option.to_uppercase()))),
    }
}

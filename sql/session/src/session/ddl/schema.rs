//! CREATE and ALTER of schemas and databases.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::{name_parts, normalize};
use sql_catalog::{CatalogPart, DatabaseDescriptor, Descriptor, Privileges, SchemaDescriptor};
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_parser::{AccessStatement, ObjectStatement, RoutineStatement, Statement, StatementKind, TableStatement};
use sqlparser::ast;

use crate::connection_limits::parse_connection_limit;
use crate::session::utility::setting_text;
use crate::session::{Outcome, Session, done};

impl Session {
    /// Answers the schema, unless it was there before. Without a name it has that of its owner.
    pub(crate) async fn create_schema(
        &mut self,
        name: Option<&ast::Ident>,
        owner: Option<&ast::Owner>,
        if_not_exists: bool,
    ) -> Result<Option<SchemaDescriptor>, SqlError> {
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        let owner = owner.map_or(Ok(view.user().id), |owner| self.own_role(owner))?;
        let name = name.map_or_else(|| catalog.role_name(owner), normalize);
        self.require_on_database(Privileges::CREATE)?;
        match self.check_schema_name(&name) {
            Err(error) if if_not_exists && error.code == code::DUPLICATE_SCHEMA => {
                self.notice(format!("{}, skipping", error.message));
                return Ok(None);
            }
            checked => checked?,
        }
        let id = self.shared.manager.allocate_id().await?;
        let schema = SchemaDescriptor::new(id, view.database_id, &name, owner);
        self.put_descriptor(Descriptor::Schema(schema.clone())).await.map(|_| Some(schema))
    }

    /// Refuses a name that a schema cannot get.
    pub(super) fn check_schema_name(&self, name: &str) -> Result<(), SqlError> {
        if name.starts_with("pg_") || name == "information_schema" {
            return Err(SqlError::new(code::RESERVED_NAME, format!("unacceptable schema name \"{name}\""))
                .detail("The prefix \"pg_\" is reserved for system schemas."));
        }
        match self.catalog().schema(self.activity.database_id, name) {
            Some(_) => Err(SqlError::new(code::DUPLICATE_SCHEMA, format!("schema \"{name}\" already exists"))),
            None => Ok(()),
        }
    }

    /// Executes the statements within CREATE SCHEMA, as the schema's owner and with the schema first on the search path.
    pub(crate) async fn fill_schema(
        &mut self,
        statement: &Statement,
        schema: &SchemaDescriptor,
        elements: &[StatementKind],
    ) -> Result<(), SqlError> {
        if elements.is_empty() {
            return Ok(());
        }
        self.check_kept_literals(statement)?;
        let turns = elements.iter().map(|element| Ok((turn_of(element, &schema.name)?, element)));
        let mut elements = turns.collect::<Result<Vec<_>, SqlError>>()?;
        elements.sort_by_key(|(turn, _)| *turn);
        let path: Vec<String> =
            [&schema.name].into_iter().chain(&self.view().search_path).map(|name| quote_identifier(name)).collect();
        let values = [("search_path".to_owned(), path.join(", "))];
        let entered = self.settings.enter_routine(Some(self.user_of(schema.owner)?), &values, None)?;
        for (_, element) in elements {
            super::require_schema_usage(self, element).await?;
            match element {
                StatementKind::Sql(sql) => self.run_ddl(statement, sql).await?,
                StatementKind::Table(about) => self.run_table_statement(statement, about, &Arc::from([])).await?,
                StatementKind::Object(about) => Box::pin(self.run_object_statement(statement, about)).await?,
                _ => return Err(SqlError::internal("a schema has a statement that has no turn")),
            };
        }
        self.settings.leave_routine(entered, &values);
        Ok(())
    }

    /// A copy of the schema of a name.
    pub(super) fn schema_named(&self, name: &str) -> Result<SchemaDescriptor, SqlError> {
        match self.catalog().schema(self.activity.database_id, name) {
            Some(schema) => Ok(SchemaDescriptor::clone(schema)),
            None if matches!(name, "pg_catalog" | "information_schema") => {
                Err(SqlError::unsupported("changing a system schema"))
            }
            None => Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"))),
        }
    }

    /// The same for its owner to change it.
    pub(super) async fn schema_to_change(&mut self, name: &ast::Ident) -> Result<SchemaDescriptor, SqlError> {
        self.begin_ddl().await?;
        let schema = self.schema_named(&normalize(name))?;
        self.roles().require_ownership(schema.securable()).map(|()| schema)
    }

    pub(super) async fn set_schema_owner(
        &mut self,
        name: &ast::Ident,
        owner: &ast::Owner,
    ) -> Result<Outcome, SqlError> {
        let (schema, owner) = (self.schema_to_change(name).await?, self.own_role(owner)?);
        self.require_on_database(Privileges::CREATE)?;
        self.put_with_owner(Descriptor::Schema(schema), owner).await.and(done("ALTER SCHEMA"))
    }

    /// A copy of the database of a name.
    pub(super) fn database_named(&self, name: &str) -> Result<DatabaseDescriptor, SqlError> {
        let missing = || SqlError::new(code::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"));
        self.catalog().database(name).map(|found| DatabaseDescriptor::clone(found)).ok_or_else(missing)
    }

    /// The same of the session's.
    pub(super) fn own_database(&self) -> Result<DatabaseDescriptor, SqlError> {
        let dropped = || SqlError::new(code::INVALID_CATALOG_NAME, "the database of this session was dropped");
        self.catalog()
            .database_by_id(self.activity.database_id)
            .map(|found| DatabaseDescriptor::clone(found))
            .ok_or_else(dropped)
    }

    /// The database of a name, for its owner to change it.
    pub(super) async fn database_to_change(&mut self, name: &ast::Ident) -> Result<DatabaseDescriptor, SqlError> {
        self.begin_ddl_of(CatalogPart::Databases).await?;
        let database = self.database_named(&normalize(name))?;
        self.roles().require_ownership(database.securable())?;
        // Its zone and its default privileges are changed by whoever has entered the database itself.
        self.begin_ddl_of(CatalogPart::Database(database.id)).await?;
        self.database_named(&database.name)
    }

    pub(super) async fn set_database_owner(
        &mut self,
        name: &ast::Ident,
        owner: &ast::Owner,
    ) -> Result<Outcome, SqlError> {
        let (database, owner) = (self.database_to_change(name).await?, self.own_role(owner)?);
        if !self.has_attribute(|role| role.creates_databases) {
            return Err(SqlError::denied("permission denied to change owner of database"));
        }
        self.put_with_owner(Descriptor::Database(database), owner).await.and(done("ALTER DATABASE"))
    }

    pub(super) async fn rename_database(&mut self, old: &ast::Ident, name: String) -> Result<Outcome, SqlError> {
        let database = self.database_to_change(old).await?;
        if !self.has_attribute(|role| role.creates_databases) {
            return Err(SqlError::denied("permission denied to rename database"));
        }
        if self.catalog().database(&name).is_some() {
            return Err(SqlError::new(code::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")));
        }
        if database.id == self.activity.database_id {
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "current database cannot be renamed"));
        }
        self.wait_until_unused(&database, false).await?;
        self.put_descriptor(Descriptor::Database(DatabaseDescriptor { name, ..database }))
            .await
            .and(done("ALTER DATABASE"))
    }

    pub(super) async fn limit_database_connections(
        &mut self,
        name: &ast::Ident,
        limit: &str,
    ) -> Result<Outcome, SqlError> {
        let connection_limit = self.database_connection_limit(limit)?;
        let database = self.database_to_change(name).await?;
        self.put_descriptor(Descriptor::Database(DatabaseDescriptor { connection_limit, ..database })).await?;
        done("ALTER DATABASE")
    }

    /// Parses a database's limit, and checks that every node can enforce it.
    fn database_connection_limit(&self, text: &str) -> Result<Option<u32>, SqlError> {
        let limit = parse_connection_limit(text)?;
        if limit.is_some() {
            self.shared.cluster.require(Feature::DATABASE_CONNECTION_LIMIT)?;
        }
        Ok(limit)
    }

    pub(super) async fn create_database(
        &mut self,
        name: String,
        if_not_exists: bool,
        options: &[(ast::Ident, ast::Expr)],
    ) -> Result<Outcome, SqlError> {
        if !self.has_attribute(|role| role.creates_databases) {
            return Err(SqlError::denied("permission denied to create database"));
        }
        let mut owner = self.view().user().id;
        let mut connection_limit = None;
        for (option, value) in options {
            match (&*normalize(option), setting_text(value, "")) {
                ("owner", role) => owner = self.own_role(&ast::Owner::Ident(ast::Ident::with_quote('"', role)))?,
                ("connection limit", limit) => connection_limit = self.database_connection_limit(&limit)?,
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
        let database = DatabaseDescriptor {
            locale: super::collation::database_locale(options),
            connection_limit,
            ..DatabaseDescriptor::new(id, &name, owner)
        };
        let schema = database.public_schema(public);
        self.put_descriptor(Descriptor::Database(database)).await?;
        self.put_descriptor(Descriptor::Schema(schema)).await?;
        done("CREATE DATABASE")
    }
}

/// When a statement within CREATE SCHEMA is executed: after those that make what it may need.
///
/// # Errors
/// 42601 for one that cannot stand there, 42P15 if it names another schema, 42P16 for what is temporary.
fn turn_of(element: &StatementKind, schema: &str) -> Result<u8, SqlError> {
    let misplaced =
        || SqlError::syntax("CREATE SCHEMA takes only sequences, tables, views, indexes, triggers and GRANT");
    let (turn, name, is_temporary) = match element {
        StatementKind::Sql(ast::Statement::CreateSequence { name, temporary, .. }) => (0, name, *temporary),
        StatementKind::Sql(ast::Statement::CreateIndex(index)) => (3, &index.table_name, false),
        StatementKind::Table(about) => match &**about {
            TableStatement::Create { new, .. } => (1, &new.name, new.is_temporary),
            TableStatement::CreateView { new, .. } => (2, &new.name, new.is_temporary),
            _ => return Err(misplaced()),
        },
        StatementKind::Object(about) => match &**about {
            ObjectStatement::Routine(RoutineStatement::CreateTrigger(new)) => (4, &new.table, false),
            ObjectStatement::Access(AccessStatement::Privileges { .. }) => return Ok(5),
            _ => return Err(misplaced()),
        },
        _ => return Err(misplaced()),
    };
    match &name_parts(name)?[..] {
        [.., other, _] if other != schema => {
            let message =
                format!("CREATE specifies a schema ({other}) different from the one being created ({schema})");
            Err(SqlError::new("42P15", message))
        }
        _ if is_temporary => Err(SqlError::new(
            code::INVALID_TABLE_DEFINITION,
            "cannot create temporary relation in non-temporary schema",
        )),
        _ => Ok(turn),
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

//! CREATE TABLE.

use sql_catalog::Descriptor;
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sqlparser::ast::{self, CreateTableOptions, SqlOption};

use super::build::TableBuilder;
use super::{exists_already, place};
use crate::session::{Outcome, Session, done};

impl Session {
    pub(super) async fn create_table(
        &mut self,
        statement: &Statement,
        create: &ast::CreateTable,
    ) -> Result<Outcome, SqlError> {
        let options = match &create.table_options {
            CreateTableOptions::With(options) => storage_parameters(options)?,
            _ => Vec::new(),
        };
        self.begin_ddl().await?;
        let (_, catalog, view) = self.ddl();
        let (schema_id, name) = place(&catalog, &view, &create.name)?;
        if catalog.relation(schema_id, &name).is_some() {
            if create.if_not_exists {
                self.notice(format!("relation \"{name}\" already exists, skipping"));
                return done("CREATE TABLE");
            }
            return Err(exists_already(&name));
        }
        super::user_type::check_no_type(&catalog, schema_id, &name)?;
        let manager = self.shared.manager.clone();
        let id = manager.allocate_id().await?;
        let mut builder = TableBuilder::new(id, schema_id, &name, &view, &catalog, statement);
        for column in &create.columns {
            builder.add_column(column, &manager).await?;
        }
        for constraint in &create.constraints {
            builder.add_constraint(constraint, &manager).await?;
        }
        let (mut table, sequences, notices) = builder.finish(&manager).await?;
        table.options = options;
        for notice in notices {
            self.notice(notice);
        }
        for sequence in sequences {
            self.put_descriptor(Descriptor::Sequence(sequence)).await?;
        }
        self.mark_created(id);
        let table = self.put_table(table).await?;
        self.begin_indexes(&table).await?;
        done("CREATE TABLE")
    }
}

/// There is one tablespace for tables, which may be named.
fn check_tablespace(name: &str) -> Result<(), SqlError> {
    match name {
        "pg_default" => Ok(()),
        _ => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("tablespace \"{name}\" does not exist"))),
    }
}

/// What PostgreSQL has storage parameters for, by how they begin.
const PARAMETERS: [&str; 8] = [
    "autovacuum_",
    "fillfactor",
    "log_autovacuum_min_duration",
    "parallel_workers",
    "toast.",
    "toast_tuple_target",
    "user_catalog_table",
    "vacuum_",
];

/// Storage parameters as they are kept: without effect, but shown.
///
/// # Errors
/// 22023 for those that PostgreSQL does not have either.
pub(super) fn storage_parameters(options: &[SqlOption]) -> Result<Vec<(String, String)>, SqlError> {
    let kept = options.iter().map(|option| {
        let (name, value) = match option {
            SqlOption::KeyValue { key, value } => (key.value.to_lowercase(), value.to_string()),
            SqlOption::Ident(key) => (key.value.to_lowercase(), "true".to_owned()),
            SqlOption::TableSpace(space) => return check_tablespace(&space.name).map(|()| None),
            other => return Err(SqlError::unsupported(other)),
        };
        if PARAMETERS.iter().any(|known| name.starts_with(known)) {
            return Ok(Some((name, value)));
        }
        Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("unrecognized parameter \"{name}\"")))
    });
    kept.filter_map(Result::transpose).collect()
}

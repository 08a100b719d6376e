//! VACUUM and its like do nothing, but what they name must exist.

use sql_bind::{find_table, name_parts, normalize};
use sql_catalog::{Catalog, pg_catalog};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_execute::dml::clauses::find_column;
use sql_parser::Maintained;

use crate::session::Session;

impl Session {
    pub(super) async fn find_maintained(&mut self, objects: &[Maintained]) -> Result<(), SqlError> {
        let find_all = |catalog: &Catalog| objects.iter().try_for_each(|object| find(object, catalog, &self.view()));
        let manager = &self.shared.manager;
        let found =
            find_all(&self.open.handle.as_ref().map_or_else(|| manager.current(), |open| open.catalog().clone()));
        if found.is_ok() || self.open.handle.as_ref().is_some_and(|open| open.ddl.is_some()) {
            return found;
        }
        // Another node may have created it a moment ago.
        manager.refresh().await?;
        find_all(&manager.current())
    }
}

fn find(object: &Maintained, catalog: &Catalog, view: &SessionView) -> Result<(), SqlError> {
    match object {
        Maintained::Relation(name, columns) => {
            let parts = name_parts(name)?;
            let is_system = match &parts[..] {
                [name] => pg_catalog::table("pg_catalog", name).is_some(),
                [.., schema, name] => pg_catalog::table(schema, name).is_some(),
                [] => false,
            };
            match find_table(catalog, view, &parts) {
                Ok(table) => columns.iter().try_for_each(|column| find_column(&table, &normalize(column)).map(drop)),
                Err(error) if error.code == code::WRONG_OBJECT_TYPE || is_system => Ok(()),
                Err(error) => Err(error),
            }
        }
        Maintained::Schema(name) => {
            let name = normalize(name);
            if matches!(&*name, "pg_catalog" | "information_schema")
                || catalog.schema(view.database_id, &name).is_some()
            {
                return Ok(());
            }
            Err(SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")))
        }
        Maintained::Database(name) => match catalog.database(&normalize(name)) {
            Some(database) if database.id == view.database_id => Ok(()),
            _ => Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "can only reindex the currently open database")),
        },
    }
}

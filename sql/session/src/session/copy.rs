//! COPY: which table or query it is about.

use sql_bind::{find_table, name_parts, normalize};
use sql_error::{SqlError, code};
use sql_execute::copy::{CopyIn, CopyOptions, CopyStream};
use sql_execute::dml::clauses::find_column;
use sql_parser::Statement;
use sqlparser::ast::{self, CopySource, CopyTarget};

use super::{Outcome, Session};

impl Session {
    /// Begins a COPY.
    pub(super) async fn copy(&mut self, statement: &Statement, sql: &ast::Statement) -> Result<Outcome, SqlError> {
        let ast::Statement::Copy { source, to, target, options, .. } = sql else {
            return Err(SqlError::internal("not COPY"));
        };
        if !matches!(target, CopyTarget::Stdin | CopyTarget::Stdout) {
            return Err(SqlError::unsupported("COPY from and to files of the server"));
        }
        let options = CopyOptions::read(options)?;
        if *to {
            return self.copy_out(statement, source, options).await;
        }
        let CopySource::Table { table_name, columns } = source else {
            return Err(SqlError::syntax("COPY FROM needs a table"));
        };
        let running = self.running(std::sync::Arc::from([]));
        let table = find_table(&running.catalog, &running.view, &name_parts(table_name)?)?;
        self.use_tables(&[table.id]).await?;
        let mut targets = Vec::new();
        for column in columns {
            let position = find_column(&table, &normalize(column))?;
            if targets.contains(&position) {
                return Err(SqlError::new(
                    code::DUPLICATE_COLUMN,
                    format!("column \"{}\" specified more than once", normalize(column)),
                ));
            }
            targets.push(position);
        }
        if targets.is_empty() {
            targets.clone_from(&table.visible_positions);
        }
        let indexes: Vec<u32> = table.all_indexes().map(|index| index.index_id).collect();
        let fresh = indexes.into_iter().all(|index| self.is_fresh(table.id, index));
        let unique = table.has_primary_key || table.indexes.iter().any(|index| index.unique);
        CopyIn::new(self.running(std::sync::Arc::from([])), table, targets, options, fresh && !unique)
            .map(|copy| Outcome::CopyIn(Box::new(copy)))
    }

    async fn copy_out(
        &mut self,
        statement: &Statement,
        source: &CopySource,
        options: CopyOptions,
    ) -> Result<Outcome, SqlError> {
        let query = match source {
            CopySource::Query(query) => ast::Statement::Query(query.clone()),
            CopySource::Table { table_name, columns } => {
                let quote = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
                let names: Vec<String> = name_parts(table_name)?.iter().map(|part| quote(part)).collect();
                let items: Vec<String> = columns.iter().map(|column| quote(&normalize(column))).collect();
                let items = if items.is_empty() { "*".to_owned() } else { items.join(", ") };
                let text = format!("SELECT {items} FROM {}", names.join("."));
                let parsed = self.parse(&text)?;
                let query = parsed.first().and_then(|statement| statement.ast()).cloned();
                query.ok_or_else(|| SqlError::internal("COPY made no query"))?
            }
        };
        let (columns, rows) = Box::pin(self.query_rows(&statement.inner(query))).await?;
        Ok(Outcome::CopyOut { columns: columns.len(), data: CopyStream::new(rows, columns, self.view(), options) })
    }
}

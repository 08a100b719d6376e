//! PostgreSQL's statements of maintenance. There is nothing to do for any but ANALYZE, but a script that is wrong there must be told so.

use sql_error::SqlError;
use sqlparser::ast::{ObjectName, ObjectNamePart};

use super::{Grammar, Result};
use crate::statement::{Maintained, StatementKind};

const VACUUM_OPTIONS: [&str; 10] = [
    "full",
    "freeze",
    "verbose",
    "analyze",
    "disable_page_skipping",
    "skip_locked",
    "index_cleanup",
    "process_toast",
    "truncate",
    "parallel",
];

impl Grammar<'_, '_> {
    pub(super) fn maintenance(&mut self) -> Result<StatementKind> {
        let (tag, why, objects) = match self.advance() {
            "vacuum" => {
                let analyzes = match self.maintenance_options("VACUUM", &VACUUM_OPTIONS)? {
                    Some(enabled) => enabled.iter().any(|option| option == "analyze"),
                    None => {
                        ["full", "freeze", "verbose"].into_iter().for_each(|word| _ = self.take(word));
                        self.take("analyze") || self.take("analyse")
                    }
                };
                if analyzes {
                    return Ok(StatementKind::Analyze { tag: "VACUUM", tables: self.maintained_tables()? });
                }
                ("VACUUM", "old versions of rows are removed in the background", self.maintained_tables()?)
            }
            "analyze" | "analyse" => {
                let _ =
                    self.maintenance_options("ANALYZE", &["verbose", "skip_locked"])?.is_some() || self.take("verbose");
                return Ok(StatementKind::Analyze { tag: "ANALYZE", tables: self.maintained_tables()? });
            }
            "reindex" => ("REINDEX", "indexes are kept in order as they are written", vec![self.reindexed()?]),
            "cluster" => ("CLUSTER", "rows are always in the order of the primary key", self.clustered()?),
            _ => ("CHECKPOINT", "what is acknowledged is durable", Vec::new()),
        };
        Ok(StatementKind::Maintenance { tag, why, objects })
    }

    /// `[(option [value], …)]`. Answers those that are not switched off, if there is such a list.
    fn maintenance_options(&mut self, tag: &str, known: &[&str]) -> Result<Option<Vec<String>>> {
        let options = self.optional_tuple(|grammar| {
            let (name, token) = (grammar.peek(), grammar.parser.index());
            let value = grammar.utility_option()?.arg.map(|value| value.to_string().replace('\'', "").to_lowercase());
            let option = name.replace("analyse", "analyze");
            if known.contains(&option.as_str()) {
                return Ok((!matches!(value.as_deref(), Some("false" | "off" | "0"))).then_some(option));
            }
            Err(grammar.at_token(SqlError::syntax(format!("unrecognized {tag} option \"{name}\"")), token))
        })?;
        Ok((!options.is_empty()).then(|| options.into_iter().flatten().collect()))
    }

    /// `[table [(column, …)], …]`.
    fn maintained_tables(&mut self) -> Result<Vec<Maintained>> {
        if self.at_end() {
            return Ok(Vec::new());
        }
        self.list(|grammar| Ok(Maintained::Relation(grammar.qualified_name()?, grammar.optional_tuple(Self::name)?)))
    }

    fn reindexed(&mut self) -> Result<Maintained> {
        self.maintenance_options("REINDEX", &["concurrently", "tablespace", "verbose"])?;
        if !matches!(self.peek(), "index" | "table" | "schema" | "database" | "system") {
            return self.unexpected();
        }
        let kind = self.advance();
        self.take("concurrently");
        Ok(match kind {
            "index" | "table" => Maintained::Relation(self.qualified_name()?, Vec::new()),
            "schema" => Maintained::Schema(self.name()?),
            _ => Maintained::Database(self.name()?),
        })
    }

    /// `[table [USING index]]`, or `index ON table`.
    fn clustered(&mut self) -> Result<Vec<Maintained>> {
        let _ = self.maintenance_options("CLUSTER", &["verbose"])?.is_some() || self.take("verbose");
        if self.at_end() {
            return Ok(Vec::new());
        }
        let first = self.qualified_name()?;
        let (table, index) = match self.behind("on", Self::qualified_name)? {
            Some(table) => (table, first.0.last().cloned()),
            None => (first, self.behind("using", Self::name)?.map(ObjectNamePart::Identifier)),
        };
        // An index is in the schema of its table.
        let index = index.map(|index| ObjectName([&table.0[..table.0.len() - 1], &[index]].concat()));
        Ok([Some(table), index].into_iter().flatten().map(|name| Maintained::Relation(name, Vec::new())).collect())
    }
}

//! VACUUM, ANALYZE, REINDEX, CLUSTER and CHECKPOINT. An option with any value but false is on.

use sql_error::SqlError;
use sqlparser::ast::{ObjectName, ObjectType};

use super::{Grammar, Result};
use crate::statement::{Maintained, StatementKind};
use crate::table_statement::TableStatement;

const VACUUM_OPTIONS: [&str; 14] = [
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
    "process_main",
    "buffer_usage_limit",
    "skip_database_stats",
    "only_database_stats",
];

impl Grammar<'_, '_> {
    pub(super) fn maintenance(&mut self) -> Result<StatementKind> {
        let (tag, why, objects) = match self.advance() {
            "vacuum" => return self.vacuum(),
            "analyze" | "analyse" => {
                let options = self.maintenance_options("ANALYZE", &["verbose", "skip_locked", "buffer_usage_limit"])?;
                let _ = options.is_some() || self.take("verbose");
                let skips_locked = options.iter().flatten().any(|option| option == "skip_locked");
                let tables = self.maintained_tables()?;
                return Ok(StatementKind::Analyze { is_vacuum: false, is_analyze: true, tables, skips_locked });
            }
            "reindex" => return self.reindex(),
            "cluster" => ("CLUSTER", "rows are always in the order of the primary key", self.clustered()?),
            _ => ("CHECKPOINT", "what is acknowledged is durable", Vec::new()),
        };
        Ok(StatementKind::Maintenance { tag, why, objects })
    }

    fn vacuum(&mut self) -> Result<StatementKind> {
        let options = self.maintenance_options("VACUUM", &VACUUM_OPTIONS)?;
        let skips_locked = options.iter().flatten().any(|option| option == "skip_locked");
        if let Some(enabled) = options.as_ref().filter(|enabled| enabled.iter().any(|own| own == "only_database_stats"))
        {
            return self.vacuum_of_database_statistics(enabled);
        }
        let is_analyze = match options {
            Some(enabled) => enabled.iter().any(|option| option == "analyze"),
            None => {
                ["full", "freeze", "verbose"].into_iter().for_each(|word| _ = self.take(word));
                self.take("analyze") || self.take("analyse")
            }
        };

        Ok(StatementKind::Analyze { is_vacuum: true, is_analyze, tables: self.maintained_tables()?, skips_locked })
    }

    /// vacuumdb ends with `VACUUM (ONLY_DATABASE_STATS)`.
    fn vacuum_of_database_statistics(&mut self, enabled: &[String]) -> Result<StatementKind> {
        let is_work = |option: &String| matches!(&**option, "analyze" | "full" | "freeze" | "skip_database_stats");
        let conflict = match () {
            () if !self.at_end() => "a list of tables",
            () if enabled.iter().any(is_work) => "other VACUUM options",
            () => {
                let why = "databases have no oldest transaction ID";
                return Ok(StatementKind::Maintenance { tag: "VACUUM", why, objects: Vec::new() });
            }
        };
        let message = format!("ONLY_DATABASE_STATS cannot be specified with {conflict}");
        Err(SqlError::new(sql_error::code::FEATURE_NOT_SUPPORTED, message))
    }

    /// `[(option [value], …)]`. Answers those that are not switched off, if there is such a list.
    fn maintenance_options(&mut self, tag: &str, known: &[&str]) -> Result<Option<Vec<String>>> {
        let options = self.optional_tuple(|grammar| {
            let (name, token) = (grammar.peek(), grammar.parser.index());
            let value =
                grammar.utility_option()?.arg.map(|value| value.to_string().replace(['\'', '"'], "").to_lowercase());
            let option = name.replace("analyse", "analyze");
            if known.contains(&option.as_str()) {
                return Ok((!matches!(value.as_deref(), Some("false" | "off" | "0"))).then_some(option));
            }
            Err(grammar.at_token(SqlError::syntax(format!("unrecognized {tag} option \"{name}\"")), token))
        })?;
        Ok((!options.is_empty()).then(|| options.into_iter().flatten().collect()))
    }

    /// `[[ONLY] table [(column, …)], …]`.
    fn maintained_tables(&mut self) -> Result<Vec<Maintained>> {
        if self.at_end() {
            return Ok(Vec::new());
        }
        self.list(|grammar| {
            let (only, name) = (grammar.at("only"), grammar.table_name()?);
            Ok(Maintained::Relation { name, columns: grammar.optional_tuple(Self::name)?, only })
        })
    }

    fn reindex(&mut self) -> Result<StatementKind> {
        let options = self.maintenance_options("REINDEX", &["concurrently", "tablespace", "verbose"])?;
        let kind = self.one_of([
            ("index", Some(ObjectType::Index)),
            ("table", Some(ObjectType::Table)),
            ("schema", Some(ObjectType::Schema)),
            ("database", Some(ObjectType::Database)),
            ("system", None),
        ])?;
        let concurrently = self.take("concurrently") || options.iter().flatten().any(|option| option == "concurrently");

        let Some(kind) = kind else {
            let objects = if self.at_end() { Vec::new() } else { vec![Maintained::Database(self.name()?)] };
            return Ok(StatementKind::Maintenance { tag: "REINDEX", why: "system catalogs have no indexes", objects });
        };
        let name = match kind {
            ObjectType::Index | ObjectType::Table => self.qualified_name()?,
            ObjectType::Database if self.at_end() => ObjectName(Vec::new()),
            _ => vec![self.name()?].into(),
        };
        Ok(StatementKind::Table(Box::new(TableStatement::Reindex { kind, concurrently, name })))
    }

    /// `[table [USING index]]`, or `index ON table`.
    fn clustered(&mut self) -> Result<Vec<Maintained>> {
        let _ = self.maintenance_options("CLUSTER", &["verbose"])?.is_some() || self.take("verbose");
        if self.at_end() {
            return Ok(Vec::new());
        }
        let first = self.qualified_name()?;
        let (table, index) = match self.behind("on", Self::qualified_name)? {
            Some(table) => (table, first.0.last().and_then(|part| part.as_ident()).cloned()),
            None => (first, self.behind("using", Self::name)?),
        };
        Ok(vec![match index {
            Some(index) => Maintained::Index(table, index),
            None => Maintained::Relation { name: table, columns: Vec::new(), only: false },
        }])
    }
}

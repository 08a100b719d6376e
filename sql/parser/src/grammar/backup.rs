//! Statements about backups, in CockroachDB's syntax.
//!
//! ```text
//!   BACKUP [targets] INTO [{LATEST | 'subdirectory'} IN] 'url' [AS OF SYSTEM TIME …] [WITH options]
//!   RESTORE [targets] FROM {LATEST | 'subdirectory'} IN 'url' [AS OF SYSTEM TIME …] [WITH options]
//!   SHOW BACKUP [FROM] {LATEST | 'subdirectory'} IN 'url' [WITH options]
//!   SHOW BACKUPS IN 'url'
//! ```

use sql_error::SqlError;
use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::Token;

use super::{Grammar, Result};
use crate::backup_statement::{BackupAction, BackupOption, BackupStatement, BackupTargets, Subdirectory, TablePattern};

impl Grammar<'_, '_> {
    /// REQUIRES: the next words are BACKUP, RESTORE, SHOW BACKUP or SHOW BACKUPS.
    pub(super) fn backup_statement(&mut self) -> Result<BackupStatement> {
        let action = self.backup_action()?;
        let has_subdirectory = match action {
            BackupAction::Backup(_) => self.at("latest") || self.peek_nth(1) == "in",
            BackupAction::Restore(_) | BackupAction::ShowBackup => true,
            BackupAction::ShowBackups => false,
        };
        let subdirectory = has_subdirectory.then(|| self.subdirectory()).transpose()?;
        let collection = self.collection()?;

        let as_of = match action {
            BackupAction::Backup(_) | BackupAction::Restore(_) => self.behind("as of system time", Self::expression)?,
            BackupAction::ShowBackup | BackupAction::ShowBackups => None,
        };
        let options = self.backup_options()?;
        if !self.at_end() {
            return self.unexpected();
        }
        Ok(BackupStatement { action, collection, subdirectory, as_of, options })
    }

    fn backup_action(&mut self) -> Result<BackupAction> {
        if self.take("show backups") {
            return self.expect("in").map(|()| BackupAction::ShowBackups);
        }
        if self.take("show backup") {
            self.refuse_any("SHOW BACKUP ", &["schemas", "files", "ranges", "validate", "connection"])?;
            self.take("from");
            return Ok(BackupAction::ShowBackup);
        }

        let is_backup = self.advance() == "backup";
        self.refuse("system users", "RESTORE SYSTEM USERS")?;
        let targets = self.backup_targets()?;
        if is_backup {
            self.refuse("to", "BACKUP TO").map_err(|error| error.hint("Use BACKUP INTO."))?;
            self.expect("into").map(|()| BackupAction::Backup(targets))
        } else {
            self.expect("from").map(|()| BackupAction::Restore(targets))
        }
    }

    /// `[DATABASE name, … | [TABLE] pattern, …]`.
    pub(super) fn backup_targets(&mut self) -> Result<BackupTargets> {
        if matches!(self.peek(), "into" | "from" | "to") {
            return Ok(BackupTargets::Cluster);
        }
        if self.take("database") {
            return self.list(Self::name).map(BackupTargets::Databases);
        }

        self.take("table");
        self.list(Self::table_pattern).map(BackupTargets::Tables)
    }

    fn table_pattern(&mut self) -> Result<TablePattern> {
        let mut parts = vec![self.name()?];
        while self.take(".") {
            if self.take("*") {
                return Ok(TablePattern::AllIn(parts.into()));
            }
            parts.push(self.label()?);
        }
        Ok(TablePattern::Named(parts.into()))
    }

    /// `{LATEST | 'subdirectory'} IN`.
    fn subdirectory(&mut self) -> Result<Subdirectory> {
        let subdirectory = match self.take("latest") {
            true => Subdirectory::Latest,
            false => Subdirectory::Named(Box::new(self.string_or_parameter()?)),
        };
        self.expect("in").map(|()| subdirectory)
    }

    /// The URL of a collection.
    pub(super) fn collection(&mut self) -> Result<Expr> {
        self.refuse("(", "a locality-aware backup")?;
        self.string_or_parameter()
    }

    /// `[WITH option, … | WITH OPTIONS (option, …)]`. It stops before WITH SCHEDULE.
    pub(super) fn backup_options(&mut self) -> Result<Vec<BackupOption>> {
        if self.at("with schedule") || !self.take("with") {
            return Ok(Vec::new());
        }
        let is_parenthesized = self.take("options");
        self.backup_option_list(is_parenthesized)
    }

    /// `name [= value], …`.
    pub(super) fn backup_option_list(&mut self, is_parenthesized: bool) -> Result<Vec<BackupOption>> {
        let mut names = std::collections::BTreeSet::new();
        let option = |grammar: &mut Self| {
            let first = grammar.parser.index();
            let name = grammar.folded()?;
            if !names.insert(name.clone()) {
                return Err(grammar.at_token(SqlError::syntax("conflicting or redundant options"), first));
            }
            grammar.backup_option(name)
        };
        let options = if is_parenthesized { self.tuple(option)? } else { self.list(option)? };
        Ok(options.into_iter().flatten().collect())
    }

    fn backup_option(&mut self, name: String) -> Result<Option<BackupOption>> {
        // It decides the result's columns, so it cannot be a parameter.
        if name == "detached" {
            let is_on = !self.take("=") || self.one_of([("true", true), ("false", false)])?;
            return Ok(is_on.then_some(BackupOption { name, value: None }));
        }

        let value = self.behind("=", |grammar| match grammar.peek() {
            "true" | "false" => Ok(Expr::value(Value::SingleQuotedString(grammar.advance().to_owned()))),
            _ => grammar.string_or_parameter(),
        })?;
        Ok(Some(BackupOption { name, value }))
    }

    pub(super) fn string_or_parameter(&mut self) -> Result<Expr> {
        let Token::Placeholder(name) = self.token() else {
            return Ok(Expr::value(Value::SingleQuotedString(self.string()?)));
        };
        let parameter = Expr::value(Value::Placeholder(name.clone()));
        self.advance();
        Ok(parameter)
    }
}

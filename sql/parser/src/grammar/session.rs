//! Statements about the session: transactions, settings, prepared statements, EXPLAIN.

use sql_error::{SqlError, code};
use sqlparser::ast::{
    Expr, Ident, Lock, LockTableMode, LockTableTarget, ObjectName, Reset, ResetStatement, Statement, UtilityOption,
    Value,
};

use super::{Grammar, Result};
use crate::dml::Preparable;
use crate::lexer::STRING;
use crate::session_statement::{Execute, Explain, Explained, Set, TransactionMode};
use crate::statement::{StatementKind, TwoPhaseAction};
use crate::{CursorStatement, SettingChange, TableStatement};

impl Grammar<'_, '_> {
    /// `{BEGIN [WORK | TRANSACTION] | START TRANSACTION} [mode, …]`.
    pub(super) fn begin(&mut self) -> Result<StatementKind> {
        let begin = self.advance() == "begin";
        if begin {
            self.noise_word()
        } else {
            self.expect("transaction")?
        }
        Ok(StatementKind::Begin {
            tag: if begin { "BEGIN" } else { "START TRANSACTION" },
            modes: self.transaction_modes()?,
        })
    }

    /// `LOCK [TABLE] t, … [IN … MODE] [NOWAIT]`.
    pub(super) fn lock_table(&mut self) -> Result<Statement> {
        const MODES: [(&str, LockTableMode); 8] = [
            ("access share", LockTableMode::AccessShare),
            ("row share", LockTableMode::RowShare),
            ("row exclusive", LockTableMode::RowExclusive),
            ("share update exclusive", LockTableMode::ShareUpdateExclusive),
            ("share row exclusive", LockTableMode::ShareRowExclusive),
            ("share", LockTableMode::Share),
            ("exclusive", LockTableMode::Exclusive),
            ("access exclusive", LockTableMode::AccessExclusive),
        ];
        self.advance();
        self.take("table");
        let tables = self.list(|grammar| {
            Ok(LockTableTarget { only: grammar.at("only"), name: grammar.table_name()?, has_asterisk: false })
        })?;
        let lock_mode = self.behind("in", |grammar| {
            let mode = grammar.choose(MODES).map_or_else(|| grammar.unexpected(), Ok)?;
            grammar.expect("mode").map(|()| mode)
        })?;
        Ok(Statement::Lock(Lock { tables, lock_mode, nowait: self.take("nowait") }))
    }

    fn noise_word(&mut self) {
        let _ = self.take("work") || self.take("transaction");
    }

    /// The modes up to the end of the statement, with or without commas between them.
    fn transaction_modes(&mut self) -> Result<Vec<TransactionMode>> {
        let (mut modes, mut goes_on) = (Vec::new(), !self.at_end());
        while goes_on {
            if !self.as_of()? {
                modes.push(self.transaction_mode()?);
            }
            goes_on = self.take(",") || !self.at_end();
        }
        Ok(modes)
    }

    /// What `pg_export_snapshot` answers: a timestamp, as nanoseconds with the logical part in ten decimals.
    fn snapshot_identifier(&mut self) -> Result<Expr> {
        let text = if self.peek() == STRING { self.string() } else { self.unexpected() }?;
        let is_timestamp = |(wall, logical): (&str, &str)| {
            wall.parse::<u64>().is_ok() && logical.parse::<u32>().is_ok() && logical.len() == 10 && !text.contains('+')
        };
        if !text.split_once('.').is_some_and(is_timestamp) {
            let message = format!("invalid snapshot identifier: \"{text}\"");
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
        Ok(Expr::value(Value::SingleQuotedString(text)))
    }

    fn transaction_mode(&mut self) -> Result<TransactionMode> {
        let (setting, value) = if self.take("priority") {
            ("transaction_priority", self.one_of(["low", "normal", "high"].map(|word| (word, word)))?)
        } else if matches!(self.peek(), "not" | "deferrable") {
            let value = if self.take("not") { "off" } else { "on" };
            self.expect("deferrable")?;
            ("transaction_deferrable", value)
        } else if self.take("read") {
            ("transaction_read_only", self.one_of([("only", "on"), ("write", "off")])?)
        } else {
            ("transaction_isolation", self.isolation_level()?)
        };
        Ok(TransactionMode { setting, value })
    }

    fn isolation_level(&mut self) -> Result<&'static str> {
        self.expect("isolation level")?;
        if self.take("read") {
            return self.one_of([("committed", "read committed"), ("uncommitted", "read uncommitted")]);
        }
        let level = if self.at("repeatable") { "repeatable read" } else { "serializable" };
        self.expect(level).map(|()| level)
    }

    /// `{COMMIT | END | ROLLBACK | ABORT} [WORK | TRANSACTION] [AND [NO] CHAIN]`, or `ROLLBACK … TO [SAVEPOINT] name`.
    pub(super) fn end_of_transaction(&mut self) -> Result<Statement> {
        let verb = self.advance();
        self.noise_word();
        if verb == "rollback" && self.take("to") {
            return Ok(Statement::Rollback { chain: false, savepoint: Some(self.name_behind("savepoint")?) });
        }
        let chain = self.behind("and", |grammar| {
            let is_chained = !grammar.take("no");
            grammar.expect("chain").map(|()| is_chained)
        })?;
        let chain = chain.unwrap_or(false);
        Ok(match verb {
            "commit" | "end" => Statement::Commit { chain, end: verb == "end", modifier: None },
            _ => Statement::Rollback { chain, savepoint: None },
        })
    }

    /// `{PREPARE TRANSACTION | COMMIT PREPARED | ROLLBACK PREPARED} 'gid'`.
    pub(super) fn two_phase(&mut self) -> Result<StatementKind> {
        let action = match self.advance() {
            "prepare" => TwoPhaseAction::Prepare,
            "commit" => TwoPhaseAction::Commit,
            _ => TwoPhaseAction::Rollback,
        };
        self.advance();
        Ok(StatementKind::TwoPhase { action, gid: self.string()? })
    }

    /// `SAVEPOINT name`, or `RELEASE [SAVEPOINT] name`.
    pub(super) fn savepoint(&mut self) -> Result<Statement> {
        Ok(match self.advance() {
            "savepoint" => Statement::Savepoint { name: self.name()? },
            _ => Statement::ReleaseSavepoint { name: self.name_behind("savepoint")? },
        })
    }

    /// `[word] name`, where the word alone is a name too.
    fn name_behind(&mut self, word: &str) -> Result<Ident> {
        let (is_word, first) = (self.at(word), self.name()?);
        if is_word && !self.at_end() { self.name() } else { Ok(first) }
    }

    /// `PREPARE name [(type, …)] AS statement`.
    pub(super) fn prepare(&mut self) -> Result<StatementKind> {
        self.advance();
        let (name, data_types) = (self.name()?, self.optional_tuple(Self::data_type)?);
        self.expect("as")?;
        let statement = self.preparable()?;
        if self.as_of()? || self.dialect.as_of.borrow().is_some() {
            return Err(SqlError::unsupported("AS OF SYSTEM TIME in PREPARE"));
        }
        Ok(StatementKind::Prepare { name, data_types, statement })
    }

    /// `EXECUTE name [(value, …)]`.
    pub(super) fn execute(&mut self) -> Result<Execute> {
        self.advance();
        Ok(Execute { name: self.name()?, arguments: self.optional_tuple(Self::expression)?, into: None })
    }

    /// `DEALLOCATE [PREPARE] {name | ALL}`.
    pub(super) fn deallocate(&mut self) -> Result<StatementKind> {
        self.advance();
        let is_all = self.take("all") || self.take("prepare all");
        Ok(StatementKind::Deallocate { name: if is_all { None } else { Some(self.name_behind("prepare")?) } })
    }

    /// `EXPLAIN {[ANALYZE] [VERBOSE] | (option [value], …)} statement`.
    pub(super) fn explain(&mut self) -> Result<StatementKind> {
        self.advance();
        let has_options = self.at("(") && !matches!(self.peek_nth(1), "select" | "with" | "values" | "table" | "(");
        let options = if has_options {
            self.tuple(Self::utility_option)?
        } else {
            let keywords =
                [self.choose([("analyze", "analyze"), ("analyse", "analyze")]), self.choose([("verbose", "verbose")])];
            keywords.into_iter().flatten().map(|name| UtilityOption { name: Ident::new(name), arg: None }).collect()
        };

        self.refuse("refresh", "EXPLAIN REFRESH")?;

        let kind = match self.peek() {
            "create" | "declare" | "execute" => self.nested(Self::statement)?,
            _ => super::view::select_into(self.preparable()?),
        };
        let (statement, creation) = match kind {
            StatementKind::Execute(execute) => (Explained::Execute(execute), None),
            StatementKind::Dml(dml) => (Explained::Statement(Preparable::Dml(dml)), None),
            StatementKind::Sql(Statement::Query(query))
            | StatementKind::Cursor(CursorStatement::Declare { query, .. }) => {
                (Explained::Statement(Preparable::Query(query)), None)
            }
            StatementKind::Table(table) if let Some(query) = source_of(&table) => {
                (Explained::Statement(query), Some(table))
            }
            _ => return Err(SqlError::syntax("EXPLAIN takes only those CREATE statements that run a query")),
        };
        if creation.is_some() && self.dialect.as_of.borrow().is_some() {
            return Err(SqlError::unsupported("EXPLAIN CREATE with AS OF SYSTEM TIME"));
        }
        Ok(StatementKind::Explain(Explain { options, statement, creation }))
    }

    /// `name [value]`, as EXPLAIN and VACUUM have them.
    pub(super) fn utility_option(&mut self) -> Result<UtilityOption> {
        let name =
            if self.take("analyze") || self.take("analyse") { Ident::new("analyze") } else { self.unreserved_word()? };
        let arg = if matches!(self.peek(), "," | ")") { None } else { Some(self.option_value()?) };
        Ok(UtilityOption { name, arg })
    }

    /// `SET [SESSION | LOCAL] …`.
    pub(super) fn set(&mut self) -> Result<StatementKind> {
        self.advance();
        let has_scope = !self.at_assignment() && !matches!(self.peek_nth(1), "authorization" | "characteristics");
        let is_local = has_scope && self.choose([("session", false), ("local", true)]) == Some(true);

        let set = match (self.peek(), self.peek_nth(1)) {
            _ if self.at_assignment() => self.setting_and_values()?,
            ("transaction", _) | ("session", "characteristics") => {
                let session = self.at("session");
                self.expect(if session { "session characteristics as transaction" } else { "transaction" })?;
                if !session && self.take("snapshot") {
                    let snapshot = self.snapshot_identifier()?;
                    *self.dialect.as_of.borrow_mut() = Some(snapshot);
                    return Ok(StatementKind::SetTransactionTime { is_snapshot: true });
                }
                let modes = if self.at_end() { self.unexpected() } else { self.transaction_modes() }?;
                if modes.is_empty() {
                    return Ok(StatementKind::SetTransactionTime { is_snapshot: false });
                }
                if session { Set::SessionCharacteristics(modes) } else { Set::Transaction(modes) }
            }
            _ if self.take("time zone") => {
                let value = if self.at("interval") { Some(self.typed_literal()?) } else { self.value_or_default()? };
                Set::TimeZone(value.map(Box::new))
            }
            ("schema", STRING) if self.take("schema") => {
                Set::Setting { name: setting("search_path"), values: Some(vec![self.option_value()?]) }
            }
            _ if self.take("names") => {
                let value = if self.at_end() { None } else { self.value_or_default()? };
                Set::Setting { name: setting("client_encoding"), values: value.map(|value| vec![value]) }
            }
            _ if self.take("role") => Set::Role(if self.take("none") { None } else { Some(self.role()?) }),
            _ if self.take("session authorization") => {
                Set::SessionAuthorization(if self.take("default") { None } else { Some(self.role()?) })
            }
            _ if self.take("xml option") => {
                let option = self.one_of([("document", "document"), ("content", "content")])?;
                Set::Setting { name: setting("xmloption"), values: Some(vec![Expr::Identifier(Ident::new(option))]) }
            }
            _ => self.setting_and_values()?,
        };
        Ok(StatementKind::Set { set, is_local })
    }

    /// Whether the next word is the name of a setting, whatever else it may be.
    fn at_assignment(&self) -> bool {
        matches!(self.peek_nth(1), "=" | "to" | ".")
    }

    /// `name {= | TO} {value, … | DEFAULT}`.
    fn setting_and_values(&mut self) -> Result<Set> {
        let name = self.qualified_name()?;
        self.refuse("from current", "SET … FROM CURRENT")?;
        self.expect(if self.at("to") { "to" } else { "=" })?;
        Ok(Set::Setting {
            name,
            values: if self.take("default") { None } else { Some(self.list(Self::option_value)?) },
        })
    }

    fn value_or_default(&mut self) -> Result<Option<Expr>> {
        if self.take("default") { Ok(None) } else { self.option_value().map(Some) }
    }

    /// SET or RESET, where it is kept with an object.
    pub(super) fn setting_change(&mut self) -> Result<SettingChange> {
        if self.take("reset") {
            return Ok(SettingChange::Reset(if self.take("all") { None } else { Some(self.setting_name()?) }));
        }
        self.expect("set")?;
        let is_zone = self.at("time zone");
        let name = self.setting_name()?;
        if self.take("from current") {
            return Ok(SettingChange::FromCurrent(name));
        }
        if !is_zone {
            self.expect(if self.at("to") { "to" } else { "=" })?;
        }
        Ok(if self.take("default") {
            SettingChange::Reset(Some(name))
        } else {
            SettingChange::Set(name, self.list(Self::option_value)?)
        })
    }

    /// A role, by a word or a string.
    fn role(&mut self) -> Result<Ident> {
        if self.at(STRING) { Ok(Ident::with_quote('"', self.string()?)) } else { self.unreserved_word() }
    }

    /// `RESET {name | ALL}`.
    pub(super) fn reset(&mut self) -> Result<Statement> {
        self.advance();
        let reset = if self.take("all") { Reset::ALL } else { Reset::ConfigurationParameter(self.setting_name()?) };
        Ok(Statement::Reset(ResetStatement { reset }))
    }

    /// The name of a setting behind SHOW or RESET, where some have phrases too.
    pub(super) fn setting_name(&mut self) -> Result<ObjectName> {
        let phrases = [
            ("time zone", "timezone"),
            ("transaction isolation level", "transaction_isolation"),
            ("session authorization", "session_authorization"),
        ];
        self.choose(phrases).map_or_else(|| self.qualified_name(), |name| Ok(setting(name)))
    }
}

fn setting(name: &str) -> ObjectName {
    vec![Ident::new(name)].into()
}

/// The query that fills a new table or materialized view.
fn source_of(statement: &TableStatement) -> Option<Preparable> {
    match statement {
        TableStatement::CreateAs { query, .. } => Some(query.clone()),
        TableStatement::CreateMaterialized { query, .. } => Some(Preparable::Query(query.tree.clone())),
        _ => None,
    }
}

//! Statements about the session: transactions, settings, prepared statements, EXPLAIN.

use sql_error::{SqlError, code};
use sqlparser::ast::{
    ContextModifier, DescribeAlias, Expr, Ident, Lock, LockTableMode, LockTableTarget, ObjectName, Reset,
    ResetStatement, Set, SetSessionAuthorizationParam, SetSessionAuthorizationParamKind, Statement,
    TransactionAccessMode, TransactionIsolationLevel, TransactionMode, UtilityOption, Value,
};

use super::{Grammar, Result};
use crate::SettingChange;
use crate::lexer::STRING;
use crate::statement::StatementKind;

impl Grammar<'_, '_> {
    /// `{BEGIN [WORK | TRANSACTION] | START TRANSACTION} [mode, …]`.
    pub(super) fn begin(&mut self) -> Result<Statement> {
        let begin = self.advance() == "begin";
        if begin {
            self.noise_word()
        } else {
            self.expect("transaction")?
        }
        Ok(Statement::StartTransaction {
            modes: self.transaction_modes()?,
            begin,
            transaction: None,
            modifier: None,
            statements: Vec::new(),
            exception: None,
            has_end_keyword: false,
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
        let names = self.list(Self::table_name)?.into_iter();
        let tables = names.map(|name| LockTableTarget { name, only: false, has_asterisk: false }).collect();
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
            if let Some(setting) = self.mode_as_setting()? {
                self.dialect.annotations.borrow_mut().transaction_modes.push(setting);
            } else if !self.as_of()? {
                modes.push(self.transaction_mode()?);
            }
            goes_on = self.take(",") || !self.at_end();
        }
        Ok(modes)
    }

    /// `[NOT] DEFERRABLE` or `PRIORITY {LOW | NORMAL | HIGH}`, if one of them follows.
    fn mode_as_setting(&mut self) -> Result<Option<(&'static str, &'static str)>> {
        if self.take("priority") {
            let priority = self.choose(["low", "normal", "high"].map(|word| (word, word)));
            return priority.map_or_else(|| self.unexpected(), |word| Ok(Some(("transaction_priority", word))));
        }
        if self.take("not") {
            return self.expect("deferrable").map(|()| Some(("transaction_deferrable", "off")));
        }
        Ok(self.take("deferrable").then_some(("transaction_deferrable", "on")))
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
        use TransactionAccessMode::{ReadOnly, ReadWrite};
        use TransactionIsolationLevel::{ReadCommitted, ReadUncommitted, RepeatableRead, Serializable};
        let mode = if self.take("read") {
            self.choose([("only", ReadOnly), ("write", ReadWrite)]).map(TransactionMode::AccessMode)
        } else {
            self.expect("isolation level")?;
            let level = match self.choose([("read", true), ("repeatable", false)]) {
                Some(true) => self.choose([("committed", ReadCommitted), ("uncommitted", ReadUncommitted)]),
                Some(false) => self.choose([("read", RepeatableRead)]),
                None => self.choose([("serializable", Serializable)]),
            };
            level.map(TransactionMode::IsolationLevel)
        };
        mode.map_or_else(|| self.unexpected(), Ok)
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
    pub(super) fn prepare(&mut self) -> Result<Statement> {
        self.advance();
        let (name, data_types) = (self.name()?, self.optional_tuple(Self::data_type)?);
        self.expect("as")?;
        let statement = Box::new(self.preparable()?);
        if self.as_of()? || self.dialect.as_of.borrow().is_some() {
            return Err(SqlError::unsupported("AS OF SYSTEM TIME in PREPARE"));
        }
        Ok(Statement::Prepare { name, data_types, statement })
    }

    /// `EXECUTE name [(value, …)]`.
    pub(super) fn execute(&mut self) -> Result<Statement> {
        self.advance();
        let (name, parameters) = (self.name()?, self.optional_tuple(Self::expression)?);
        Ok(Statement::Execute {
            name: Some(vec![name].into()),
            has_parentheses: !parameters.is_empty(),
            parameters,
            immediate: false,
            into: Vec::new(),
            using: Vec::new(),
            output: false,
            default: false,
        })
    }

    /// `DEALLOCATE [PREPARE] {name | ALL}`.
    pub(super) fn deallocate(&mut self) -> Result<Statement> {
        self.advance();
        let is_all = self.at("all") || self.at("prepare all");
        let prepare = is_all && self.take("prepare");
        Ok(Statement::Deallocate { name: if is_all { self.label()? } else { self.name_behind("prepare")? }, prepare })
    }

    /// `EXPLAIN {[ANALYZE] [VERBOSE] | (option [value], …)} statement`.
    pub(super) fn explain(&mut self) -> Result<Statement> {
        self.advance();
        let has_options = self.at("(") && !matches!(self.peek_nth(1), "select" | "with" | "values" | "table" | "(");
        let options = has_options.then(|| self.tuple(Self::utility_option)).transpose()?;
        let analyze = !has_options && (self.take("analyze") || self.take("analyse"));
        let verbose = !has_options && self.take("verbose");
        self.refuse_any("EXPLAIN ", &["create", "declare", "refresh"])?;
        Ok(Statement::Explain {
            statement: Box::new(if self.at("execute") { self.execute()? } else { self.preparable()? }),
            describe_alias: DescribeAlias::Explain,
            analyze,
            verbose,
            query_plan: false,
            estimate: false,
            format: None,
            options,
        })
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
        let scopes = [("session", ContextModifier::Session), ("local", ContextModifier::Local)];
        let scope = if has_scope { self.choose(scopes) } else { None };
        let assignment = |variable, values| Set::SingleAssignment { scope, hivevar: false, variable, values };
        let set = match (self.peek(), self.peek_nth(1)) {
            _ if self.at_assignment() => self.setting_and_values(assignment)?,
            ("transaction", _) | ("session", "characteristics") => {
                let session = self.at("session");
                self.expect(if session { "session characteristics as transaction" } else { "transaction" })?;
                if !session && self.take("snapshot") {
                    let snapshot = self.snapshot_identifier()?;
                    *self.dialect.as_of.borrow_mut() = Some(snapshot);
                    return Ok(StatementKind::SetTransactionTime);
                }
                let modes = if self.at_end() { self.unexpected() } else { self.transaction_modes() }?;
                let has_modes = !modes.is_empty() || !self.dialect.annotations.borrow().transaction_modes.is_empty();
                if !has_modes && self.dialect.as_of.borrow().is_some() {
                    return Ok(StatementKind::SetTransactionTime);
                }
                Set::SetTransaction { modes, snapshot: None, session }
            }
            _ if self.take("time zone") => {
                let value = if self.at("interval") { self.typed_literal()? } else { self.value_or_default()? };
                Set::SetTimeZone { local: scope == Some(ContextModifier::Local), value }
            }
            ("schema", STRING) if self.take("schema") => assignment(setting("search_path"), vec![self.option_value()?]),
            _ if self.take("names") => {
                let value =
                    if self.at_end() { Expr::Identifier(Ident::new("default")) } else { self.value_or_default()? };
                assignment(setting("client_encoding"), vec![value])
            }
            _ if self.take("role") => {
                let role_name = if self.take("none") { None } else { Some(self.role()?) };
                Set::SetRole { context_modifier: scope, role_name }
            }
            _ if self.take("session authorization") => {
                use SetSessionAuthorizationParamKind as Kind;
                let kind = if self.take("default") { Kind::Default } else { Kind::User(self.role()?) };
                Set::SetSessionAuthorization(SetSessionAuthorizationParam {
                    scope: scope.unwrap_or(ContextModifier::Session),
                    kind,
                })
            }
            ("xml", "option") => return Err(SqlError::unsupported("SET XML OPTION")),
            _ => self.setting_and_values(assignment)?,
        };
        Ok(StatementKind::Sql(Statement::Set(set)))
    }

    /// Whether the next word is the name of a setting, whatever else it may be.
    fn at_assignment(&self) -> bool {
        matches!(self.peek_nth(1), "=" | "to" | ".")
    }

    /// `name {= | TO} {value, … | DEFAULT}`.
    fn setting_and_values(&mut self, make: impl FnOnce(ObjectName, Vec<Expr>) -> Set) -> Result<Set> {
        let name = self.qualified_name()?;
        self.refuse("from current", "SET … FROM CURRENT")?;
        self.expect(if self.at("to") { "to" } else { "=" })?;
        Ok(make(name, if self.at("default") { vec![self.value_or_default()?] } else { self.list(Self::option_value)? }))
    }

    fn value_or_default(&mut self) -> Result<Expr> {
        if self.at("default") { self.label().map(Expr::Identifier) } else { self.option_value() }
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

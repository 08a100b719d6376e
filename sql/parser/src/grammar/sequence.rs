//! CREATE SEQUENCE and ALTER SEQUENCE, and the identities of columns. Each rule for CREATE or ALTER begins behind that word.

use sql_error::SqlError;
use sqlparser::ast::{Expr, GeneratedAs, SequenceOptions, Value};

use super::{Grammar, Result};
use crate::ddl::CreateSequence;
use crate::lexer::NUMBER;
use crate::{IdentityChange, ObjectStatement, SequenceChange, SequenceClauses, StatementKind, TableStatement};

/// The words that the clauses about a sequence's values begin with.
const OPTIONS: [&str; 6] = ["cache", "cycle", "increment", "maxvalue", "minvalue", "start"];

impl Grammar<'_, '_> {
    /// `SEQUENCE [IF NOT EXISTS] name [clause …]`.
    pub(super) fn create_sequence(&mut self, temporary: bool) -> Result<StatementKind> {
        self.advance();
        let (if_not_exists, name) = (self.if_not_exists()?, self.qualified_name()?);
        let clauses = self.sequence_clauses(&["as", "owned", "restart"])?;
        Ok(TableStatement::CreateSequence(Box::new(CreateSequence { temporary, if_not_exists, name, clauses })).into())
    }

    /// `SEQUENCE [IF EXISTS] name {clause … | RENAME TO name | SET SCHEMA name | OWNER TO role}`.
    pub(super) fn alter_sequence(&mut self) -> Result<StatementKind> {
        self.advance();
        let (if_exists, name) = (self.if_exists(), self.qualified_name()?);
        let change = match self.peek() {
            _ if self.at_end() => return self.unexpected(),
            _ if self.take("set logged") || self.take("set unlogged") => SequenceChange::Clauses(Box::default()),
            "rename" => SequenceChange::Rename(self.expect("rename to").and_then(|()| self.name())?),
            "set" => SequenceChange::SetSchema(self.expect("set schema").and_then(|()| self.name())?),
            "owner" => SequenceChange::SetOwner(self.owner()?),
            _ => SequenceChange::Clauses(Box::new(self.sequence_clauses(&["as", "owned", "restart"])?)),
        };
        Ok(StatementKind::Object(Box::new(ObjectStatement::AlterSequence { if_exists, name, change })))
    }

    /// `{ALWAYS | BY DEFAULT}`.
    pub(super) fn generated_when(&mut self) -> Result<GeneratedAs> {
        if self.take("always") {
            Ok(GeneratedAs::Always)
        } else {
            self.expect("by default").map(|()| GeneratedAs::ByDefault)
        }
    }

    /// `AS IDENTITY [(clause …)]`.
    pub(super) fn identity(&mut self) -> Result<SequenceClauses> {
        self.expect("as identity")?;
        if !self.take("(") {
            return Ok(SequenceClauses::default());
        }
        let clauses = self.sequence_clauses(&["sequence", "restart", "owned", "logged", "unlogged"])?;
        if self.at("as") {
            return Err(self.here(conflicting()));
        }
        self.expect(")").map(|()| clauses)
    }

    /// What follows the name of a column behind ALTER, if it is about its identity.
    pub(super) fn identity_change(&mut self) -> Result<Option<IdentityChange>> {
        if self.take("add generated") {
            return Ok(Some(IdentityChange::Add(self.generated_when()?, self.identity()?)));
        }
        if self.take("drop identity") {
            return Ok(Some(IdentityChange::Drop(self.if_exists())));
        }
        let (first, mut when, mut clauses, mut seen) =
            (self.parser.index(), None, SequenceClauses::default(), Vec::new());
        loop {
            let is_option = self.peek_nth(1) == "no" || OPTIONS.contains(&self.peek_nth(1));
            if self.take("set generated") {
                when = Some(self.generated_when()?);
            } else if self.at("restart") || (is_option && self.take("set")) {
                self.sequence_clause(&mut clauses, &mut seen)?;
            } else {
                return Ok((self.parser.index() > first).then_some(IdentityChange::Set(when, clauses)));
            }
        }
    }

    /// As many clauses as come next: those about values, and those that begin with one of these words.
    fn sequence_clauses(&mut self, others: &[&str]) -> Result<SequenceClauses> {
        let (mut clauses, mut seen) = (SequenceClauses::default(), Vec::new());
        while self.at("no") || OPTIONS.contains(&self.peek()) || others.contains(&self.peek()) {
            self.sequence_clause(&mut clauses, &mut seen)?;
        }
        Ok(clauses)
    }

    /// One clause, which must not begin with a word that was `seen`.
    fn sequence_clause(&mut self, clauses: &mut SequenceClauses, seen: &mut Vec<String>) -> Result<()> {
        let (first, is_no) = (self.parser.index(), self.take("no"));
        let word = self.peek();
        if is_no && !matches!(word, "cycle" | "maxvalue" | "minvalue") {
            return self.unexpected();
        } else if seen.iter().any(|known| known == word) {
            return Err(self.at_token(conflicting(), first));
        }
        seen.push(self.advance().to_owned());
        match word {
            "as" => clauses.data_type = Some(self.data_type()?),
            "owned" => clauses.owned_by = Some(self.expect("by").and_then(|()| self.qualified_name())?),
            "sequence" => clauses.name = Some(self.expect("name").and_then(|()| self.qualified_name())?),
            // Every sequence is logged.
            "logged" | "unlogged" => {}
            "restart" => {
                let has_value = self.take("with") || matches!(self.peek(), NUMBER | "+" | "-");
                clauses.restart = Some(has_value.then(|| self.sequence_value()).transpose()?);
            }
            _ => clauses.options.push(self.sequence_option(word, is_no)?),
        }
        Ok(())
    }

    fn sequence_value(&mut self) -> Result<Expr> {
        self.signed_number().map(|digits| Expr::value(Value::Number(digits, false)))
    }

    fn sequence_option(&mut self, word: &str, is_no: bool) -> Result<SequenceOptions> {
        let has_filler = (word == "increment" && self.take("by")) || (word == "start" && self.take("with"));
        let mut number = || self.sequence_value();
        Ok(match word {
            "cycle" => SequenceOptions::Cycle(is_no),
            "cache" => SequenceOptions::Cache(number()?),
            "increment" => SequenceOptions::IncrementBy(number()?, has_filler),
            "start" => SequenceOptions::StartWith(number()?, has_filler),
            "minvalue" => SequenceOptions::MinValue((!is_no).then(number).transpose()?),
            _ => SequenceOptions::MaxValue((!is_no).then(number).transpose()?),
        })
    }
}

fn conflicting() -> SqlError {
    SqlError::syntax("conflicting or redundant options")
}

//! Triggers and policies. Each rule for CREATE, ALTER or DROP begins behind that word.

use sql_error::{SqlError, code};

use super::{Grammar, Result};
use crate::{AccessStatement, NamedPart, NewTrigger, ObjectStatement, PolicyClauses, RoutineStatement};

impl Grammar<'_, '_> {
    /// `name ON table`.
    pub(super) fn named_part(&mut self, is_trigger: bool) -> Result<NamedPart> {
        let name = self.name()?;
        self.expect("on")?;
        Ok(NamedPart { is_trigger, name, table: self.qualified_name()? })
    }

    /// See [`NewTrigger`].
    pub(super) fn create_trigger(&mut self, or_replace: bool) -> Result<RoutineStatement> {
        let is_constraint = self.take("constraint");
        self.expect("trigger")?;
        let name = self.name()?;
        if is_constraint && !self.at("after") {
            return self.unexpected();
        }

        let is_instead = self.take("instead of");
        let is_before = is_instead || self.one_of([("before", true), ("after", false)])?;
        let (mut events, mut columns) = (Vec::new(), Vec::new());
        while events.is_empty() || self.take("or") {
            let event = self.one_of(["insert", "delete", "update", "truncate"].map(|word| (word, word)))?;
            if events.contains(&event) {
                return Err(SqlError::syntax("duplicate trigger events specified"));
            }
            if event == "update" && self.take("of") {
                columns = self.list(Self::name)?;
            }
            events.push(event);
        }
        self.expect("on")?;
        let table = self.qualified_name()?;
        let mut constraint = None;
        if is_constraint {
            constraint = Some((self.behind("from", Self::qualified_name)?, self.characteristics()?));
            if !self.at("for each row") {
                return self.unexpected();
            }
        }
        let [old_table, new_table] = self.behind("referencing", Self::transition_tables)?.unwrap_or_default();
        let level = self.behind("for", |grammar| {
            grammar.take("each");
            grammar.one_of([("row", true), ("statement", false)])
        })?;
        let condition = self.behind("when", Self::kept_condition)?;
        self.expect("execute")?;
        self.one_of([("function", ()), ("procedure", ())])?;
        let function = self.function_name()?;
        let arguments = self.arguments_or_none(|grammar| match grammar.category() {
            Some(_) => grammar.folded(),
            None => grammar.option_text(),
        })?;
        let is_for_each_row = level == Some(true);
        Ok(RoutineStatement::CreateTrigger(NewTrigger {
            or_replace,
            name,
            is_before,
            is_instead,
            events,
            columns,
            table,
            is_for_each_row,
            condition,
            function,
            arguments,
            old_table,
            new_table,
            constraint,
        }))
    }

    /// `{OLD | NEW} TABLE [AS] name …`. Returns the old and the new table's name.
    fn transition_tables(&mut self) -> Result<[Option<String>; 2]> {
        let mut names = [None, None];
        loop {
            let (index, word) = self.one_of([("old", (0, "OLD")), ("new", (1, "NEW"))])?;
            self.refuse("row", "ROW variable naming in the REFERENCING clause")?;
            self.expect("table")?;
            self.take("as");
            if names[index].replace(self.folded()?).is_some() {
                let message = format!("{word} TABLE cannot be specified multiple times");
                return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
            }
            if !matches!(self.peek(), "old" | "new") {
                return Ok(names);
            }
        }
    }

    /// See [`PolicyClauses`].
    pub(super) fn create_policy(&mut self) -> Result<AccessStatement> {
        self.advance();
        let part = self.named_part(false)?;
        let is_permissive =
            self.behind("as", |grammar| grammar.one_of([("permissive", true), ("restrictive", false)]))?;
        let commands = ["all", "select", "insert", "update", "delete"].map(|word| (word, word));
        let command = self.behind("for", |grammar| grammar.one_of(commands))?.filter(|word| *word != "all");
        let clauses = self.policy_clauses(part)?;
        Ok(AccessStatement::Policy(PolicyClauses {
            is_new: true,
            is_permissive: is_permissive != Some(false),
            command,
            ..clauses
        }))
    }

    fn policy_clauses(&mut self, NamedPart { name, table, .. }: NamedPart) -> Result<PolicyClauses> {
        Ok(PolicyClauses {
            roles: self.behind("to", Self::role_names)?,
            using: self.behind("using", Self::kept_condition)?,
            check: self.behind("with check", Self::kept_condition)?,
            is_new: false,
            name,
            table,
            is_permissive: true,
            command: None,
        })
    }

    /// `{TRIGGER | POLICY} name ON table RENAME TO name`, or other clauses for a policy.
    pub(super) fn alter_part(&mut self) -> Result<ObjectStatement> {
        let is_trigger = self.advance() == "trigger";
        let part = self.named_part(is_trigger)?;
        if is_trigger || self.at("rename") {
            self.expect("rename to")?;
            return Ok(ObjectStatement::RenamePart { part, name: self.name()? });
        }
        Ok(ObjectStatement::Access(AccessStatement::Policy(self.policy_clauses(part)?)))
    }
}

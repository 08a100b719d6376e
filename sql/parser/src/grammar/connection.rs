//! Statements about external connections, in CockroachDB's syntax.
//!
//! ```text
//!   CREATE EXTERNAL CONNECTION [IF NOT EXISTS] name AS 'url'      DROP EXTERNAL CONNECTION [IF EXISTS] name, …
//!   ALTER EXTERNAL CONNECTION [IF EXISTS] name AS 'url'           SHOW EXTERNAL {CONNECTIONS | CONNECTION name}
//!   {GRANT | REVOKE} USAGE ON EXTERNAL CONNECTION name, … {TO | FROM} role, …
//! ```

use sql_error::{SqlError, code};

use super::{Grammar, Result};
use crate::connection_statement::{ConnectionAction, ConnectionStatement};
use crate::lexer::END;

impl Grammar<'_, '_> {
    pub(super) fn at_connection_statement(&self) -> bool {
        let before = match self.peek() {
            "show" if self.peek_nth(1) == "create" => 1,
            "create" | "alter" | "drop" | "show" => 0,
            "grant" | "revoke" => {
                let word = |ahead: usize| self.peek_nth(ahead);
                (0..).map(word).take_while(|word| !matches!(*word, "on" | ";" | END)).count()
            }
            _ => return false,
        };
        self.peek_nth(before + 1) == "external" && matches!(self.peek_nth(before + 2), "connection" | "connections")
    }

    /// REQUIRES: [`Self::at_connection_statement`].
    pub(super) fn connection_statement(&mut self) -> Result<ConnectionStatement> {
        self.refuse("show create", "SHOW CREATE EXTERNAL CONNECTION")?;
        let statement = match self.advance() {
            "show" if self.take("external connections") => {
                ConnectionStatement { action: ConnectionAction::Show, names: Vec::new(), is_conditional: false }
            }
            verb @ ("grant" | "revoke") => self.connection_grant(verb == "grant")?,
            verb => self.named_connection(verb)?,
        };
        if self.at_end() { Ok(statement) } else { self.unexpected() }
    }

    fn named_connection(&mut self, verb: &str) -> Result<ConnectionStatement> {
        self.expect("external connection")?;
        let is_conditional = match verb {
            "create" => self.if_not_exists()?,
            "show" => false,
            _ => self.if_exists(),
        };
        let names = if verb == "drop" { self.list(Self::name_as_text)? } else { vec![self.name_as_text()?] };

        let action = match verb {
            "drop" => ConnectionAction::Drop,
            "show" => ConnectionAction::Show,
            _ => {
                self.expect("as")?;
                let url = Box::new(self.string_or_parameter()?);
                if verb == "create" { ConnectionAction::Create(url) } else { ConnectionAction::Alter(url) }
            }
        };
        Ok(ConnectionStatement { action, names, is_conditional })
    }

    fn connection_grant(&mut self, is_grant: bool) -> Result<ConnectionStatement> {
        const GRANT_OPTION: &str = "the grant option on an external connection";

        self.refuse("grant option", GRANT_OPTION)?;
        if !(self.take("usage on") || self.take("all on") || self.take("all privileges on")) {
            let message = "the only privilege on an external connection is USAGE";
            return Err(SqlError::new(code::INVALID_GRANT_OPERATION, message));
        }
        self.expect("external connection")?;
        let names = self.list(Self::name_as_text)?;

        self.expect(if is_grant { "to" } else { "from" })?;
        let roles = self.role_names()?;
        self.refuse("with grant option", GRANT_OPTION)?;

        let action = if is_grant { ConnectionAction::Grant(roles) } else { ConnectionAction::Revoke(roles) };
        Ok(ConnectionStatement { action, names, is_conditional: false })
    }
}

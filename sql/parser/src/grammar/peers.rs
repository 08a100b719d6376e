//! Statements by which a session reaches others.
//!
//! ```text
//!   LISTEN channel      UNLISTEN {channel | *}      NOTIFY channel [, 'payload']
//!   CANCEL {QUERY | SESSION} pid
//! ```

use super::{Grammar, Result};
use crate::statement::{ChannelStatement, SessionsStatement, StatementKind};

impl Grammar<'_, '_> {
    /// `LISTEN …`, `UNLISTEN …`, `NOTIFY …`.
    pub(super) fn channel_statement(&mut self) -> Result<ChannelStatement> {
        Ok(match self.advance() {
            "listen" => ChannelStatement::Listen(self.name()?),
            "unlisten" if self.take("*") => ChannelStatement::Unlisten(None),
            "unlisten" => ChannelStatement::Unlisten(Some(self.name()?)),
            _ => ChannelStatement::Notify(self.name()?, self.behind(",", Self::string)?.unwrap_or_default()),
        })
    }

    /// `CANCEL …`.
    pub(super) fn cancel(&mut self) -> Result<StatementKind> {
        self.advance();
        if self.take("query") {
            return Ok(StatementKind::Sessions(SessionsStatement::CancelQuery(self.integer()?)));
        }
        self.expect("session")?;
        Ok(StatementKind::Sessions(SessionsStatement::CancelSession(self.integer()?)))
    }
}

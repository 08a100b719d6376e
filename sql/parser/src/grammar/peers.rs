//! Statements by which a session reaches others.
//!
//! ```text
//!   CANCEL {QUERY | SESSION} pid
//! ```

use super::{Grammar, Result};
use crate::statement::{SessionsStatement, StatementKind};

impl Grammar<'_, '_> {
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

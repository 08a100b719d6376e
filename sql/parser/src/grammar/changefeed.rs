//! Statements about changefeeds, in CockroachDB's syntax.
//!
//! ```text
//!   CREATE CHANGEFEED FOR [TABLE] name, … INTO 'url' [WITH options]
//!   SHOW CHANGEFEED JOBS
//! ```

use sql_error::SqlError;
use sqlparser::ast::ObjectName;

use super::{Grammar, Result};
use crate::changefeed_statement::{ChangefeedStatement, CreateChangefeed};

impl Grammar<'_, '_> {
    /// REQUIRES: the next words are CREATE CHANGEFEED or SHOW CHANGEFEED JOBS.
    pub(super) fn changefeed_statement(&mut self) -> Result<ChangefeedStatement> {
        let statement = if self.take("show changefeed jobs") {
            ChangefeedStatement::Show
        } else {
            ChangefeedStatement::Create(Box::new(self.create_changefeed()?))
        };
        if self.at_end() { Ok(statement) } else { self.unexpected() }
    }

    fn create_changefeed(&mut self) -> Result<CreateChangefeed> {
        self.expect("create changefeed")?;
        if matches!(self.peek(), "into" | "with" | "as") {
            return Err(SqlError::unsupported("CREATE CHANGEFEED AS SELECT"));
        }

        self.expect("for")?;
        let tables = self.list(Self::changefeed_table)?;
        if self.at_end() || self.at("with") {
            return Err(SqlError::unsupported("CREATE CHANGEFEED without INTO"));
        }

        self.expect("into")?;
        let sink = self.string_or_parameter()?;
        Ok(CreateChangefeed { tables, sink, options: self.backup_options()? })
    }

    fn changefeed_table(&mut self) -> Result<ObjectName> {
        self.take("table");
        let mut parts = vec![self.name()?];
        while self.take(".") {
            parts.push(self.label()?);
        }
        Ok(parts.into())
    }
}

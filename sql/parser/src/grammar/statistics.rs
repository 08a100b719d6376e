//! CREATE, ALTER and DROP STATISTICS: see [`StatisticsStatement`].

use sql_error::SqlError;

use super::{Grammar, Result};
use crate::StatisticsStatement;

impl Grammar<'_, '_> {
    pub(super) fn create_statistics(&mut self) -> Result<StatisticsStatement> {
        self.advance();
        let (if_not_exists, name) = (self.if_not_exists()?, self.qualified_name()?);
        let kinds = self.optional_tuple(Self::name)?;
        self.expect("on")?;
        let columns = self.list(|grammar| match (grammar.peek(), grammar.peek_nth(1)) {
            ("(", _) | (_, "(") => Err(SqlError::unsupported("CREATE STATISTICS on an expression")),
            _ => grammar.name(),
        })?;
        self.expect("from")?;
        let table = self.qualified_name()?;
        self.refuse(",", "CREATE STATISTICS on several tables")?;
        Ok(StatisticsStatement::Create { if_not_exists, name, kinds, columns, table })
    }

    pub(super) fn alter_statistics(&mut self) -> Result<StatisticsStatement> {
        self.advance();
        // Only SET STATISTICS may follow it.
        self.refuse("if exists", "ALTER STATISTICS ... SET STATISTICS")?;
        let name = self.qualified_name()?;
        self.refuse_any("ALTER STATISTICS ... ", &["set schema", "set statistics"])?;
        if self.take("rename to") {
            return Ok(StatisticsStatement::Rename { name, new: self.name()? });
        }
        Ok(StatisticsStatement::SetOwner { name, owner: self.owner()? })
    }

    /// Nothing depends on one, so CASCADE and RESTRICT mean the same.
    pub(super) fn drop_statistics(&mut self) -> Result<StatisticsStatement> {
        self.advance();
        let (if_exists, names) = (self.if_exists(), self.list(Self::qualified_name)?);
        self.drop_behavior();
        Ok(StatisticsStatement::Drop { if_exists, names })
    }
}

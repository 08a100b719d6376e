//! CREATE, ALTER and DROP STATISTICS: see [`StatisticsStatement`].

use sqlparser::ast::Expr;

use super::{Grammar, Result};
use crate::StatisticsStatement;

impl Grammar<'_, '_> {
    pub(super) fn create_statistics(&mut self) -> Result<StatisticsStatement> {
        self.advance();
        let if_not_exists = self.if_not_exists()?;
        let has_name = if_not_exists || !matches!(self.peek(), "on" | "(");
        let name = has_name.then(|| self.qualified_name()).transpose()?;
        let kinds = self.optional_tuple(Self::name)?;
        self.expect("on")?;
        let keys = self.list(|grammar| match (grammar.peek(), grammar.peek_nth(1)) {
            ("(", _) | (_, "(" | ".") => grammar.nested(Self::operand),
            _ => grammar.name().map(Expr::Identifier),
        })?;
        self.expect("from")?;
        let table = self.qualified_name()?;
        self.refuse(",", "CREATE STATISTICS on several tables")?;
        Ok(StatisticsStatement::Create { if_not_exists, name, kinds, keys, table })
    }

    pub(super) fn alter_statistics(&mut self) -> Result<StatisticsStatement> {
        self.advance();
        let (if_exists, name) = (self.if_exists(), self.qualified_name()?);
        if if_exists || self.at("set statistics") {
            self.expect("set statistics")?;
            return Ok(StatisticsStatement::SetTarget { if_exists, name, target: self.statistics_target()? });
        }
        self.refuse("set schema", "ALTER STATISTICS ... SET SCHEMA")?;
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

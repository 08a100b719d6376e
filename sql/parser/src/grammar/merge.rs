//! MERGE.

use sqlparser::ast::{TableFactor, TableWithJoins};

use super::{Grammar, Result};
use crate::dml::{Command, Merge, MergeAction, MergeClause, Write};

impl Grammar<'_, '_> {
    /// `MERGE INTO table USING source ON condition WHEN …`.
    pub(super) fn merge(&mut self) -> Result<Write> {
        self.expect("merge into")?;
        let is_only = self.at("only");
        let (table, alias) = self.target_table()?;

        self.expect("using")?;
        let source = match self.joined()? {
            TableWithJoins { relation, joins } if joins.is_empty() => relation,
            joined => TableFactor::NestedJoin { table_with_joins: Box::new(joined), alias: None },
        };
        self.expect("on")?;
        let on = self.expression()?;

        let mut clauses = vec![self.merge_clause()?];
        while self.at("when") {
            clauses.push(self.merge_clause()?);
        }
        Ok(Write {
            table,
            is_only,
            alias,
            command: Command::Merge(Box::new(Merge { source, on, clauses })),
            returning: self.returning()?,
        })
    }

    /// `WHEN [NOT] MATCHED [BY {SOURCE | TARGET}] [AND condition] THEN action`.
    fn merge_clause(&mut self) -> Result<MergeClause> {
        self.expect("when")?;
        let is_matched = !self.take("not");
        self.expect("matched")?;
        let has_source = is_matched || self.choose([("by source", false), ("by target", true)]).unwrap_or(true);
        let has_target = is_matched || !has_source;
        let condition = self.behind("and", Self::expression)?;

        self.expect("then")?;
        let action = match self.peek() {
            "do" => self.expect("do nothing").map(|()| MergeAction::DoNothing)?,
            "update" if has_target => {
                self.expect("update set")?;
                MergeAction::Update(self.list(Self::assignment)?)
            }
            _ if has_target && self.take("delete") => MergeAction::Delete,
            _ if !has_target && self.take("insert") => self.merge_insert()?,
            _ => return self.unexpected(),
        };
        Ok(MergeClause { has_target, has_source, condition, action })
    }

    /// `[(column, …)] [OVERRIDING {SYSTEM | USER} VALUE] {VALUES (value, …) | DEFAULT VALUES}`.
    fn merge_insert(&mut self) -> Result<MergeAction> {
        let columns = self.insert_columns(true)?;
        if self.default_values(&columns)? {
            return Ok(MergeAction::Insert(columns, Vec::new()));
        }

        self.expect("values")?;
        Ok(MergeAction::Insert(columns, self.tuple(Self::expression)?))
    }
}

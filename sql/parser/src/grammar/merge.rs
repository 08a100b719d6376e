//! MERGE. sqlparser's tree has no DO NOTHING, which is an UPDATE that assigns nothing there; DEFAULT VALUES is a row of no values.

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    Assignment, Merge, MergeAction, MergeClause, MergeClauseKind, MergeInsertExpr, MergeInsertKind, MergeUpdateExpr,
    Parens, Statement, TableFactor, TableWithJoins, Values,
};

use super::{Grammar, Result};

impl Grammar<'_, '_> {
    /// `MERGE INTO table USING source ON condition WHEN …`.
    pub(super) fn merge(&mut self) -> Result<Statement> {
        self.expect("merge into")?;
        let table = self.changed_table()?.relation;
        self.expect("using")?;
        let source = match self.joined()? {
            TableWithJoins { relation, joins } if joins.is_empty() => relation,
            joined => TableFactor::NestedJoin { table_with_joins: Box::new(joined), alias: None },
        };
        self.expect("on")?;
        let (on, mut clauses) = (Box::new(self.expression()?), vec![self.merge_clause()?]);
        while self.at("when") {
            clauses.push(self.merge_clause()?);
        }
        let (merge_token, optimizer_hints) = (AttachedToken::empty(), Vec::new());
        Ok(Statement::Merge(Merge {
            merge_token,
            optimizer_hints,
            into: true,
            table,
            source,
            on,
            clauses,
            output: None,
        }))
    }

    /// `WHEN [NOT] MATCHED [AND condition] THEN action`.
    fn merge_clause(&mut self) -> Result<MergeClause> {
        self.expect("when")?;
        let is_matched = !self.take("not");
        self.expect("matched")?;
        let predicate = self.behind("and", Self::expression)?;
        self.expect("then")?;
        let action = match self.peek() {
            "do" => self.expect("do nothing").map(|()| update(Vec::new()))?,
            "update" if is_matched => update(self.expect("update set").and_then(|()| self.list(Self::assignment))?),
            "delete" if is_matched => MergeAction::Delete { delete_token: AttachedToken(self.parser.next_token()) },
            "insert" if !is_matched => MergeAction::Insert(self.merge_insert()?),
            _ => return self.unexpected(),
        };
        let clause_kind = if is_matched { MergeClauseKind::Matched } else { MergeClauseKind::NotMatched };
        Ok(MergeClause { when_token: AttachedToken::empty(), clause_kind, predicate, action })
    }

    /// `INSERT [(column, …)] [OVERRIDING SYSTEM VALUE] {VALUES (value, …) | DEFAULT VALUES}`.
    fn merge_insert(&mut self) -> Result<MergeInsertExpr> {
        let insert_token = AttachedToken(self.parser.next_token());
        let columns = self.optional_tuple(Self::assigned_column)?;
        let is_default = !self.overriding(&insert_token)? && columns.is_empty() && self.take("default");
        self.expect("values")?;
        let row = if is_default { Vec::new() } else { self.tuple(Self::expression)? };
        let values = Values { explicit_row: false, value_keyword: false, rows: vec![Parens::with_empty_span(row)] };
        let (kind_token, kind) = (AttachedToken::empty(), MergeInsertKind::Values(values));
        Ok(MergeInsertExpr { insert_token, columns, kind_token, kind, insert_predicate: None })
    }
}

fn update(assignments: Vec<Assignment>) -> MergeAction {
    let update_token = AttachedToken::empty();
    MergeAction::Update(MergeUpdateExpr { update_token, assignments, update_predicate: None, delete_predicate: None })
}

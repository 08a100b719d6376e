//! `BATCH [LIMIT rows] [DETACHED] {UPDATE … | DELETE …}`.

use super::{Grammar, Result};
use crate::batch_statement::BatchStatement;
use crate::dml::{Body, Command, Dml, With};

impl Grammar<'_, '_> {
    pub(super) fn batch_statement(&mut self) -> Result<BatchStatement> {
        self.expect("batch")?;
        let rows = self.behind("limit", Self::integer)?;
        let is_detached = self.take("detached");
        self.refuse_any("BATCH", &["with", "insert", "merge"])?;
        if !matches!(self.peek(), "update" | "delete") {
            return self.unexpected();
        }

        let first = self.parser.index();
        let mut write = self.nested(Self::write_until_where)?;
        let head = self.text_since(first).to_owned();
        self.refuse("where current of", "BATCH with WHERE CURRENT OF")?;

        let parse_condition = |grammar: &mut Self| {
            let first = grammar.parser.index();
            grammar.expression().map(|condition| (Box::new(condition), grammar.text_since(first).to_owned()))
        };
        let (tree, condition) = self.behind("where", parse_condition)?.unzip();
        self.refuse("returning", "BATCH with RETURNING")?;
        if let Command::Update(_, selection) | Command::Delete(selection) = &mut write.command {
            selection.condition = tree;
        }

        let dml = Dml { with: With::default(), body: Body::Write(Box::new(write)) };
        Ok(BatchStatement { rows, is_detached, dml, head, condition })
    }
}

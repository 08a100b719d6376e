//! The forms of a tree that nodes of cluster version 5 cannot read or would misread.

use super::node::{Callee, NodeId, NodeKind};
use super::query::Body;
use super::range::{Range, RangeKind};
use super::tree::Tree;
use super::write::{SetClause, WriteAction};

impl Tree {
    /// Whether storing it must wait for cluster version 6, apart from the built-in objects that it names.
    pub fn has_forms_of_version_6(&self) -> bool {
        let is_new_query = |body: &Body| match body {
            Body::Write(write) => write.cursor.is_some() || self.is_new_action(&write.action),
            _ => false,
        };

        self.nodes.iter().any(|node| matches!(&node.kind, NodeKind::SystemColumn(_, name) if name == "xmax"))
            || self.nodes.iter().any(|node| matches!(node.kind, NodeKind::SqlJson(_)))
            || self.queries.iter().any(|query| is_new_query(&query.body))
            || self.ranges.iter().any(|range| self.is_new_range(range))
    }

    fn is_new_action(&self, action: &WriteAction) -> bool {
        let is_part = |target: &NodeId| !matches!(self[*target].kind, NodeKind::Column(_));
        let sets_part = |clause: &SetClause| matches!(clause, SetClause::Column(target, _) if is_part(target));

        match action {
            WriteAction::Insert(insertion) => {
                insertion.overrides_user_value
                    || insertion.columns.iter().any(is_part)
                    || insertion.conflict.iter().flat_map(|conflict| &conflict.assignments).any(sets_part)
            }
            WriteAction::Update(clauses) => clauses.iter().any(sets_part),
            WriteAction::Delete => false,
            WriteAction::Merge(clauses) => {
                clauses.iter().flat_map(|clause| &clause.action).any(|action| self.is_new_action(action))
            }
        }
    }

    fn is_new_range(&self, range: &Range) -> bool {
        match &range.kind {
            RangeKind::Relation { sample: Some(sample), .. } => !self.is_made_of_constants(sample.percentage),
            // A built-in function with a column definition list within ROWS FROM.
            RangeKind::Functions { calls, outputs, .. } => outputs.iter().any(|output| {
                let call = &self[calls[output.call]].kind;
                output.is_defined && matches!(call, NodeKind::Call(call) if matches!(call.callee, Callee::BuiltIn(_)))
            }),
            _ => false,
        }
    }

    fn is_made_of_constants(&self, id: NodeId) -> bool {
        let mut pending = vec![id];
        while let Some(next) = pending.pop() {
            match self[next].kind {
                NodeKind::Constant(_) | NodeKind::Cast | NodeKind::ImplicitCast | NodeKind::Operator { .. } => {
                    pending.extend(&self[next].args);
                }
                _ => return false,
            }
        }
        true
    }
}

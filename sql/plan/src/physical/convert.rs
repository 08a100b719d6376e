//! Numbers the operators of an optimized query, and records their estimates.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_bind::tree::{Cte, Node, Rel};
use sql_error::stack::level;

use super::plan::{CtePlan, NodeId, PhysicalNode, PhysicalPlan};
use crate::estimate::estimate;

#[derive(Default)]
pub(crate) struct Converter {
    nodes: usize,
    ctes: BTreeMap<usize, Arc<CtePlan>>,
}

impl Converter {
    pub fn convert(&mut self, rel: Rel) -> PhysicalPlan {
        sql_error::checkpoint::step();
        let rows = estimate(&rel);
        let Rel { node, inputs, columns, is_vectorized, lookahead_rows } = rel;
        let mut inputs = Vec::from_iter(inputs.into_iter().map(|input| level(|| self.convert(input))));
        let node = match node {
            Node::Barrier => return inputs.remove(0),
            Node::Unit => PhysicalNode::Unit,
            Node::Scan(inner) => PhysicalNode::Scan(inner),
            Node::System(table, first) => PhysicalNode::System { table, first },
            Node::Values(columns, rows) => PhysicalNode::Values { columns, rows },
            Node::Functions(calls, ordinality) => PhysicalNode::Functions { calls, ordinality },
            Node::Cte(cte, columns) => PhysicalNode::Cte { cte: self.cte(&cte), columns },
            Node::Step(source, name, columns) => PhysicalNode::Step { source, name, columns },
            Node::WorkTable(round, columns) => PhysicalNode::WorkTable { round, columns },
            Node::Filter(conditions) => PhysicalNode::Filter { conditions },
            Node::Map(values) => PhysicalNode::Map { values },
            Node::Join(kind, on) => PhysicalNode::Join { kind, on },
            Node::Probe(inner) => PhysicalNode::Probe(inner),
            Node::Aggregate(inner) => PhysicalNode::Aggregate(inner),
            Node::Window(inner) => PhysicalNode::Window(inner),
            Node::Sort(keys, wanted) => PhysicalNode::Sort { keys, wanted },
            Node::Unique(keys) => PhysicalNode::Unique { keys },
            Node::Limit(counts, ties) => PhysicalNode::Limit { counts, ties },
            Node::Lock(tables, wanted) => PhysicalNode::Lock { tables, wanted },
            Node::SetOperation(inner) => PhysicalNode::SetOperation(inner),
        };
        self.nodes += 1;
        PhysicalPlan {
            id: NodeId(self.nodes),
            node,
            inputs,
            columns,
            rows,
            is_vectorized,
            lookahead_rows,
            ..PhysicalPlan::default()
        }
    }

    fn cte(&mut self, cte: &Cte) -> Arc<CtePlan> {
        if !self.ctes.contains_key(&cte.id) {
            let Cte { id, name, rel, columns, outer, traits, .. } = cte.clone();
            let root = level(|| self.convert(rel));
            self.ctes.insert(id, Arc::new(CtePlan { id, name, root, columns, outer, traits }));
        }
        self.ctes[&cte.id].clone()
    }
}

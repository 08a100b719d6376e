//! Compares the decisions of two plans for one statement.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

use sql_plan::QueryPlan;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::{Plan, Planned};

impl Planned {
    /// A hash of its operators, their order and their access paths. Expressions and estimates do not count.
    pub(in crate::session) fn shape(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        match &self.plan {
            Plan::Rows(query) | Plan::Modify(query) => hash_query(query, &mut hasher),
            Plan::Cursor(cursor) => hash_query(&cursor.query, &mut hasher),
            Plan::Empty | Plan::Utility => {}
        }
        hasher.finish()
    }
}

fn hash_query(query: &QueryPlan, hasher: &mut DefaultHasher) {
    let input = query.mutation().map(|mutation| &mutation.input);
    query.ctes.iter().map(|cte| &cte.plan).chain(input).for_each(|part| hash_query(part, hasher));

    for root in query.subplans.values().map(|subplan| &**subplan).chain([&query.root]) {
        root.walk_with_subplans(&query.subplans, &mut |operator| hash_operator(operator, hasher));
    }
}

fn hash_operator(operator: &PhysicalPlan, hasher: &mut DefaultHasher) {
    match &operator.node {
        PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } => {}
        PhysicalNode::Scan(scan) => {
            (scan.table.id, scan.access.reverse, scan.access.covering_index).hash(hasher);
            scan.access.paths.iter().for_each(|path| (path.index, path.equal.len(), path.bounds.len()).hash(hasher));
        }
        PhysicalNode::Join { kind, .. } => (discriminant(kind), operator.is_vectorized).hash(hasher),
        PhysicalNode::Probe(probe) => (probe.keys.len(), probe.is_indexed).hash(hasher),
        node => discriminant(node).hash(hasher),
    }
}

//! Plans joins.
//!
//! ```text
//!   nested joins ─ graph ─▶ items and conditions ─ enumerate ─▶ cheapest tree ─ build ─▶ operators
//!                                                      │
//!                                                   inputs: each item first, hashed, or looked up
//! ```
//!
//! Inner, left, semi and anti joins are reordered together. A full join and a set-returning projection keep their sides.

mod build;
mod enumerate;
mod equalities;
mod graph;
mod inputs;

use sql_bind::tree::{Expr, JoinKind, Traits};

use super::{Search, probe};
use crate::logical::LogicalNode;
use crate::logical::conditions::{conjuncts, take};
use crate::physical::facts::Facts;
use crate::physical::memo::Group;
use crate::physical::plan::PhysicalNode;
use crate::physical::properties::{Planned, Required};
use graph::Graph;
use inputs::Inputs;

pub(super) fn plan(search: &Search<'_>, group: &Group, mut required: Required) -> Planned {
    match &group.node {
        LogicalNode::Join { kind: JoinKind::Full, on } => return full(search, group, on, required),
        LogicalNode::Join { kind: JoinKind::Expand, on } => return expand(search, group, on, required),
        _ => {}
    }

    let facts = match group.traits.has(Traits::VOLATILE) {
        true => Facts::default(),
        false => group.facts().clone().with(&required.conditions),
    };
    let graph = Graph::new(search, group, &facts, std::mem::take(&mut required.conditions), required.is_unordered);
    required.is_unordered &= graph.volatile.is_empty() && graph.items.iter().all(|item| item.volatile.is_empty());

    let mut inputs = Inputs::new(search, &graph, required);
    let choice = enumerate::cheapest(&mut inputs);
    let Planned { plan, sorted } = build::plan(inputs, &choice);
    Planned { plan: search.gated(plan, facts.gates), sorted }
}

fn full(search: &Search<'_>, group: &Group, on: &[Expr], required: Required) -> Planned {
    let (volatile, mut on) = conjuncts(on.to_vec());
    let is_unordered = required.is_unordered && volatile.is_empty();
    let left = search.plan(&group.inputs[0], Required { is_unordered, ..Required::default() }).plan;
    let right = search.plan(&group.inputs[1], Required::default()).plan;

    let probe = probe::take_keys(&right, group.inputs[1].defined(), &mut on);
    let right = search.build(PhysicalNode::Probe(Box::new(probe)), vec![right]);
    let join =
        search.build(PhysicalNode::Join { kind: JoinKind::Full, on: [on, volatile].concat() }, vec![left, right]);
    search.filter(join, required.conditions).into()
}

fn expand(search: &Search<'_>, group: &Group, on: &[Expr], mut required: Required) -> Planned {
    let calls = &group.inputs[1];
    let above = take(&mut required.conditions, |condition| condition.uses(|id| calls.defined().contains(&id)));
    required.is_unordered &= !calls.traits.has(Traits::VOLATILE);

    let Planned { plan: left, sorted } = search.plan(&group.inputs[0], required);
    let right = search.plan(calls, Required::default()).plan;
    let join = search.build(PhysicalNode::Join { kind: JoinKind::Expand, on: on.to_vec() }, vec![left, right]);
    Planned { plan: search.filter(join, above), sorted }
}

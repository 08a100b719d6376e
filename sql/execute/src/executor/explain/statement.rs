//! The whole tree of a statement: mutations with their inputs and subqueries, WITH items, and the queries of constraints.

use std::collections::{BTreeMap, BTreeSet};

use sql_plan::physical::{Action, Mutation, PhysicalPlan, PlanId, QueryPlan};

use super::{Printer, VARYING_WIDTH};
use crate::Running;
use crate::executor::modes::ResolvedModes;
use crate::executor::{Demand, Execution};
use crate::profile::Attached;
use crate::report::{Actual, Constants, Guess, PlanNode, Property, modifying};

/// A statement that is being explained. For EXPLAIN ANALYZE, execute it with a profile between the two calls.
pub struct Explanation<'p> {
    plan: &'p QueryPlan,
    running: &'p Running,
    constants: Constants,
    /// Chosen in advance, because the statement's own writes would change the choice.
    modes: BTreeMap<PlanId, ResolvedModes<'p>>,
}

impl<'p> Explanation<'p> {
    /// Chooses the execution modes as the statement would now.
    pub fn new(plan: &'p QueryPlan, running: &'p Running, constants: Constants) -> Self {
        let mut parts = Vec::from_iter(plan.ctes.iter().map(|cte| &*cte.plan).chain([plan]));
        for mutation in plan.mutations() {
            parts.extend(mutation.projections().into_iter().map(|projection| projection.as_ref()));
            if !matches!(&mutation.action, Action::Change { target, .. } if target.scan.is_some()) {
                parts.push(&mutation.input);
            }
        }

        let modes = parts.into_iter().map(|part| (part.id, Execution::planned(running, part, Demand::All).modes));
        Explanation { plan, running, constants, modes: modes.collect() }
    }

    /// The operators, each before its inputs.
    pub fn nodes(self) -> Vec<PlanNode> {
        let Explanation { plan, running, constants, .. } = self;
        let mut nodes = self.with_ctes(plan);

        for Attached { label, plans, write, .. } in running.profile.iter().flat_map(|profile| profile.attached()) {
            let trees =
                plans.iter().map(|plan| Explanation { plan, running, constants, modes: BTreeMap::new() }.tree(plan));
            let mut query = appended(trees.collect());
            if let Some((verb, table, rows)) = write {
                let took = query[0].actual.map(|actual| actual.total * actual.loops).unwrap_or_default();
                query = modifying(query, verb, &table, Some((took, rows)));
            }
            nodes.extend(nested(query, "SubPlan", Some(label)));
        }
        nodes
    }

    fn with_ctes(mut self, plan: &'p QueryPlan) -> Vec<PlanNode> {
        let mut nodes = self.tree(plan);
        for cte in &plan.ctes {
            nodes.extend(nested(self.tree(&cte.plan), "InitPlan", Some(format!("CTE {}", cte.name))));
        }
        nodes
    }

    fn tree(&mut self, plan: &'p QueryPlan) -> Vec<PlanNode> {
        let mut nodes = self.operators(plan);
        let Some(mutation) = plan.mutation() else { return nodes };

        let mut below = nested(self.tree(&mutation.input), "Outer", None);
        let widths =
            plan.outputs.iter().map(|output| usize::try_from(output.ty.base.typlen()).unwrap_or(VARYING_WIDTH));
        nodes[0].guess = Guess { rows: plan.root.rows, width: widths.sum(), ..below[0].guess };

        for projection in mutation.projections() {
            let mut operators = self.operators(projection);
            below.extend(operators.drain(1..));
            if let Action::Insert { conflict: Some(conflict), .. } = &mutation.action
                && conflict.update.as_ref().is_some_and(|update| update.conditions.id == projection.id)
            {
                nodes[0].detail("Conflict Filter", operators[0].output.join(" AND "));
            }
        }
        nodes.splice(1..1, below);
        nodes
    }

    /// The operators of one plan, and those of its subqueries.
    fn operators(&mut self, plan: &'p QueryPlan) -> Vec<PlanNode> {
        let counted = self.running.profile.as_ref().map(|profile| profile.of_plan(plan.id)).unwrap_or_default();
        let run = Execution {
            modes: self.modes.remove(&plan.id).unwrap_or_default(),
            flow_failures: counted.flow_failures,
            ..Execution::new(self.running, plan)
        };
        let mut printer = Printer {
            run: &run,
            statistics: counted.operators,
            constants: self.constants,
            nodes: Vec::new(),
            printed: BTreeSet::new(),
            names: BTreeMap::new(),
        };

        printer.name_columns(&plan.root);
        printer.operator(&plan.root, 0, false);
        printer.nodes[0].output = plan.outputs.iter().map(|output| printer.list([output], "")).collect();
        plan.outputs.iter().for_each(|output| printer.subplans(output, 1));
        printer.nodes
    }
}

impl Printer<'_, '_> {
    pub(super) fn describe_mutation(&self, operator: &PhysicalPlan, mutation: &Mutation) -> PlanNode {
        let table = &mutation.table;
        let mut node = PlanNode::modify_table(mutation.verb(), &table.name);
        if let Some(counted) = self.statistics(operator) {
            node.details.push(("Rows Written", Property::Number(counted.rows_written.to_string())));
        }

        if let Action::Insert { conflict: Some(conflict), .. } = &mutation.action {
            node.detail("Conflict Resolution", if conflict.update.is_some() { "UPDATE" } else { "NOTHING" }.to_owned());
            if !conflict.uses_all_indexes {
                let arbiters = table.all_indexes().filter(|index| conflict.arbiters.contains(&index.id));
                let names = arbiters.map(|index| index.name.clone()).collect();
                node.details.push(("Conflict Arbiter Indexes", Property::List(names)));
            }
        }
        node
    }
}

/// Puts several trees that have run below one operator.
fn appended(mut trees: Vec<Vec<PlanNode>>) -> Vec<PlanNode> {
    if trees.len() == 1 {
        return trees.remove(0);
    }

    let mut append = PlanNode::new("Append");
    let mut sum = Actual { loops: 1, ..Actual::default() };
    for top in trees.iter().map(|tree| &tree[0]) {
        let actual = top.actual.unwrap_or_default();
        sum.total += actual.total * actual.loops;
        sum.rows += actual.rows * f64::from(actual.loops);
        append.guess.total += top.guess.total;
        append.guess.rows += top.guess.rows;
        append.guess.width = top.guess.width;
    }
    append.actual = Some(sum);
    [append].into_iter().chain(trees.into_iter().flat_map(|tree| nested(tree, "Member", None))).collect()
}

/// Makes a tree a child of the top operator.
fn nested(mut nodes: Vec<PlanNode>, relationship: &'static str, name: Option<String>) -> Vec<PlanNode> {
    nodes.iter_mut().for_each(|node| node.depth += 1);
    (nodes[0].relationship, nodes[0].subplan_name) = (relationship, name);
    nodes
}

//! Prepares a bound statement for lowering, in one pass from the leaves up: simplifies its expressions, orders its conditions
//! and unnests its subqueries. Statements that bypass the optimizer are normalized too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_bind::tree::{Cte, CteBody, Expr, JoinKind, Node, Op, Rel, Subquery, Traits};
use sql_error::checkpoint;
use sql_error::stack::level;

use super::conditions::conjuncts;
use super::context::Context;
use super::fallible::order_by_cost;
use super::inline::inline_ctes;
use super::nulls::is_never_null;
use super::simplify::Simplifier;
use super::unnest::{Readers, Unnesting};

/// Normalizes a statement, with its subqueries and CTEs.
pub(crate) fn normalize(rel: &mut Rel, outputs: &mut [Expr], context: &Context) {
    inline_ctes(rel, outputs, context);

    let traits = outputs.iter().fold(rel.traits(), |all, output| all | output.traits);
    let mut uses = SubqueryUses::default();
    if traits.has(Traits::SUBQUERY) {
        uses.count_in_query(rel);
        outputs.iter().for_each(|output| uses.count_in_expr(output));
    }

    let mut normalizer = Normalizer {
        simplifier: Simplifier::default(),
        unnesting: Unnesting { context, shared: uses.shared, changes_settings: traits.has(Traits::SEES_WRITES) },
        subqueries: BTreeMap::new(),
        ctes: BTreeMap::new(),
    };
    normalizer.query(rel, Readers::default());
    outputs.iter_mut().for_each(|output| normalizer.subqueries_of(output));
}

struct Normalizer<'a> {
    simplifier: Simplifier,
    unnesting: Unnesting<'a>,
    /// The shared subqueries and the CTEs that are normalized, by ID.
    subqueries: BTreeMap<usize, Arc<Subquery>>,
    ctes: BTreeMap<usize, Arc<Cte>>,
}

impl Normalizer<'_> {
    fn query(&mut self, rel: &mut Rel, readers: Readers) {
        checkpoint::step();
        let below = readers.below(rel);
        rel.inputs.iter_mut().for_each(|input| level(|| self.query(input, below)));
        rel.node.for_each_expr_mut(|expr| self.subqueries_of(expr));

        match &mut rel.node {
            Node::Scan(scan) => self.simplifier.add_index_forms(scan),
            Node::Map(values) => values.iter_mut().for_each(|(_, value)| _ = self.simplifier.value(value)),
            Node::Cte(cte, _) if let Some(done) = self.ctes.get(&cte.id) => *cte = done.clone(),
            Node::Cte(cte, _) => {
                if let CteBody::Query(query) = &mut Arc::make_mut(cte).body {
                    level(|| self.query(query, Readers::default()));
                }
                self.ctes.insert(cte.id, cte.clone());
            }
            Node::Filter(conditions) => {
                let conditions = self.conditions(std::mem::take(conditions), &rel.inputs);
                *rel = self.filter(rel.inputs.remove(0), conditions, readers);
            }
            Node::Join(kind, on) => {
                *on = self.conditions(std::mem::take(on), &rel.inputs);
                if on.iter().any(|condition| condition.traits.has(Traits::SUBQUERY)) {
                    let is_movable = !on.iter().any(Expr::is_volatile);
                    let kind = *kind;
                    let tests = on.extract_if(.., |test| {
                        is_movable && kind == JoinKind::Inner && self.unnesting.is_candidate(test)
                    });
                    let tests = tests.collect();
                    self.unnesting.correlate_all(on);
                    *rel = self.unnesting.filter(std::mem::take(rel), tests, readers);
                }
            }
            _ => {}
        }
    }

    fn conditions(&self, written: Vec<Expr>, inputs: &[Rel]) -> Vec<Expr> {
        let is_never_null = |value: &Expr| inputs.iter().any(|input| is_never_null(value, input));
        let (mut volatile, mut conditions) = conjuncts(self.simplifier.conditions(written, &is_never_null));
        order_by_cost(&mut conditions);
        conditions.append(&mut volatile);
        conditions
    }

    /// The conditions of a view are ordered together with those of its reader. A security barrier would separate them.
    fn filter(&self, mut input: Rel, mut conditions: Vec<Expr>, readers: Readers) -> Rel {
        let is_plain = |condition: &Expr| !condition.traits.has(Traits::VOLATILE | Traits::SUBQUERY);
        match &mut input.node {
            Node::Filter(lower) if lower.iter().chain(&conditions).all(is_plain) => {
                lower.append(&mut conditions);
                order_by_cost(lower);
                input
            }
            _ => self.unnesting.filter(input, conditions, readers),
        }
    }

    fn subqueries_of(&mut self, expr: &mut Expr) {
        if !expr.traits.has(Traits::SUBQUERY) {
            return;
        }
        expr.walk_mut(&mut |part| match &mut part.op {
            Op::Subquery(subquery) if let Some(done) = self.subqueries.get(&subquery.id) => *subquery = done.clone(),
            Op::Subquery(subquery) => {
                level(|| self.query(&mut Arc::make_mut(subquery).rel, Readers::default()));
                if self.unnesting.shared.contains(&subquery.id) {
                    self.subqueries.insert(subquery.id, subquery.clone());
                }
            }
            _ => {}
        });
    }
}

/// Finds the subqueries that the binder has copied to several places.
#[derive(Default)]
struct SubqueryUses {
    seen: BTreeSet<usize>,
    shared: BTreeSet<usize>,
}

impl SubqueryUses {
    fn count_in_query(&mut self, rel: &Rel) {
        rel.walk(&mut |part| match &part.node {
            Node::Cte(cte, _)
                if self.seen.insert(cte.id)
                    && let Some(query) = cte.query() =>
            {
                level(|| self.count_in_query(query))
            }
            node => node.for_each_expr(|expr| self.count_in_expr(expr)),
        });
    }

    fn count_in_expr(&mut self, expr: &Expr) {
        expr.walk(&mut |part| match &part.op {
            Op::Subquery(subquery) if self.seen.insert(subquery.id) => level(|| self.count_in_query(&subquery.rel)),
            Op::Subquery(subquery) => _ = self.shared.insert(subquery.id),
            _ => {}
        });
    }
}

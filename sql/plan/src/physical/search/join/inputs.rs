//! The plans of each item: as the start of a join order, and as the right side of a join.
//!
//! An item is planned once for each set of conditions that some order gives it. The enumeration only combines estimates.

use std::collections::BTreeMap;

use sql_bind::tree::{Aggregate, Columns, Comparison, Expr, JoinKind, LockWait, Op, Traits};

use super::equalities::copy_bounds;
use super::graph::{Graph, Item, ItemSet};
use crate::logical::conditions::may_fail;
use crate::physical::dependencies::is_unique;
use crate::physical::estimate::{UNKNOWN_ROWS, cost, fanout};
use crate::physical::order::plain_column;
use crate::physical::plan::{Cost, PhysicalNode, PhysicalPlan};
use crate::physical::properties::{OrderKey, Planned, Required, row_count};
use crate::physical::search::probe::{self, Lookup, guard_keys, key_side, may_replan};
use crate::physical::search::{Search, sort};

/// The fraction of rows that are assumed to satisfy an EXISTS over tables without statistics.
const MATCHED_FRACTION: f64 = 0.5;

pub(super) struct Inputs<'a> {
    pub search: &'a Search<'a>,
    pub graph: &'a Graph<'a>,
    /// The request for the whole join, without its conditions.
    pub required: Required,
    /// The items that must precede all others. See [`leading_items`].
    pub leading: ItemSet,
    pub starts: Vec<Start>,
    pub sides: Vec<Side>,
    /// Each item under its local conditions.
    wholes: Vec<PhysicalPlan>,
    /// Positions in `sides`, by item and conditions.
    known_sides: BTreeMap<(usize, Vec<usize>), usize>,
}

/// An item as the first of a join order.
pub(super) struct Start {
    pub item: usize,
    pub rows: f64,
    pub cost: Cost,
    /// The number of required sort keys that it provides.
    pub sorted: usize,
    /// `None` if the item's whole plan serves.
    plan: Option<PhysicalPlan>,
    untested: Vec<Expr>,
}

/// An item as the right side of a join.
pub(super) struct Side {
    pub item: usize,
    pub estimate: SideEstimate,
    /// The conditions on the padded rows of a left join.
    pub above: Vec<Expr>,
    conditions: Vec<Expr>,
    lookup: Option<Lookup>,
    /// Replaces the whole plan of a dependent item.
    narrowed: Option<PhysicalPlan>,
}

/// The estimates for the right side of a join. At least one method is possible.
#[derive(Clone, Copy)]
pub(super) struct SideEstimate {
    /// The rows of the join for each left row, before and after the conditions above it.
    pub joined: f64,
    pub fanout: f64,
    /// The cost of a lookup.
    pub lookup: Option<Cost>,
    /// The cost of a hash table, and the rows in it that each left row is compared with.
    pub hash_table: Option<f64>,
    pub compared: f64,
    pub is_analyzed: bool,
    /// A condition relates it to the left side.
    pub is_connected: bool,
}

impl<'a> Inputs<'a> {
    pub fn new(search: &'a Search<'a>, graph: &'a Graph<'a>, required: Required) -> Self {
        let plan_whole = |item: &Item<'_>| {
            let wanted = Vec::from_iter((item.is_dependent && item.is_test()).then(|| row_count(1)));
            let is_unordered = required.is_unordered && !item.is_dependent;
            search.plan(item.group, Required { wanted, is_unordered, ..Required::matching(item.local.clone()) }).plan
        };
        let wholes = Vec::from_iter(graph.items.iter().map(plan_whole));
        let leading = match leading_items(graph, &wholes) {
            0 => limited_recursion(graph, &required),
            leading => leading,
        };

        let mut inputs = Inputs {
            search,
            graph,
            required,
            leading,
            wholes,
            starts: Vec::new(),
            sides: Vec::new(),
            known_sides: BTreeMap::new(),
        };
        inputs.starts = inputs.plan_starts();
        if inputs.starts.is_empty() {
            inputs.required.order.clear();
            inputs.starts = inputs.plan_starts();
        }
        inputs
    }

    /// The position in `sides` of an item that is joined to `left`.
    pub fn side(&mut self, item: usize, left: ItemSet) -> usize {
        // The graph has a semi join's conditions only for the orders that start from its right side.
        let mut ready = self.graph.ready(left | 1 << item, &[left]);
        ready.retain(|at| !self.graph.items[item].is_test() || self.graph.conditions[*at].is_guarded);
        let key = (item, ready);
        if let Some(known) = self.known_sides.get(&key) {
            return *known;
        }

        self.sides.push(self.plan_side(item, &key.1));
        self.known_sides.insert(key, self.sides.len() - 1);
        self.sides.len() - 1
    }

    /// Removes the plan of a start.
    pub fn take_start(&mut self, position: usize) -> PhysicalPlan {
        let Start { item, plan, untested, .. } = &mut self.starts[position];
        let plan = plan.take().unwrap_or_else(|| std::mem::take(&mut self.wholes[*item]));
        self.search.filter(plan, std::mem::take(untested))
    }

    /// Removes the plan of a right side.
    pub fn take_side(&mut self, position: usize) -> PhysicalPlan {
        let side = &mut self.sides[position];
        let item = &self.graph.items[side.item];
        let whole = std::mem::take(&mut self.wholes[side.item]);
        let conditions = std::mem::take(&mut side.conditions);

        let plan = match item.is_dependent {
            true => side.narrowed.take().unwrap_or_else(|| self.search.filter(whole, conditions)),
            false => probe::assemble(self.search, item.group.defined(), whole, side.lookup.take(), conditions),
        };
        plan.filter(item.volatile.clone())
    }

    /// If an order is required, only the starts that provide some of it.
    fn plan_starts(&self) -> Vec<Start> {
        let start = |(position, item): (usize, &Item<'_>)| match self.required.order.first() {
            _ if self.leading != 0 && self.leading.trailing_zeros() as usize != position => None,
            None if item.kind == JoinKind::Semi => self.distinct_start(position),
            _ if item.kind != JoinKind::Inner || item.needs != 0 => None,
            None => Some(self.plain_start(position)),
            Some(key) => key
                .value_over(item.group.defined())
                .map(|_| self.plain_start(position))
                .filter(|start| start.sorted > 0),
        };
        let mut starts = Vec::from_iter(self.graph.items.iter().enumerate().filter_map(start));

        // With only the first key in order, a limit waits for a whole run of equal keys. Another start may avoid that risk.
        let is_finer = |start: &Start| start.sorted > 1 && start.cost.startup < start.cost.total;
        if !self.required.wanted.is_empty() && starts.iter().any(is_finer) {
            for start in starts.iter_mut().filter(|start| start.sorted == 1) {
                let run = self.search.estimator.longest_run(&self.required.order[0].values, start.rows);
                start.cost.startup += run * cost::JOINED_ROW;
                start.cost.total += run * cost::JOINED_ROW;
            }
        }
        starts
    }

    fn plain_start(&self, item: usize) -> Start {
        let Inputs { search, graph, required, .. } = self;
        let Item { group, local, .. } = &graph.items[item];
        let untested = graph.exprs(&graph.ready(1 << item, &[]));
        let is_lookup = required.is_lookup && local.iter().any(|condition| group.is_correlated(condition));
        let differs = is_lookup || !untested.is_empty() || !required.order.is_empty() || !required.wanted.is_empty();
        if !differs || !may_replan(search, group) {
            let PhysicalPlan { rows, cost, .. } = self.wholes[item];
            return Start {
                item,
                rows: rows * search.estimator.selectivity(&untested),
                cost,
                sorted: 0,
                plan: None,
                untested,
            };
        }

        // Conditions that use no item may guard the others.
        let (own, guards): (Vec<_>, Vec<_>) =
            untested.into_iter().partition(|condition| condition.uses(|id| group.defined().contains(&id)));
        let mut request = Required {
            conditions: [guards, local.clone(), own, self.implied_bounds(item), self.without_nulls(item)].concat(),
            ..required.clone()
        };
        request.may_reject |=
            !graph.costly.is_empty() || graph.items.iter().skip(1).any(|other| other.kind != JoinKind::Left);
        let Planned { mut plan, mut sorted } = search.plan(group, request.clone());

        // Sorting one item lets a limit save the lookups of the others.
        let own_key = |key: &OrderKey| {
            let value = key.value_over(group.defined()).filter(|value| !may_fail(value))?;
            Some(OrderKey { values: vec![value.clone()], ..*key })
        };
        if sorted == 0 && !required.wanted.is_empty() && !group.any_expr(may_fail_or_vary) {
            request.order = required.order.iter().map_while(own_key).collect();
            sorted = request.order.len();
            if sorted > 0 {
                plan = sort::full(search, group, request);
            }
        }
        Start { item, rows: plan.rows, cost: plan.cost, sorted, plan: Some(plan), untested: Vec::new() }
    }

    /// The bounds that other items imply for one that provides the order. Without an order, those items can start instead.
    fn implied_bounds(&self, item: usize) -> Vec<Expr> {
        let Graph { items, conditions, .. } = self.graph;
        if self.required.order.is_empty() || items[item].group.traits.has(Traits::VOLATILE) {
            return Vec::new();
        }

        let matched = items.iter().filter(|item| matches!(item.kind, JoinKind::Inner | JoinKind::Semi));
        let equalities = Vec::from_iter(conditions.iter().map(|condition| &condition.expr));
        copy_bounds(&equalities, matched.flat_map(|item| item.local.clone()).collect(), items[item].group.defined())
    }

    /// IS NOT NULL for a leading sort key that is also a join key. Its NULLs have no partners, and may all come first.
    fn without_nulls(&self, item: usize) -> Vec<Expr> {
        let Graph { items, conditions, .. } = self.graph;
        let group = items[item].group;
        let is_joined = |id| {
            let mut equalities = conditions.iter().filter(|test| test.expr.op == Op::Compare(Comparison::Equal));
            equalities.any(|test| test.expr.args.iter().any(|side| plain_column(side) == Some(id)))
        };
        let key = self.required.order.first().and_then(|key| key.value_over(group.defined()));
        let key = key.filter(|key| {
            !group.traits.has(Traits::VOLATILE)
                && key.as_column().is_some_and(|id| is_joined(id) && self.search.estimator.has_nulls(id))
        });
        Vec::from_iter(key.map(|key| Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![key.clone()])])))
    }

    /// The right side of a semi join, with one row for each key.
    fn distinct_start(&self, item: usize) -> Option<Start> {
        let Inputs { search, graph, .. } = self;
        let Item { group, local, distinct_keys, .. } = &graph.items[item];
        let mut computed = distinct_keys.clone().filter(|_| may_replan(search, group))?;
        let keys = Columns::from_iter(computed.iter().map(|(id, _)| *id));
        computed.retain(|(id, value)| value.as_column() != Some(*id));

        let mut untested = graph.exprs(&graph.ready(1 << item, &[]));
        let is_distinct = computed.is_empty() && is_unique(group, &keys);
        let wanted = if is_distinct { self.required.wanted.clone() } else { Vec::new() };
        let mut plan = match computed.is_empty() && !(untested.is_empty() && wanted.is_empty()) {
            true => {
                let conditions = [local.clone(), std::mem::take(&mut untested)].concat();
                search.plan(group, Required { wanted, may_reject: true, ..Required::matching(conditions) }).plan
            }
            false => self.wholes[item].clone(),
        };
        let needs_grouping = !plan.is_one_row() && !is_distinct;
        plan = search.map(plan, computed);
        if needs_grouping {
            let distinct = Aggregate { keys: Vec::from_iter(keys), ..Aggregate::default() };
            plan = search.build(PhysicalNode::Aggregate(Box::new(distinct)), vec![plan]);
        }

        let rows = if plan.is_analyzed() { plan.rows } else { plan.rows.min(UNKNOWN_ROWS) };
        Some(Start { item, rows, cost: plan.cost, sorted: 0, plan: Some(plan), untested })
    }

    fn plan_side(&self, position: usize, ready: &[usize]) -> Side {
        let Inputs { search, graph, .. } = self;
        let item = &graph.items[position];
        let whole = &self.wholes[position];
        let (mut conditions, above) = match item.kind {
            JoinKind::Inner => (graph.exprs(ready), Vec::new()),
            _ => (item.on.clone(), graph.exprs(ready)),
        };
        guard_keys(&mut conditions, item.group.defined());
        let request = Required::matching([&item.local[..], &conditions].concat());

        let mut narrowed = None;
        let mut lookup = None;
        if !item.is_dependent {
            lookup = self.plan_lookup(position, request, &conditions);
        } else if !conditions.is_empty() && may_replan(search, item.group) {
            narrowed = Some(search.plan(item.group, request).plan);
        }

        let indexed = lookup.as_ref().filter(|lookup| lookup.is_indexed).map(|lookup| &lookup.plan);
        let mut estimate = self.estimate(item, narrowed.as_ref().unwrap_or(whole), indexed, &conditions);
        estimate.fanout *= above.iter().map(|condition| self.padded_selectivity(condition)).product::<f64>();
        estimate.is_connected = item.needs != 0 || ready.iter().any(|at| graph.conditions[*at].needs != 1 << position);
        Side { item: position, estimate, above, conditions, lookup, narrowed }
    }

    fn plan_lookup(&self, position: usize, mut request: Required, conditions: &[Expr]) -> Option<Lookup> {
        let item = &self.graph.items[position];
        let whole = &self.wholes[position];
        if item.is_test() {
            request.wanted = vec![row_count(1)];
        } else if whole.rows * self.search.estimator.selectivity(conditions) > self.required.wanted_rows()
            && whole.is_analyzed()
        {
            request.wanted.clone_from(&self.required.wanted);
            request.may_reject = true;
        }
        probe::lookup(self.search, item.group, whole, request)
    }

    /// Statistics do not count the NULLs that a left join adds.
    fn padded_selectivity(&self, condition: &Expr) -> f64 {
        self.search.estimator.selectivity([condition]).max(fanout(JoinKind::Anti, 1.0))
    }

    fn estimate(
        &self,
        item: &Item<'_>,
        whole: &PhysicalPlan,
        lookup: Option<&PhysicalPlan>,
        conditions: &[Expr],
    ) -> SideEstimate {
        let estimator = &self.search.estimator;
        let defined = item.group.defined();
        let is_analyzed = whole.is_analyzed();
        let keys = Vec::from_iter(conditions.iter().filter(|condition| key_side(condition, defined).is_some()));

        let mut matches = match lookup {
            _ if item.is_dependent => whole.rows,
            Some(lookup) if !is_analyzed => lookup.rows,
            _ => whole.rows * estimator.selectivity(conditions),
        };
        let mut compared =
            if item.is_dependent { matches } else { whole.rows * estimator.selectivity(keys.iter().copied()) };
        if !is_analyzed && lookup.is_some() {
            compared = matches;
        }

        if item.is_test() {
            // The first match ends the search, and only distinct keys make a match likelier.
            let columns = Vec::from_iter(keys.iter().flat_map(|key| &key.columns() & defined));
            let duplicates = whole.rows.max(1.0) / estimator.groups_in(&columns, whole).max(1.0);
            let matched = matches.min(compared / duplicates);
            compared /= matches.max(1.0);
            matches = if is_analyzed { matched } else { matches.min(MATCHED_FRACTION) };
        }

        let source = whole.unfiltered().1;
        let (hashed, lookup) = match &source.node {
            _ if !item.is_dependent => ((lookup.is_none() || !keys.is_empty()).then_some(whole), lookup),
            PhysicalNode::Probe(probe) if probe.outer.is_empty() => {
                (source.inputs.first(), probe.is_indexed.then_some(whole))
            }
            _ => (None, Some(whole)),
        };
        let wanted = if item.is_test() { 1.0 } else { self.required.wanted_rows() };
        let lookup = lookup.map(|plan| {
            // A scan takes the columns of a composite key for independent, while a join knows that they match together.
            // A join column that it merely filters by does not make it cheaper, so only its other filters count.
            let correction = if keys.len() > 1 && plan.scan_below().is_some() {
                let (filters, read) = plan.unfiltered();
                let local = filters.iter().filter(|filter| !filter.uses(|id| !defined.contains(&id)));
                (matches.min(wanted) / (read.rows * estimator.selectivity(local)).max(f64::EPSILON)).max(1.0)
            } else {
                1.0
            };
            Cost { total: plan.cost.startup + (plan.cost_of(wanted) - plan.cost.startup) * correction, ..plan.cost }
        });
        let hash_table = hashed.map(|plan| cost::of_hash_table(plan.cost.total, plan.rows));

        let joined = fanout(item.kind, matches);
        SideEstimate { joined, fanout: joined, lookup, hash_table, compared, is_analyzed, is_connected: true }
    }
}

/// A sort would compute such an expression for rows that the joins discard.
fn may_fail_or_vary(expr: &Expr) -> bool {
    may_fail(expr) || expr.is_volatile()
}

/// The items that have to come first, or else those that are known to be empty and so save reading the others.
fn leading_items(graph: &Graph<'_>, wholes: &[PhysicalPlan]) -> ItemSet {
    let such = |is_such: fn(&Item<'_>, &PhysicalPlan) -> bool| {
        let positions = (0..wholes.len()).filter(|at| is_such(&graph.items[*at], &wholes[*at]));
        positions.fold(0, |set, at| set | 1 << at)
    };
    match such(goes_first) {
        0 => {
            such(|item, whole| item.kind == JoinKind::Inner && item.needs == 0 && whole.rows + whole.cost.total == 0.0)
        }
        leading => leading,
    }
}

/// The first recursive query, if a limit may be all that ends it. Its hash table would then never be complete.
fn limited_recursion(graph: &Graph<'_>, required: &Required) -> ItemSet {
    if required.wanted.is_empty() || !required.order.is_empty() || graph.is_correlated {
        return 0;
    }
    let may_start = |item: &Item<'_>| item.kind == JoinKind::Inner && item.needs == 0;
    graph.items.iter().position(|item| may_start(item) && probe::is_recursion(item.group)).map_or(0, |at| 1 << at)
}

/// One row with side effects, such as a new setting or a lock, precedes the scans, as it usually does in PostgreSQL. So do
/// the rows taken from a queue: scanning the queue to join them would conflict with its other workers.
fn goes_first(item: &Item<'_>, whole: &PhysicalPlan) -> bool {
    let has_effects = item.group.traits.has_side_effects() && whole.is_one_row();
    item.kind == JoinKind::Inner && item.group.outer().is_empty() && (has_effects || claims_rows(whole.unfiltered().1))
}

/// Whether a subquery or WITH query takes a limited number of rows with SKIP LOCKED.
fn claims_rows(plan: &PhysicalPlan) -> bool {
    let mut plan = if let PhysicalNode::Cte { cte, .. } = &plan.node { &cte.root } else { plan };
    while let PhysicalNode::Map { .. } = plan.node {
        plan = &plan.inputs[0];
    }

    let PhysicalNode::Limit { .. } = plan.node else { return false };
    let PhysicalNode::Lock { tables, .. } = &plan.inputs[0].node else { return false };
    tables.iter().any(|table| table.wait == LockWait::SkipLocked)
}

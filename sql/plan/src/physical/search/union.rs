//! Plans set operations. A UNION ALL passes its request to each input, skips excluded partitions, and merges ordered inputs.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{self, ColumnId, Expr, Op, PartitionLevel, SetKind, SortKey, Traits};
use sql_catalog::PartitionBound;
use sql_types::{PgType, Type};

use super::{Search, sort};
use crate::logical::LogicalNode;
use crate::logical::conditions::{may_fail, rename, take};
use crate::physical::memo::Group;
use crate::physical::order::{below_map, plain_column};
use crate::physical::partitions;
use crate::physical::plan::{PhysicalNode, PhysicalPlan, SetOperation};
use crate::physical::properties::{OrderKey, Planned, Required};
use crate::physical::scan::Equal;

/// An input, and the request in terms of its columns.
struct Branch<'a> {
    group: &'a Group,
    sources: &'a [ColumnId],
    required: Required,
}

/// Removes the conditions that each input of a union can test.
pub(super) fn take_passing(union: &Group, conditions: &mut Vec<Expr>) -> Vec<Expr> {
    // An uncorrelated subquery runs once for all inputs, and may select keys of their indexes.
    take(conditions, |condition| {
        let mut is_correlated = false;
        condition.walk(&mut |part| is_correlated |= matches!(&part.op, Op::Subquery(query) if !query.outer.is_empty()));
        !condition.traits.has(Traits::SUBQUERY) || (!is_correlated && !union.traits.has(Traits::VOLATILE))
    })
}

pub(super) fn plan(search: &Search<'_>, group: &Group, set: &tree::SetOperation, required: &Required) -> Planned {
    let is_append = set.kind == SetKind::Union && set.all;
    let passed = match is_append {
        true => Required {
            order: own_prefix(search, &required.order, &set.columns),
            is_unordered: required.is_unordered && group.inputs.iter().all(|input| member(input).is_some()),
            ..required.clone()
        },
        false => Required { is_lookup: required.is_lookup, ..Required::matching(required.conditions.clone()) },
    };

    let inputs = group.inputs.iter().zip(&set.sources);
    let branches = inputs.map(|(input, sources)| Branch::new(input, &set.columns, sources, passed.clone()));
    let mut branches = Vec::from_iter(branches.filter(|branch| !is_append || !branch.is_pruned()));
    if is_append && branches.len() < 2 {
        return without_union(search, &set.columns, branches.pop());
    }

    let sources = branches.iter().map(|branch| branch.sources.to_vec()).collect();
    let mut node = SetOperation {
        kind: set.kind,
        all: set.all,
        columns: set.columns.clone(),
        sources,
        merge_order: Vec::new(),
        is_consecutive: false,
    };

    // A merge interleaves the side effects of its inputs. If all rows are needed, a sort reads them faster.
    let may_merge = Shortcut::IndexOrder.select(false, !required.wanted.is_empty(), true);
    if may_merge && !passed.order.is_empty() && !group.traits.has(Traits::VOLATILE) {
        let streams = branches.iter().map(|branch| sort::streaming(search, branch.group, branch.required.clone()));
        let streams = Vec::from_iter(streams);
        node.is_consecutive = are_consecutive(&branches);
        let is_merged = match passed.order.iter().all(|key| may_compute_early(search, key, &key.values[0])) {
            true => node.is_consecutive || streams.iter().any(Option::is_some),
            // An index has the operand of the distance for all its rows.
            false => streams.iter().all(|stream| stream.as_ref().is_some_and(PhysicalPlan::has_nearest_scan)),
        };
        if is_merged {
            return Planned { plan: merge(search, node, &branches, streams), sorted: passed.order.len() };
        }
    }

    let unordered = |branch: Branch<'_>| {
        let mut plan = search.plan(branch.group, Required { order: Vec::new(), ..branch.required }).plan;
        discount_lookup(search, &mut plan, &set.columns, branch.sources);
        plan
    };
    search.build(PhysicalNode::SetOperation(Box::new(node)), branches.into_iter().map(unordered).collect()).into()
}

/// An unknown key is estimated as if it existed, but a partition has only some of the keys. By the partition key, the other
/// partitions are not even searched.
fn discount_lookup(
    search: &Search<'_>,
    plan: &mut PhysicalPlan,
    columns: &[ColumnId],
    sources: &[ColumnId],
) -> Option<()> {
    let scan = plan.scan_below()?;
    let levels = &scan.membership.as_ref()?.levels;
    let [path] = &scan.access.paths[..] else { return None };
    if !matches!(path.equal.first()?, Equal::Value(key) | Equal::Any(key) if key.as_const().is_none()) {
        return None;
    }
    let key = scan.first + scan.table.position_of_id(path.index_in(&scan.table).columns[0].column_id)?;

    let is_by_key = |level: &&PartitionLevel| matches!(&level.keys[..], [(_, only)] if only.as_column() == Some(key));
    if let Some(level) = levels.iter().find(is_by_key).filter(|_| scan.access.is_lookup()) {
        let share = (level.map.partitions().len() as f64).recip();
        plan.scale(share, share);
        return Some(());
    }

    let aliases = if let PhysicalNode::Map { values } = &plan.node { &values[..] } else { &[] };
    let alias = aliases.iter().find(|(_, value)| plain_column(value) == Some(key)).map_or(key, |(id, _)| *id);
    let column = columns[sources.iter().position(|source| [key, alias].contains(source))?];
    plan.scale(search.estimator.share_of_values(key, column)?, 1.0);
    Some(())
}

/// Whether a value of a key may be computed for rows that are discarded later.
fn may_compute_early(search: &Search<'_>, key: &OrderKey, value: &Expr) -> bool {
    let has_one_length =
        |ty: Type| ty.typmod >= 0 && matches!(ty.base, PgType::PgVector | PgType::HalfVector | PgType::Bit);
    // The distance to vectors of one length fails for all rows or for none.
    let is_uniform = !value.uses(|id| !has_one_length(search.context.ty(id)))
        && value.args.iter().all(|operand| !operand.uses(|_| true) || !may_fail(operand));
    (key.is_approximate && is_uniform) || !may_fail(value)
}

/// The leading keys that can be computed from the union's columns: for any row, or for those in a vector index.
fn own_prefix(search: &Search<'_>, order: &[OrderKey], columns: &[ColumnId]) -> Vec<OrderKey> {
    let own = |key: &OrderKey| {
        let is_own = |value: &&Expr| {
            let fits_index =
                key.is_approximate && value.args.iter().all(|arg| arg.ty.typmod >= 0 || !arg.uses(|_| true));
            let is_safe = fits_index || may_compute_early(search, key, value);
            value.uses(|_| true) && !value.uses(|id| !columns.contains(&id)) && is_safe
        };
        Some(OrderKey { values: vec![key.values.iter().find(is_own)?.clone()], ..*key })
    };
    order.iter().map_while(own).collect()
}

fn without_union(search: &Search<'_>, columns: &[ColumnId], only: Option<Branch<'_>>) -> Planned {
    let Some(Branch { group, sources, required }) = only else {
        return search.build(PhysicalNode::Values { columns: columns.to_vec(), rows: Vec::new() }, Vec::new()).into();
    };

    let Planned { plan, sorted } = search.plan(group, required);
    let renamed = columns.iter().zip(sources).filter(|(id, source)| id != source);
    let values = renamed.map(|(id, source)| (*id, Expr::column(*source, search.context.ty(*source))));
    Planned { plan: search.map(plan, values.collect()), sorted }
}

/// Sorts the inputs that have no ordered plan. The sort keys become additional columns of the union.
fn merge(
    search: &Search<'_>,
    mut node: SetOperation,
    branches: &[Branch<'_>],
    streams: Vec<Option<PhysicalPlan>>,
) -> PhysicalPlan {
    let mut inputs = Vec::new();
    for ((branch, stream), sources) in branches.iter().zip(streams).zip(&mut node.sources) {
        let ordered = match stream {
            Some(stream) => sort::unless_sorting_is_cheaper(search, branch.group, branch.required.clone(), stream),
            None => sort::full(search, branch.group, branch.required.clone()),
        };
        let (input, keys) = sort::with_key_columns(search, ordered, &branch.required.order);
        if inputs.is_empty() {
            node.merge_order =
                keys.iter().zip(sources.len()..).map(|(key, column)| SortKey { column, ..*key }).collect();
            node.columns.extend(keys.iter().map(|key| search.context.new_column(search.context.ty(key.column))));
        }
        sources.extend(keys.iter().map(|key| key.column));
        inputs.push(input);
    }

    if node.is_consecutive && node.merge_order[0].descending {
        node.sources.reverse();
        inputs.reverse();
    }
    let startup = node.is_consecutive.then_some(inputs[0].cost.startup);
    let mut plan = search.build(PhysicalNode::SetOperation(Box::new(node)), inputs);
    plan.cost.startup = startup.unwrap_or(plan.cost.startup);
    plan
}

/// Whether the inputs are ascending range partitions of one table, whose partition key is the first sort key.
fn are_consecutive(branches: &[Branch<'_>]) -> bool {
    let ranges: Option<Vec<_>> = branches.iter().map(Branch::sorted_range).collect();
    ranges.is_some_and(|ranges| {
        ranges.is_sorted_by(|one, next| Arc::ptr_eq(&one.map, &next.map) && one.partition < next.partition)
    })
}

impl<'a> Branch<'a> {
    fn new(group: &'a Group, columns: &[ColumnId], sources: &'a [ColumnId], mut required: Required) -> Self {
        let source = |id: ColumnId| Some(sources[columns.iter().position(|own| *own == id)?]);
        rename(&mut required.conditions, source);
        required.order.iter_mut().for_each(|key| rename(&mut key.values, source));
        Branch { group, sources, required }
    }

    /// The range partition that it reads, if the first sort key is the whole partition key.
    fn sorted_range(&self) -> Option<&'a PartitionLevel> {
        let level = self.group.scan_below()?.membership.as_ref()?.levels.first()?;
        let mut order = self.required.order[..1].to_vec();
        self.group.walk(&mut |group| {
            if let LogicalNode::Map { values } = &group.node {
                order = below_map(std::mem::take(&mut order), values);
            }
        });

        let column = order.first()?.values[0].as_column()?;
        let is_key = level.keys.iter().any(|(_, key)| key.as_column() == Some(column));
        let is_plain =
            matches!(level.map.columns(), [only] if only.ty != PgType::QChar) && level.map.order(0).is_none();
        let is_range =
            matches!(level.map.partition(level.partition).partition_bound, Some(PartitionBound::Range { .. }));
        (is_key && is_plain && is_range).then_some(level)
    }

    /// Whether it is a partition that comparisons with constants exclude.
    fn is_pruned(&self) -> bool {
        let Some((scan, own)) = member(self.group) else { return false };
        let conditions = Vec::from_iter(self.required.conditions.iter().chain(own).cloned());
        Shortcut::PartitionPruning.reached_if(partitions::is_pruned(scan, &conditions))
    }
}

/// The member of a hierarchy that an input reads, and the conditions on its rows.
fn member(mut group: &Group) -> Option<(&tree::Scan, Vec<&Expr>)> {
    let mut all = Vec::new();
    loop {
        match &group.node {
            LogicalNode::Scan(scan) => return scan.membership.is_some().then_some((scan, all)),
            LogicalNode::Filter { conditions } => all.extend(conditions),
            LogicalNode::Map { .. } | LogicalNode::Limit { .. } => {}
            _ => return None,
        }
        group = &group.inputs[0];
    }
}

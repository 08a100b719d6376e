//! Sorts the rows of an UPDATE or DELETE by key, if a subquery of its condition has become the outer side of a join.
//!
//! Locks, triggers and volatile expressions follow the order of the rows. Two statements that took their locks in the
//! orders of their subqueries could deadlock.

use sql_bind::tree::{ColumnId, Columns, Comparison, Expr, JoinKind, Op, SortKey, Traits};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::memo::Group;
use super::plan::{PhysicalNode, PhysicalPlan};
use super::properties::row_count;
use super::search::Search;
use crate::logical::LogicalNode;

/// `key` identifies a target row. It is empty for other queries.
pub(super) fn restore(search: &Search<'_>, query: &Group, plan: PhysicalPlan, key: &[Expr]) -> PhysicalPlan {
    let key = Vec::from_iter(key.iter().filter_map(Expr::as_column));
    let Some(last) = key.last() else { return plan };

    let mut of_subqueries = Columns::new();
    query.walk(&mut |group| {
        if let LogicalNode::Join { kind: JoinKind::Semi | JoinKind::Anti, .. } = group.node
            && group.inputs[0].defined().contains(last)
        {
            of_subqueries.extend(group.inputs[1].defined());
        }
    });

    if of_subqueries.is_empty() || !may_follow(&plan, &of_subqueries) {
        return plan;
    }
    sorted(search, plan, &key, member_rank(query, key[0]))
}

/// Whether the rows of a plan may come in the order of the source of these columns.
fn may_follow(plan: &PhysicalPlan, columns: &Columns) -> bool {
    let spine = std::iter::successors(Some(plan), |plan| plan.inputs.first());
    let joins = Vec::from_iter(spine.filter(|plan| matches!(plan.node, PhysicalNode::Join { .. })));

    let first = joins.last().map(|join| &join.inputs[0]);
    let inner = joins.iter().rev().filter(|join| matches!(join.node, PhysicalNode::Join { kind: JoinKind::Inner, .. }));
    let mut sides = first.into_iter().chain(inner.map(|join| &join.inputs[1]));
    let outermost = sides.find(|side| !side.is_one_row());
    let swappable = joins.iter().filter(|join| join.is_vectorized).map(|join| &join.inputs[1]);
    swappable.chain(outermost).any(|side| !side.defined().is_disjoint(columns))
}

/// The key of a hierarchy's row starts with its table's OID. Returns that table's place in a scan, if OIDs sort otherwise.
fn member_rank(query: &Group, oid: ColumnId) -> Option<Expr> {
    let mut members = Vec::new();
    query.walk(&mut |group| {
        if matches!(&group.node, LogicalNode::SetOperation(set) if set.columns.contains(&oid)) {
            members.extend(group.inputs.iter().filter_map(|input| Some(input.scan_below()?.table.id)));
        }
    });
    if members.is_sorted() {
        return None;
    }

    let branches = members.into_iter().zip(0..).flat_map(|(member, rank)| {
        let sides = vec![Expr::column(oid, PgType::Oid), Expr::constant(Datum::Oid(member), PgType::Oid)];
        [Expr::test(Op::Compare(Comparison::Equal), sides), row_count(rank)]
    });
    Some(Expr::new(Op::Case, branches.chain([row_count(i64::MAX)]).collect(), PgType::Int8))
}

/// Volatile conditions stay above the sort, so that each is tested just before its row is written.
fn sorted(search: &Search<'_>, mut plan: PhysicalPlan, key: &[ColumnId], rank: Option<Expr>) -> PhysicalPlan {
    if matches!(plan.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. })
        && plan.traits().has(Traits::VOLATILE | Traits::EFFECTS)
        && plan.inputs[0].defined().is_superset(&key.iter().copied().collect())
    {
        let input = level(|| sorted(search, plan.inputs.remove(0), key, rank));
        return search.build(plan.node, vec![input]);
    }

    let rank = Vec::from_iter(rank.map(|rank| (search.context.new_column(rank.ty.clone()), rank)));
    let columns = rank.iter().map(|(column, _)| column).chain(key);
    let keys = columns.map(|&column| SortKey { column, descending: false, nulls_first: false }).collect();
    search.build(PhysicalNode::Sort { keys, wanted: Vec::new() }, vec![search.map(plan, rank)])
}

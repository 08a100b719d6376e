//! Plans `ORDER BY distance LIMIT n` with a vector index.
//!
//! ```text
//!   Limit                 Limit
//!     Sort         ─▶       Sort
//!       input                 Limit of count + offset
//!                               input, in approximate order
//! ```
//!
//! The scan returns all its rows if it is asked to, so whatever lies between it and the inner limit may reject rows. The
//! sort makes the order of the kept rows exact.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{Expr, Op, SortKey};
use sql_catalog::IndexKind;
use sql_error::stack::level;
use sql_types::{BinaryOperator, Datum, PgType};

use super::{Search, sort};
use crate::logical::LogicalNode;
use crate::physical::memo::Group;
use crate::physical::plan::{PhysicalNode, PhysicalPlan};
use crate::physical::properties::{OrderKey, Planned, Required, row_count};

/// No count of rows is larger, and two such counts have a sum.
const COUNT_MAX: i64 = i64::MAX / 2;

/// The input of a limit with these counts, if it is a sort that a vector index serves at a lower cost.
pub(super) fn plan(search: &Search<'_>, group: &Group, counts: &[Expr]) -> Option<PhysicalPlan> {
    match &group.node {
        LogicalNode::Map { values } => {
            Some(search.map(level(|| plan(search, &group.inputs[0], counts))?, values.clone()))
        }
        LogicalNode::Sort { keys } if has_vector_index(group) && search.may_explore() => {
            sorted(search, &group.inputs[0], keys, counts)
        }
        _ => None,
    }
}

fn sorted(search: &Search<'_>, input: &Group, keys: &[SortKey], counts: &[Expr]) -> Option<PhysicalPlan> {
    let first = keys.first().filter(|key| !key.descending && !key.nulls_first)?;
    let distance = Expr::column(first.column, search.context.ty(first.column));
    let key = OrderKey { values: vec![distance], descending: false, nulls_first: Some(false), is_approximate: true };
    let required = Required { order: vec![key.clone()], wanted: counts.to_vec(), ..Required::default() };

    let Planned { plan, sorted } = search.plan(input, required.clone());
    if sorted == 0 || !plan.has_nearest_scan() {
        return None;
    }

    let exact = sort::full(search, input, Required::with_order(vec![OrderKey { is_approximate: false, ..key }]));
    if !Shortcut::VectorSearch.is_taken_if(plan.cost_of(required.wanted_rows()) < exact.cost.total) {
        return None;
    }

    // Further keys must see all rows at the last distance.
    let ties = Vec::from_iter((keys.len() > 1).then_some(first.column));
    let no_offset = Expr::constant(Datum::Null, PgType::Int8);
    let kept = search.build(PhysicalNode::Limit { counts: vec![total(counts)?, no_offset], ties }, vec![plan]);
    Some(search.build(PhysicalNode::Sort { keys: keys.to_vec(), wanted: counts.to_vec() }, vec![kept]))
}

fn has_vector_index(group: &Group) -> bool {
    let mut found = false;
    group.walk(&mut |part| {
        if let LogicalNode::Scan(scan) = &part.node {
            found |= scan.table.indexes.iter().any(|index| index.kind() == IndexKind::Vector);
        }
    });
    found
}

/// The sum of a limit's count and offset. A NULL count means all rows, and a NULL offset none.
fn total(counts: &[Expr]) -> Option<Expr> {
    let [count, offset] = counts else { return None };
    let least = Op::Call(Arc::new(sql_functions::resolve("least", &[PgType::Int8.into(), PgType::Int8.into()]).ok()?));
    let limited = |term: Expr| Expr::new(least.clone(), vec![term, row_count(COUNT_MAX)], PgType::Int8);

    Some(match (count.as_const().and_then(Datum::as_i64), offset.as_const().map(Datum::as_i64)) {
        (_, Some(None | Some(0))) => count.clone(),
        (Some(count), Some(Some(offset))) => row_count(count.saturating_add(offset)),
        _ => {
            let offset = Expr::new(Op::Coalesce, vec![offset.clone(), row_count(0)], PgType::Int8);
            Expr::new(Op::Arithmetic(BinaryOperator::Add), vec![limited(count.clone()), limited(offset)], PgType::Int8)
        }
    })
}

//! Plans the queries of foreign keys: the search for the children of removed keys, and the validation of a table.
//!
//! ```text
//!   child WHERE (a, b) = ($1, $2) ─ planner ─▶ the columns that an index serves ─┬ a, b   a lookup for each key
//!                                                                                ├ a      one for each distinct a
//!                                                                                └ none   one scan for all keys
//! ```
//!
//! A search never prefers a scan to an index, however small its table: it conflicts with the writers of all that it reads.

mod action;
mod cache;

pub use action::ActionPlan;
pub use cache::ChildSearches;

use std::collections::BTreeSet;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::dml::{BoundQuery, ForeignKeyQueries};
use sql_bind::tree::{Expr, JoinKind, Op};
use sql_error::SqlError;

use crate::physical::{Bound, Equal, PhysicalNode, PhysicalPlan, QueryPlan};

/// The number of keys whose lookups are sent first.
const FIRST_BATCH_KEYS: usize = 1024;

/// Finds the rows of one table that may refer to some keys. Each is returned as its foreign key and its primary key.
#[derive(Debug)]
pub struct ChildSearch {
    /// The places of the key's columns that an index serves. The caller compares the others.
    pub places: Vec<usize>,
    /// Takes the values of those columns as parameters.
    pub of_one: Arc<QueryPlan>,
    /// Takes many lists of such values as its old transition table, if a lookup join can serve them.
    pub of_many: Option<Arc<QueryPlan>>,
}

impl ChildSearch {
    fn new(queries: &ForeignKeyQueries<'_>) -> Result<Self, SqlError> {
        // A period is compared by overlap.
        let all = Vec::from_iter(0..queries.descriptor.columns.len() - usize::from(queries.descriptor.has_period));
        let mut of_one = plan(queries.children_of_one(&all, false)?);
        let mut places = index_parameters(&of_one);

        if places.len() < all.len() {
            // Statistics decide between indexes on different parts of the key.
            let selective = index_parameters(&plan(queries.children_of_one(&all, true)?));
            if selective.iter().any(|place| !places.contains(place)) {
                places = selective;
            }
            of_one = plan(queries.children_of_one(&places, false)?);
        }

        let joins = !places.is_empty() && Shortcut::ForeignKeyJoins.is_taken();
        let of_many = if joins { lookup_join(plan(queries.children_of_many(&places)?)) } else { None };
        Ok(ChildSearch { places, of_one, of_many })
    }
}

/// Plans a query that returns each row's foreign key, then NULL unless a join has found its parent. The caller looks the other
/// keys up. It does that for all keys of a partitioned parent, since it can route each to its partition.
///
/// # Errors
/// Those of binding the tables' index expressions.
pub fn plan_validation(queries: &ForeignKeyQueries<'_>) -> Result<Arc<QueryPlan>, SqlError> {
    let joins =
        !queries.referenced.is_partitioned() && queries.converts_exactly() && Shortcut::ForeignKeyJoins.is_taken();
    queries.validation(joins).map(plan)
}

/// Plans the lookup of one parent, for EXPLAIN. The executor reads those keys without operators, so that the checks of
/// all foreign keys share a request.
///
/// # Errors
/// As [`plan_validation`].
pub fn plan_parent_lookup(queries: &ForeignKeyQueries<'_>) -> Result<Arc<QueryPlan>, SqlError> {
    queries.parent().map(plan)
}

fn plan(query: BoundQuery) -> Arc<QueryPlan> {
    QueryPlan::new(query.rel, query.outputs, query.columns)
}

/// The parameters that a plan's index keys are made of. One that only selects a generated region does not count.
fn index_parameters(plan: &QueryPlan) -> Vec<usize> {
    let mut found = BTreeSet::new();
    let mut add = |value: &Expr| {
        value.walk(&mut |part| {
            if let Op::Param(number) = part.op {
                found.insert(number);
            }
        });
    };

    plan.root.walk(&mut |operator| {
        let PhysicalNode::Scan(scan) = &operator.node else { return };
        for path in &scan.access.paths {
            for equal in &path.equal {
                if let Equal::Value(value) = equal {
                    add(value);
                }
            }
            for bound in &path.bounds {
                if let Bound::Search(.., value) = bound {
                    add(value);
                }
            }
        }
    });
    Vec::from_iter(found)
}

/// Reduces `keys LEFT JOIN child` to its index lookups, if it has any. The join is outer only to fix its order.
fn lookup_join(plan: Arc<QueryPlan>) -> Option<Arc<QueryPlan>> {
    let mut plan = Arc::into_inner(plan)?;
    keep_lookups(&mut plan.root);

    let mut has_only_lookups = true;
    plan.root.walk(&mut |operator| {
        if let PhysicalNode::Scan(scan) = &operator.node {
            has_only_lookups &= scan.access.is_lookup();
        }
    });
    has_only_lookups.then(|| Arc::new(plan))
}

fn keep_lookups(operator: &mut PhysicalPlan) {
    operator.is_vectorized = false;
    match &mut operator.node {
        PhysicalNode::Probe(probe) if probe.is_indexed => *operator = operator.inputs.remove(1),
        PhysicalNode::Join { kind, .. } => {
            *kind = JoinKind::Inner;
            operator.lookahead_rows = Shortcut::LookupBatches.batch_rows(FIRST_BATCH_KEYS);
            operator.inputs.iter_mut().for_each(keep_lookups);
        }
        _ => operator.inputs.iter_mut().for_each(keep_lookups),
    }
}

//! Bound queries as DataFusion logical plans.
//!
//! ```text
//!   bound Rel ─ normalize, lower ─▶ LogicalPlan ─ rules ─▶ LogicalPlan ─ open ─▶ a LogicalNode at a time
//! ```
//!
//! A node or expression is DataFusion's own where it means the same as in PostgreSQL. Other nodes are [`Operator`] extensions, and
//! other expressions are UDFs. A field's name ends in its column ID. Each subquery and materialized CTE is a plan of its own, in
//! which the columns of enclosing queries are outer references.
//!
//! DataFusion's rules reorder, copy and drop expressions freely. That is safe because lowering guarantees two things:
//! - A native expression cannot fail.
//! - A native node has no volatile expression.

mod calls;
pub(crate) mod conditions;
mod context;
mod expression;
mod fallible;
mod function;
mod inline;
mod lower;
pub(crate) mod moment;
mod native;
mod node;
mod normalize;
pub(crate) mod nulls;
mod open;
mod operator;
mod simplify;
mod table;
mod unnest;

pub(crate) use context::{Context, Scope, column_id, column_ids};
pub(crate) use expression::with_type;
pub(crate) use function::{has_subquery, tested_value};
pub(crate) use lower::{Features, filter, lower, native_join};
pub(crate) use node::LogicalNode;
pub(crate) use normalize::normalize;
pub(crate) use open::bound_scan;
pub(crate) use operator::{Operator, Output};
pub(crate) use simplify::Simplifier;
pub(crate) use unnest::{needs_guard, split_exists};

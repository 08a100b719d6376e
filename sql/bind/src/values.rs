//! How the plan of a statement depends on the values of its parameters.
//!
//! A statement is first bound [without values](ParamValues::Awaited). If that finds no [`ValueDependence`], its plan
//! serves all executions. Otherwise it is bound again with values, which work in two ways:
//!
//! - They select partitions. The parameters stay parameters, so the plan serves all values that select the same ones.
//! - They replace the [deciding](ValueDependence::deciding) parameters in conditions and limits.
//!
//! Which parameters decide, and the [class](ValueDependence::class) of their values, affect only speed.

mod analysis;
mod classes;
pub(crate) mod conditions;

use std::collections::BTreeSet;

use sql_types::Datum;

use crate::tree::{EvalContext, Expr, Op, PartitionLevel, Traits};
use classes::ValueUse;

/// What a binder knows of the values of parameters.
#[derive(Clone, Copy, Debug)]
pub enum ParamValues<'a> {
    /// The plan must serve all values.
    Any,
    /// If the plan depends on values, it will not be executed.
    Awaited,
    /// The values of one execution.
    Known {
        /// `$1` first.
        values: &'a [Datum],
        /// The numbers of the parameters that become constants.
        substituted: &'a BTreeSet<usize>,
    },
}

/// The decisions of a plan that depend on parameters.
#[derive(Debug, Default)]
pub struct ValueDependence {
    /// The numbers of the parameters that may decide an access path or a join order.
    pub deciding: BTreeSet<usize>,
    uses: Vec<ValueUse>,
    /// Tests of partition keys against parameters, each with the partitions that were bound.
    pub(crate) choices: Vec<(PartitionLevel, Vec<usize>)>,
}

impl ValueDependence {
    /// Whether one plan is good for all values.
    pub fn is_empty(&self) -> bool {
        self.deciding.is_empty() && self.choices.is_empty()
    }

    /// The number of partitions that values choose among.
    pub fn partition_count(&self) -> usize {
        self.choices.iter().map(|(level, _)| level.map.partitions().len()).sum()
    }

    /// The partitions that some values select.
    pub fn partitions(&self, context: &EvalContext<'_>) -> Vec<Vec<usize>> {
        self.choices.iter().map(|(level, _)| level.select(&|value| fixed_value(value, context))).collect()
    }

    /// Whether the plan has exactly the partitions that some values select.
    pub fn admits(&self, context: &EvalContext<'_>) -> bool {
        self.choices.iter().all(|(level, bound)| level.select(&|value| fixed_value(value, context)) == *bound)
    }

    /// A key that is equal for values which are likely to get the same plan.
    pub fn class(&self, context: &EvalContext<'_>) -> Vec<u8> {
        self.uses.iter().map(|used| used.class(context).unwrap_or(u8::MAX)).collect()
    }

    pub(crate) fn append(&mut self, mut other: ValueDependence) {
        self.deciding.append(&mut other.deciding);
        self.uses.append(&mut other.uses);
        self.choices.append(&mut other.choices);
    }
}

/// The value of an expression that [`is_fixed`], unless it fails or lacks a parameter.
pub(crate) fn fixed_value(expr: &Expr, context: &EvalContext<'_>) -> Option<Datum> {
    is_fixed(expr).then(|| expr.eval(context).ok()).flatten()
}

/// Whether an expression is cheap, and depends on nothing but parameters.
fn is_fixed(expr: &Expr) -> bool {
    let mut is_closed = !expr.traits.has(Traits::VOLATILE | Traits::WAITS);
    // Unlike the traits of an expression, those of its operation let a record variable pass.
    expr.walk(&mut |part| {
        is_closed &=
            !matches!(part.op, Op::Column(_) | Op::Operand(_) | Op::Row) && !part.op.traits().has(Traits::COSTLY)
    });
    is_closed && !expr.reads_settings()
}

/// Whether an expression has parameters, and their values would make it a constant.
pub(crate) fn is_parametric(expr: &Expr) -> bool {
    has_parameter(expr) && is_fixed(expr)
}

fn has_parameter(expr: &Expr) -> bool {
    let mut found = false;
    expr.walk(&mut |part| found |= matches!(part.op, Op::Param(_)));
    found
}

//! Builds the executor's tree from an optimized logical plan.

pub(crate) mod postpone;
pub(crate) mod prune;

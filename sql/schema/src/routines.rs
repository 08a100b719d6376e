//! Functions, procedures, aggregates, operators and casts.

pub(crate) mod aggregate;
pub(crate) mod attributes;
pub(crate) mod cast;
pub(crate) mod event_trigger;
pub(crate) mod operator;
pub(crate) mod operator_group;
pub(crate) mod routine;
pub(crate) mod standard_body;

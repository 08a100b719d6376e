//! The parts of a [vector index](crate::vector) that need no statement: its keys, its nodes in memory, and a node's cache and queue.

pub(crate) mod cache;
pub(crate) mod column;
pub(crate) mod keys;
pub(crate) mod nodes;
pub(crate) mod queue;
pub(crate) mod task;

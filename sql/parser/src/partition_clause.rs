//! Syntax of declarative partitioning, inheritance and typed tables.

#![allow(missing_docs, reason = "each node shows the syntax that its fields stand for")]

use sqlparser::ast::{Expr, Ident, IndexColumn, ObjectName};

/// Where a new table gets columns from, besides its own elements.
#[derive(Clone, Debug)]
pub enum TableBase {
    /// `INHERITS (table, …)`.
    Inherits(Vec<ObjectName>),
    /// `PARTITION OF table bound`.
    PartitionOf(ObjectName, BoundClause),
    /// `OF type`.
    OfType(ObjectName),
}

/// `PARTITION BY strategy (key, …)`.
#[derive(Clone, Debug)]
pub struct PartitionByClause {
    pub strategy: Ident,
    pub keys: Vec<IndexColumn>,
}

/// The bound of a partition.
#[derive(Clone, Debug)]
pub enum BoundClause {
    /// `DEFAULT`.
    Default,
    /// `FOR VALUES IN (value, …)`.
    List(Vec<Expr>),
    /// `FOR VALUES FROM (value, …) TO (value, …)`. MINVALUE and MAXVALUE are identifiers.
    Range { from: Vec<Expr>, to: Vec<Expr> },
    /// `FOR VALUES WITH (MODULUS modulus, REMAINDER remainder)`.
    Hash { modulus: u32, remainder: u32 },
}

/// A subcommand of ALTER TABLE that links two tables, or removes their link.
#[derive(Clone, Debug)]
pub enum LinkChange {
    /// `ATTACH PARTITION table bound`.
    Attach(ObjectName, BoundClause),
    /// `DETACH PARTITION table [mode]`.
    Detach(ObjectName, Option<DetachMode>),
    /// `INHERIT parent`.
    Inherit(ObjectName),
    /// `NO INHERIT parent`.
    NoInherit(ObjectName),
}

/// The last word of DETACH PARTITION.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetachMode {
    Concurrently,
    Finalize,
}

impl BoundClause {
    pub(crate) fn expressions(&self) -> Vec<&Expr> {
        match self {
            BoundClause::Default | BoundClause::Hash { .. } => Vec::new(),
            BoundClause::List(values) => values.iter().collect(),
            BoundClause::Range { from, to } => from.iter().chain(to).collect(),
        }
    }
}

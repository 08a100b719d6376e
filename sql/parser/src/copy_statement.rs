//! Syntax of COPY.

#![allow(missing_docs, reason = "each node shows the syntax that its fields stand for")]

use sqlparser::ast::{CopyTarget, Expr, Ident, ObjectName};

use crate::dml::Preparable;

/// `COPY source {FROM | TO} target [WITH] options [WHERE condition]`.
#[derive(Clone, Debug)]
pub struct CopyStatement {
    pub source: CopySource,
    /// TO rather than FROM.
    pub is_output: bool,
    pub target: CopyTarget,
    pub options: Vec<CopyOption>,
    pub condition: Option<Expr>,
}

/// `name [(column, …)]` or `(statement)`.
#[derive(Clone, Debug)]
pub enum CopySource {
    Table { name: ObjectName, columns: Vec<Ident> },
    Query(Preparable),
}

/// One option, in the current or the pre-9.0 syntax.
#[derive(Clone, Debug)]
pub enum CopyOption {
    Format(String),
    Freeze(bool),
    Delimiter(char),
    Null(String),
    Header(CopyHeader),
    Quote(char),
    Escape(char),
    /// `None` stands for `*`, also in the next two.
    ForceQuote(Option<Vec<Ident>>),
    ForceNotNull(Option<Vec<Ident>>),
    ForceNull(Option<Vec<Ident>>),
    Encoding(String),
    Default(String),
    OnError(String),
    LogVerbosity(String),
    RejectLimit(String),
}

/// The value of the HEADER option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyHeader {
    Off,
    On,
    Match,
}

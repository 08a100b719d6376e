//! Queries.

use serde::{Deserialize, Serialize};

use super::node::{NodeId, QueryId, RangeId, SortKey, WindowId};
use super::write::Write;

/// A query, or one operand of a set operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Query {
    /// The WITH queries.
    #[serde(rename = "with", default, skip_serializing_if = "Vec::is_empty")]
    pub with: Vec<Cte>,
    /// `WITH RECURSIVE`.
    #[serde(rename = "is_recursive", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recursive: bool,
    /// The source of the rows.
    #[serde(rename = "body")]
    pub body: Body,
    /// `ORDER BY`.
    #[serde(rename = "order_by", default, skip_serializing_if = "Vec::is_empty")]
    pub order_by: Vec<SortKey<Key>>,
    /// `LIMIT` or `FETCH FIRST`.
    #[serde(rename = "limit", default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<NodeId>,
    /// `WITH TIES`.
    #[serde(rename = "with_ties", default, skip_serializing_if = "std::ops::Not::not")]
    pub with_ties: bool,
    /// `OFFSET`.
    #[serde(rename = "offset", default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<NodeId>,
    /// The locking clauses.
    #[serde(rename = "locks", default, skip_serializing_if = "Vec::is_empty")]
    pub locks: Vec<Lock>,
}

/// The body of a [`Query`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Body {
    /// `SELECT`.
    #[serde(rename = "select")]
    Select(Box<Select>),
    /// `VALUES`.
    #[serde(rename = "values")]
    Values(Vec<Vec<NodeId>>),
    /// `UNION`, `INTERSECT` or `EXCEPT`.
    #[serde(rename = "set_operation")]
    SetOperation {
        /// Which of them.
        #[serde(rename = "operator")]
        operator: SetOperator,
        /// `ALL`.
        #[serde(rename = "is_all", default, skip_serializing_if = "std::ops::Not::not")]
        is_all: bool,
        /// The left operand.
        #[serde(rename = "left")]
        left: QueryId,
        /// The right operand.
        #[serde(rename = "right")]
        right: QueryId,
    },
    /// A parenthesized query that has some of the same clauses as the outer one.
    #[serde(rename = "nested")]
    Nested(QueryId),
    /// A statement, or one of its WITH items, that modifies rows.
    #[serde(rename = "write")]
    Write(Box<Write>),
}

/// A set operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetOperator {
    /// `UNION`.
    #[serde(rename = "union")]
    Union,
    /// `INTERSECT`.
    #[serde(rename = "intersect")]
    Intersect,
    /// `EXCEPT`.
    #[serde(rename = "except")]
    Except,
}

/// One SELECT.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Select {
    /// `DISTINCT` without `ON`.
    #[serde(rename = "is_distinct", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_distinct: bool,
    /// `DISTINCT ON`.
    #[serde(rename = "distinct_on", default, skip_serializing_if = "Vec::is_empty")]
    pub distinct_on: Vec<Key>,
    /// The select list, with every `*` expanded.
    #[serde(rename = "targets", default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<Target>,
    /// The FROM list.
    #[serde(rename = "from", default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<RangeId>,
    /// `WHERE`.
    #[serde(rename = "filter", default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<NodeId>,
    /// `GROUP BY`.
    #[serde(rename = "group_by", default, skip_serializing_if = "Vec::is_empty")]
    pub group_by: Vec<Grouping>,
    /// `GROUP BY DISTINCT`. Needs cluster version 6.
    #[serde(rename = "has_distinct_sets", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_distinct_sets: bool,
    /// `HAVING`.
    #[serde(rename = "having", default, skip_serializing_if = "Option::is_none")]
    pub having: Option<NodeId>,
    /// The windows that calls refer to by name, and an [unused one](super::Tree::unused_windows) if it makes this an aggregate query.
    #[serde(rename = "windows", default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<WindowId>,
}

/// An entry of a select list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Target {
    /// The name of the result column.
    #[serde(rename = "name")]
    pub name: String,
    /// Its value.
    #[serde(rename = "value")]
    pub value: NodeId,
}

/// A key of ORDER BY, GROUP BY or DISTINCT ON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Key {
    /// The result column at this index, from 0.
    #[serde(rename = "output")]
    Output(usize),
    /// An expression over the input.
    #[serde(rename = "expression")]
    Expression(NodeId),
}

/// An element of GROUP BY.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Grouping {
    /// One key, or a parenthesized list of any other length.
    #[serde(rename = "keys")]
    Keys(Vec<Key>),
    /// `ROLLUP`.
    #[serde(rename = "rollup")]
    Rollup(Vec<Vec<Key>>),
    /// `CUBE`.
    #[serde(rename = "cube")]
    Cube(Vec<Vec<Key>>),
    /// `GROUPING SETS`. Nested ones are flattened.
    #[serde(rename = "sets")]
    Sets(Vec<Grouping>),
}

/// A WITH query. Its names are local to the definition, so no rename affects them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cte {
    /// Its name.
    #[serde(rename = "name")]
    pub name: String,
    /// The column list, as written.
    #[serde(rename = "column_aliases", default, skip_serializing_if = "Vec::is_empty")]
    pub column_aliases: Vec<String>,
    /// `MATERIALIZED` or `NOT MATERIALIZED`.
    #[serde(rename = "is_materialized", default, skip_serializing_if = "Option::is_none")]
    pub is_materialized: Option<bool>,
    /// Its query.
    #[serde(rename = "query")]
    pub query: QueryId,
    /// `SEARCH`.
    #[serde(rename = "search", default, skip_serializing_if = "Option::is_none")]
    pub search: Option<Search>,
    /// `CYCLE`.
    #[serde(rename = "cycle", default, skip_serializing_if = "Option::is_none")]
    pub cycle: Option<Cycle>,
}

/// The SEARCH clause of a recursive query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Search {
    /// `DEPTH FIRST` rather than `BREADTH FIRST`.
    #[serde(rename = "is_depth_first", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_depth_first: bool,
    /// The columns after `BY`.
    #[serde(rename = "by", default, skip_serializing_if = "Vec::is_empty")]
    pub by: Vec<String>,
    /// The column after `SET`.
    #[serde(rename = "sequence")]
    pub sequence: String,
}

/// The CYCLE clause of a recursive query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cycle {
    /// The columns that identify a row.
    #[serde(rename = "by", default, skip_serializing_if = "Vec::is_empty")]
    pub by: Vec<String>,
    /// The column after `SET`.
    #[serde(rename = "mark")]
    pub mark: String,
    /// The values after `TO` and `DEFAULT`.
    #[serde(rename = "values", default, skip_serializing_if = "Option::is_none")]
    pub values: Option<[NodeId; 2]>,
    /// The column after `USING`.
    #[serde(rename = "path")]
    pub path: String,
}

/// A locking clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The lock mode.
    #[serde(rename = "strength")]
    pub strength: LockStrength,
    /// The entry after `OF`.
    #[serde(rename = "of", default, skip_serializing_if = "Option::is_none")]
    pub of: Option<RangeId>,
    /// The treatment of locked rows.
    #[serde(rename = "wait")]
    pub wait: LockWait,
}

/// A row lock mode, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockStrength {
    /// `FOR KEY SHARE`.
    #[serde(rename = "key_share")]
    KeyShare,
    /// `FOR SHARE`.
    #[serde(rename = "share")]
    Share,
    /// `FOR NO KEY UPDATE`.
    #[serde(rename = "no_key_update")]
    NoKeyUpdate,
    /// `FOR UPDATE`.
    #[serde(rename = "update")]
    Update,
}

/// The wait policy of a [`Lock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockWait {
    /// The default.
    #[serde(rename = "wait")]
    Wait,
    /// `SKIP LOCKED`.
    #[serde(rename = "skip_locked")]
    SkipLocked,
    /// `NOWAIT`.
    #[serde(rename = "no_wait")]
    NoWait,
}

impl Query {
    /// Whether no clause follows its body.
    pub fn is_bare(&self) -> bool {
        self.order_by.is_empty() && self.limit.or(self.offset).is_none() && self.locks.is_empty()
    }
}

impl LockStrength {
    /// The words of its clause.
    pub fn clause(self) -> &'static str {
        match self {
            LockStrength::KeyShare => "FOR KEY SHARE",
            LockStrength::Share => "FOR SHARE",
            LockStrength::NoKeyUpdate => "FOR NO KEY UPDATE",
            LockStrength::Update => "FOR UPDATE",
        }
    }
}

impl From<Body> for Query {
    fn from(body: Body) -> Query {
        Query {
            with: Vec::new(),
            is_recursive: false,
            body,
            order_by: Vec::new(),
            limit: None,
            with_ties: false,
            offset: None,
            locks: Vec::new(),
        }
    }
}

//! INSERT, UPDATE, DELETE and MERGE.
//!
//! A target column is a column node of the written relation. Since cluster version 6, it may be the operand of field or
//! subscript nodes. A value of `None` stands for DEFAULT.

use serde::{Deserialize, Serialize};

use super::node::{NodeId, QueryId, RangeId};

/// A statement that modifies rows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Write {
    /// The written relation. Under ON CONFLICT DO UPDATE, the next range entry is `excluded`.
    #[serde(rename = "target")]
    pub target: RangeId,
    /// The entries after FROM or USING.
    #[serde(rename = "from")]
    pub from: Vec<RangeId>,
    /// The WHERE clause, or the ON clause of MERGE.
    #[serde(rename = "filter")]
    pub filter: Option<NodeId>,
    /// The name after WHERE CURRENT OF. Needs cluster version 6.
    #[serde(rename = "cursor", default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// The command.
    #[serde(rename = "action")]
    pub action: WriteAction,
    /// The names and values after RETURNING.
    #[serde(rename = "returning")]
    pub returning: Option<Vec<(String, NodeId)>>,
    /// The entry for the row before the write, if RETURNING names it. Needs cluster version 6.
    #[serde(rename = "old", default, skip_serializing_if = "Option::is_none")]
    pub old: Option<RangeId>,
    /// The same for the row after the write.
    #[serde(rename = "new", default, skip_serializing_if = "Option::is_none")]
    pub new: Option<RangeId>,
}

/// A command, or the action of a clause of MERGE.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum WriteAction {
    /// `INSERT`.
    #[serde(rename = "insert")]
    Insert(Insertion),
    /// `UPDATE SET`.
    #[serde(rename = "update")]
    Update(Vec<SetClause>),
    /// `DELETE`.
    #[serde(rename = "delete")]
    Delete,
    /// `MERGE`.
    #[serde(rename = "merge")]
    Merge(Vec<WhenClause>),
}

/// The clauses of INSERT. Without rows and a query, it has DEFAULT VALUES.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Insertion {
    /// The target columns, even if none were written.
    #[serde(rename = "columns")]
    pub columns: Vec<NodeId>,
    /// `OVERRIDING SYSTEM VALUE`.
    #[serde(rename = "overrides_system_value")]
    pub overrides_system_value: bool,
    /// `OVERRIDING USER VALUE`. Needs cluster version 6.
    #[serde(rename = "overrides_user_value", default, skip_serializing_if = "std::ops::Not::not")]
    pub overrides_user_value: bool,
    /// The rows of a plain VALUES list.
    #[serde(rename = "rows")]
    pub rows: Vec<Vec<Option<NodeId>>>,
    /// Any other source.
    #[serde(rename = "query")]
    pub query: Option<QueryId>,
    /// `ON CONFLICT`.
    #[serde(rename = "conflict")]
    pub conflict: Option<ConflictClause>,
}

/// One assignment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SetClause {
    /// `column = value`.
    #[serde(rename = "column")]
    Column(NodeId, Option<NodeId>),
    /// `(column, …) = (query)`.
    #[serde(rename = "row")]
    Row(Vec<NodeId>, QueryId),
}

/// An ON CONFLICT clause.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ConflictClause {
    /// `ON CONSTRAINT`: its index, as a `regclass` constant.
    #[serde(rename = "constraint")]
    pub constraint: Option<NodeId>,
    /// The columns and expressions that select the arbiters.
    #[serde(rename = "elements")]
    pub elements: Vec<NodeId>,
    /// Their WHERE clause.
    #[serde(rename = "predicate")]
    pub predicate: Option<NodeId>,
    /// Empty for DO NOTHING.
    #[serde(rename = "assignments")]
    pub assignments: Vec<SetClause>,
    /// The WHERE clause of DO UPDATE.
    #[serde(rename = "filter")]
    pub filter: Option<NodeId>,
}

/// A WHEN clause of MERGE.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WhenClause {
    /// The clause is for rows that the target has: MATCHED, or NOT MATCHED BY SOURCE.
    #[serde(rename = "is_matched")]
    pub has_target: bool,
    /// NOT MATCHED BY SOURCE. Needs cluster version 6.
    #[serde(rename = "lacks_source", default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_source: bool,
    /// The condition after AND.
    #[serde(rename = "condition")]
    pub condition: Option<NodeId>,
    /// `None` for DO NOTHING.
    #[serde(rename = "action")]
    pub action: Option<WriteAction>,
}

//! Range entries: the relations, subqueries, functions and joins that columns belong to.

use serde::{Deserialize, Serialize};
use sql_types::Type;

use super::field::FieldRef;
use super::node::{ColumnRef, NodeId, QueryId, RangeId};

/// A range entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Range {
    /// The source of its rows.
    #[serde(rename = "kind")]
    pub kind: RangeKind,
    /// Its alias, as written. That of a join follows `USING`, and needs cluster version 6.
    #[serde(rename = "alias", default, skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// The column names before aliasing. Empty for a user's relation, whose names are in the catalog. A join lists only
    /// its merged columns.
    #[serde(rename = "columns", default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<String>,
    /// The column aliases, by [`ColumnRef::column`].
    #[serde(rename = "column_aliases", default, skip_serializing_if = "Vec::is_empty")]
    pub column_aliases: Vec<(u32, String)>,
    /// Whether its whole rows keep their declared field names despite those aliases. False before cluster version 6.
    #[serde(rename = "keeps_field_names", default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_field_names: bool,
}

/// The source of a [`Range`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RangeKind {
    /// A row of the table that has the definition. A trigger condition has two, with the aliases `old` and `new`.
    #[serde(rename = "owner")]
    Owner,
    /// A user's table, view or materialized view.
    #[serde(rename = "relation")]
    Relation {
        /// Its OID.
        #[serde(rename = "id")]
        id: u32,
        /// `ONLY`.
        #[serde(rename = "is_only", default, skip_serializing_if = "std::ops::Not::not")]
        is_only: bool,
        /// `TABLESAMPLE`.
        #[serde(rename = "sample", default, skip_serializing_if = "Option::is_none")]
        sample: Option<Sample>,
    },
    /// The sequence with this OID, read as a table of one row. Needs cluster version 6.
    #[serde(rename = "sequence")]
    Sequence(u32),
    /// A system table or view. It and its columns are identified by name, which is stable across releases.
    #[serde(rename = "system")]
    System {
        /// Its schema.
        #[serde(rename = "schema")]
        schema: String,
        /// Its name.
        #[serde(rename = "name")]
        name: String,
    },
    /// The innermost WITH query with this name.
    #[serde(rename = "cte")]
    Cte(String),
    /// A subquery.
    #[serde(rename = "subquery")]
    Subquery {
        /// Its query.
        #[serde(rename = "query")]
        query: QueryId,
        /// `LATERAL`.
        #[serde(rename = "is_lateral", default, skip_serializing_if = "std::ops::Not::not")]
        is_lateral: bool,
    },
    /// One function, or `ROWS FROM`. `unnest(a, b)` is one call for each array.
    #[serde(rename = "functions")]
    Functions {
        /// The calls.
        #[serde(rename = "calls", default, skip_serializing_if = "Vec::is_empty")]
        calls: Vec<NodeId>,
        /// The source of each column but the ordinality.
        #[serde(rename = "outputs", default, skip_serializing_if = "Vec::is_empty")]
        outputs: Vec<FunctionColumn>,
        /// The types in the column definition list.
        #[serde(rename = "column_types", default, skip_serializing_if = "Vec::is_empty")]
        column_types: Vec<Type>,
        /// `WITH ORDINALITY`.
        #[serde(rename = "with_ordinality", default, skip_serializing_if = "std::ops::Not::not")]
        with_ordinality: bool,
        /// `LATERAL`.
        #[serde(rename = "is_lateral", default, skip_serializing_if = "std::ops::Not::not")]
        is_lateral: bool,
    },
    /// A join. References to columns that it does not merge go directly to its inputs.
    #[serde(rename = "join")]
    Join(Join),
    /// `(a JOIN b) AS alias`, which hides its inputs.
    #[serde(rename = "aliased_join")]
    AliasedJoin {
        /// The join.
        #[serde(rename = "join")]
        join: RangeId,
        /// The source of each column. One that the definition does not use may have been dropped.
        #[serde(rename = "inputs", default, skip_serializing_if = "Vec::is_empty")]
        inputs: Vec<ColumnRef>,
    },
}

/// A TABLESAMPLE clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// `BERNOULLI` rather than `SYSTEM`.
    #[serde(rename = "is_bernoulli", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_bernoulli: bool,
    /// The percentage.
    #[serde(rename = "percentage")]
    pub percentage: NodeId,
    /// `REPEATABLE`.
    #[serde(rename = "seed", default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<NodeId>,
}

/// A column of [`RangeKind::Functions`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FunctionColumn {
    /// The index of the call.
    #[serde(rename = "call")]
    pub call: usize,
    /// The field, if the call returns rows. One that the definition does not use may have been dropped.
    #[serde(rename = "field", default, skip_serializing_if = "Option::is_none")]
    pub field: Option<FieldRef>,
    /// Its type is the next of `column_types`, from a list that belongs to the call of a user's function.
    #[serde(rename = "is_defined", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_defined: bool,
}

/// A join. Without `on` and `using` it is a cross product.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Join {
    /// Inner or outer.
    #[serde(rename = "kind")]
    pub kind: JoinKind,
    /// The left input.
    #[serde(rename = "left")]
    pub left: RangeId,
    /// The right input.
    #[serde(rename = "right")]
    pub right: RangeId,
    /// `ON`.
    #[serde(rename = "on", default, skip_serializing_if = "Option::is_none")]
    pub on: Option<NodeId>,
    /// The left and right columns that USING or NATURAL merges. Their names may differ after a rename.
    #[serde(rename = "using", default, skip_serializing_if = "Vec::is_empty")]
    pub using: Vec<[ColumnRef; 2]>,
}

/// The type of a [`Join`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinKind {
    /// `INNER` or `CROSS`.
    #[serde(rename = "inner")]
    Inner,
    /// `LEFT`.
    #[serde(rename = "left")]
    Left,
    /// `RIGHT`.
    #[serde(rename = "right")]
    Right,
    /// `FULL`.
    #[serde(rename = "full")]
    Full,
}

impl Range {
    /// The column definition list of one of its calls: each name, with the index of its type in `column_types`.
    pub fn defined_columns(&self, call: usize) -> Vec<(&str, usize)> {
        let RangeKind::Functions { outputs, .. } = &self.kind else { return Vec::new() };
        let defined = outputs.iter().zip(&self.columns).filter(|(output, _)| output.is_defined).enumerate();
        defined.filter(|(_, (output, _))| output.call == call).map(|(ty, (_, name))| (name.as_str(), ty)).collect()
    }
}

impl From<RangeKind> for Range {
    fn from(kind: RangeKind) -> Range {
        Range { kind, alias: None, columns: Vec::new(), column_aliases: Vec::new(), keeps_field_names: false }
    }
}

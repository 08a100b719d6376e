//! Partition keys and bounds.
//!
//! A partition or an inheritance child is an ordinary table that lists its parents. Its columns and checks correspond to
//! theirs by name: IDs and positions may differ.

use serde::{Deserialize, Serialize};
use sql_types::KeyCollation;

use super::{ColumnDescriptor, TableDescriptor};
use crate::definition::Constant;

/// `PARTITION BY strategy (columns)`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PartitionKey {
    /// The kind of bound that the partitions have.
    #[serde(rename = "strategy")]
    pub strategy: PartitionStrategy,
    /// Column IDs. An expression, or a column with another collation, is a virtual column.
    #[serde(rename = "columns")]
    pub columns: Vec<u32>,
    /// The order of each column's strings. Empty if all compare by bytes.
    #[serde(rename = "collations", default, skip_serializing_if = "Vec::is_empty")]
    pub collations: Vec<KeyCollation>,
    /// The OID of each column's user-defined operator class, or 0. Empty if none has one. In a hash key, such a column is
    /// virtual, and computes the class's hash of one stored column. Other classes have the default order. Needs cluster
    /// version 6.
    #[serde(rename = "classes", default, skip_serializing_if = "Vec::is_empty")]
    pub classes: Vec<u32>,
}

/// How rows are assigned to partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionStrategy {
    /// By ranges of the key.
    #[serde(rename = "range")]
    Range,
    /// By listed values of a single key column.
    #[serde(rename = "list")]
    List,
    /// By the remainder of the key's hash.
    #[serde(rename = "hash")]
    Hash,
}

/// The keys that a partition holds. Constants have the types of the parent's key columns.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum PartitionBound {
    /// The keys that no sibling holds.
    #[serde(rename = "default")]
    Default,
    /// These values, which may include NULL.
    #[serde(rename = "list")]
    List(Vec<Constant>),
    /// The keys without NULLs in `[from, to)`, compared column by column.
    #[serde(rename = "range")]
    Range {
        /// The inclusive lower bound.
        #[serde(rename = "from")]
        from: Vec<RangeDatum>,
        /// The exclusive upper bound.
        #[serde(rename = "to")]
        to: Vec<RangeDatum>,
    },
    /// The keys whose hash leaves this remainder.
    #[serde(rename = "hash")]
    Hash {
        /// Positive. Of two siblings' moduli, the smaller divides the larger.
        #[serde(rename = "modulus")]
        modulus: u32,
        /// Less than the modulus.
        #[serde(rename = "remainder")]
        remainder: u32,
    },
}

/// One column of a range bound. All columns after MINVALUE or MAXVALUE repeat it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RangeDatum {
    /// Below all values.
    #[serde(rename = "min_value")]
    MinValue,
    /// A value other than NULL.
    #[serde(rename = "value")]
    Value(Constant),
    /// Above all values.
    #[serde(rename = "max_value")]
    MaxValue,
}

impl PartitionStrategy {
    /// Its name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            PartitionStrategy::Range => "range",
            PartitionStrategy::List => "list",
            PartitionStrategy::Hash => "hash",
        }
    }
}

impl PartitionBound {
    /// The values that it names.
    pub fn constants(&self) -> Vec<&Constant> {
        match self {
            PartitionBound::Default | PartitionBound::Hash { .. } => Vec::new(),
            PartitionBound::List(values) => values.iter().collect(),
            PartitionBound::Range { from, to } => {
                let datums = from.iter().chain(to);
                datums
                    .filter_map(|datum| if let RangeDatum::Value(value) = datum { Some(value) } else { None })
                    .collect()
            }
        }
    }
}

impl TableDescriptor {
    /// Whether all of its rows are in partitions.
    pub fn is_partitioned(&self) -> bool {
        self.partition_key.is_some()
    }

    /// Whether it is a partition of another table.
    pub fn is_partition(&self) -> bool {
        self.partition_bound.is_some()
    }

    /// The columns of its partition key, in order. Empty unless it is partitioned.
    pub fn partition_columns(&self) -> impl Iterator<Item = &ColumnDescriptor> {
        self.partition_key.iter().flat_map(|key| &key.columns).filter_map(|id| self.column_by_id(*id))
    }

    /// The same as they were declared, each with the OID of its user-defined operator class.
    pub fn declared_partition_columns(&self) -> impl Iterator<Item = (&ColumnDescriptor, Option<u32>)> {
        let is_hash = self.partition_key.as_ref().is_some_and(|key| key.strategy == PartitionStrategy::Hash);
        self.partition_columns().enumerate().map(move |(at, column)| {
            let class = self.partition_key.as_ref().and_then(|key| key.classes.get(at).copied()).filter(|id| *id != 0);
            let hash = column.generated.as_ref().filter(|_| is_hash && class.is_some());
            let hashed = hash.and_then(|hash| hash.own_columns().first().copied());
            (hashed.and_then(|id| self.column_by_id(id)).unwrap_or(column), class)
        })
    }

    /// The collation of the partition key's column at this position.
    pub fn partition_collation(&self, position: usize) -> KeyCollation {
        self.partition_key.as_ref().and_then(|key| key.collations.get(position)).copied().unwrap_or_default()
    }

    /// The IDs of the stored columns that its partition key uses, directly or in expressions.
    pub fn partition_inputs(&self) -> impl Iterator<Item = u32> {
        self.partition_columns().flat_map(|column| match &column.generated {
            Some(expression) => expression.own_columns(),
            None => vec![column.id],
        })
    }

    /// The IDs of the [matching columns](Self::matching_column).
    pub fn matching_ids(&self, relative: &TableDescriptor, ids: &[u32]) -> Vec<u32> {
        ids.iter().filter_map(|id| Some(self.matching_column(relative, *id)?.id)).collect()
    }

    /// Its column that corresponds to the column `id` of an ancestor or a descendant. Row IDs and virtual columns have none.
    pub fn matching_column(&self, relative: &TableDescriptor, id: u32) -> Option<&ColumnDescriptor> {
        let other = relative.column_by_id(id).filter(|column| column.is_nameable())?;
        self.column(&other.name).filter(|column| column.is_nameable())
    }
}

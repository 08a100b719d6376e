//! What CREATE STATISTICS declares. Like an index, such an object has the schema and the owner of its table.

use serde::{Deserialize, Serialize};

use crate::definition::StoredDefinition;

/// Columns and expressions that ANALYZE looks at together: at most [`Self::COLUMNS_MAX`], and never only one column.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StatisticsDescriptor {
    /// OID.
    #[serde(rename = "id")]
    pub id: u32,
    /// Name, unique among the statistics objects of the schema.
    #[serde(rename = "name")]
    pub name: String,
    /// The IDs of its columns, ascending.
    #[serde(rename = "columns")]
    pub columns: Vec<u32>,
    /// Its expressions, in the order of declaration.
    #[serde(rename = "expressions", default, skip_serializing_if = "Vec::is_empty")]
    pub expressions: Vec<StoredDefinition>,
    /// In the order of [`StatisticsKind::ALL`]. Empty for a single expression.
    #[serde(rename = "kinds")]
    pub kinds: Vec<StatisticsKind>,
    /// Its statistics target, if it has its own.
    #[serde(rename = "target", default, skip_serializing_if = "Option::is_none")]
    pub target: Option<u16>,
}

impl StatisticsDescriptor {
    /// PostgreSQL's limit. The work of ANALYZE doubles with each.
    pub const COLUMNS_MAX: usize = 8;
}

/// What is found out about them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatisticsKind {
    /// How many combinations of values there are.
    #[serde(rename = "ndistinct")]
    Ndistinct,
    /// How far some of the columns determine another.
    #[serde(rename = "dependencies")]
    Dependencies,
    /// The most common combinations.
    #[serde(rename = "mcv")]
    Mcv,
}

impl StatisticsKind {
    /// In PostgreSQL's order.
    pub const ALL: [Self; 3] = [Self::Ndistinct, Self::Dependencies, Self::Mcv];

    /// As CREATE STATISTICS has it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ndistinct => "ndistinct",
            Self::Dependencies => "dependencies",
            Self::Mcv => "mcv",
        }
    }

    /// As `pg_statistic_ext` has it.
    pub fn letter(self) -> char {
        match self {
            Self::Ndistinct => 'd',
            Self::Dependencies => 'f',
            Self::Mcv => 'm',
        }
    }
}

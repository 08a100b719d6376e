//! The regions of a database, and the localities of its tables.
//!
//! A multi-region database has an enum whose labels are its regions. A REGIONAL BY ROW table has a column of that type, and
//! each of its indexes begins with that column. The table's descriptor carries a copy of the enum, so a plan knows the
//! regions of exactly the table version that it has locked.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_types::{Datum, EnumValue};

use super::{ColumnDescriptor, EnumLabel, IndexColumn, IndexDescriptor, TableDescriptor, TypeDefinition};

/// The name of a database's region enum.
pub const REGION_TYPE: &str = "crdb_internal_region";
/// The name of the region column of a table that is REGIONAL BY ROW without AS.
pub const REGION_COLUMN: &str = "crdb_region";

/// The configuration of a multi-region database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseRegions {
    /// The OID of the region enum. It is dropped with its schema, and created again with the schema `public`.
    #[serde(rename = "type_id")]
    pub type_id: u32,
    /// The regions, sorted. Never empty, and equal to the enum's labels.
    #[serde(rename = "names")]
    pub names: Vec<String>,
    /// The home of tables that name no other. One of `names`.
    #[serde(rename = "primary")]
    pub primary: String,
    /// The failure that its ranges must survive.
    #[serde(rename = "survival")]
    pub survival: SurvivalGoal,
    /// Whether regional data may have replicas outside its home.
    #[serde(rename = "placement")]
    pub placement: Placement,
}

/// `SURVIVE {ZONE | REGION} FAILURE`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SurvivalGoal {
    /// The loss of one availability zone.
    #[default]
    #[serde(rename = "zone")]
    Zone,
    /// The loss of one region.
    #[serde(rename = "region")]
    Region,
}

/// `PLACEMENT {DEFAULT | RESTRICTED}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    /// Every region has a replica of every table.
    #[default]
    #[serde(rename = "default")]
    Default,
    /// Regional data has replicas only in its home region.
    #[serde(rename = "restricted")]
    Restricted,
}

/// Where a table's rows live.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TableLocality {
    /// `REGIONAL BY TABLE IN PRIMARY REGION`. Also that of every table in a database without regions.
    #[default]
    #[serde(rename = "primary_region")]
    PrimaryRegion,
    /// `REGIONAL BY TABLE IN region`.
    #[serde(rename = "region")]
    Region(String),
    /// `REGIONAL BY ROW`, by the column with this ID. The column is stored, and NOT NULL.
    #[serde(rename = "by_row")]
    ByRow(u32),
    /// `GLOBAL`.
    #[serde(rename = "global")]
    Global,
}

impl DatabaseRegions {
    /// Whether the database has this region.
    pub fn contains(&self, region: &str) -> bool {
        self.names.iter().any(|name| name == region)
    }

    /// `region` if the database has it, otherwise the primary region.
    pub fn or_primary<'a>(&'a self, region: Option<&'a str>) -> &'a str {
        region.filter(|region| self.contains(region)).unwrap_or(&self.primary)
    }
}

impl TableLocality {
    /// Whether a table has this locality unless it declares another.
    pub fn is_default(&self) -> bool {
        *self == TableLocality::PrimaryRegion
    }
}

impl TableDescriptor {
    /// The column that holds each row's region, if the table is REGIONAL BY ROW.
    pub fn region_column(&self) -> Option<&ColumnDescriptor> {
        let TableLocality::ByRow(id) = self.locality else { return None };
        self.column_by_id(id)
    }

    /// The name and the value of each region that can hold rows, in key order. Empty unless the table is REGIONAL BY ROW.
    pub fn row_regions(&self) -> Vec<(&str, Datum)> {
        let type_id = self.region_column().and_then(|column| column.ty.user_oid());
        let Some(ty) = self.types.iter().find(|ty| Some(ty.id) == type_id) else { return Vec::new() };
        let TypeDefinition::Enum(labels) = &ty.definition else { return Vec::new() };

        let value =
            |label: &EnumLabel| EnumValue { type_oid: ty.id, key: label.key.clone(), label: label.label.clone() };
        labels.iter().map(|label| (label.label.as_str(), Datum::Enum(Arc::new(value(label))))).collect()
    }
}

impl IndexDescriptor {
    /// Makes the index begin with the region column if the locality has one, in place of any earlier implicit column.
    pub fn follow_locality(&mut self, locality: &TableLocality) {
        self.columns.drain(..std::mem::take(&mut self.implicit_columns));

        let TableLocality::ByRow(column_id) = *locality else { return };
        let region = IndexColumn::ascending(column_id);
        if self.columns.first() != Some(&region) || !self.kind().has_value_keys() {
            self.columns.insert(0, region);
            self.implicit_columns = 1;
        }
    }

    /// [`IndexDescriptor::column_ids`] without the implicit columns.
    pub fn declared_column_ids(&self) -> impl Iterator<Item = u32> {
        self.column_ids().skip(self.implicit_columns)
    }

    /// The columns that the index was declared with. A unique index constrains these, over all regions.
    pub fn declared_columns(&self) -> &[IndexColumn] {
        &self.columns[self.implicit_columns..]
    }
}

impl ColumnDescriptor {
    /// Whether it is an [invisible](Self::is_invisible) column of the region enum.
    pub fn is_hidden_region(&self) -> bool {
        self.hidden && self.generated.is_none() && self.ty.user_oid().is_some()
    }
}

//! Syntax of multi-region databases and table localities. Region names are already case-folded.

use sqlparser::ast::Ident;

/// The region clauses of CREATE DATABASE.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegionClauses {
    /// `PRIMARY REGION region`.
    pub primary: Option<String>,
    /// `REGIONS region, …`.
    pub regions: Option<Vec<String>>,
    /// `SURVIVE REGION FAILURE` if true, `SURVIVE ZONE FAILURE` if false.
    pub survives_region: Option<bool>,
    /// `PLACEMENT RESTRICTED` if true, `PLACEMENT DEFAULT` if false.
    pub is_restricted: Option<bool>,
}

/// A change of regions by ALTER DATABASE.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "each variant shows the syntax that its fields stand for")]
pub enum RegionChange {
    /// `[SET] PRIMARY REGION region`.
    SetPrimary { region: String },
    /// `ADD REGION [IF NOT EXISTS] region`.
    Add { if_not_exists: bool, region: String },
    /// `DROP REGION [IF EXISTS] region`.
    Drop { if_exists: bool, region: String },
    /// `SURVIVE {REGION | ZONE} FAILURE`.
    Survive { survives_region: bool },
    /// `PLACEMENT {RESTRICTED | DEFAULT}`.
    Placement { is_restricted: bool },
}

/// The LOCALITY clause of a table.
#[derive(Clone, Debug)]
pub enum LocalityClause {
    /// `REGIONAL [BY TABLE] [IN {region | PRIMARY REGION}]`.
    ByTable(Option<String>),
    /// `REGIONAL BY ROW [AS column]`.
    ByRow(Option<Ident>),
    /// `GLOBAL`.
    Global,
}

/// A SHOW statement about regions. A missing database name means the current database.
#[derive(Clone, Debug)]
pub enum RegionReport {
    /// `SHOW REGIONS`.
    Overview,
    /// `SHOW REGIONS FROM CLUSTER`.
    Cluster,
    /// `SHOW REGIONS FROM DATABASE [name]`.
    Database(Option<Ident>),
    /// `SHOW REGIONS FROM ALL DATABASES`.
    AllDatabases,
    /// `SHOW SURVIVAL GOAL [FROM DATABASE [name]]`.
    SurvivalGoal(Option<Ident>),
}

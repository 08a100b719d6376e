//! Multi-region databases and table localities, in CockroachDB's syntax.

use sql_error::SqlError;
use sqlparser::ast::Ident;

use super::{Grammar, Result};
use crate::object_statement::ObjectStatement;
use crate::region_statement::{LocalityClause, RegionChange, RegionClauses, RegionReport};

/// CockroachDB's changes of a database that Meridian does not have.
const ABSENT_CHANGES: [&str; 7] = [
    "add super region",
    "alter locality",
    "alter super region",
    "drop secondary region",
    "drop super region",
    "secondary region",
    "set secondary region",
];

impl Grammar<'_, '_> {
    /// Reads one region clause of CREATE DATABASE, if one comes next.
    pub(super) fn region_clause(&mut self, clauses: &mut RegionClauses) -> Result<bool> {
        self.refuse_any("CREATE DATABASE … ", &["secondary region", "super region"])?;

        let first = self.parser.index();
        let is_repeated = match self.peek() {
            "primary" => clauses.primary.replace(self.primary_region()?).is_some(),
            "survive" => clauses.survives_region.replace(self.survival_goal()?).is_some(),
            "placement" => clauses.is_restricted.replace(self.placement()?).is_some(),
            "regions" | "region" => {
                self.advance();
                self.take("=");
                clauses.regions.replace(self.list(Self::region_name)?).is_some()
            }
            _ => return Ok(false),
        };

        if is_repeated {
            return Err(self.at_token(SqlError::syntax("conflicting or redundant options"), first));
        }
        Ok(true)
    }

    /// Whether [`Self::alter_regions`] applies. REQUIRES: DATABASE comes next.
    pub(super) fn at_alter_regions(&self) -> bool {
        match self.peek_nth(2) {
            "set" => matches!(self.peek_nth(3), "primary" | "secondary") && self.peek_nth(4) == "region",
            word => matches!(word, "primary" | "secondary" | "add" | "drop" | "alter" | "survive" | "placement"),
        }
    }

    /// `DATABASE name change`.
    pub(super) fn alter_regions(&mut self) -> Result<ObjectStatement> {
        self.advance();
        let name = self.name()?;
        self.refuse_any("ALTER DATABASE … ", &ABSENT_CHANGES)?;

        self.take("set");
        let change = match self.peek() {
            "primary" => RegionChange::SetPrimary { region: self.primary_region()? },
            "survive" => RegionChange::Survive { survives_region: self.survival_goal()? },
            "placement" => RegionChange::Placement { is_restricted: self.placement()? },
            "add" => {
                self.expect("add region")?;
                RegionChange::Add { if_not_exists: self.if_not_exists()?, region: self.region_name()? }
            }
            _ => {
                self.expect("drop region")?;
                RegionChange::Drop { if_exists: self.if_exists(), region: self.region_name()? }
            }
        };
        Ok(ObjectStatement::AlterRegions { name, change })
    }

    /// The clause after LOCALITY.
    pub(super) fn locality(&mut self) -> Result<LocalityClause> {
        if self.take("global") {
            return Ok(LocalityClause::Global);
        }
        self.expect("regional")?;

        if self.take("by") && self.one_of([("row", true), ("table", false)])? {
            // In CREATE TABLE AS, the word may begin the query instead.
            let is_query = matches!(self.peek_nth(1), "select" | "with" | "values" | "table" | "(");
            return Ok(LocalityClause::ByRow(if is_query { None } else { self.behind("as", Self::name)? }));
        }
        if self.at("in primary") {
            return self.expect("in primary region").map(|()| LocalityClause::ByTable(None));
        }
        self.behind("in", Self::region_name).map(LocalityClause::ByTable)
    }

    /// `REGIONS …` or `SURVIVAL GOAL …`, after SHOW.
    pub(super) fn region_report(&mut self) -> Result<RegionReport> {
        self.refuse("super regions", "SHOW SUPER REGIONS")?;
        if self.take("survival goal") {
            return Ok(RegionReport::SurvivalGoal(self.behind("from", Self::reported_database)?.flatten()));
        }

        self.expect("regions")?;
        if !self.take("from") {
            return Ok(RegionReport::Overview);
        }
        let report = self.choose([("cluster", RegionReport::Cluster), ("all databases", RegionReport::AllDatabases)]);
        report.map_or_else(|| self.reported_database().map(RegionReport::Database), Ok)
    }

    fn reported_database(&mut self) -> Result<Option<Ident>> {
        self.expect("database")?;
        self.at_name().then(|| self.name()).transpose()
    }

    fn primary_region(&mut self) -> Result<String> {
        self.expect("primary region")?;
        self.take("=");
        self.region_name()
    }

    /// Returns whether the goal is REGION.
    fn survival_goal(&mut self) -> Result<bool> {
        self.expect("survive")?;
        self.take("=");
        let is_region = self.one_of([("region", true), ("zone", false), ("availability zone", false)])?;
        self.expect("failure").map(|()| is_region)
    }

    /// Returns whether the placement is RESTRICTED.
    fn placement(&mut self) -> Result<bool> {
        self.expect("placement")?;
        self.one_of([("restricted", true), ("default", false)])
    }

    /// An identifier or a string.
    fn region_name(&mut self) -> Result<String> {
        let name = if self.at_name() { self.folded()? } else { self.string()? };
        if self.at("-") {
            let hint = "Put a region name that contains a hyphen in double quotes.";
            return self.unexpected().map_err(|error| error.hint(hint));
        }
        Ok(name)
    }
}

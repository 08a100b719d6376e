//! Meridian's statements about the bounds and zones of ranges.
//!
//! ```text
//!   ALTER {TABLE | INDEX} t {SPLIT | UNSPLIT} AT VALUES (…), …           ALTER {TABLE | INDEX} t UNSPLIT ALL
//!   ALTER {TABLE | INDEX} t PARTITION BY LIST (c, …) (PARTITION p VALUES IN (…), …)
//!                         | RANGE (c, …) (PARTITION p VALUES FROM (… | MINVALUE) TO (… | MAXVALUE), …) | NOTHING
//!   SHOW PARTITIONS FROM {TABLE | INDEX} t
//!   ALTER target CONFIGURE ZONE {USING a = {value | DEFAULT}, … | USING DEFAULT | DISCARD}
//!   SHOW ZONE CONFIGURATION {FROM | FOR} target                          SHOW [ALL] ZONE CONFIGURATIONS
//!   SHOW ZONE VIOLATIONS                                                 SHOW CRITICAL LOCALITIES
//!
//!   target: RANGE {default | system} | DATABASE d | TABLE t | INDEX i | PARTITION p OF {TABLE t | INDEX i}
//! ```

use sqlparser::ast::{Expr, ObjectName};

use super::{Grammar, Result};
use crate::statement::{Partitioning, StatementKind, ZoneChange, ZoneTarget};

impl Grammar<'_, '_> {
    /// Whether one of these comes next, behind `ALTER {TABLE | INDEX} t`.
    pub(super) fn at_change_of_ranges(&self) -> bool {
        matches!(self.peek(), "split" | "unsplit" | "configure" | "partition")
    }

    /// That change.
    pub(super) fn change_of_ranges(&mut self, relation: ObjectName) -> Result<StatementKind> {
        if self.at("configure") {
            return Ok(StatementKind::ConfigureZone {
                target: ZoneTarget::Relation(relation),
                change: self.zone_change()?,
            });
        }
        if self.take("partition") {
            return Ok(StatementKind::PartitionBy { relation, by: self.partitioning()? });
        }
        let is_undone = self.advance() == "unsplit";
        if is_undone && self.take("all") {
            return Ok(StatementKind::SplitAt { relation, rows: Vec::new(), is_undone });
        }
        self.expect("at values")?;
        Ok(StatementKind::SplitAt { relation, rows: self.list(|grammar| grammar.tuple(Self::expression))?, is_undone })
    }

    /// `target CONFIGURE ZONE …`, behind ALTER.
    pub(super) fn configure_zone(&mut self) -> Result<StatementKind> {
        Ok(StatementKind::ConfigureZone { target: self.zone_target()?, change: self.zone_change()? })
    }

    /// What stands behind SHOW.
    pub(super) fn show_placement(&mut self) -> Result<StatementKind> {
        if self.take("critical") {
            return self.expect("localities").map(|()| StatementKind::ShowCriticalLocalities);
        }
        if self.take("partitions") {
            self.expect("from")?;
            return Ok(StatementKind::ShowPartitions { relation: self.table_or_index()? });
        }
        self.take("all");
        self.expect("zone")?;
        if self.take("violations") {
            return Ok(StatementKind::ShowZoneViolations);
        }
        if self.take("configurations") {
            return Ok(StatementKind::ShowZones { target: None });
        }
        self.expect(if self.at("configuration for") { "configuration for" } else { "configuration from" })?;
        Ok(StatementKind::ShowZones { target: Some(self.zone_target()?) })
    }

    fn partitioning(&mut self) -> Result<Partitioning> {
        self.expect("by")?;
        if self.take("nothing") {
            return Ok(Partitioning::default());
        }
        let is_range = self.at("range");
        self.expect(if is_range { "range" } else { "list" })?;
        let columns = self.tuple(Self::name)?;
        let partitions = self.tuple(|grammar| {
            grammar.expect("partition")?;
            let name = grammar.label()?;
            grammar.expect("values")?;
            if is_range {
                return Ok((name, vec![grammar.bound("from", "minvalue")?, grammar.bound("to", "maxvalue")?]));
            }
            grammar.expect("in")?;
            let row = |member| if let Expr::Tuple(row) = member { row } else { vec![member] };
            Ok((name, grammar.tuple(Self::expression)?.into_iter().map(row).collect()))
        })?;
        let (names, values) = partitions.into_iter().unzip();
        Ok(Partitioning { is_range, columns, names, values })
    }

    /// `FROM (…)` or `TO (…)`; empty where it is open.
    fn bound(&mut self, word: &str, open: &str) -> Result<Vec<Expr>> {
        self.expect(word)?;
        if self.peek_nth(1) == open {
            return self.tuple(|grammar| grammar.expect(open)).map(|_| Vec::new());
        }
        self.tuple(Self::expression)
    }

    fn table_or_index(&mut self) -> Result<ObjectName> {
        self.expect(if self.at("index") { "index" } else { "table" })?;
        self.qualified_name()
    }

    fn zone_target(&mut self) -> Result<ZoneTarget> {
        if let Some(name) = self.behind("partition", Self::label)? {
            self.expect("of")?;
            return Ok(ZoneTarget::Partition(name, self.table_or_index()?));
        }
        if self.take("range") {
            let target = self.choose([("default", ZoneTarget::DefaultRange), ("system", ZoneTarget::SystemRange)]);
            return target.map_or_else(|| self.unexpected(), Ok);
        }
        match self.behind("database", Self::name)? {
            Some(name) => Ok(ZoneTarget::Database(name)),
            None => self.table_or_index().map(ZoneTarget::Relation),
        }
    }

    fn zone_change(&mut self) -> Result<ZoneChange> {
        self.expect("configure zone")?;
        if self.take("discard") || self.take("using default") {
            return Ok(ZoneChange::Discard);
        }
        self.expect("using")?;
        let variables = self.list(|grammar| {
            let name = grammar.dotted_name()?;
            grammar.expect("=")?;
            Ok((name, grammar.text_or_default()?))
        });
        variables.map(ZoneChange::Using)
    }
}

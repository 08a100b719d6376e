//! What operators ask of the cluster: checks, splits, zones, reports and settings.

use std::collections::BTreeMap;
use std::sync::Arc;

use kv_types::keys::{MAX, MIN};
use sql_catalog::KeyFormatter;
use sql_context::{Column, Row, RunAs};
use sql_error::{SqlError, code};
use sql_execute::check_table::check_table;
use sql_execute::{Actor, RowStream};
use sql_parser::{Statement, StatementKind};
use sql_schema::cluster::{ClockView, NodeView};
use sql_types::{Datum, Interval, PgType};
use sqlparser::ast;

use super::super::{Outcome, RowsTag, Session};

/// What the rows of such a statement consist of; `None` when it has none.
pub(super) fn columns(kind: &StatementKind) -> Option<Arc<[Column]>> {
    let text = |name: &str| Column::computed(name, PgType::Text);
    let number = |name: &str| Column::computed(name, PgType::Int8);
    match kind {
        StatementKind::SplitAt { .. } => Some(Arc::from([text("key")])),
        StatementKind::ShowZones { target: Some(_) } => Some(["variable", "value", "source"].map(text).into()),
        StatementKind::ShowZones { target: None } => Some(["target", "raw_config_sql"].map(text).into()),
        StatementKind::ShowPartitions { .. } => {
            Some(["index_name", "partition_name", "partition_values"].map(text).into())
        }
        StatementKind::ShowRegions(report) => Some(sql_schema::region_report_columns(report)),
        StatementKind::ShowZoneViolations => {
            Some(Arc::from([number("range_id"), text("start_key"), text("end_key"), text("violation")]))
        }
        StatementKind::ShowCriticalLocalities => Some(Arc::from([text("locality"), number("at_risk_ranges")])),
        StatementKind::ShowCluster => {
            Some(["nodes", "live_nodes", "replicas", "leases", "bytes", "requests_per_second"].map(number).into())
        }
        StatementKind::ShowClock => {
            let spans =
                ["error_bound", "commit_wait", "clock_offset"].map(|name| Column::computed(name, PgType::Interval));
            Some([number("node_id"), text("source")].into_iter().chain(spans).collect())
        }
        StatementKind::ShowDiagnostics => {
            Some(Arc::from([number("node_id"), text("file"), text("contents"), text("error")]))
        }
        StatementKind::ShowUnavailableRanges => Some(super::unavailable::columns()),
        StatementKind::ShowTimeZoneRules => Some(Arc::from([
            number("node_id"),
            text("version"),
            text("source"),
            Column::computed("agrees", PgType::Bool),
        ])),
        StatementKind::CheckTable { .. } => Some(["problem", "key", "detail"].map(text).into()),
        StatementKind::CheckReplicas { .. } => {
            Some(Arc::from([number("range_id"), text("start_key"), text("end_key"), text("status"), text("detail")]))
        }
        StatementKind::ExplainRange { .. } => Some(Arc::from([
            number("node_id"),
            Column::computed("at", PgType::TimestampTz),
            text("action"),
            text("reason"),
        ])),
        StatementKind::ShowClusterSettings { name: Some(name) } => Some(Arc::from([text(name)])),
        StatementKind::ShowClusterSettings { name: None } => {
            Some(Arc::from([text("variable"), text("value"), text("description")]))
        }
        _ => None,
    }
}

/// A commit waits from the latest time that it may be until that is the earliest: for twice the bound.
fn clock_row(clock: ClockView) -> Row {
    let span = |micros: Option<i64>| {
        micros.map_or(Datum::Null, |micros| Datum::Interval(Interval { micros, ..Interval::default() }))
    };
    let bound_us = clock.error_bound.and_then(|bound| i64::try_from(bound.as_micros()).ok());
    vec![
        Datum::Int8(clock.node_id as i64),
        clock.source.map_or(Datum::Null, Datum::from),
        span(bound_us),
        span(bound_us.map(|bound_us| if clock.is_shared { 0 } else { 2 * bound_us })),
        span(clock.offset_ns.map(|offset_ns| offset_ns / 1_000)),
    ]
}

impl Session {
    pub(super) async fn run_cluster_statement(
        &mut self,
        statement: &Statement,
        params: &Arc<[Datum]>,
    ) -> Result<Outcome, SqlError> {
        let kind = &**statement.kind;
        let (rows, tag) = match kind {
            StatementKind::SplitAt { relation, rows, is_undone } => (
                sql_schema::split_at(&mut self.ddl(), *is_undone, statement, relation, rows, params).await?,
                "ALTER TABLE",
            ),
            StatementKind::PartitionBy { relation, by } => {
                return sql_schema::partition_by(&mut self.ddl(), statement, relation, by).await.and_then(super::done);
            }
            StatementKind::ShowPartitions { relation } => {
                (sql_schema::show_partitions(&mut self.ddl(), relation)?, "SHOW")
            }
            StatementKind::ConfigureZone { target, change } => {
                return sql_schema::configure_zone(&mut self.ddl(), target, change).await.and_then(super::done);
            }
            StatementKind::ShowZones { target: Some(target) } => {
                (sql_schema::show_zone(&mut self.ddl(), target).await?, "SHOW")
            }
            StatementKind::ShowZones { target: None } => (sql_schema::show_zones(&mut self.ddl()).await?, "SHOW"),
            StatementKind::ShowRegions(report) => (sql_schema::region_report(&mut self.ddl(), report).await?, "SHOW"),
            StatementKind::ShowZoneViolations => (self.zone_violations().await?, "SHOW"),
            StatementKind::ShowCriticalLocalities => (self.critical_localities().await?, "SHOW"),
            StatementKind::ShowCluster => (vec![self.cluster_totals()], "SHOW"),
            StatementKind::ShowClock => {
                (self.shared.cluster.clocks().await.into_iter().map(clock_row).collect(), "SHOW")
            }
            StatementKind::ShowUnavailableRanges => {
                (super::unavailable::rows(&self.shared, self.settings.base()).await?, "SHOW")
            }
            StatementKind::ShowDiagnostics => (self.shared.resources.peers.diagnostics().await, "SHOW"),
            StatementKind::ShowTimeZoneRules => (self.time_zone_rules().await, "SHOW"),
            StatementKind::CheckTable { table } => (Box::pin(self.check_with_partitions(table)).await?, "CHECK TABLE"),
            StatementKind::CheckReplicas { table } => (self.check_replicas(table.as_ref()).await?, "CHECK REPLICAS"),
            StatementKind::ExplainRange { range_id } => (self.explain_range(*range_id).await?, "SHOW"),
            StatementKind::ShowClusterSettings { name } => (self.cluster_settings(name.as_deref())?, "SHOW"),
            StatementKind::SetClusterSetting { name, value } => {
                if self.is_in_block() {
                    let message = "SET CLUSTER SETTING cannot run inside a transaction block";
                    return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
                }
                self.shared.cluster.set_setting(name, value.as_deref()).await?;
                return Ok(Outcome::Command { tag: "SET CLUSTER SETTING".to_owned() });
            }
            _ => return Err(SqlError::internal("not a statement about the cluster")),
        };
        let (columns, rows) = (columns(kind).unwrap_or_else(|| Arc::from([])), RowStream::few(rows));
        Ok(Outcome::Rows { columns, rows, tag: RowsTag::Fixed(tag) })
    }

    /// Checks a table and its partitions. Those inherit its checks, but may have a more privileged owner.
    async fn check_with_partitions(&mut self, name: &ast::ObjectName) -> Result<Vec<Row>, SqlError> {
        let (catalog, mut all) = (self.running(Arc::from([])).catalog, Vec::new());
        for table in catalog.with_partitions(self.shown_table(name)?.id) {
            let role = catalog.user_of(Actor::AtMostOwner(table).role(&catalog, self.settings.base()))?;
            let entered = self.settings.enter(RunAs::restricted(role), None)?;
            let running = sql_execute::Running { routines: Some(Arc::default()), ..self.running(Arc::from([])) };
            let check = Box::pin(check_table(&running, table));
            let problems = sql_routine::serve(self, running.routines.clone(), &[table.id], check).await;
            self.settings.leave(entered, &mut self.parameter_changes);
            all.extend(problems?);
        }
        Ok(all)
    }

    /// A node that does not answer has NULLs, and is named in a warning.
    async fn time_zone_rules(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for (node_id, rules) in self.shared.resources.peers.time_zone_rules().await {
            let node_id = Datum::Int8(node_id as i64);
            rows.push(match rules {
                Ok(rules) => {
                    let agrees = Datum::Bool(rules.agrees());
                    vec![node_id, Datum::Text(rules.version), Datum::Text(rules.source), agrees]
                }
                Err(error) => {
                    self.activity.warn(error);
                    vec![node_id, Datum::Null, Datum::Null, Datum::Null]
                }
            });
        }
        rows
    }

    async fn check_replicas(&mut self, table: Option<&ast::ObjectName>) -> Result<Vec<Row>, SqlError> {
        let mut checked: Vec<sql_schema::cluster::CheckView> = Vec::new();
        for (start, end) in self.shown_spans(table)? {
            // Partitions may share a range.
            let start = checked.last().map_or(&start, |last| std::cmp::max(&last.end, &start)).clone();
            if start < end {
                checked.extend(self.shared.cluster.check(start, end).await?);
            }
        }

        let catalog = self.running(Arc::from([])).catalog;
        let keys = KeyFormatter::new(&catalog, self.settings.base());
        let is_superuser = self.roles().is_superuser;
        let row = |range: sql_schema::cluster::CheckView| {
            // A difference quotes raw keys and values, which may belong to any table in the range.
            let is_redacted = range.status == "inconsistent" && !is_superuser;
            vec![
                Datum::Int8(range.range_id as i64),
                Datum::Text(keys.key(&range.start)),
                Datum::Text(keys.end(&range.end)),
                Datum::Text(range.status.to_owned()),
                if is_redacted { "<insufficient privilege>".into() } else { Datum::Text(range.detail) },
            ]
        };
        Ok(checked.into_iter().map(row).collect())
    }

    /// What was decided about a range lately, and what would be decided now, whose time is NULL.
    async fn explain_range(&self, range_id: u64) -> Result<Vec<Row>, SqlError> {
        let decisions = self.shared.cluster.explain_range(range_id).await?;
        let row = |decision: sql_schema::cluster::DecisionView| {
            vec![
                Datum::Int8(decision.node_id as i64),
                decision.at.map_or(Datum::Null, Datum::TimestampTz),
                Datum::Text(decision.action),
                Datum::Text(decision.reason),
            ]
        };
        Ok(decisions.into_iter().map(row).collect())
    }

    async fn zone_violations(&self) -> Result<Vec<Row>, SqlError> {
        let catalog = self.running(Arc::from([])).catalog;
        let keys = KeyFormatter::new(&catalog, self.settings.base());
        let mut rows = Vec::new();
        for range in self.shared.cluster.conformance(MIN.into(), MAX.into()).await? {
            rows.extend(range.violations.into_iter().map(|violation| {
                let (start, end) = (keys.key(&range.start), keys.end(&range.end));
                vec![Datum::Int8(range.range_id as i64), Datum::Text(start), Datum::Text(end), Datum::Text(violation)]
            }));
        }
        Ok(rows)
    }

    /// Each locality whose loss would leave ranges without a quorum, and how many.
    async fn critical_localities(&self) -> Result<Vec<Row>, SqlError> {
        let mut at_risk: BTreeMap<String, i64> = BTreeMap::new();
        for range in self.shared.cluster.conformance(MIN.into(), MAX.into()).await? {
            range.critical_localities.into_iter().for_each(|locality| *at_risk.entry(locality).or_default() += 1);
        }
        Ok(at_risk.into_iter().map(|(locality, ranges)| vec![Datum::Text(locality), Datum::Int8(ranges)]).collect())
    }

    /// How many nodes belong to the cluster, and what those that live say of themselves, summed up.
    fn cluster_totals(&self) -> Row {
        let mut nodes = self.shared.cluster.nodes();
        nodes.retain(|node| node.membership != "decommissioned");
        let sum = |of: fn(&NodeView) -> Option<u64>| nodes.iter().filter(|node| node.live).filter_map(of).sum::<u64>();
        let totals = [
            nodes.len() as u64,
            sum(|_| Some(1)),
            sum(|node| node.replicas),
            sum(|node| node.leases),
            sum(|node| node.bytes),
            sum(|node| node.requests),
        ];
        totals.map(|total| Datum::Int8(total as i64)).into()
    }

    fn cluster_settings(&self, name: Option<&str>) -> Result<Vec<Row>, SqlError> {
        let settings = self.shared.cluster.settings();
        let text = |text: &str| Datum::Text(text.to_owned());
        let Some(name) = name else {
            let row = |setting: sql_schema::cluster::SettingView| {
                vec![text(setting.name), Datum::Text(setting.value), text(setting.description)]
            };
            return Ok(settings.into_iter().map(row).collect());
        };
        let found = settings.into_iter().find(|setting| setting.name == name);
        let found = found.ok_or_else(|| SqlError::no_cluster_setting(name))?;
        Ok(vec![vec![Datum::Text(found.value)]])
    }
}

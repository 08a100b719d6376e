//! EXPLAIN: its options, and what it tells of the statement as a whole.

mod options;

use std::sync::Arc;
use std::time::Duration;

use sql_context::interrupt::guarded;
use sql_context::settings::{Settings, definitions};
use sql_context::{Column, Row};
use sql_coordination::SessionSequences;
use sql_error::SqlError;
use sql_execute::executor::{Demand, Explanation, execute_for};
use sql_execute::report::{Constants, Format, Property, Report, ReportOptions, Serialization, WireFormat, modifying};
use sql_execute::{RowStream, Running};
use sql_parser::{Explain, Explained, Statement, StatementKind, TableStatement};
use sql_plan::QueryPlan;
use sql_routine::StatementResult;
use sql_types::{Datum, PgType, TypeSettings, encode_binary, to_text};
use tokio::time::Instant;
use txn::{CommitOutcome, Cost, RegionTrace, Transaction};

pub(super) use self::options::options;
use super::create_as;
use crate::session::plan::{PlanRequest, Planned, Purpose};
use crate::session::{Outcome, Prepared, RowsTag, Session};
use crate::shared::Shared;

/// The first of the summary's last lines: how many requests to ranges were waited for one after the other.
const ROUNDS: &str = "Rounds";

/// The one column of an EXPLAIN. XML is sent as text, for lack of the type.
pub(super) fn columns(options: ReportOptions) -> Arc<[Column]> {
    Arc::from([Column::computed(
        "QUERY PLAN",
        if options.format == Format::Json { PgType::Json } else { PgType::Text },
    )])
}

impl Session {
    pub(super) async fn explain(
        &mut self,
        statement: &Statement,
        explain: &Explain,
        params: &Arc<[Datum]>,
    ) -> Result<Outcome, SqlError> {
        let options = options(explain)?;
        let trace = RegionTrace::current().or_else(|| region_trace(&self.shared, statement));
        let (statement, given, params) = Box::pin(self.explained(statement, explain, params)).await?;
        self.handle().await?;
        let mut creation = None;
        if let Some(kind) = create_as::of_explained(explain, &statement)? {
            let Some(name) = create_as::new_name(self, &kind).await? else { return Ok(outcome(options, Vec::new())) };
            creation = options.analyze.then_some((kind, name));
        }

        let begun = self.shared.database.now()?;
        let planned = Box::pin(self.explained_plan(explain, &statement, &given, &params)).await?;
        if options.logical {
            return Ok(outcome(options, Box::pin(self.logical_plan(&statement, &given, &planned, params)).await?));
        }
        let settings = listed_settings(options, &self.settings.base().settings);
        let summary = vec![("Planning Time", Property::Time(self.since(begun)))];
        let mut report = Report { settings, summary, ..Report::new(options) };
        self.use_planned(&planned).await?;
        let _immediate_checks = self.check_at_once_unless_plain(&planned);
        let (mut running, begun) = (self.running_plan(&planned, &params), self.shared.database.now()?);
        let (rounds_before, cost_before) = (running.transaction.rounds(), running.transaction.cost());
        if options.analyze {
            self.check_writable(&planned, &statement)?;
        }
        let _traced = trace.as_ref().map(|trace| Traced::begin(trace, &running));
        let message = "only SELECT, VALUES, INSERT, UPDATE, DELETE, MERGE and EXECUTE can be explained";
        let plan = planned.plan.tree().ok_or_else(|| SqlError::syntax(message))?;

        running.profile = (options.analyze && creation.is_none()).then(Arc::default);
        let explanation = guarded(|| Ok(Explanation::new(plan, &running, Constants::Shown)))?;
        if running.profile.is_some() {
            let executed = Box::pin(execute_and_discard(plan, &planned, running.clone(), options.serialize));
            report.serialization =
                sql_routine::serve(self, running.routines.clone(), &planned.tables, executed).await?;
        }
        report.nodes = guarded(|| Ok(explanation.nodes()))?;

        if let Some((kind, name)) = creation {
            self.analyzed_fill =
                matches!(&*kind, StatementKind::Table(table) if matches!(**table, TableStatement::CreateAs { .. }))
                    .then(Vec::new);
            let created = Box::pin(create_as::run(self, &statement, &statement, kind, &given, &params)).await;
            let analyzed = self.analyzed_fill.take().filter(|nodes| !nodes.is_empty());
            let rows =
                if let Outcome::Command { tag } = created? { StatementResult::from_tag(&tag).count } else { None };
            let done = Some((self.since(begun), rows.unwrap_or(0)));
            report.nodes = analyzed.unwrap_or_else(|| modifying(report.nodes, "INSERT", &name, done));
        }
        if options.analyze {
            report.summary.push(("Execution Time", Property::Time(self.since(begun))));
            let transaction = &running.transaction;
            let (rounds, cost) = (transaction.rounds() - rounds_before, transaction.cost().since(cost_before));
            add_cost(&mut report, rounds, cost, &transaction.ranges_touched());
            add_regions(&mut report, trace.as_ref());
        }
        let outcome = told(&report);
        self.report = (options.analyze && (trace.is_some() || planned.writes(&statement).is_some())).then_some(report);
        outcome
    }

    /// The statement within an EXPLAIN, with the types and values of its parameters.
    async fn explained(
        &mut self,
        statement: &Statement,
        explain: &Explain,
        params: &Arc<[Datum]>,
    ) -> Result<(Statement, Vec<Option<PgType>>, Arc<[Datum]>), SqlError> {
        Ok(match &explain.statement {
            Explained::Statement(inner) => {
                (statement.inner(inner.clone()), Vec::from_iter(params.iter().map(Datum::natural_type)), params.clone())
            }
            Explained::Execute(execute) => {
                let prepared = self.prepared(&sql_bind::normalize(&execute.name))?;
                let params = self.execute_arguments(statement, &prepared, &execute.arguments).await?;
                (prepared.statement.clone(), prepared.given.clone(), params.into())
            }
        })
    }

    /// The plan that the explained statement would run with.
    async fn explained_plan(
        &mut self,
        explain: &Explain,
        statement: &Statement,
        given: &[Option<PgType>],
        params: &[Datum],
    ) -> Result<Arc<Planned>, SqlError> {
        if explain.is_generic() {
            let request = self.request(statement, given, Purpose::Explained);
            return self.plan_rechecked(&PlanRequest { variables: None, ..request }).await;
        }

        let prepared = match &explain.statement {
            Explained::Execute(execute) => self.prepared(&sql_bind::normalize(&execute.name))?,
            Explained::Statement(_) => {
                let planned = self.plan_request(&self.request(statement, given, Purpose::Prepared)).await?;
                Arc::new(Prepared::new(statement.clone(), planned))
            }
        };
        self.plan_to_execute(&prepared, params).await
    }

    /// The time since a reading of the clock; none if the clock no longer answers.
    pub(in crate::session) fn since(&self, begun: txn::Timestamp) -> Duration {
        Duration::from_nanos(self.shared.database.now().map_or(0, |now| now.wall_ns.saturating_sub(begun.wall_ns)))
    }
}

/// Executes a plan. With a format, also converts its rows as for a client.
async fn execute_and_discard(
    plan: &Arc<QueryPlan>,
    planned: &Planned,
    running: Running,
    format: Option<WireFormat>,
) -> Result<Serialization, SqlError> {
    let view = running.view.clone();
    let mut rows = match planned.program.as_deref() {
        Some(program) if plan.mutation().is_some() => RowStream::kept(program.modify(running).await?.returned),
        Some(program) => program.query(running, Demand::All).await?,
        None => execute_for(plan, &running, Demand::All).await?,
    };

    let mut total = Serialization::default();
    let Some((format, columns)) = format.zip(planned.columns.as_deref()) else {
        while rows.next_as_computed().await?.is_some() {}
        return Ok(total);
    };
    while let Some(batch) = rows.next().await? {
        let begun = Instant::now();
        for row in &batch {
            total.bytes += guarded(|| message_bytes(row, columns, format, &view.types))? as u64;
        }
        total.time += begun.elapsed();
    }
    Ok(total)
}

/// The size of a DataRow message without its header: a count, and each value after its length.
fn message_bytes(row: &Row, columns: &[Column], format: WireFormat, types: &TypeSettings) -> Result<usize, SqlError> {
    let (encoding, mut bytes) = (types.style.encoding, Vec::new());
    for (value, column) in row.iter().zip(columns).filter(|(value, _)| !value.is_null()) {
        match format {
            WireFormat::Text => {
                bytes.extend_from_slice(&encoding.encode(&to_text(value, column.ty, column.typmod, types))?)
            }
            WireFormat::Binary => encode_binary(value, column.ty, column.typmod, encoding, &mut bytes)?,
        }
    }
    Ok(2 + 4 * columns.len() + bytes.len())
}

/// What EXPLAIN ANALYZE says once its statement has been committed by itself.
pub(in crate::session) fn with_commit(
    mut report: Report,
    committed: &CommitOutcome,
    took: Duration,
) -> Result<Outcome, SqlError> {
    let trace = RegionTrace::current();
    if !committed.wrote {
        add_regions(&mut report, trace.as_ref());
        // A reader waits if it has seen a version that is not yet in the past everywhere.
        report.summary.extend(trace.map(|_| ("Commit Wait", Property::Time(committed.commit_wait))));
        return told(&report);
    }

    let phases = Property::Number(if committed.one_phase { "1" } else { "2" }.to_owned());
    report.summary.truncate(report.summary.iter().take_while(|(label, _)| *label != ROUNDS).count());
    report.summary.extend([
        ("Commit Phases", phases),
        ("Commit Time", Property::Time(took)),
        ("Commit Wait", Property::Time(committed.commit_wait)),
    ]);
    add_cost(&mut report, committed.rounds, committed.cost, &committed.ranges);
    add_regions(&mut report, trace.as_ref());
    told(&report)
}

fn listed_settings(options: ReportOptions, settings: &Settings) -> Vec<(&'static str, String)> {
    let listed = definitions().filter(|known| options.settings && known.is_about_planning());
    listed.filter_map(|known| Some((known.name, settings.changed(known.name)?.to_owned()))).collect()
}

fn told(report: &Report) -> Result<Outcome, SqlError> {
    Ok(outcome(report.options, report.rows()?))
}

fn outcome(options: ReportOptions, lines: Vec<String>) -> Outcome {
    let value = if options.format == Format::Json { Datum::Json } else { Datum::Text };
    let rows = RowStream::few(lines.into_iter().map(|text| vec![value(text)]).collect());
    Outcome::Rows { columns: columns(options), rows, tag: RowsTag::Fixed("EXPLAIN") }
}

/// Ends the summary with what was waited for, and which ranges answered.
fn add_cost(report: &mut Report, rounds: u32, cost: Cost, range_ids: &[u64]) {
    let always = [
        (ROUNDS, rounds),
        ("Network Rounds", cost.network_rounds),
        ("Consensus Rounds", cost.consensus_rounds),
        ("Log Syncs", cost.log_syncs),
    ];
    let if_any = [("Lease Waits", cost.lease_waits), ("Follower Reads", cost.follower_reads)];
    let counts = always.into_iter().chain(if_any.into_iter().filter(|(_, count)| *count > 0));
    report.summary.extend(counts.map(|(label, count)| (label, Property::Number(count.to_string()))));
    report.summary.push(("Ranges Touched", ranges(range_ids)));
}

fn ranges(ids: &[u64]) -> Property {
    Property::Text(format!("{} ({})", ids.len(), ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")))
}

/// A new trace for an EXPLAIN in a cluster with several regions. It spans the statement's retries and its commit.
pub(in crate::session) fn region_trace(shared: &Shared, statement: &Statement) -> Option<RegionTrace> {
    let is_explain = statement.as_explain().is_some();
    (is_explain && shared.cluster.region_of(shared.database.gateway()).is_some()).then(RegionTrace::default)
}

/// Ends the summary with the regions that were waited for, in place of earlier figures.
fn add_regions(report: &mut Report, trace: Option<&RegionTrace>) {
    let Some(trips) = trace.map(RegionTrace::trips) else { return };
    let labels @ [touched, quorum, rounds] = ["Regions Touched", "Quorum Regions", "Region Round Trips"];
    report.summary.retain(|(label, _)| !labels.contains(label));
    for (label, regions) in [(touched, trips.regions), (quorum, trips.quorum_regions)] {
        if !regions.is_empty() {
            report.summary.push((label, Property::Text(Vec::from_iter(regions).join(", "))));
        }
    }
    report.summary.push((rounds, Property::Number(trips.rounds.to_string())));
}

/// Extends a trace to the other tasks that work for a statement, until it is dropped.
struct Traced {
    transaction: Arc<Transaction>,
    sequences: Arc<SessionSequences>,
    enclosing: Option<RegionTrace>,
}

impl Traced {
    fn begin(trace: &RegionTrace, running: &Running) -> Traced {
        let transaction = running.transaction.clone();
        let traced =
            Traced { enclosing: transaction.region_trace(), transaction, sequences: running.sequences.clone() };
        traced.set(Some(trace.clone()));
        traced
    }

    fn set(&self, trace: Option<RegionTrace>) {
        self.transaction.set_region_trace(trace.clone());
        self.sequences.set_region_trace(trace);
    }
}

impl Drop for Traced {
    fn drop(&mut self) {
        self.set(self.enclosing.clone());
    }
}

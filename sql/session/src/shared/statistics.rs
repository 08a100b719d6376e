//! Analyzing tables: when ANALYZE asks for it, and when the nodes have changed enough of one.
//!
//! ```text
//!   a tenth of its rows changed ─▶ the transactions of that time have ended ─▶ its rows are sampled, a moment in the past ─▶ published
//! ```
//!
//! A node reports its changes to the cluster whenever they reach half its share of that tenth. So less than another twentieth goes
//! unreported, and the reports for one analysis grow with the number of nodes, not with time. The report that makes a table
//! due also claims its analysis, so that only one node reads it.

mod expressions;
mod reading;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kv_types::version::Feature;
use sql_catalog::{AnalysisTurn, Catalog, Table, TableStatistics};
use sql_context::SessionBase;
use sql_context::apart::Apart;
use sql_error::SqlError;
use sql_execute::large_values::ValueLoader;
use sql_functions::FunctionContext;
use txn::{Span, Timestamp, Transaction, TxnOptions};

use super::{Shared, view_of};

/// Defaults of `autovacuum_analyze_threshold` and `autovacuum_analyze_scale_factor`.
const ANALYZE_THRESHOLD: f64 = 500.0;
const ANALYZE_SCALE_FACTOR: f64 = 0.1;

/// How long a table is left alone once it was analyzed, and how long open transactions are waited for.
const PAUSE: Duration = Duration::from_secs(60);

/// How far in the past it is read, so that no short transaction is pushed by the read.
const LAG: Duration = Duration::from_secs(1);

const TERM_STATISTICS: Feature = Feature::v6("statistics of an inverted index");

/// Starts the loop that keeps the node's statistics current. It ends with the node.
pub(super) fn start(shared: &Arc<Shared>) {
    let (node, pause) = (Arc::downgrade(shared), shared.sweep_interval);
    shared.tasks.spawn("statistics", async move {
        let (mut due_since, mut failed_at, mut deferred) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        while let Some(shared) = node.upgrade() {
            shared.prune_counters();
            if let Err(error) = shared.refresh_statistics(&mut due_since, &mut failed_at, &mut deferred).await {
                tracing::debug!(%error, "the statistics were not refreshed");
            }
            drop(shared);
            tokio::time::sleep(pause).await;
        }
    });
}

impl Shared {
    fn prune_counters(&self) {
        let catalog = self.manager.current();
        let has_index = |table: &Table, id: u32| table.all_indexes().any(|index| index.id == id);
        self.resources.stats.counters.prune(
            |database| catalog.database_by_id(database).is_some(),
            |(object, index)| {
                catalog.routine(object).is_some()
                    || catalog.table(object).is_some_and(|table| index.is_none_or(|id| has_index(table, id)))
            },
        );
    }

    async fn refresh_statistics(
        &self,
        due_since: &mut BTreeMap<u32, Timestamp>,
        failed_at: &mut BTreeMap<u32, Timestamp>,
        deferred: &mut BTreeSet<u32>,
    ) -> Result<(), SqlError> {
        self.manager.poll_statistics().await?;
        let (now, oldest, catalog) = (self.database.now()?, self.manager.oldest_snapshot(), self.manager.current());
        let (former, mut due) = (std::mem::take(due_since), Vec::new());
        let nodes = self.manager.reporting_nodes();
        failed_at.retain(|_, at| now < at.plus(PAUSE));
        for (id, modified) in catalog.statistics.modified() {
            let table = catalog.table(id).filter(|table| !catalog.is_temporary(table.schema_id));
            let known = table.and_then(|table| catalog.statistics.of(table));
            let (rows, taken_ns) = known.map_or((0, 0), |known| (known.rows, known.taken_ns));
            let due_at = table.map_or(0, |table| changes_until_due(table, rows));
            let report_at = if nodes > 1 { due_at.div_ceil(2 * nodes) } else { due_at };
            let has_news = modified >= report_at || deferred.contains(&id);
            if !has_news || now.minus(PAUSE).wall_ns < taken_ns || failed_at.contains_key(&id) {
                continue;
            }

            let since = former.get(&id).copied().unwrap_or(now);
            if oldest.is_some_and(|oldest| oldest <= since) && now < since.plus(PAUSE) {
                due_since.insert(id, since);
                continue;
            }
            let modified = catalog.statistics.take_modified(id);
            deferred.remove(&id);
            let Some(table) = table.filter(|table| is_automatic(table)) else { continue };
            if nodes == 1 {
                due.push(table);
                continue;
            }
            match self.manager.report_changes(id, modified, due_at).await {
                Ok(AnalysisTurn::NotDue) => {}
                // The claimant also looks once more, for the reports of nodes that restart while they are deferred.
                Ok(turn @ (AnalysisTurn::Claimed | AnalysisTurn::Deferred)) => {
                    due.extend((turn == AnalysisTurn::Claimed).then_some(table));
                    deferred.insert(id);
                    catalog.statistics.count_modified(id, 0);
                }
                Err(error) => {
                    tracing::debug!(%error, table = table.name, "changed rows were not reported");
                    deferred.insert(id);
                    catalog.statistics.count_modified(id, usize::try_from(modified).unwrap_or(usize::MAX));
                }
            }
        }
        self.analyze_due(due, failed_at).await
    }

    async fn analyze_due(
        &self,
        due: Vec<&Arc<Table>>,
        failed_at: &mut BTreeMap<u32, Timestamp>,
    ) -> Result<(), SqlError> {
        if !due.is_empty() {
            tokio::time::sleep(LAG).await;
        }

        let catalog = self.manager.current();
        for table in due {
            if let Err(error) =
                self.analyze(&self.resources.apart, table.clone(), self.database.now()?.minus(LAG), None).await
            {
                tracing::info!(%error, table = table.name, "automatic ANALYZE failed");
                failed_at.insert(table.id, self.database.now()?);
                // Its changes were taken from the counts, and it is still due.
                let rows = catalog.statistics.of(table).map_or(0, |known| known.rows);
                catalog.statistics.count_modified(table.id, changes_until_due(table, rows) as usize);
            } else if let Some(schema) = catalog.schema_by_id(table.schema_id) {
                let recorder = self.resources.stats.counters.recorder(0, schema.database_id);
                recorder.add_to_relation((table.id, None), &[(sql_stats::Counter::AutoAnalyzes, 1)]);
            }
        }
        Ok(())
    }

    /// Samples what was committed of a table at some time, at the priority of queries, and publishes its statistics.
    /// `target` is the `default_statistics_target` of the session that asks.
    pub(crate) async fn analyze(
        &self,
        apart: &Apart,
        table: Arc<Table>,
        at: Timestamp,
        target: Option<usize>,
    ) -> Result<(), SqlError> {
        let past = self.database.begin(TxnOptions { as_of: Some(at), ..TxnOptions::default() })?;
        let statistics = self.sample(apart, past, self.manager.current(), table.clone(), target).await?;
        self.manager.publish_statistics(table.id, statistics).await
    }

    /// Computes a table's statistics from the rows that a transaction sees.
    pub(crate) async fn sample(
        &self,
        apart: &Apart,
        transaction: Arc<Transaction>,
        catalog: Arc<Catalog>,
        table: Arc<Table>,
        target: Option<usize>,
    ) -> Result<TableStatistics, SqlError> {
        let at = transaction.read_timestamp();
        let (database, random) = (self.database.clone(), self.random.fork(&format!("sample at {}", at.wall_ns)));
        let database_id = catalog.schema_by_id(table.schema_id).map_or(0, |schema| schema.database_id);
        let view =
            view_of(Arc::new(SessionBase { database_id, ..self.default_settings("", &Arc::default()) }), &catalog);

        let statistics = apart.run(async move {
            let (start, end) = table.index_span(&table.primary);
            let mut sample = reading::read_sample(&database, &transaction, Span { start, end }, target, random).await?;
            ValueLoader::new(&transaction).load_each(sample.rows_mut(), &|id| table.codec.has_column(id)).await?;

            // An expression that names a type of an open transaction cannot be bound, and waits for the next analysis.
            let context = FunctionContext { catalog: &catalog, session: &view };
            let expressions = expressions::bind(context, &table).unwrap_or_else(|error| {
                tracing::info!(%error, table = table.name, "ANALYZE skipped the table's expressions");
                Vec::new()
            });
            sample.statistics(&table, &expressions, at.wall_ns, target)
        });

        let mut statistics = statistics.await?;
        if self.cluster.require(TERM_STATISTICS).is_err() {
            statistics.remove_terms();
        }
        Ok(statistics)
    }
}

/// Unless it has PostgreSQL's storage parameter `autovacuum_enabled = false`.
fn is_automatic(table: &Table) -> bool {
    table.boolean_option("autovacuum_enabled") != Some(false)
}

/// The number of changed rows after which a table of this size is analyzed again.
fn changes_until_due(table: &Table, rows: u64) -> u64 {
    let threshold = table.numeric_option("autovacuum_analyze_threshold").unwrap_or(ANALYZE_THRESHOLD);
    let factor = table.numeric_option("autovacuum_analyze_scale_factor").unwrap_or(ANALYZE_SCALE_FACTOR);
    ((threshold + factor * rows as f64) as u64).max(1)
}

//! `pg_stat_database`, and the counters of tables, indexes and routines.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_catalog::pg_catalog::context::shown_indexes;
use sql_catalog::pg_catalog::{Context, StatisticsFunction, SystemTable};
use sql_catalog::{Catalog, DatabaseDescriptor, Table};
use sql_context::Row;
use sql_context::activity::Activity;
use sql_stats::{Counter, Counts, ObjectStats, Report};
use sql_types::Datum;

use super::{int4, int8, oid, optional, statistics_row, text};

/// Beyond this number, a transaction caches only objects that have counts. A query can ask for any number of OIDs.
const CACHED_OBJECTS_MAX: usize = 100_000;

pub(super) fn pg_stat_database(table: &SystemTable, context: &Context, report: Report) -> Vec<Row> {
    context.catalog.databases().map(|database| database_row(table, database, &report)).collect()
}

/// There are no standbys, so there are no conflicts with recovery.
pub(super) fn pg_stat_database_conflicts(table: &SystemTable, context: &Context) -> Vec<Row> {
    pg_stat_database(table, context, Report::default())
}

/// The one row about a process of PostgreSQL that Meridian does not have.
pub(super) fn absent_process(table: &SystemTable, _: &Context, report: Report) -> Vec<Row> {
    vec![statistics_row(table, |column| (column == "stats_reset").then_some(Datum::TimestampTz(report.since_micros)))]
}

pub(super) fn pg_stat_tables(table: &SystemTable, context: &Context, report: Report) -> Vec<Row> {
    table_rows(table, context, &ObjectCounts::of_cluster(context, report))
}

pub(super) fn pg_stat_xact_tables(table: &SystemTable, context: &Context) -> Vec<Row> {
    table_rows(table, context, &ObjectCounts::of_transaction(context))
}

fn table_rows(table: &SystemTable, context: &Context, sums: &ObjectCounts) -> Vec<Row> {
    context
        .tables()
        .filter(|user| user.kind().has_storage())
        .map(|user| table_row(table, context, user, sums))
        .collect()
}

pub(super) fn pg_stat_indexes(table: &SystemTable, context: &Context, report: Report) -> Vec<Row> {
    let sums = ObjectCounts::of_cluster(context, report);
    let mut rows = Vec::new();
    for user in context.tables() {
        for index in shown_indexes(user) {
            let count = |counter| Some(int8(sums.of(index.id).total(counter)));
            rows.push(statistics_row(table, |column| match column {
                "indexrelid" => Some(oid(index.id)),
                "indexrelname" => Some(text(&*index.name)),
                "idx_scan" => count(Counter::IndexScans),
                "idx_tup_read" => count(Counter::IndexRows),
                "idx_tup_fetch" => count(Counter::IndexFetches),
                _ => table_identity(context, user, column),
            }));
        }
    }
    rows
}

pub(super) fn pg_stat_functions(table: &SystemTable, context: &Context, report: Report) -> Vec<Row> {
    function_rows(table, context, &ObjectCounts::of_cluster(context, report))
}

pub(super) fn pg_stat_xact_functions(table: &SystemTable, context: &Context) -> Vec<Row> {
    function_rows(table, context, &ObjectCounts::of_transaction(context))
}

fn function_rows(table: &SystemTable, context: &Context, sums: &ObjectCounts) -> Vec<Row> {
    let routines = sums.totals.keys().filter_map(|id| context.catalog.routine(*id));
    let mut rows = Vec::new();
    for routine in routines.filter(|routine| sums.of(routine.id).totals.is_some()) {
        let value = |function| Some(sums.value(function, routine.id));
        rows.push(statistics_row(table, |column| match column {
            "funcid" => Some(oid(routine.id)),
            "schemaname" => Some(optional(context.schema_name_of(routine.schema_id))),
            "funcname" => Some(text(&*routine.name)),
            "calls" => value(StatisticsFunction::FunctionCalls),
            "total_time" => value(StatisticsFunction::FunctionTotalTime),
            "self_time" => value(StatisticsFunction::FunctionSelfTime),
            _ => None,
        }));
    }
    rows
}

/// The counts of the existing tables, indexes and routines.
pub struct ObjectCounts {
    catalog: Arc<Catalog>,
    /// By OID.
    totals: BTreeMap<u32, Counts>,
    /// The committed writes to each table since its last ANALYZE.
    recent: BTreeMap<u32, Counts>,
    /// The session whose transaction caches each object that it reads, if it does.
    caching_session: Option<Arc<Activity>>,
}

impl ObjectCounts {
    /// Adds up the answers to [`sql_stats::Request::Relations`].
    pub fn of_cluster(context: &Context, report: Report) -> Self {
        let caches = context.session.settings.show("stats_fetch_consistency").is_ok_and(|mode| mode != "none");
        ObjectCounts { caching_session: caches.then(|| context.session.activity.clone()), ..Self::new(context, report) }
    }

    fn of_transaction(context: &Context) -> Self {
        let report = context.session.activity.statistics.lock().report();
        Self::new(context, report)
    }

    fn new(context: &Context, report: Report) -> Self {
        let catalog = context.catalog.clone();
        let mut totals = BTreeMap::<u32, Counts>::new();
        let mut recent = BTreeMap::<u32, Counts>::new();

        for ((id, index), part) in report.relations {
            let table = catalog.table(id);
            let has_index = |table: &Table| index.is_none_or(|index| table.all_indexes().any(|own| own.id == index));
            if table.is_some_and(|table| has_index(table)) || catalog.routine(id).is_some() {
                totals.entry(index.unwrap_or(id)).or_default().merge(&part.counts);
            }
            if table.is_some_and(|table| catalog.statistics.generation(table) == part.generation) {
                recent.entry(id).or_default().merge(&part.recent);
            }
        }
        ObjectCounts { catalog, totals, recent, caching_session: None }
    }

    /// A function's result for an OID. Without counts, it is 0 for a relation and NULL for a routine.
    pub fn value(&self, function: StatisticsFunction, id: u32) -> Datum {
        let object = self.of(id);
        let count = |counter| object.total(counter);
        let milliseconds = |counter| Datum::Float8(count(counter) as f64 / 1e3);
        let is_called = self.catalog.routine(id).is_some() && object.totals.is_some();
        let if_called = |value| if is_called { value } else { Datum::Null };

        match function {
            // A table has only sequential scans, and an index has none.
            StatisticsFunction::NumScans => int8(count(Counter::SeqScans) + count(Counter::IndexScans)),
            StatisticsFunction::TuplesReturned => int8(count(Counter::SeqRows) + count(Counter::IndexRows)),
            StatisticsFunction::TuplesFetched => int8(count(Counter::IndexFetches)),
            StatisticsFunction::TuplesInserted => int8(count(Counter::Inserted)),
            StatisticsFunction::TuplesUpdated => int8(count(Counter::Updated)),
            StatisticsFunction::TuplesDeleted => int8(count(Counter::Deleted)),
            StatisticsFunction::LiveTuples => int8(object.live_rows()),
            StatisticsFunction::DeadTuples => int8(object.dead_rows()),
            StatisticsFunction::VacuumCount => int8(count(Counter::Vacuums)),
            StatisticsFunction::AnalyzeCount => int8(count(Counter::Analyzes)),
            StatisticsFunction::FunctionCalls => if_called(int8(count(Counter::Calls))),
            StatisticsFunction::FunctionTotalTime => if_called(milliseconds(Counter::CallMicros)),
            StatisticsFunction::FunctionSelfTime => if_called(milliseconds(Counter::OwnCallMicros)),
        }
    }

    fn of(&self, id: u32) -> ObjectStats {
        let analyzed = self.catalog.table(id).and_then(|table| self.catalog.statistics.of(table));
        let current = ObjectStats {
            totals: self.totals.get(&id).cloned(),
            recent: self.recent.get(&id).cloned().unwrap_or_default(),
            analyzed_rows: analyzed.as_ref().map_or(0, |found| found.rows),
            analyzed_ns: analyzed.map(|found| found.taken_ns),
        };

        let Some(session) = &self.caching_session else { return current };
        let objects = &mut session.statistics.lock().fetched.objects;
        if objects.len() >= CACHED_OBJECTS_MAX && current.totals.is_none() && !objects.contains_key(&id) {
            return current;
        }
        objects.entry(id).or_insert(current).clone()
    }
}

fn database_row(table: &SystemTable, database: &DatabaseDescriptor, report: &Report) -> Row {
    let mut counts = Counts::default();
    let mut since_micros = report.since_micros;
    for (_, part) in report.databases.iter().filter(|(id, _)| *id == database.id) {
        counts.merge(&part.counts);
        since_micros = since_micros.max(part.reset_micros);
    }

    let count = |counter| int8(counts.get(counter));
    let milliseconds = |counter| Datum::Float8(counts.get(counter) as f64 / 1e3);
    statistics_row(table, |column| {
        Some(match column {
            "datid" => oid(database.id),
            "datname" => text(&*database.name),
            "numbackends" => int4(report.backends.iter().filter(|id| **id == database.id).count()),
            "xact_commit" => count(Counter::Commits),
            "xact_rollback" => count(Counter::Rollbacks),
            "tup_returned" => int8(counts.get(Counter::SeqRows) + counts.get(Counter::IndexRows)),
            "tup_fetched" => count(Counter::IndexFetches),
            "tup_inserted" => count(Counter::Inserted),
            "tup_updated" => count(Counter::Updated),
            "tup_deleted" => count(Counter::Deleted),
            "temp_files" => count(Counter::TempFiles),
            "temp_bytes" => count(Counter::TempBytes),
            "deadlocks" => count(Counter::Deadlocks),
            // Zero would fail the usual query for the cache hit ratio.
            "blks_read" | "blks_hit" | "checksum_failures" => Datum::Null,
            "session_time" => milliseconds(Counter::SessionMicros),
            "active_time" => milliseconds(Counter::ActiveMicros),
            "idle_in_transaction_time" => milliseconds(Counter::IdleInTransactionMicros),
            "sessions" => count(Counter::Sessions),
            "sessions_abandoned" => count(Counter::SessionsAbandoned),
            "sessions_fatal" => count(Counter::SessionsFatal),
            "sessions_killed" => count(Counter::SessionsKilled),
            "stats_reset" => Datum::TimestampTz(since_micros),
            _ => return None,
        })
    })
}

fn table_row(table: &SystemTable, context: &Context, user: &Table, sums: &ObjectCounts) -> Row {
    let object = sums.of(user.id);
    let count = |counter| int8(object.total(counter));
    let of_indexes = |counter| {
        let counts = shown_indexes(user).map(|index| sums.of(index.id).total(counter));
        counts.reduce(|sum, more| sum + more).map_or(Datum::Null, int8)
    };

    statistics_row(table, |column| {
        Some(match column {
            "seq_scan" => count(Counter::SeqScans),
            "seq_tup_read" => count(Counter::SeqRows),
            "idx_scan" => of_indexes(Counter::IndexScans),
            "idx_tup_fetch" => of_indexes(Counter::IndexFetches),
            "n_tup_ins" => count(Counter::Inserted),
            "n_tup_upd" => count(Counter::Updated),
            "n_tup_del" => count(Counter::Deleted),
            "n_live_tup" => int8(object.live_rows()),
            "n_dead_tup" => int8(object.dead_rows()),
            "n_mod_since_analyze" => int8(object.recent.get(Counter::Inserted) + object.dead_rows()),
            "vacuum_count" => count(Counter::Vacuums),
            "last_analyze" => Datum::TimestampTz((object.analyzed_ns? / 1_000).cast_signed()),
            "analyze_count" => count(Counter::Analyzes),
            "autoanalyze_count" => count(Counter::AutoAnalyzes),
            _ => table_identity(context, user, column)?,
        })
    })
}

fn table_identity(context: &Context, user: &Table, column: &str) -> Option<Datum> {
    match column {
        "relid" => Some(oid(user.id)),
        "schemaname" => Some(optional(context.schema_name_of(user.schema_id))),
        "relname" => Some(text(&*user.name)),
        _ => None,
    }
}

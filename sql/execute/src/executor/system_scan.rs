//! Scans of system tables. An equality on a lookup column limits the rows that are built.

use std::borrow::Cow;
use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Comparison, Expr, Op, Traits};
use sql_catalog::SubscriptionDescriptor;
use sql_catalog::pg_catalog::SystemTable;
use sql_context::Row;
use sql_pg_catalog::{
    CachedRows, Selection, constant_rows, pg_jobs, pg_locks, pg_stat_activity, pg_stat_progress_create_index,
};
use sql_plan::physical::PhysicalPlan;
use sql_subscribe_state::Status;
use sql_types::{Datum, PgType};

use super::cursor::{Opened, Operator};
use super::large_object_scan::LargeObjectScan;
use super::{Execution, Result};
use crate::Running;
use crate::routines::Invocation;

/// The work that building the rows of one relation counts as.
const LOOKUP_STEPS: usize = 256;

/// Gives the rows that may satisfy `conditions`. It tests and removes the leading simple ones; the caller tests the rest.
pub(super) async fn open<'p>(
    rel: &'p PhysicalPlan,
    table: &SystemTable,
    first: ColumnId,
    conditions: &mut Vec<&'p Expr>,
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    sql_pg_catalog::warn_of_dump_losses(table, || run.running.with_current_settings().functions().to_owned());

    let selection = selection(table, first, conditions, run).await?;
    // The cache has no index of names.
    let cached = cached(table, run).filter(|_| !matches!(selection, Selection::Names(_)));
    let rows = match cached {
        Some(cached) => Source::Cached(cached.positions(&selection), cached),
        None if let Some(rows) = constant_rows(table) => Source::Constant(rows),
        None => Box::pin(build(table, &selection, run)).await?,
    };

    let is_simple = |test: &Expr| test.traits == Traits::default() && test.uses(|id| rel.columns.contains(&id));
    let simple = conditions.iter().take_while(|test| is_simple(test)).count();
    let tests = Vec::from_iter(conditions.drain(..simple));
    let is_tested = |id: &ColumnId| tests.iter().any(|test| test.uses(|used| used == *id));
    let (tested, others) = rel.columns.iter().copied().partition(is_tested);
    let stored = LargeObjectScan::open(table, &selection, run.running).await?;
    Ok(Box::new(SystemScan { rows, stored, at: 0, first, tests, tested, others }))
}

/// Copies of all rows of a table.
pub(super) async fn all_rows(table: &SystemTable, run: &mut Execution<'_>) -> Result<Vec<Row>> {
    let rows = build(table, &Selection::All, run).await?;
    Ok((0..).map_while(|at| rows.get(at).map(<[Datum]>::to_vec)).collect())
}

/// A table's rows, if the node has them cached.
pub(super) fn cached(table: &SystemTable, run: &Execution<'_>) -> Option<Arc<CachedRows>> {
    run.running.resources.system_rows.get(table, &run.running.with_current_settings().functions().to_owned())
}

async fn build(table: &SystemTable, selection: &Selection, run: &mut Execution<'_>) -> Result<Source> {
    match selection {
        Selection::Oids(oids) if oids.len() <= 1 => run.steps += LOOKUP_STEPS,
        _ => run.leave_session_thread().await,
    }

    let (context, peers) = (run.running.with_current_settings().functions().to_owned(), &run.running.resources.peers);
    if matches!(selection, Selection::All)
        && let Some(cached) = run.running.resources.system_rows.build(table, &context)
    {
        return Ok(Source::Cached(cached.positions(selection), cached));
    }

    let live = match table.name {
        "pg_stat_activity" => {
            let (sessions, locks) = futures::join!(peers.sessions(&context.session.activity), peers.locks(None, true));
            pg_stat_activity(table, &context, sessions, &locks)
        }
        "pg_jobs" => pg_jobs(table, &context, &sql_jobs::list(&run.running.resources.database, true).await?),
        "pg_stat_progress_create_index" => {
            let unfinished = sql_jobs::list(&run.running.resources.database, false).await?;
            pg_stat_progress_create_index(table, &context, &unfinished)
        }
        "pg_backup_proofs" => {
            let database = &run.running.resources.database;
            let proofs = Box::pin(sql_catalog::backup_proofs::list(database)).await?;
            sql_pg_catalog::pg_backup_proofs(table, &context, &proofs, database.now()?.wall_ns)
        }
        "pg_role_limits" => sql_pg_catalog::pg_role_limits(table, &context, &run.running.resources.shares),
        "pg_stat_ssl" => sql_pg_catalog::pg_stat_ssl(table, &context, peers.sessions(&context.session.activity).await),
        "pg_stat_replication" => {
            sql_pg_catalog::pg_stat_replication(table, &context, peers.sessions(&context.session.activity).await)
        }
        "pg_stat_gssapi" => {
            sql_pg_catalog::pg_stat_gssapi(table, &context, peers.sessions(&context.session.activity).await)
        }
        _ if let Some((request, make)) = sql_pg_catalog::statistics_view(table, &context) => {
            make(table, &context, super::counters::fetch(run.running, request).await)
        }
        _ if let Some(make) = sql_pg_catalog::subscriptions_view(table) => {
            make(table, &context, &Box::pin(subscriptions(run.running)).await?)
        }
        "pg_prepared_xacts" => {
            let prepared = Box::pin(sql_catalog::prepared::list(&run.running.resources.database)).await?;
            sql_pg_catalog::pg_prepared_xacts(table, &context, &prepared)
        }
        "pg_locks" => {
            let locks = peers.locks(Some(&context.session.activity), false).await;
            pg_locks(table, &context, &locks, (run.running.resources.database.now()?.wall_ns / 1_000) as i64)
        }
        _ if table.is_served_by_session() => {
            let values = run.invoke(|| Invocation::SystemRows(table.oid, table.since)).await?;
            values.chunks(table.columns.len()).map(<[Datum]>::to_vec).collect()
        }
        _ => return Ok(Source::Built(sql_pg_catalog::rows(table, &context, selection))),
    };
    Ok(Source::Built(live.into_iter().map(Cow::Owned).collect()))
}

/// Each subscription of the cluster with its status. The statement's snapshot has exactly the rows that these describe.
async fn subscriptions(running: &Running) -> Result<Vec<(&SubscriptionDescriptor, Status)>> {
    let catalog = &running.catalog;
    let all =
        Vec::from_iter(catalog.databases().flat_map(|database| catalog.all::<SubscriptionDescriptor>(database.id)));
    let ids = Vec::from_iter(all.iter().map(|subscription| subscription.id));
    let statuses = sql_subscribe_state::statuses(&running.resources.database, &running.transaction, &ids).await?;
    Ok(all.into_iter().zip(statuses).collect())
}

enum Source {
    Constant(&'static [Row]),
    /// The rows at these positions.
    Cached(Vec<usize>, Arc<CachedRows>),
    Built(Vec<Cow<'static, [Datum]>>),
}

impl Source {
    fn get(&self, at: usize) -> Option<&[Datum]> {
        match self {
            Source::Constant(rows) => rows.get(at).map(Vec::as_slice),
            Source::Cached(positions, cached) => positions.get(at).map(|position| &cached.rows[*position][..]),
            Source::Built(rows) => rows.get(at).map(|row| &row[..]),
        }
    }
}

struct SystemScan<'p> {
    rows: Source,
    /// The rows that follow those.
    stored: Option<LargeObjectScan>,
    at: usize,
    first: ColumnId,
    tests: Vec<&'p Expr>,
    /// The columns that the tests use, and those that are copied only for rows that pass.
    tested: Vec<ColumnId>,
    others: Vec<ColumnId>,
}

impl SystemScan<'_> {
    fn load_next(&mut self, run: &mut Execution<'_>) -> Result<bool> {
        'rows: while let Some(row) = self.rows.get(self.at) {
            self.at += 1;
            self.load(row, &self.tested, &mut run.row);
            for test in &self.tests {
                if !run.all_hold_now(std::slice::from_ref(*test))? {
                    run.spend(0)?;
                    continue 'rows;
                }
            }
            self.load(row, &self.others, &mut run.row);
            return Ok(true);
        }
        Ok(false)
    }

    fn load(&self, row: &[Datum], ids: &[ColumnId], into: &mut [Datum]) {
        for &id in ids {
            match (&mut into[id], &row[id - self.first]) {
                (Datum::Text(target), Datum::Text(text)) => target.clone_from(text),
                (target, value) => *target = value.clone(),
            }
        }
    }
}

impl<'p> Operator<'p> for SystemScan<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            while !self.load_next(run)? {
                let Some(stored) = &mut self.stored else { return Ok(false) };
                let Some(rows) = stored.next().await? else { return Ok(false) };
                (self.rows, self.at) = (Source::Built(rows.into_iter().map(Cow::Owned).collect()), 0);
            }
            Ok(true)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        Ok(Some(self.load_next(run)?).filter(|has_row| *has_row || self.stored.is_none()))
    }
}

/// Evaluates the first condition that can serve as a lookup.
async fn selection<'p>(
    table: &SystemTable,
    first: ColumnId,
    conditions: &[&'p Expr],
    run: &mut Execution<'p>,
) -> Result<Selection> {
    let own = first..first + table.columns.len();
    let is_lookup = |key: &Expr, value: &Expr| {
        key_column(key).is_some_and(|id| own.contains(&id) && table.is_lookup_column(id - first))
            && !value.traits.has(Traits::VOLATILE)
            && !value.uses(|id| own.contains(&id))
    };

    for &condition in conditions {
        match (&condition.op, &condition.args[..]) {
            (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if is_lookup(key, value) => {
                return Ok(Selection::of(&[run.eval(value).await?]));
            }
            (Op::In { .. }, [key, list]) if is_lookup(key, list) => {
                if let Datum::Array(list) = run.eval(list).await? {
                    return Ok(Selection::of(&list.values));
                }
            }
            _ => {}
        }
    }
    Ok(Selection::All)
}

/// The column that `expr` reads, through casts that keep its value.
fn key_column(expr: &Expr) -> Option<ColumnId> {
    let Op::Cast(_) = expr.op else { return expr.as_column() };
    let (from, to) = (expr.args[0].ty.base, expr.ty.base);
    let keeps_value = (from.is_oid() && to.is_oid()) || (from == PgType::Name && to == PgType::Text);
    expr.args[0].as_column().filter(|_| keeps_value)
}

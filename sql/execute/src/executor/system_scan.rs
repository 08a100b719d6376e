//! Scans of system tables. An equality on a lookup column limits the rows that are built.

use std::borrow::Cow;

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Comparison, Expr, Op, Rel, Traits};
use sql_catalog::pg_catalog::SystemTable;
use sql_pg_catalog::{Selection, pg_jobs, pg_locks, pg_stat_activity, pg_stat_progress_create_index};
use sql_types::{Datum, PgType};

use super::cursor::{Opened, Operator};
use super::{Execution, Result};

/// Builds the rows that may satisfy `conditions`. The caller tests them.
pub(super) async fn open<'p>(
    rel: &'p Rel,
    table: &SystemTable,
    first: ColumnId,
    conditions: &[&'p Expr],
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let selection = selection(table, first, conditions, run).await?;
    let (context, peers) = (run.running.with_current_settings().functions().to_owned(), &run.running.resources.peers);
    let scan =
        |rows: Vec<_>| -> Opened<'p> { Box::new(SystemScan { columns: &rel.columns, first, rows: rows.into_iter() }) };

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
        "pg_locks" => {
            let locks = peers.locks(Some(&context.session.activity), false).await;
            pg_locks(table, &context, &locks, (run.running.resources.database.now()?.wall_ns / 1_000) as i64)
        }
        _ => return Ok(scan(sql_pg_catalog::rows(table, &context, &selection))),
    };
    Ok(scan(live.into_iter().map(Cow::Owned).collect()))
}

struct SystemScan<'p> {
    columns: &'p [ColumnId],
    first: ColumnId,
    rows: std::vec::IntoIter<Cow<'static, [Datum]>>,
}

impl SystemScan<'_> {
    fn load_next(&mut self, into: &mut [Datum]) -> bool {
        let Some(row) = self.rows.next() else { return false };
        self.columns.iter().for_each(|&id| into[id] = row[id - self.first].clone());
        true
    }
}

impl<'p> Operator<'p> for SystemScan<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(std::future::ready(Ok(self.load_next(&mut run.row))))
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        Ok(Some(self.load_next(&mut run.row)))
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

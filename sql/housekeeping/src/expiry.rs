//! Row TTL: a scheduled batched DELETE of the rows whose expiry has passed.
//!
//! The DELETE itself tests the expiry, and tests it again after waiting for a row, so a row whose expiry was extended stays.

use std::sync::Arc;

use async_methods::async_methods;
use serde::{Deserialize, Serialize};
use sql_catalog::{Catalog, RowTtl, Table};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_jobs::{Job, JobKind, NewJob};
use sql_schedule::{Entry, Timetable};

use crate::host::{Host, settings};
use crate::key::{Key, qualified_name};
use crate::walk::{Limits, Step, Walk};

pub(crate) const JOB_KIND: &str = "ROW LEVEL TTL";

/// With a search path, others could supply the functions and operators that run as the table's owner.
const SETTINGS: [(&str, &str); 3] =
    [("search_path", ""), ("TimeZone", "UTC"), ("default_transaction_isolation", "read committed")];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Payload {
    #[serde(rename = "table")]
    pub table: u32,
}

pub(crate) struct Expiry(pub Arc<dyn Host>);

/// The TTL of a table, unless it is paused.
fn active_ttl(table: &Table) -> Option<RowTtl<'_>> {
    table.row_ttl().filter(|ttl| !ttl.is_paused)
}

#[async_methods]
impl Timetable for Expiry {
    async fn entries(&self) -> Result<Vec<Entry>, SqlError> {
        let catalog = self.0.catalog()?;
        let entry = |table: &Arc<Table>| {
            let schedule = active_ttl(table)?.cron.to_owned();
            let database = catalog.database_by_id(catalog.database_of(table.id)?)?;
            let job = NewJob {
                kind: JOB_KIND,
                description: format!("TTL for {}.{}", database.name, qualified_name(&catalog, table)?),
                owner: table.owner,
                payload: serde_json::json!(Payload { table: table.id }),
                ..NewJob::default()
            };
            Some(Entry { id: table.id.to_string(), schedule, job, grace: None, keeps_records: true })
        };
        Ok(catalog.tables().filter_map(entry).collect())
    }

    fn next_run(&self, schedule: &str, after_seconds: i64) -> Option<i64> {
        sql_extensions::pg_cron::next_run(schedule, after_seconds)
    }
}

/// The statement for a table, as long as it has an active TTL and this owner.
fn step(catalog: &Catalog, table: u32, owner: u32) -> Option<Step> {
    let table = catalog.table(table).filter(|table| table.owner == owner)?;
    let (ttl, name) = (active_ttl(table)?, qualified_name(catalog, table)?);

    let source = if table.is_partitioned() { name } else { format!("ONLY {name}") };
    Some(Step {
        table: table.id,
        key: Key::of(table, &table.name),
        head: format!("DELETE FROM {source}"),
        source,
        condition: Some(format!("({}\n) < pg_catalog.now()", ttl.expression)),
        parameters: Vec::new(),
        is_update: false,
        limits: Limits {
            examined: ttl.select_batch_size,
            changed: Some(ttl.delete_batch_size),
            examined_per_second: ttl.select_rate_limit,
            changed_per_second: ttl.delete_rate_limit,
        },
        skips_refused_rows: true,
    })
}

#[async_methods]
impl JobKind for Expiry {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let Payload { table } = job.payload()?;
        let catalog = self.0.catalog()?;
        let Some(database) = catalog.database_of(table) else { return Ok(()) };

        let describe = |catalog: &Catalog, _: &SessionView| {
            let step = step(catalog, table, job.owner());
            if step.is_some() && catalog.table(table).is_some_and(|table| !table.has_primary_key) {
                return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "row TTL needs a primary key"));
            }
            Ok(step)
        };
        Walk::open(job, &self.0, (database, job.owner()), settings(&SETTINGS), &describe).await?.run().await
    }

    /// Deleted rows stay deleted.
    async fn revert(&self, _: &Job) -> Result<(), SqlError> {
        Ok(())
    }
}

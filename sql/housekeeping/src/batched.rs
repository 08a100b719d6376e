//! `BATCH UPDATE` and `BATCH DELETE`.

use std::sync::Arc;

use async_methods::async_methods;
use kv_types::version::Feature;
use serde::{Deserialize, Serialize};
use sql_bind::find_table;
use sql_catalog::{Catalog, Privileges, Table};
use sql_context::SessionView;
use sql_context::names::quote_identifier;
use sql_error::{SqlError, code};
use sql_jobs::{Job, JobKind, NewJob};
use sql_types::{Datum, PgType};

use crate::host::Host;
use crate::key::{Key, StoredValue, declared_columns, qualified_name};
use crate::walk::{Limits, Step, Walk};

/// The gate of the statement.
pub const BATCHED_DML: Feature = Feature::v6("BATCH");

pub(crate) const JOB_KIND: &str = "BATCHED DML";

const BATCH_ROWS_DEFAULT: u64 = 1_000;
const BATCH_ROWS_MAX: u64 = 100_000;

/// The settings that a job does not take from its statement's session, besides timeouts and the modes of a transaction.
const SESSION_SETTINGS: [&str; 5] =
    ["role", "session_authorization", "client_encoding", "application_name", "default_transaction_read_only"];

/// A statement that has been bound, and so has passed the checks of an ordinary UPDATE or DELETE.
pub struct Request {
    /// The table's name, as it is written.
    pub name: Vec<String>,
    /// The table's alias.
    pub alias: Option<String>,
    /// The table was named with ONLY.
    pub is_only: bool,
    /// The text of the UPDATE or DELETE up to its WHERE.
    pub head: String,
    /// The text of its condition.
    pub condition: Option<String>,
    /// The columns that it assigns; none for DELETE.
    pub assigned: Vec<String>,
    /// The values of its parameters.
    pub parameters: Vec<(PgType, Datum)>,
    /// The value of LIMIT.
    pub batch_rows: Option<u64>,
    /// The job's description.
    pub description: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Payload {
    #[serde(rename = "database")]
    pub database: u32,
    #[serde(rename = "table")]
    pub table: u32,
    #[serde(rename = "name")]
    pub name: Vec<String>,
    /// The alias, or else the last part of the name.
    #[serde(rename = "qualifier")]
    pub qualifier: String,
    #[serde(rename = "is_only")]
    pub is_only: bool,
    #[serde(rename = "head")]
    pub head: String,
    #[serde(rename = "condition")]
    pub condition: Option<String>,
    #[serde(rename = "is_update")]
    pub is_update: bool,
    #[serde(rename = "parameters")]
    pub parameters: Vec<StoredValue>,
    #[serde(rename = "batch_rows")]
    pub batch_rows: u64,
    #[serde(rename = "settings")]
    pub settings: Vec<(String, String)>,
}

/// Checks a statement, and returns its job.
///
/// # Errors
/// 0A000 if its rows cannot be visited once each in key order; 42501 without SELECT on the key; 22023 for a bad LIMIT.
pub fn prepare(catalog: &Catalog, view: &SessionView, request: Request) -> Result<NewJob, SqlError> {
    let Request { name, alias, is_only, head, condition, assigned, parameters, batch_rows, description } = request;
    let table = find_table(catalog, view, &name)?;
    check_key(catalog, &table, is_only)?;

    let may_change = |key: &sql_catalog::ColumnDescriptor| {
        assigned.contains(&key.name) || key.generated.is_some() || key.is_hidden_expiration()
    };
    if !assigned.is_empty() && declared_columns(&table).any(may_change) {
        return Err(SqlError::unsupported("BATCH UPDATE that can change the primary key"));
    }
    catalog.enabled_in(view).require_on_columns(
        &table,
        &table.declared_positions(&table.primary),
        Privileges::SELECT,
    )?;

    let batch_rows = batch_rows.unwrap_or(BATCH_ROWS_DEFAULT);
    if !(1..=BATCH_ROWS_MAX).contains(&batch_rows) {
        let message = format!("the LIMIT of BATCH must be between 1 and {BATCH_ROWS_MAX}");
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
    }

    let settings = view.settings.all_changed().filter(|(name, _)| is_inherited(name));
    let payload = Payload {
        database: view.database_id,
        table: table.id,
        qualifier: alias.unwrap_or_else(|| table.name.clone()),
        is_update: !assigned.is_empty(),
        parameters: parameters.iter().map(|(ty, value)| StoredValue::new(*ty, value)).collect::<Result<_, _>>()?,
        settings: settings.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        name,
        is_only,
        head,
        condition,
        batch_rows,
    };
    let (owner, payload) = (view.user().id, serde_json::json!(payload));
    Ok(NewJob { kind: JOB_KIND, description, owner, payload, ..NewJob::default() })
}

fn is_inherited(setting: &str) -> bool {
    let is_about_session =
        SESSION_SETTINGS.contains(&setting) || setting.ends_with("_timeout") || setting.starts_with("transaction_");
    setting.contains('.') || !is_about_session
}

/// SQL cannot name a hidden row ID, and a NULL in a child lies in no span of keys.
fn check_key(catalog: &Catalog, table: &Table, is_only: bool) -> Result<(), SqlError> {
    if !table.has_primary_key {
        return Err(SqlError::unsupported("BATCH on a table without a primary key"));
    }

    let has_key = |child: &&Arc<Table>| {
        declared_columns(table).all(|key| child.position(&key.name).is_some_and(|at| !child.columns[at].nullable))
    };
    if is_only || catalog.visible_tree(table.id).iter().all(has_key) {
        return Ok(());
    }
    Err(SqlError::unsupported("BATCH on children whose key columns allow NULL").hint("Run it for each of them."))
}

impl Payload {
    fn step(&self, catalog: &Catalog, view: &SessionView) -> Result<Option<Step>, SqlError> {
        let table = find_table(catalog, view, &self.name)?;
        let Some(name) = qualified_name(catalog, &table).filter(|_| table.id == self.table) else {
            let message = format!("\"{}\" names another table than when the job began", table.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        };
        check_key(catalog, &table, self.is_only)?;

        let only = if self.is_only { "ONLY " } else { "" };
        Ok(Some(Step {
            table: table.id,
            source: format!("{only}{name} AS {}", quote_identifier(&self.qualifier)),
            key: Key::of(&table, &self.qualifier),
            head: self.head.clone(),
            condition: self.condition.clone(),
            parameters: self.parameters.clone(),
            is_update: self.is_update,
            limits: Limits { examined: self.batch_rows, ..Limits::default() },
            skips_refused_rows: false,
        }))
    }
}

pub(crate) struct Batched(pub Arc<dyn Host>);

#[async_methods]
impl JobKind for Batched {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let payload: Payload = job.payload()?;
        let describe = |catalog: &Catalog, view: &SessionView| payload.step(catalog, view);
        let walk =
            Walk::open(job, &self.0, (payload.database, job.owner()), payload.settings.clone(), &describe).await?;

        let Err(error) = walk.run().await else { return Ok(()) };
        Err(match job.progress().await?.done {
            0 => error,
            rows => error.hint(format!("Earlier batches have changed {rows} rows, and stay committed.")),
        })
    }

    /// Committed batches stay.
    async fn revert(&self, _: &Job) -> Result<(), SqlError> {
        Ok(())
    }
}

//! Validates `CREATE CHANGEFEED`, and describes its job.

use std::sync::Arc;

use jiff::SignedDuration;
use sql_backup::{Node, Options};
use sql_catalog::{Catalog, Table};
use sql_destination::Usage;
use sql_error::{SqlError, code};
use sql_jobs::NewJob;

use crate::access;
use crate::definition::{Definition, WebhookOptions};
use crate::sink;
use crate::state::JOB_KIND;

/// A batch is held in memory, and must fit into a file.
const BATCH_BYTES_MAX: u64 = 32 << 20;
const DURATION_MAX: SignedDuration = SignedDuration::from_hours(1);

/// The evaluated statement.
pub struct Request {
    /// The OID of the session's database.
    pub database: u32,
    /// The named tables.
    pub tables: Vec<Arc<Table>>,
    /// The URL after INTO.
    pub sink: String,
    /// The options after WITH.
    pub options: Options,
    /// The OID of the current role.
    pub owner: u32,
    /// The statement, without its secrets.
    pub description: String,
}

/// Returns the job to create. It contacts a directory or a bucket, but no webhook.
///
/// # Errors
/// 0A000 for an unknown option or sink; 22023 for an invalid one; 42501; 42809 for a table whose changes are not recorded.
pub async fn prepare(node: &Node, catalog: &Catalog, request: Request) -> Result<NewJob, SqlError> {
    let Request { database, mut tables, sink, mut options, owner, description } = request;
    let roles = catalog.enabled_roles(owner, database);
    tables.sort_by_key(|table| table.id);
    tables.dedup_by_key(|table| table.id);
    tables.iter().try_for_each(|table| access::check_table(catalog, &roles, table))?;

    refuse_other_sinks(&sink)?;
    node.destinations.authorize(&roles, &sink, Usage::Changefeed).await?;
    let is_webhook = node.destinations.is_webhook(&sink).await?;
    let (messages, bytes, interval_ms) = if is_webhook { (1_000, 1 << 20, 0) } else { (u64::MAX, 8 << 20, 10_000) };

    require_value(&mut options, "format", "json")?;
    require_value(&mut options, "envelope", "debezium")?;
    let definition = Definition {
        database,
        database_name: catalog.database_by_id(database).map(|database| database.name.clone()).unwrap_or_default(),
        tables: tables.iter().map(|table| (table.id, table.name.clone())).collect(),
        sink,
        webhook: is_webhook.then(|| webhook_options(&mut options)).transpose()?,
        has_initial_scan: has_initial_scan(&mut options)?,
        batch_messages: count(&mut options, "batch_messages", u64::from(u32::MAX))?.unwrap_or(messages),
        batch_bytes: count(&mut options, "batch_bytes", BATCH_BYTES_MAX)?.unwrap_or(bytes),
        batch_interval_ms: milliseconds(&mut options, "batch_interval", 0)?.unwrap_or(interval_ms),
    };
    options.finish()?;
    sink::probe(node, &definition).await?;

    let payload = serde_json::to_value(definition).map_err(SqlError::internal)?;
    Ok(NewJob { kind: JOB_KIND, description, owner, payload, ..NewJob::default() })
}

fn refuse_other_sinks(url: &str) -> Result<(), SqlError> {
    let scheme = url.split_once("://").map_or("", |(scheme, _)| scheme);
    match scheme {
        "webhook-https" | "webhook-http" | "nodelocal" | "s3" | "external" => Ok(()),
        "kafka" | "confluent-cloud" | "azure-event-hub" => Err(SqlError::unsupported("a changefeed to Kafka")
            .hint("Run Debezium's PostgreSQL connector, which reads a publication and writes to Kafka.")),
        _ => Err(SqlError::unsupported("a changefeed to this kind of URL")
            .hint("Use webhook-https://, webhook-http://, nodelocal://, s3:// or external://.")),
    }
}

fn webhook_options(options: &mut Options) -> Result<WebhookOptions, SqlError> {
    Ok(WebhookOptions {
        auth_header: options.text("webhook_auth_header")?,
        timeout_ms: milliseconds(options, "webhook_client_timeout", 1)?.unwrap_or(30_000),
    })
}

fn has_initial_scan(options: &mut Options) -> Result<bool, SqlError> {
    match options.0.get("initial_scan") {
        Some(Some(value)) if value.eq_ignore_ascii_case("only") => Err(SqlError::unsupported("initial_scan = 'only'")),
        Some(_) if options.0.contains_key("no_initial_scan") => {
            Err(SqlError::syntax("conflicting or redundant options"))
        }
        Some(_) => options.flag("initial_scan"),
        None => Ok(!options.flag("no_initial_scan")?),
    }
}

/// Takes an option that has only one supported value.
fn require_value(options: &mut Options, name: &str, supported: &str) -> Result<(), SqlError> {
    match options.text(name)? {
        Some(value) if !value.eq_ignore_ascii_case(supported) => {
            Err(SqlError::unsupported(format!("{name} = '{value}'")).hint(format!("The only {name} is '{supported}'.")))
        }
        _ => Ok(()),
    }
}

fn count(options: &mut Options, name: &str, max: u64) -> Result<Option<u64>, SqlError> {
    let Some(text) = options.text(name)? else { return Ok(None) };
    let value = text.parse().ok().filter(|value| (1..=max).contains(value));
    value.map(Some).ok_or_else(|| invalid(name, &format!("an integer from 1 to {max}")))
}

fn milliseconds(options: &mut Options, name: &str, min_ms: i64) -> Result<Option<u64>, SqlError> {
    let Some(text) = options.text(name)? else { return Ok(None) };
    let allowed = SignedDuration::from_millis(min_ms)..=DURATION_MAX;
    match text.parse::<SignedDuration>() {
        Ok(duration) if allowed.contains(&duration) => Ok(Some(duration.as_millis() as u64)),
        _ => Err(invalid(name, &format!("a duration from '{min_ms}ms' to '1h'"))),
    }
}

fn invalid(name: &str, expected: &str) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, format!("option \"{name}\" must be {expected}"))
}

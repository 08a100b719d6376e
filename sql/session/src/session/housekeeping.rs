//! Runs batched DML, row TTL and cron jobs on this node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use sql_catalog::Catalog;
use sql_context::{CancelToken, Row, SessionView};
use sql_error::{SqlError, code};
use sql_housekeeping::{Host, JobSession, Reply};
use sql_types::{Datum, PgType};
use txn::Transaction;

use super::unattended::Unattended;
use super::{ExecuteOptions, Outcome, Session, SessionParams, TransactionStatus};
use crate::shared::Shared;

impl Shared {
    /// The node, as these jobs use it. They do not keep it alive.
    pub(crate) fn housekeeping_host(node: Weak<Shared>) -> Arc<dyn Host> {
        Arc::new(Node(node))
    }
}

struct Node(Weak<Shared>);

impl Node {
    fn shared(&self) -> Result<Arc<Shared>, SqlError> {
        self.0.upgrade().ok_or_else(|| SqlError::new(code::SYSTEM_ERROR, "the node is shutting down"))
    }
}

#[async_methods]
impl Host for Node {
    fn catalog(&self) -> Result<Arc<Catalog>, SqlError> {
        Ok(self.shared()?.manager.current())
    }

    async fn open(
        &self,
        database: u32,
        role: u32,
        settings: Vec<(String, String)>,
    ) -> Result<Box<dyn JobSession>, SqlError> {
        let shared = self.shared()?;
        shared.manager.refresh().await?;
        let catalog = shared.manager.current();
        let dropped = || SqlError::new(code::INVALID_CATALOG_NAME, "the job's database does not exist");
        let database = catalog.database_by_id(database).ok_or_else(dropped)?;

        let mut session = Session::new(shared, catalog.user_of(role)?, database)?;
        for (name, value) in &settings {
            match session.settings.set(name, Some(value), false, &mut Vec::new()) {
                // The node reports these anew.
                Err(error) if error.code == "55P02" => {}
                result => result?,
            }
        }
        Ok(Box::new(Unattended::begin(session, database)))
    }

    async fn log_in(&self, database: &str, user: &str, application: &str) -> Result<Box<dyn JobSession>, SqlError> {
        let params = SessionParams {
            user: user.to_owned(),
            database: database.to_owned(),
            application_name: application.to_owned(),
            ..SessionParams::default()
        };
        Ok(Box::new(Unattended::new(Session::open(self.shared()?, params).await?)))
    }

    async fn has_served_clients(&self, within: Duration) -> bool {
        let Ok(shared) = self.shared() else { return false };
        let Ok(now) = shared.database.now() else { return true };
        let since_micros = (now.minus(within).wall_ns / 1_000).cast_signed();

        let sessions = shared.resources.peers.answering_sessions().await;
        sessions.iter().any(|report| report.client.is_some() && report.state_micros >= Some(since_micros))
    }
}

#[async_methods]
impl JobSession for Unattended {
    fn pid(&self) -> i32 {
        self.session().activity.backend_pid.cast_signed()
    }

    fn catalog(&self) -> Arc<Catalog> {
        self.session().catalog()
    }

    fn view(&self) -> Arc<SessionView> {
        self.session().view()
    }

    async fn query(&mut self, sql: &str, params: Vec<(PgType, Datum)>) -> Result<Reply, SqlError> {
        let role = self.session().activity.user.id;
        let mut rows = Vec::new();
        let result = match self.run(role, sql.to_owned(), params, true).await {
            Ok(outcome) => drain(outcome, |batch| rows.extend(batch)).await,
            Err(error) => Err(error),
        };
        let (count, _) = end_query(self.session_mut(), result).await?;
        Ok(Reply { rows, count })
    }

    async fn script(&mut self, sql: &str) -> Result<String, SqlError> {
        let session = self.session_mut();
        let cancel = session.begin_cancellable();
        let result = Box::pin(run_script(session, sql, cancel)).await;
        let message = end_query(session, result).await?;
        if session.transaction_status() != TransactionStatus::Idle {
            let message = "the command left a transaction open, which was rolled back";
            return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
        }
        Ok(message)
    }

    async fn transaction(&mut self) -> Result<Arc<Transaction>, SqlError> {
        Ok(self.session_mut().handle().await?.transaction.clone())
    }
}

async fn run_script(session: &mut Session, sql: &str, cancel: CancelToken) -> Result<String, SqlError> {
    let mut options = ExecuteOptions { cancel, ..ExecuteOptions::default() };
    let statements = session.parse_in_time(sql.to_owned(), &options).await?;
    options.is_in_implicit_block = statements.len() > 1;

    let mut message = String::new();
    for (at, statement) in statements.iter().enumerate() {
        options.end_of_implicit = at + 1 == statements.len();
        let prepared = Box::pin(session.prepare(statement, &[], &options)).await?;
        message = drain(Box::pin(session.execute(&prepared, Vec::new(), options.clone())).await?, drop).await?.1;
        session.take_notices();
    }
    Ok(message)
}

/// Returns the number of rows, and the command tag or that number in words.
async fn drain(outcome: Outcome, mut take: impl FnMut(Vec<Row>) + Send) -> Result<(u64, String), SqlError> {
    match outcome {
        Outcome::Empty => Ok((0, String::new())),
        Outcome::Command { tag } => Ok((tag.rsplit(' ').next().and_then(|rows| rows.parse().ok()).unwrap_or(0), tag)),
        Outcome::Rows { mut rows, .. } => {
            let mut count = 0;
            while let Some(batch) = rows.next().await? {
                count += batch.len() as u64;
                take(batch.into_iter().collect());
            }
            Ok((count, format!("{count} {}", if count == 1 { "row" } else { "rows" })))
        }
        Outcome::CopyIn(_) | Outcome::CopyOut { .. } => Err(SqlError::unsupported("COPY in a job")),
    }
}

/// Does what a connection does before it is ready for the next query.
async fn end_query<T>(session: &mut Session, result: Result<T, SqlError>) -> Result<T, SqlError> {
    if result.is_err() {
        Box::pin(session.fail()).await;
    }
    let synced = Box::pin(session.sync()).await;
    session.take_notices();
    session.take_parameter_changes();
    result.and_then(|value| synced.map(|()| value))
}

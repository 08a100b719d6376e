//! What the jobs need from their node.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use sql_catalog::Catalog;
use sql_context::{Row, SessionView};
use sql_error::SqlError;
use sql_types::{Datum, PgType};
use txn::Transaction;

/// A node.
#[async_methods]
pub trait Host: Send + Sync {
    /// The newest catalog that the node has seen.
    fn catalog(&self) -> Result<Arc<Catalog>, SqlError>;

    /// Opens a session of a role, which need not be able to log in. It sees all committed DDL, and has only these settings.
    async fn open(
        &self,
        database: u32,
        role: u32,
        settings: Vec<(String, String)>,
    ) -> Result<Box<dyn JobSession>, SqlError>;

    /// Opens a session with the checks and settings of a client's, but without authentication.
    async fn log_in(&self, database: &str, user: &str, application: &str) -> Result<Box<dyn JobSession>, SqlError>;

    /// Whether a client of any node has begun or ended a statement within this time.
    async fn has_served_clients(&self, within: Duration) -> bool;
}

/// A session without a connection. Dropping it rolls back its transaction.
#[async_methods]
pub trait JobSession: Send {
    /// Its process ID.
    fn pid(&self) -> i32;

    /// The catalog of its transaction, or the node's if it has none.
    fn catalog(&self) -> Arc<Catalog>;

    /// Its settings.
    fn view(&self) -> Arc<SessionView>;

    /// Executes one statement, which commits unless a transaction block is open.
    async fn query(&mut self, sql: &str, params: Vec<(PgType, Datum)>) -> Result<Reply, SqlError>;

    /// Executes statements as a simple query does, and returns the command tag of the last, or its number of rows.
    async fn script(&mut self, sql: &str) -> Result<String, SqlError>;

    /// The transaction of its open block.
    async fn transaction(&mut self) -> Result<Arc<Transaction>, SqlError>;
}

/// The result of a statement.
#[derive(Debug, Default)]
pub struct Reply {
    /// The rows that it returned.
    pub rows: Vec<Row>,
    /// The number of rows that it returned or changed.
    pub count: u64,
}

/// Settings in the form that [`Host::open`] takes.
pub(crate) fn settings(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

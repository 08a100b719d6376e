//! What the job needs from its node.

use std::sync::Arc;

use async_methods::async_methods;
use bytes::Bytes;
use sql_catalog::{Catalog, SubscriptionDescriptor};
use sql_context::SessionView;
use sql_error::SqlError;
use sql_types::{Datum, PgType};
use sql_upstream::Connection;
use txn::Transaction;

/// The node that runs the job.
#[async_methods]
pub trait Host: Send + Sync {
    /// The catalog with every change that has committed.
    async fn catalog(&self) -> Result<Arc<Catalog>, SqlError>;

    /// Connects to the publisher, if the subscription's owner may.
    async fn connect(&self, subscription: &SubscriptionDescriptor) -> Result<Connection, SqlError>;

    /// Opens a session of the subscription's owner.
    fn open(&self, subscription: &SubscriptionDescriptor, purpose: Purpose) -> Result<Box<dyn LocalSession>, SqlError>;
}

/// What a [`LocalSession`] is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Applying changes. Its statements fire no statement triggers, and may update identity columns.
    Apply,
    /// COPY and DDL, which behave as in any session.
    Utility,
}

/// A statement with its parameters.
#[derive(Debug)]
pub struct Statement {
    /// Its text, which also determines the parameters' types.
    pub sql: String,
    /// The parameters, `$1` first.
    pub params: Vec<(PgType, Datum)>,
    /// The role to run as. It cannot gain the privileges of the session's own role.
    pub role: u32,
}

impl Statement {
    pub(crate) fn plain(sql: impl Into<String>, role: u32) -> Self {
        Statement { sql: sql.into(), params: Vec::new(), role }
    }
}

/// A session at READ COMMITTED, with `session_replication_role = replica` and an empty search path.
///
/// Drop it after any error. That rolls back its transaction.
#[async_methods]
pub trait LocalSession: Send {
    /// Its process ID.
    fn pid(&self) -> i32;

    /// The catalog as its transaction sees it.
    fn catalog(&self) -> Arc<Catalog>;

    /// Its settings.
    fn view(&self) -> Arc<SessionView>;

    /// Executes a statement, without committing. Returns the number of rows that it changed or found.
    async fn execute(&mut self, statement: Statement) -> Result<u64, SqlError>;

    /// Starts a `COPY … FROM STDIN` as the only statement of a transaction.
    async fn begin_copy(&mut self, statement: Statement) -> Result<(), SqlError>;

    /// Gives the COPY more data.
    async fn write_copy(&mut self, data: Bytes) -> Result<(), SqlError>;

    /// Ends the COPY, without committing.
    async fn finish_copy(&mut self) -> Result<(), SqlError>;

    /// Its transaction, which is begun if there is none. A transaction's first statement may replace it.
    async fn transaction(&mut self) -> Result<Arc<Transaction>, SqlError>;

    /// Commits the transaction, and marks it as replicated from the publisher's `origin_lsn`.
    async fn commit(&mut self, origin_lsn: u64) -> Result<(), SqlError>;
}

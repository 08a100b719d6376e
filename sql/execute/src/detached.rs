//! Sessions without a client, in which background jobs evaluate expressions.
//!
//! ```text
//!   open(role, settings, transaction, catalog) ─▶ running() ─▶ serve(work) ─▶ the job commits ─▶ drop
//! ```
//!
//! The work is a security-restricted operation, so the functions that it calls can leave nothing for the commit to do.

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_catalog::Catalog;
use sql_error::SqlError;
use txn::Transaction;

use crate::Running;

/// The environment of a [`DetachedSession`].
pub struct DetachedOptions {
    /// The job's transaction. The session neither commits it nor rolls it back.
    pub transaction: Arc<Transaction>,
    /// The catalog of [`DetachedSession::running`]. It need not be a committed one.
    pub catalog: Arc<Catalog>,
    /// The OID of the database.
    pub database_id: u32,
    /// The OID of the role to run as.
    pub role: u32,
    /// The names and values of the settings that differ from their defaults.
    pub settings: Vec<(String, String)>,
}

/// Opens detached sessions on this node.
pub trait DetachedSessions: Send + Sync {
    /// Opens a session for one transaction. Fails if the role, the database or a setting does not exist.
    fn open(&self, options: DetachedOptions) -> BoxFuture<'_, Result<Box<dyn DetachedSession>, SqlError>>;
}

/// A session for one transaction of a job. It holds the tables that routines have used, so drop it after the commit.
pub trait DetachedSession: Send + Sync {
    /// The context for expressions. They can call routines only within [`DetachedSession::serve`].
    fn running(&self) -> Running;

    /// Makes the bodies of routines find their names in that context's catalog too, instead of the node's newest one.
    /// REQUIRES: the transaction is not historical, and the catalog's version is 0, so that no cached plan fits it.
    fn lend_catalog_to_routines(&mut self);

    /// Lets garbage collection pass the snapshot in other tables. REQUIRES: the job's protected timestamp covers all its reads.
    fn rely_on_job_protection(&mut self);

    /// Runs work on the rows of `table`, and executes the routines that it calls. Those may not use that table (55006),
    /// nor execute DDL or NOTIFY (25006).
    fn serve<'a>(
        &'a mut self,
        table: u32,
        work: BoxFuture<'a, Result<(), SqlError>>,
    ) -> BoxFuture<'a, Result<(), SqlError>>;
}

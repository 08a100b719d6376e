//! Authorizes and opens URLs, including `external://name/path`.
//!
//! Jobs, schedules and tasks store only that form. Each file request reads the connection again, so new credentials
//! apply at once on every node.

use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use object_store::path::Path;
use sql_catalog::EnabledRoles;
use sql_error::{SqlError, code};
use txn::{Database, LockStrength, Transaction};

use crate::connection::{self, Connection};
use crate::destination::{Alias, Destination, Storage};
use crate::destinations::Destinations;
use crate::privilege::{Usage, authorize};
use crate::request::{FileRequest, FileResponse};
use crate::retry::Failure;
use crate::webhook;

const SCHEME: &str = "external://";

/// A node's destinations, with the cluster's external connections.
#[derive(Clone)]
pub struct Resolver {
    destinations: Arc<Destinations>,
    database: Database,
    /// A transaction whose uncommitted connections are visible.
    writer: Option<Arc<Transaction>>,
}

/// The name in an `external://` URL.
pub fn connection_name(url: &str) -> Option<&str> {
    url.strip_prefix(SCHEME)?.split(['/', '?', '#']).next()
}

impl Resolver {
    /// Sees the newest committed connections, and never waits for a transaction that is changing one.
    pub fn new(destinations: Arc<Destinations>, database: Database) -> Self {
        Resolver { destinations, database, writer: None }
    }

    /// Also sees a superuser's own changes. Other roles never read through their snapshot, which may predate a REVOKE.
    #[must_use]
    pub fn within(&self, transaction: &Arc<Transaction>, roles: &EnabledRoles) -> Self {
        let is_writer = roles.is_superuser && connection::may_have_changed_any(transaction);
        Resolver { writer: is_writer.then(|| transaction.clone()), ..self.clone() }
    }

    /// All connections, by name.
    ///
    /// # Errors
    /// As any read.
    pub fn connections(&self) -> BoxFuture<'_, Result<Vec<Connection>, SqlError>> {
        Box::pin(self.read(|transaction| async move { connection::list(&transaction).await }))
    }

    /// One connection.
    ///
    /// # Errors
    /// 42704; 22023 for an invalid name; as any read.
    pub fn connection<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Connection, SqlError>> {
        Box::pin(self.read(move |transaction| async move {
            connection::read(&transaction, name, LockStrength::None).await?.ok_or_else(|| Connection::missing(name))
        }))
    }

    /// Checks that a role may use a URL.
    ///
    /// # Errors
    /// 42501; 22023 for an invalid URL; 42704 for an unknown connection.
    pub async fn authorize(&self, roles: &EnabledRoles, url: &str, usage: Usage) -> Result<(), SqlError> {
        match connection_name(url) {
            Some(name) => self.connection(name).await?.require_usage(roles),
            None => authorize(roles, url, usage),
        }
    }

    /// Reports early that this node would refuse an unencrypted backup at a URL. Other nodes refuse its first file.
    ///
    /// # Errors
    /// 42501; 42704 for an unknown connection.
    pub async fn check_plaintext_allowed(&self, url: &str) -> Result<(), SqlError> {
        match connection_name(url) {
            Some(name) => self.destinations.check_plaintext_allowed(&self.connection(name).await?.url),
            None => self.destinations.check_plaintext_allowed(url),
        }
    }

    /// Opens a URL without contacting its store. REQUIRES: [`Resolver::authorize`] has accepted it.
    ///
    /// # Errors
    /// 22023 for an invalid URL.
    pub fn open(&self, url: &str) -> Result<Destination, SqlError> {
        let Some(name) = connection_name(url) else { return self.destinations.open(url) };
        let (origin, path) = url.split_at(SCHEME.len() + name.len());
        if path.contains(['?', '#', '&']) {
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "an external:// URL takes no parameters"));
        }

        let prefix = Path::from_url_path(path).map_err(|_| invalid_path())?;
        let named = NamedStore { resolver: self.clone(), name: name.to_owned(), address: OnceLock::new() };
        Ok(Destination { storage: Storage::Connection(Arc::new(named)), origin: origin.to_owned(), prefix })
    }

    /// Whether a URL, or the connection that it names, leads to a webhook.
    ///
    /// # Errors
    /// 42704 for an unknown connection.
    pub async fn is_webhook(&self, url: &str) -> Result<bool, SqlError> {
        match connection_name(url) {
            Some(name) => Ok(self.connection(name).await?.is_webhook()),
            None => Ok(webhook::has_scheme(url)),
        }
    }

    /// The URL for [`Webhook::new`](crate::Webhook::new). REQUIRES: [`Resolver::authorize`] has accepted `url`.
    ///
    /// # Errors
    /// 22023 for an invalid URL; 42704 for an unknown connection.
    pub async fn webhook_url(&self, url: &str) -> Result<String, SqlError> {
        let Some(name) = connection_name(url) else { return Ok(url.to_owned()) };
        if url.len() > SCHEME.len() + name.len() {
            let message = "the external:// URL of a webhook takes no path and no parameters";
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, message));
        }
        Ok(self.connection(name).await?.url)
    }

    async fn read<T, F>(&self, body: impl Fn(Arc<Transaction>) -> F) -> Result<T, SqlError>
    where
        F: Future<Output = Result<T, SqlError>>,
    {
        if let Some(transaction) = &self.writer {
            return body(transaction.clone()).await;
        }

        let without_waiting = move |transaction: Arc<Transaction>| {
            transaction.set_non_blocking(true);
            body(transaction)
        };
        sql_jobs::transact(&self.database, without_waiting).await
    }
}

/// The files below a connection's URL.
struct NamedStore {
    resolver: Resolver,
    name: String,
    /// Where the first request went. The files of one backup must not end up in two places.
    address: OnceLock<String>,
}

impl NamedStore {
    async fn current_url(&self) -> Result<String, SqlError> {
        let connection = self.resolver.connection(&self.name).await?;
        if !connection.is_storage() {
            return Err(SqlError::new(code::WRONG_OBJECT_TYPE, "the external connection does not store files"));
        }

        let address = connection.address()?;
        if *self.address.get_or_init(|| address.clone()) != address {
            return Err(SqlError::new(code::OBJECT_IN_USE, "the external connection was moved while it was in use"));
        }
        Ok(connection.url)
    }
}

impl Alias for NamedStore {
    fn forward<'a>(&'a self, name: &'a str, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, Failure>> {
        Box::pin(async move {
            // A gateway in front of the store might turn these into separators or dots.
            if request.paths.iter().any(|path| path.contains(['%', '\\'])) {
                return Err(Failure::from(invalid_path()));
            }

            let mut url = self.current_url().await?;
            loop {
                let target = self.resolver.destinations.open(&url)?;
                let failure = match target.forward(name, request).await {
                    Err(failure) => failure,
                    response => return response,
                };

                // The credentials may have been replaced while the request was under way.
                let newest = self.current_url().await?;
                if newest == url {
                    return Err(failure);
                }
                url = newest;
            }
        })
    }
}

fn invalid_path() -> SqlError {
    let message = "a path below an external connection cannot contain \".\", \"..\", empty segments, percent signs, \
                   backslashes or control characters";
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

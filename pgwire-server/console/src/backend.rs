//! The interface between the console and its node.

use std::net::SocketAddr;

use async_methods::async_methods;
use serde_json::{Map, Value};

use crate::error::Error;

/// Authenticates users and runs their statements.
#[async_methods]
pub trait Backend: Send + Sync + 'static {
    /// A user that this client may be without a password, so that the log-in form can be skipped.
    ///
    /// # Errors
    /// [`Error::Unavailable`] while the node starts or stops.
    fn default_user(&self, client: &Client) -> Result<Option<String>, Error>;

    /// Applies the checks of a SQL log-in.
    ///
    /// # Errors
    /// The error that a SQL client would get.
    async fn log_in(&self, client: &Client, user: &str, database: &str, password: &str) -> Result<Identity, Error>;

    /// Runs one statement in a new session, within a time limit.
    ///
    /// # Errors
    /// [`Error::Unauthenticated`] if the identity could no longer log in; otherwise the statement's error.
    async fn query(&self, client: &Client, identity: &Identity, statement: &str) -> Result<QueryResult, Error>;

    /// Passes a request to another node's [`Monitor::answer`](crate::Monitor::answer). `None` if no answer comes soon.
    async fn fetch_reports(&self, node_id: u64, request: Vec<u8>) -> Option<Vec<u8>>;
}

/// The other end of an HTTP connection. The router expects it as axum's `ConnectInfo`.
#[derive(Clone, Debug)]
pub struct Client {
    /// Its address.
    pub address: SocketAddr,
    /// Whether the connection uses TLS.
    pub is_encrypted: bool,
    /// The user named by its verified certificate; empty if that names none.
    pub certified_user: Option<String>,
}

impl Client {
    pub(crate) fn is_local(&self) -> bool {
        self.address.ip().to_canonical().is_loopback()
    }

    /// Whether a password reaches the node without crossing a network unencrypted.
    pub(crate) fn can_send_password(&self) -> bool {
        self.is_encrypted || self.is_local()
    }
}

/// An authenticated user.
#[derive(Clone)]
pub struct Identity {
    /// The role.
    pub user: String,
    /// The database that its statements run in.
    pub database: String,
    /// Its token, or the stored hash that its password matched. Each request checks it again.
    pub credential: Option<String>,
}

/// The outcome of a statement.
#[derive(Debug, Default)]
pub struct QueryResult {
    /// Each row's values, by column name.
    pub rows: Vec<Map<String, Value>>,
    /// Why rows may be missing, such as a node that did not respond.
    pub warnings: Vec<String>,
}

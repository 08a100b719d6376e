//! The node's side of the web console: log-ins and statements, under the rules of the SQL port.
//!
//! Each statement gets a new session, and its user is authenticated again. A changed password, rule or role therefore
//! applies to the next request. Statements skip admission control, so that an overloaded node can be examined.

mod statement;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use futures::FutureExt;
use futures::future::BoxFuture;
use meridian_console::{Backend, Client, Error, Identity, QueryResult};
use sql::{SessionParams, SqlError, code};
use tokio::sync::Mutex;

use super::HttpState;
use crate::access::Visitor;
use crate::connection::Shared;
use crate::connection::authentication::{self, Proof};

/// The timeout outlasts the wait for a silent node's statistics. Warnings name such nodes, whatever the role's default.
const SETTINGS: [(&str, &str); 2] = [("statement_timeout", "7s"), ("client_min_messages", "warning")];

/// Bounds a request even if the threads that serve clients hang.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);

/// The superuser and the database that every cluster starts with.
const BOOTSTRAP_NAME: &str = "postgres";

pub(super) struct ConsoleBackend {
    state: HttpState,
    address: SocketAddr,
    /// Held while a password is hashed, so that log-in attempts use at most one CPU.
    hashing: Arc<Mutex<()>>,
}

impl ConsoleBackend {
    pub fn new(state: HttpState, address: SocketAddr) -> Self {
        ConsoleBackend { state, address, hashing: Arc::default() }
    }

    fn node(&self) -> Result<Arc<Shared>, Error> {
        let Some(probe) = self.state.node.get() else {
            let reason = self.state.waiting.told();
            let reason = reason.as_deref().unwrap_or("it may be waiting for a quorum, or for `meridian init`");
            return Err(Error::Unavailable(format!("the node is starting: {reason}")));
        };
        probe.clients().ok_or_else(|| Error::Unavailable("the node has stopped".to_owned()))
    }

    /// Checks a password or a token, and returns the [`Identity::credential`].
    async fn verify(
        &self,
        node: &Shared,
        proof: &Proof,
        user: &str,
        password: &str,
    ) -> Result<Option<String>, SqlError> {
        let password = password.to_owned();
        match proof {
            Proof::Nothing | Proof::Certificate => Ok(None),
            Proof::Jwt(issuer) | Proof::OAuth(issuer) => {
                authentication::check_token(node, issuer, password.as_bytes(), user).await?;
                Ok(Some(password))
            }
            Proof::Password | Proof::Scram => {
                let verifier = authentication::verifier(node, user);
                let hash = verifier.to_string();

                let turn = Arc::clone(&self.hashing).lock_owned().await;
                let matches = move || {
                    let _turn = turn;
                    !password.is_empty() && verifier.matches(password.as_bytes())
                };
                if node.tasks.blocking(matches).await {
                    Ok(Some(hash))
                } else {
                    Err(authentication::wrong_password(user))
                }
            }
        }
    }

    async fn authenticate(
        &self,
        node: &Arc<Shared>,
        client: &Client,
        user: &str,
        database: &str,
        password: &str,
    ) -> Result<Identity, SqlError> {
        let address = client.address.ip();
        let audit_failure = |error: &SqlError| crate::audit::log_in(user, database, address, "console", Some(error));
        let proof = required_proof(node, client, user, database).inspect_err(audit_failure)?;

        // A failure is logged before the delay, because this future is dropped if the client leaves.
        let verdict = self.verify(node, &proof, user, password).await.inspect_err(audit_failure);
        tokio::time::sleep(proof.delay(node, address, user, verdict.is_err())).await;
        let identity = Identity { user: user.to_owned(), database: database.to_owned(), credential: verdict? };

        // Opening a session checks LOGIN, CONNECT and the connection limits.
        let opened = on_client_runtime(node, self.in_session(node, client, &identity, None)).await;
        crate::audit::log_in(user, database, address, "console", opened.as_ref().err());
        opened.map(|_| identity)
    }

    /// Opens a session, runs the statement if there is one, and closes the session.
    fn in_session(
        &self,
        node: &Arc<Shared>,
        client: &Client,
        identity: &Identity,
        text: Option<String>,
    ) -> BoxFuture<'static, Result<QueryResult, SqlError>> {
        let params = SessionParams {
            user: identity.user.clone(),
            database: identity.database.clone(),
            application_name: "meridian console".to_owned(),
            settings: SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec(),
            has_tls: client.is_encrypted,
            is_wal_sender: false,
        };
        let sql = node.sql.clone();
        let (client_address, server_address) = (client.address, self.address);

        async move {
            let mut session = sql.open_session(params).await?;
            session.exclude_from_statistics();
            session.set_addresses(client_address, server_address);
            let result = match text {
                Some(text) => session.cpu_meter().run(Box::pin(statement::run(&mut session, &text))).await,
                None => Ok(QueryResult::default()),
            };
            session.close().await;
            result
        }
        .boxed()
    }
}

#[async_methods]
impl Backend for ConsoleBackend {
    async fn fetch_reports(&self, node_id: u64, request: Vec<u8>) -> Option<Vec<u8>> {
        super::reports::fetch(&self.node().ok()?.sql, node_id, request).await
    }

    fn default_user(&self, client: &Client) -> Result<Option<String>, Error> {
        let node = self.node()?;
        let user = client.certified_user.as_deref().unwrap_or(BOOTSTRAP_NAME);
        Ok(matches!(required_proof(&node, client, user, BOOTSTRAP_NAME), Ok(Proof::Nothing | Proof::Certificate))
            .then(|| user.to_owned()))
    }

    async fn log_in(&self, client: &Client, user: &str, database: &str, password: &str) -> Result<Identity, Error> {
        let node = self.node()?;
        let result = self.authenticate(&node, client, user, database, password).await;
        if let Err(error) = &result {
            node.metrics.clients.refused(error.code);
        }
        result.map_err(console_error)
    }

    async fn query(&self, client: &Client, identity: &Identity, statement: &str) -> Result<QueryResult, Error> {
        let node = self.node()?;
        let credential = identity.credential.as_deref().unwrap_or_default();
        let proof = required_proof(&node, client, &identity.user, &identity.database).map_err(console_error)?;
        let is_valid = match proof {
            Proof::Nothing | Proof::Certificate => true,
            Proof::Password | Proof::Scram => {
                identity.credential == Some(authentication::verifier(&node, &identity.user).to_string())
            }
            Proof::Jwt(issuer) | Proof::OAuth(issuer) => {
                issuer.verify(credential.as_bytes(), &identity.user, &node.tasks).await.is_ok()
            }
        };
        if !is_valid {
            return Err(Error::Unauthenticated("the credentials have changed or expired".to_owned()));
        }

        let work = self.in_session(&node, client, identity, Some(statement.to_owned()));
        on_client_runtime(&node, work).await.map_err(console_error)
    }
}

fn required_proof(node: &Shared, client: &Client, user: &str, database: &str) -> Result<Proof, SqlError> {
    let visitor = Visitor { address: client.address.ip(), is_encrypted: client.is_encrypted, database, user };
    authentication::required_proof(node, visitor, client.certified_user.as_deref())
}

/// Keeps SQL off the thread that answers health checks. The work runs to its end even if the browser leaves.
async fn on_client_runtime(
    node: &Shared,
    work: BoxFuture<'static, Result<QueryResult, SqlError>>,
) -> Result<QueryResult, SqlError> {
    match tokio::time::timeout(RESPONSE_TIMEOUT, node.tasks.spawn("console session", work)).await {
        Ok(Ok(result)) => result,
        Ok(Err(_)) => Err(SqlError::terminated()),
        Err(_) => Err(SqlError::new(code::SYSTEM_ERROR, "the statement did not finish in time")),
    }
}

fn console_error(error: SqlError) -> Error {
    let message = error.message.clone();
    match error.code {
        code::INVALID_AUTHORIZATION_SPECIFICATION | code::INVALID_PASSWORD | code::INVALID_CATALOG_NAME => {
            Error::Unauthenticated(message)
        }
        code::INSUFFICIENT_PRIVILEGE => Error::Forbidden(message),
        other if matches!(other.get(..2), Some("22" | "42" | "55")) => Error::Invalid(message),
        _ => Error::Unavailable(message),
    }
}

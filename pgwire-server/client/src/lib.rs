//! SQL connections for the command line: `meridian sql`, `import`, `export` and `debug zip`.

mod flags;
mod tls;

use std::io::IsTerminal;

use anyhow::{Context, Result};
use clock::Tasks;
use tokio_postgres::config::Host;
use tokio_postgres::{AsyncMessage, CancelToken, Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

pub use flags::ConnectionFlags;

/// A server, and the credentials for it.
#[derive(Clone)]
pub struct Target {
    config: Config,
    tls: MakeRustlsConnect,
}

impl Target {
    /// The database that sessions open.
    pub fn database(&self) -> &str {
        self.config.get_dbname().unwrap_or_default()
    }

    /// The role that logs in.
    pub fn user(&self) -> &str {
        self.config.get_user().unwrap_or_default()
    }

    /// The server's host and port; those of the first, if a URL lists several.
    pub fn address(&self) -> String {
        let port = self.config.get_ports().first().copied().unwrap_or_default();
        match self.config.get_hosts().first() {
            Some(Host::Tcp(host)) => format!("{host}:{port}"),
            _ => format!("port {port}"),
        }
    }

    /// Keeps a password that was typed for `earlier`, if this is the same role on the same server.
    pub fn reuse_password(&mut self, earlier: &Target) {
        let is_same = self.user() == earlier.user() && self.address() == earlier.address();
        if let Some(password) = earlier.config.get_password().filter(|_| is_same) {
            self.config.password(password);
        }
    }

    /// Opens a session, whose notices and notifications go to `on_message`. On a terminal it asks for a missing password.
    ///
    /// # Errors
    /// When the server cannot be reached or refuses the log-in.
    pub async fn connect(&mut self, on_message: impl Fn(AsyncMessage) + Send + 'static) -> Result<Client> {
        let mut attempt = self.config.connect(self.tls.clone()).await;
        if attempt.as_ref().is_err_and(is_password_missing) {
            let user = self.user();
            anyhow::ensure!(std::io::stdin().is_terminal(), "role {user:?} needs a password: set PGPASSWORD");
            let password = rpassword::prompt_password(format!("Password for {user}: "))?;
            attempt = self.config.password(password).connect(self.tls.clone()).await;
        }

        let (client, mut connection) = attempt.with_context(|| format!("cannot connect to {}", self.address()))?;
        drop(Tasks::on(tokio::runtime::Handle::current()).spawn("sql connection", async move {
            // After an error the client's requests fail, which reports it.
            while let Some(Ok(message)) = std::future::poll_fn(|context| connection.poll_message(context)).await {
                on_message(message);
            }
        }));
        Ok(client)
    }

    /// Asks the server to cancel the statement that a session is running.
    ///
    /// # Errors
    /// When the server cannot be reached.
    pub async fn cancel(&self, session: &CancelToken) -> Result<()> {
        Ok(session.cancel_query(self.tls.clone()).await?)
    }
}

/// The driver has no error kind for this.
fn is_password_missing(error: &tokio_postgres::Error) -> bool {
    std::error::Error::source(error).is_some_and(|cause| cause.to_string() == "password missing")
}

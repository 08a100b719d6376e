//! Connecting and logging in.

use std::io::IsTerminal;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clock::Tasks;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_postgres::{AsyncMessage, CancelToken, Client, Config, NoTls};
use tokio_rustls::TlsConnector;

/// A connection to a server, with or without TLS.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

/// Servers to try in turn, and the credentials for them.
#[derive(Clone)]
pub struct Target {
    /// The one in use comes first.
    pub(crate) servers: Vec<(String, u16)>,
    pub(crate) config: Config,
    pub(crate) tls: Option<TlsConnector>,
    pub(crate) timeout: Duration,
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

    /// The host and port of the server in use.
    pub fn server(&self) -> (&str, u16) {
        (&self.servers[0].0, self.servers[0].1)
    }

    /// Tries this server first. If it is a new one, the others are forgotten: it may belong to another cluster.
    pub fn prefer(&mut self, host: &str, port: u16) {
        let server = (host.to_owned(), port);
        match self.servers.iter().position(|known| *known == server) {
            Some(index) => self.servers.rotate_left(index),
            None => self.servers = vec![server],
        }
    }

    /// Keeps a password that was typed for `earlier`, if this is the same role on the same server.
    pub fn reuse_password(&mut self, earlier: &Target) {
        let is_same = self.user() == earlier.user() && self.server() == earlier.server();
        if let Some(password) = earlier.config.get_password().filter(|_| is_same) {
            self.config.password(password);
        }
    }

    /// Opens a session, whose notices and notifications go to `on_message`.
    ///
    /// # Errors
    /// When no server can be reached, or the log-in is refused.
    pub async fn connect(&mut self, on_message: impl Fn(AsyncMessage) + Send + 'static) -> Result<Client> {
        let log_in = |config: Config, socket: Box<dyn Socket>| async move { config.connect_raw(socket, NoTls).await };
        let (client, mut connection) = self.try_servers(log_in).await?;
        drop(Tasks::on(tokio::runtime::Handle::current()).spawn("sql connection", async move {
            // After an error the client's requests fail, which reports it.
            while let Some(Ok(message)) = std::future::poll_fn(|context| connection.poll_message(context)).await {
                on_message(message);
            }
        }));
        Ok(client)
    }

    /// Logs in, and returns the socket ready for a query. This is for callers that need the protocol's own messages.
    ///
    /// # Errors
    /// When no server can be reached, or the log-in is refused.
    pub async fn connect_raw(&mut self) -> Result<(Box<dyn Socket>, CancelToken)> {
        let log_in = |config: Config, mut socket: Box<dyn Socket>| async move {
            let token = config.connect_raw(&mut socket, NoTls).await?.0.cancel_token();
            Ok((socket, token))
        };
        self.try_servers(log_in).await
    }

    /// Asks the server to cancel the statement that a session is running.
    ///
    /// # Errors
    /// When the server cannot be reached.
    pub async fn cancel(&self, session: &CancelToken) -> Result<()> {
        let socket = tokio::time::timeout(self.timeout, self.open()).await??;
        Ok(session.cancel_query_raw(socket, NoTls).await?)
    }

    /// Tries each server. On a terminal it asks for a missing password.
    async fn try_servers<T, F: Future<Output = Result<T, tokio_postgres::Error>>>(
        &mut self,
        log_in: impl Fn(Config, Box<dyn Socket>) -> F,
    ) -> Result<T> {
        let mut untried = self.servers.len() - 1;
        loop {
            let attempt = async { anyhow::Ok(log_in(self.config.clone(), self.open().await?).await?) };
            match tokio::time::timeout(self.timeout, attempt).await.unwrap_or_else(|_| bail!("the node did not answer"))
            {
                Ok(session) => return Ok(session),
                // The driver has no error kind for this.
                Err(error) if error.root_cause().to_string() == "password missing" => self.ask_for_password()?,
                Err(_) if untried > 0 => {
                    untried -= 1;
                    self.servers.rotate_left(1);
                }
                Err(error) => {
                    let (host, port) = self.server();
                    bail!("cannot connect to {host}:{port}: {}", error.root_cause());
                }
            }
        }
    }

    async fn open(&self) -> Result<Box<dyn Socket>> {
        let socket = TcpStream::connect(self.server()).await?;
        socket.set_nodelay(true)?;
        Ok(match &self.tls {
            Some(tls) => Box::new(crate::tls::start(tls, self.server().0, socket).await?),
            None => Box::new(socket),
        })
    }

    fn ask_for_password(&mut self) -> Result<()> {
        let user = self.user();
        ensure!(std::io::stdin().is_terminal(), "role {user:?} needs a password: set PGPASSWORD");
        let password = rpassword::prompt_password(format!("Password for {user}: "))?;
        self.config.password(password);
        Ok(())
    }
}

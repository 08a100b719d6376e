//! One of the two databases, with the session that holds the command's lock and makes all of its changes there.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::time::{Instant, sleep};

use crate::address::Address;
use crate::session::Session;

/// "meridian" in ASCII.
const LOCK_KEY: i64 = 0x6d65_7269_6469_616e;
/// Longer than a server takes to notice that a lock's holder, or its node, has died.
const LOCK_WAIT: Duration = Duration::from_secs(20);

/// A database of the migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// PostgreSQL.
    Source,
    /// Meridian.
    Target,
}

impl Side {
    pub fn other(self) -> Side {
        match self {
            Side::Source => Side::Target,
            Side::Target => Side::Source,
        }
    }
}

impl std::fmt::Display for Side {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(if *self == Side::Source { "source" } else { "target" })
    }
}

/// How a database is reached.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub side: Side,
    /// From this command.
    pub address: Address,
    /// From the other server.
    pub advertised: Address,
}

impl Endpoint {
    /// The flag that sets `advertised`.
    pub fn advertise_flag(&self) -> &'static str {
        if self.side == Side::Source { "--advertise-from" } else { "--advertise-to" }
    }
}

pub(crate) struct Server {
    pub endpoint: Endpoint,
    pub session: Session,
    pub is_meridian: bool,
    /// The major version of PostgreSQL that the session reports.
    pub version: u32,
}

impl Server {
    pub async fn connect(endpoint: &Endpoint) -> Result<Server> {
        let mut session = Session::open(&endpoint.address).await.with_context(|| format!("the {}", endpoint.side))?;
        let [banner, number] = session.row("SELECT version(), current_setting('server_version_num')").await?;
        let version = number.parse::<u32>().context("the server reports an invalid version")? / 10_000;
        Ok(Server { endpoint: endpoint.clone(), session, is_meridian: banner.contains("(Meridian "), version })
    }

    /// Connects to the target, with the catalogs that are nearest to those of the source.
    pub async fn connect_target(endpoint: &Endpoint, source: &Server) -> Result<Server> {
        let mut target = Server::connect(endpoint).await?;
        if !target.is_meridian {
            bail!("--to must name a Meridian cluster, but {} is another server", endpoint.address);
        }

        target.version = if source.version > 15 { 18 } else { 15 };
        target.session.execute(&format!("SET postgresql_version = {}", target.version)).await?;
        Ok(target)
    }

    pub fn side(&self) -> Side {
        self.endpoint.side
    }

    /// Opens a further session.
    pub async fn another_session(&self) -> Result<Session> {
        Session::open(&self.endpoint.address).await.with_context(|| format!("the {}", self.side()))
    }

    /// Excludes other copies of the command for as long as the session lives.
    pub async fn lock(&mut self) -> Result<()> {
        let deadline = Instant::now() + LOCK_WAIT;
        while self.session.value(&format!("SELECT pg_try_advisory_lock({LOCK_KEY})")).await? != "t" {
            if Instant::now() > deadline {
                bail!(
                    "another meridian migrate is working on the {}: stop it, or use --status. \
                     Its sessions have the application_name meridian_migration",
                    self.side()
                );
            }
            sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }
}

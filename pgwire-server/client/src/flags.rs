//! The flags that name a server.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};
use tokio_postgres::{AsyncMessage, Client, Config};

use crate::target::Target;

const DEFAULT_PORT: u16 = 7432;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Where a command connects.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionFlags {
    /// Connection URL, such as `postgresql://alice@db1:7432/shop`. A password can also come from PGPASSWORD or a prompt.
    #[arg(long, value_name = "URL", conflicts_with_all = ["host", "port"])]
    pub url: Option<String>,
    /// Host of a node, optionally with its SQL port. [default: 127.0.0.1]
    #[arg(long, value_name = "HOST")]
    pub host: Option<String>,
    /// SQL port. [default: 7432]
    #[arg(long, short, value_name = "PORT")]
    pub port: Option<u16>,
    /// Role to log in as. [default: postgres]
    #[arg(long, short = 'U', value_name = "ROLE")]
    pub user: Option<String>,
    /// Database to use. [default: postgres]
    #[arg(long, short, value_name = "NAME")]
    pub database: Option<String>,
    /// Use TLS, and verify the node against ca.crt in this directory. client.ROLE.crt is presented if it is there.
    #[arg(long, value_name = "DIR", env = "MERIDIAN_CERTS_DIR")]
    pub certs_dir: Option<PathBuf>,
}

impl ConnectionFlags {
    /// Opens a session whose warnings go to standard error.
    ///
    /// # Errors
    /// When a flag is invalid, or the server cannot be reached or refuses the log-in.
    pub async fn connect(&self) -> Result<Client> {
        let warn = |message| match message {
            AsyncMessage::Notice(notice) if notice.severity() == "WARNING" => {
                eprintln!("WARNING: {}", notice.message().replace(char::is_control, " "));
            }
            _ => {}
        };
        self.target()?.connect(warn).await
    }

    /// Applies the defaults and reads the certificates.
    ///
    /// # Errors
    /// When the URL or a certificate is invalid.
    pub fn target(&self) -> Result<Target> {
        let mut config: Config = self.url.as_deref().unwrap_or_default().parse().context("invalid --url")?;
        let (host, port) = split_port(self.host.as_deref().unwrap_or("127.0.0.1"))?;
        if config.get_hosts().is_empty() {
            config.host(host);
        }
        if config.get_ports().is_empty() {
            config.port(self.port.or(port).unwrap_or(DEFAULT_PORT));
        }

        let user = self.user.as_deref().or(config.get_user()).unwrap_or("postgres").to_owned();
        let database = self.database.as_deref().or(config.get_dbname()).unwrap_or("postgres").to_owned();
        let application = config.get_application_name().unwrap_or("meridian").to_owned();
        let timeout = config.get_connect_timeout().copied().unwrap_or(CONNECT_TIMEOUT);
        config.user(&user).dbname(database).application_name(application);
        if let (None, Ok(password)) = (config.get_password(), std::env::var("PGPASSWORD")) {
            config.password(password);
        }

        let mode = if self.certs_dir.is_some() { SslMode::Require } else { SslMode::Disable };
        ensure!(
            [SslMode::Prefer, mode].contains(&config.get_ssl_mode()),
            "the URL's sslmode does not fit: TLS is used if and only if --certs-dir is given"
        );
        // The driver gets a socket that is encrypted already.
        config.ssl_mode(SslMode::Disable);
        let tls = self.certs_dir.as_deref().map(|directory| crate::tls::connector(directory, &user)).transpose()?;
        Ok(Target { servers: servers(&config)?, config, tls, timeout })
    }
}

fn servers(config: &Config) -> Result<Vec<(String, u16)>> {
    ensure!(
        config.get_hostaddrs().is_empty() && config.get_target_session_attrs() == TargetSessionAttrs::Any,
        "--url does not support hostaddr or target_session_attrs"
    );
    let server = |(host, port): (&Host, &u16)| match host {
        Host::Tcp(host) => Ok((host.clone(), *port)),
        Host::Unix(_) => bail!("Meridian does not listen on Unix sockets"),
    };
    config.get_hosts().iter().zip(config.get_ports().iter().cycle()).map(server).collect()
}

/// Takes `db1`, `db1:7432`, `::1` and `[::1]:7432`.
fn split_port(address: &str) -> Result<(&str, Option<u16>)> {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => {
            (host, Some(port.parse().with_context(|| format!("invalid port in --host {address:?}"))?))
        }
        _ => (address, None),
    };
    Ok((host.trim_matches(['[', ']']), port))
}

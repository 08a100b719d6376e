//! The meaning of a connection string.
//!
//! Any node may connect, so nothing comes from the environment, `~/.pgpass` or `~/.postgresql`.

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use sql_error::{SqlError, code};

use crate::dialer::Keepalive;
use crate::keywords::{self, Keywords, invalid};

const DEFAULT_PORT: u16 = 5432;
const DEFAULT_CONNECT_TIMEOUT_SECONDS: u32 = 30;
/// The value of `sslrootcert` that stands for the operating system's authorities.
pub(crate) const SYSTEM_ROOTS: &str = "system";

/// The keywords of libpq that are refused by name.
const UNSUPPORTED: &str = "passfile service require_auth tcp_user_timeout load_balance_hosts requiressl sslnegotiation \
    sslcompression sslcertmode sslpassword sslcrl sslcrldir sslkeylogfile ssl_min_protocol_version \
    ssl_max_protocol_version min_protocol_version max_protocol_version requirepeer krbsrvname gsslib gssdelegation \
    scram_client_key scram_server_key oauth_issuer oauth_client_id oauth_client_secret oauth_scope";

/// A parsed connection string. It holds a password, and so has no `Debug`.
#[derive(Clone)]
pub struct ConnectionInfo {
    pub(crate) servers: Vec<Server>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) database: Option<String>,
    pub(crate) options: Option<String>,
    pub(crate) application_name: Option<String>,
    /// For each server. `None` waits for ever.
    pub(crate) connect_timeout: Option<Duration>,
    pub(crate) keepalive: Option<Keepalive>,
    pub(crate) target: Target,
    pub(crate) channel_binding: ChannelBindingMode,
    pub(crate) tls: TlsOptions,
    pub(crate) is_replication: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Server {
    /// The name that its certificate must have. Empty if the string names no host.
    pub host: String,
    /// `hostaddr`, or else the host.
    pub address: String,
    pub port: u16,
}

#[derive(Clone)]
pub(crate) struct TlsOptions {
    pub mode: SslMode,
    pub root_file: Option<String>,
    /// `sslcert` and `sslkey`.
    pub identity_files: Option<(String, String)>,
    pub sends_server_name: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChannelBindingMode {
    Disable,
    Prefer,
    Require,
}

/// `target_session_attrs`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    Any,
    ReadWrite,
    ReadOnly,
    Primary,
    Standby,
    PreferStandby,
}

/// How the owner of a subscription may connect.
#[derive(Clone, Debug)]
pub struct ConnectOptions {
    /// The `application_name`, unless the connection string has one.
    pub application_name: String,
    /// The `user`, unless the connection string has one.
    pub user: String,
    /// The connection string must have a password, and the publisher must ask for it.
    pub requires_password: bool,
    /// The connection string may name files of the node.
    pub may_read_files: bool,
}

impl ConnectionInfo {
    /// Parses `keyword=value` pairs or a `postgresql://` URL.
    ///
    /// # Errors
    /// 42601 for bad syntax, an unknown keyword or an invalid value. 0A000 for an unsupported keyword.
    pub fn parse(text: &str) -> Result<Self, SqlError> {
        use {ChannelBindingMode as Binding, Target::*};
        let mut unread = Unread(keywords::parse(text)?);

        let bindings = [("disable", Binding::Disable), ("prefer", Binding::Prefer), ("require", Binding::Require)];
        let targets = [
            ("any", Any),
            ("read-write", ReadWrite),
            ("read-only", ReadOnly),
            ("primary", Primary),
            ("standby", Standby),
            ("prefer-standby", PreferStandby),
        ];
        let fallback_name = unread.text("fallback_application_name");
        let timeout_seconds = unread.number("connect_timeout")?.unwrap_or(DEFAULT_CONNECT_TIMEOUT_SECONDS);
        let info = ConnectionInfo {
            servers: servers(&mut unread)?,
            user: unread.text("user"),
            password: unread.text("password"),
            database: unread.text("dbname"),
            options: unread.text("options"),
            application_name: unread.text("application_name").or(fallback_name),
            connect_timeout: (timeout_seconds > 0).then(|| Duration::from_secs(timeout_seconds.into())),
            keepalive: keepalive(&mut unread)?,
            target: unread.choice("target_session_attrs", &targets)?.unwrap_or(Any),
            channel_binding: unread.choice("channel_binding", &bindings)?.unwrap_or(Binding::Prefer),
            tls: tls_options(&mut unread)?,
            is_replication: true,
        };

        if unread.choice("gssencmode", &[("disable", false), ("prefer", false), ("require", true)])? == Some(true) {
            return Err(SqlError::unsupported("gssencmode=require"));
        }
        // A subscriber overrides these two, as in PostgreSQL.
        unread.0.retain(|keyword, _| keyword != "replication" && keyword != "client_encoding");
        match unread.0.into_keys().next() {
            None => Ok(info),
            Some(keyword) if UNSUPPORTED.split(' ').any(|known| known == keyword) => {
                Err(SqlError::unsupported(format_args!("connection option \"{keyword}\"")))
            }
            Some(keyword) => Err(invalid(format_args!("invalid connection option \"{keyword}\""))),
        }
    }

    /// For an ordinary session, which keeps the server's defaults apart from the encoding.
    #[must_use]
    pub fn without_replication(self) -> Self {
        ConnectionInfo { is_replication: false, ..self }
    }

    /// Checks what can be checked of `options` without connecting.
    ///
    /// # Errors
    /// 2F003 without a required password. 42501 for a forbidden file.
    pub fn check(&self, options: &ConnectOptions) -> Result<(), SqlError> {
        if options.requires_password && self.password.is_none() {
            return Err(password_required("Non-superusers must provide a password in the connection string."));
        }

        let names_root_file = self.tls.root_file.as_ref().is_some_and(|file| file != SYSTEM_ROOTS);
        if !options.may_read_files && (names_root_file || self.tls.identity_files.is_some()) {
            let message = "only a superuser's subscription may name files in sslrootcert, sslcert or sslkey";
            return Err(SqlError::new(code::INSUFFICIENT_PRIVILEGE, message));
        }
        Ok(())
    }
}

pub(crate) fn password_required(detail: &str) -> SqlError {
    SqlError::new("2F003", "password is required").detail(detail)
}

/// The keywords that have not been interpreted yet.
struct Unread(Keywords);

impl Unread {
    fn text(&mut self, keyword: &str) -> Option<String> {
        self.0.remove(keyword).filter(|value| !value.is_empty())
    }

    fn list(&mut self, keyword: &str) -> Vec<String> {
        self.text(keyword).map_or_else(Vec::new, |list| list.split(',').map(str::to_owned).collect())
    }

    /// A negative number counts as zero.
    fn number(&mut self, keyword: &str) -> Result<Option<u32>, SqlError> {
        let parse = |text: String| text.trim().parse::<i32>().map_err(|_| invalid_value(keyword));
        Ok(self.text(keyword).map(parse).transpose()?.map(|number| number.max(0).unsigned_abs()))
    }

    fn choice<T: Copy>(&mut self, keyword: &str, choices: &[(&str, T)]) -> Result<Option<T>, SqlError> {
        let Some(text) = self.0.remove(keyword) else { return Ok(None) };
        let names = || choices.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
        match choices.iter().find(|(name, _)| *name == text) {
            Some((_, choice)) => Ok(Some(*choice)),
            None => Err(invalid_value(keyword).hint(format!("Available values: {}.", names()))),
        }
    }
}

fn invalid_value(keyword: &str) -> SqlError {
    invalid(format_args!("invalid value for connection option \"{keyword}\""))
}

fn servers(unread: &mut Unread) -> Result<Vec<Server>, SqlError> {
    let hosts = unread.list("host");
    let addresses = unread.list("hostaddr");
    let ports = unread.list("port");
    let count = hosts.len().max(addresses.len()).max(1);
    if !hosts.is_empty() && !addresses.is_empty() && hosts.len() != addresses.len() {
        return Err(invalid(format_args!(
            "could not match {} host names to {} hostaddr values",
            hosts.len(),
            addresses.len()
        )));
    }
    if ports.len() > 1 && ports.len() != count {
        return Err(invalid(format_args!("could not match {} port numbers to {count} hosts", ports.len())));
    }

    let server = |at: usize| {
        let host = hosts.get(at).filter(|host| !host.is_empty());
        let address = addresses.get(at).filter(|address| !address.is_empty());
        if address.is_some_and(|address| address.parse::<IpAddr>().is_err()) {
            return Err(invalid_value("hostaddr"));
        }
        let port = match ports.get(at).or(ports.first()).map(|port| port.trim()) {
            None | Some("") => DEFAULT_PORT,
            Some(port) => port.parse().ok().filter(|port| *port > 0).ok_or_else(|| invalid_value("port"))?,
        };
        let [host, address] = [host.or(address), address.or(host)].map(|name| name.cloned().unwrap_or_default());
        Ok(Server { host, address, port })
    };
    (0..count).map(server).collect()
}

fn keepalive(unread: &mut Unread) -> Result<Option<Keepalive>, SqlError> {
    let is_enabled = unread.number("keepalives")? != Some(0);
    let mut positive =
        |keyword, default| unread.number(keyword).map(|given| given.filter(|n| *n > 0).unwrap_or(default));
    let keepalive = Keepalive {
        idle: Duration::from_secs(positive("keepalives_idle", 30)?.into()),
        interval: Duration::from_secs(positive("keepalives_interval", 10)?.into()),
        count: positive("keepalives_count", 3)?,
    };
    Ok(is_enabled.then_some(keepalive))
}

fn tls_options(unread: &mut Unread) -> Result<TlsOptions, SqlError> {
    use SslMode::*;
    let modes = [
        ("disable", Disable),
        ("allow", Allow),
        ("prefer", Prefer),
        ("require", Require),
        ("verify-ca", VerifyCa),
        ("verify-full", VerifyFull),
    ];

    let root_file = unread.text("sslrootcert");
    let trusts_system = root_file.as_deref() == Some(SYSTEM_ROOTS);
    let mode = unread.choice("sslmode", &modes)?.unwrap_or(if trusts_system { VerifyFull } else { Prefer });
    if trusts_system && mode != VerifyFull {
        return Err(invalid("sslrootcert=system requires sslmode=verify-full"));
    }

    let identity_files = match (unread.text("sslcert"), unread.text("sslkey")) {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => None,
        _ => return Err(invalid("sslcert and sslkey must be given together")),
    };
    Ok(TlsOptions { mode, root_file, identity_files, sends_server_name: unread.number("sslsni")? != Some(0) })
}

//! Establishes a session: tries the servers in order, with and without TLS as `sslmode` allows.

use std::time::Duration;

use bytes::{BufMut, Bytes};
use postgres_protocol::message::frontend;
use sql_error::{SqlError, code};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::authentication::Login;
use crate::connection_info::{ConnectOptions, ConnectionInfo, Server, SslMode, Target};
use crate::dialer::{Dialer, Socket};
use crate::errors::{connection_failure, is_connection_failure, malformed, unexpected};
use crate::tls::Tls;
use crate::wire::Wire;

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
const CANCEL_REQUEST_CODE: u32 = 80_877_102;
const CANCEL_TIMEOUT: Duration = Duration::from_secs(30);
const CANNOT_CONNECT_NOW: &str = "57P03";

/// These override the publisher's defaults and `options`. Text forms must be exact, and a copy may take hours.
const FIXED_PARAMETERS: [(&str, &str); 8] = [
    ("replication", "database"),
    ("search_path", ""),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("extra_float_digits", "3"),
    ("standard_conforming_strings", "on"),
    ("statement_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
];

/// A session that is ready for a command.
pub(crate) struct Established {
    pub wire: Wire,
    pub major_version: u32,
    pub canceler: Canceler,
    is_standby: bool,
    is_read_only: bool,
}

/// Cancels the current command of a connection.
#[derive(Clone)]
pub struct Canceler {
    server: Server,
    /// The body of `BackendKeyData`.
    key: Bytes,
}

impl Canceler {
    /// Sends the request, if the publisher is reachable. The command may complete all the same.
    pub async fn cancel(&self, dialer: &dyn Dialer) {
        let mut request = Vec::new();
        request.put_u32(8 + self.key.len() as u32);
        request.put_u32(CANCEL_REQUEST_CODE);
        request.put_slice(&self.key);

        let exchange = async {
            let mut socket = dialer.dial(&self.server.address, self.server.port, None).await?;
            socket.write_all(&request).await?;
            // The server closes the connection when it has acted, so a later command is safe.
            socket.read_u8().await
        };
        let _ = tokio::time::timeout(CANCEL_TIMEOUT, exchange).await;
    }
}

pub(crate) async fn connect(
    dialer: &dyn Dialer,
    info: &ConnectionInfo,
    options: &ConnectOptions,
) -> Result<Established, SqlError> {
    info.check(options)?;
    let tls = if info.tls.mode == SslMode::Disable { None } else { Some(Tls::load(dialer, &info.tls).await?) };
    let startup = Startup { dialer, info, options, tls };

    let mut reasons = Vec::new();
    let mut fallback = None;
    for server in &info.servers {
        let attempt = startup.connect(server);
        let result = match info.connect_timeout {
            None => attempt.await,
            Some(limit) => tokio::time::timeout(limit, attempt)
                .await
                .unwrap_or_else(|_| Err(connection_failure("timeout expired"))),
        };

        let error = match result {
            Ok(session) if session.suits(info.target) => return Ok(session),
            Ok(session) if info.target == Target::PreferStandby => {
                fallback.get_or_insert(session);
                continue;
            }
            Ok(_) => connection_failure("the session does not match target_session_attrs"),
            Err(error) if !is_connection_failure(&error) && !is_rejection(&error) => return Err(error),
            Err(error) => error,
        };
        let Server { host, port, .. } = server;
        reasons.push(format!("connection to server at \"{host}\", port {port} failed: {}", error.message));
        // As in libpq, a wrong password is not tried on the other servers.
        if is_rejection(&error) && error.sqlstate() != CANNOT_CONNECT_NOW {
            break;
        }
    }
    fallback.ok_or_else(|| connection_failure(format!("could not connect to the publisher: {}", reasons.join("; "))))
}

/// Whether the server has sent this error.
fn is_rejection(error: &SqlError) -> bool {
    error.code == code::RAISE_EXCEPTION
}

struct Startup<'a> {
    dialer: &'a dyn Dialer,
    info: &'a ConnectionInfo,
    options: &'a ConnectOptions,
    /// `None` with `sslmode=disable`.
    tls: Option<Tls>,
}

impl Startup<'_> {
    async fn connect(&self, server: &Server) -> Result<Established, SqlError> {
        let mode = self.info.tls.mode;
        let mut socket = self.dial(server).await?;
        let tls = match &self.tls {
            Some(tls) if mode >= SslMode::Prefer && offers_tls(&mut socket).await? => Some(tls),
            _ if mode >= SslMode::Require => {
                return Err(connection_failure("server does not support SSL, but SSL was required"));
            }
            _ => None,
        };
        let error = match self.log_in(server, socket, tls).await {
            Ok(session) => return Ok(session),
            Err(error) => error,
        };

        // `prefer` falls back to plain text, and `allow` to TLS.
        let second = if mode == SslMode::Prefer && tls.is_some() {
            self.log_in(server, self.dial(server).await?, None).await
        } else if mode == SslMode::Allow && is_rejection(&error) {
            let mut socket = self.dial(server).await?;
            if !offers_tls(&mut socket).await? {
                return Err(error);
            }
            self.log_in(server, socket, self.tls.as_ref()).await
        } else {
            return Err(error);
        };
        second.map_err(|second| match (is_rejection(&second), second.message == error.message) {
            (true, false) => SqlError::raised(second.sqlstate(), format!("{}; {}", error.message, second.message)),
            _ => error,
        })
    }

    async fn dial(&self, server: &Server) -> Result<Box<dyn Socket>, SqlError> {
        if server.address.is_empty() || server.address.starts_with(['/', '@']) {
            return Err(connection_failure("a TCP host is required, because Unix-domain sockets are not supported"));
        }
        self.dialer.dial(&server.address, server.port, self.info.keepalive).await.map_err(io_failure)
    }

    async fn log_in(
        &self,
        server: &Server,
        socket: Box<dyn Socket>,
        tls: Option<&Tls>,
    ) -> Result<Established, SqlError> {
        let (socket, end_point) = match tls {
            Some(tls) => tls.start(&server.host, socket).await?,
            None => (socket, None),
        };
        let mut wire = Wire::new(socket);

        let Startup { info, options, .. } = *self;
        let user = info.user.as_deref().unwrap_or(&options.user);
        let mut parameters = vec![
            ("user", user),
            ("database", info.database.as_deref().unwrap_or(user)),
            ("application_name", info.application_name.as_deref().unwrap_or(&options.application_name)),
        ];
        parameters.extend(info.options.as_deref().map(|options| ("options", options)));
        parameters.push(("client_encoding", "UTF8"));
        if info.is_replication {
            parameters.extend(FIXED_PARAMETERS);
        }
        frontend::startup_message(parameters, &mut wire.output).map_err(io_failure)?;

        Login { info, user, requires_password: options.requires_password, end_point }.run(&mut wire).await?;
        Established::wait(wire, server).await
    }
}

/// Reads exactly one byte, so that nothing which was sent in clear can pass for a part of the encrypted session.
async fn offers_tls(socket: &mut Box<dyn Socket>) -> Result<bool, SqlError> {
    socket.write_all(&SSL_REQUEST).await.map_err(io_failure)?;
    match socket.read_u8().await.map_err(io_failure)? {
        b'S' => Ok(true),
        b'N' => Ok(false),
        _ => Err(connection_failure("received invalid response to SSL negotiation")),
    }
}

fn io_failure(error: std::io::Error) -> SqlError {
    connection_failure(error.to_string())
}

impl Established {
    /// Reads what follows authentication.
    async fn wait(wire: Wire, server: &Server) -> Result<Self, SqlError> {
        let canceler = Canceler { server: server.clone(), key: Bytes::new() };
        let mut session = Established { wire, major_version: 0, canceler, is_standby: false, is_read_only: false };
        loop {
            match session.wire.receive().await? {
                (b'S', mut fields) => session.note(&fields.terminated()?, &fields.terminated()?),
                (b'K', fields) => session.canceler.key = fields.0,
                (b'N', _) => {}
                (b'E', fields) => return Err(fields.error_fields()?.0),
                (b'Z', _) if session.major_version == 0 => return Err(malformed("the server reports no version")),
                (b'Z', _) => break,
                (tag, _) => return Err(unexpected(tag)),
            }
        }

        session.wire.accepts_rows = true;
        Ok(session)
    }

    fn note(&mut self, parameter: &[u8], value: &[u8]) {
        match parameter {
            b"server_version" => {
                let digits = value.iter().take_while(|byte| byte.is_ascii_digit()).take(4);
                self.major_version = digits.fold(0, |number, digit| number * 10 + u32::from(digit - b'0'));
            }
            b"in_hot_standby" => self.is_standby = value == b"on",
            b"default_transaction_read_only" => self.is_read_only = value == b"on",
            _ => {}
        }
    }

    fn suits(&self, target: Target) -> bool {
        match target {
            Target::Any => true,
            Target::ReadWrite => !self.is_standby && !self.is_read_only,
            Target::ReadOnly => self.is_standby || self.is_read_only,
            Target::Primary => !self.is_standby,
            Target::Standby | Target::PreferStandby => self.is_standby,
        }
    }
}

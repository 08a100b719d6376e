//! The start of a connection: TLS begun, cancellation served, the client authenticated, session opened, parameters told.

use std::net::IpAddr;
use std::time::Duration;

use pgwire::messages::startup::{Authentication, BackendKeyData, NegotiateProtocolVersion, ParameterStatus, SecretKey};
use sql::{ReplicationCommand, Session, SessionParams, SqlError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout_at};

use super::authentication::{Channel, authenticate};
use super::shutdown::{ShutdownListener, shutting_down};
use super::{PROTOCOL_VIOLATION, Shared};
use crate::access::user_of;
use crate::wire::{Framed, StartupPacket, WireError, backend};

/// A client that has not started its session within this time is let go.
pub(super) const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Protocol 3.2 differs from 3.0 only in that cancel keys may be longer than the four bytes of ours.
const NEWEST_MINOR_VERSION: u16 = 2;

/// What a client is connected by: a socket, or TLS over one.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static> Socket for S {}

type Client = Framed<Box<dyn Socket>>;

/// What a client has come for.
enum Wish {
    Nothing,
    Tls,
    Session(Box<Session>),
}

/// Opens the session that the client asks for. `None`: there is nothing more to do on this connection.
pub(super) async fn start(
    mut socket: Box<dyn Socket>,
    address: IpAddr,
    shared: &Shared,
    listener: &mut ShutdownListener,
) -> Option<(Client, Session)> {
    let (mut channel, deadline) =
        (Channel { address, is_encrypted: false, certified: None, end_point: None }, Instant::now() + STARTUP_TIMEOUT);
    let mut tls_details = None;
    loop {
        let mut framed = Framed::new(socket, &shared.sql.client_memory());
        let wish = tokio::select! {
            biased;
            wish = timeout_at(deadline, negotiate(&mut framed, shared, &channel)) => wish.ok()?,
            () = listener.announced() => Err(shutting_down()),
        };
        match wish {
            Ok(Wish::Nothing) => {
                framed.close().await;
                return None;
            }
            Ok(Wish::Session(session)) => {
                session.set_tls(tls_details);
                return Some((framed, *session));
            }
            Ok(Wish::Tls) => {
                let tls = shared.access.client_tls()?;
                let handshake = timeout_at(deadline, tls.acceptor.accept(framed.into_socket()?)).await.ok()?;
                let stream = handshake
                    .inspect_err(|error| tracing::info!(%error, %address, "a client's TLS handshake failed"))
                    .ok()?;
                let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                let certified = certificate.map(|certificate| user_of(certificate).unwrap_or_default());
                channel = Channel { address, is_encrypted: true, certified, end_point: tls.end_point };
                tls_details = Some(super::tls_details::describe(stream.get_ref().1));
                socket = Box::new(stream);
            }
            Err(error) => {
                shared.metrics.clients.refused(error.code);
                framed.send(&backend::error("FATAL", &error));
                let _ = timeout_at(deadline, framed.flush()).await;
                framed.close().await;
                return None;
            }
        }
    }
}

async fn negotiate(framed: &mut Client, shared: &Shared, channel: &Channel) -> Result<Wish, SqlError> {
    let has_tls = shared.access.client_tls().is_some();
    loop {
        match framed.read_startup().await {
            Ok(Some(request @ (StartupPacket::Tls | StartupPacket::Gss))) => {
                let is_granted = request == StartupPacket::Tls && has_tls && !channel.is_encrypted;
                framed.send_byte(if is_granted { b'S' } else { b'N' });
                if framed.flush().await.is_err() {
                    return Ok(Wish::Nothing);
                } else if is_granted {
                    return Ok(Wish::Tls);
                }
            }
            Ok(Some(StartupPacket::Cancel { process_id, secret })) => {
                // The protocol has no answer to it, so only the log can be told.
                if let Err(error) = shared.sql.cancel(process_id.cast_unsigned(), secret).await {
                    tracing::warn!(%error, process_id, "a request to cancel a statement may not have arrived");
                }
                return Ok(Wish::Nothing);
            }
            Ok(Some(StartupPacket::Start { minor, parameters })) => {
                negotiate_version(framed, minor, &parameters);
                let params = SessionParams { has_tls, ..session_params(parameters)? };
                let session = match authenticate(framed, shared, channel, &params).await {
                    Ok(None) => return Ok(Wish::Nothing),
                    Ok(Some(proof)) => {
                        let session = shared.sql.open_session(params.clone()).await;
                        session.inspect(|session| session.set_system_user(proof.identity(&params.user)))
                    }
                    Err(error) => Err(error),
                };
                let via = if channel.is_encrypted { "tls" } else { "tcp" };
                crate::audit::log_in(&params.user, &params.database, channel.address, via, session.as_ref().err());
                return session.map(|session| Wish::Session(Box::new(session)));
            }
            Ok(None) | Err(WireError::Io(_)) => return Ok(Wish::Nothing),
            Err(error @ WireError::UnsupportedProtocol { .. }) => {
                return Err(SqlError::new("0A000", error.to_string()));
            }
            Err(error) => return Err(SqlError::new(PROTOCOL_VIOLATION, error.to_string())),
        }
    }
}

/// Tells a client that asks for more than protocol 3.2 what it can have.
fn negotiate_version<S>(framed: &mut Framed<S>, minor: u16, parameters: &[(String, String)])
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let unknown: Vec<String> =
        parameters.iter().filter(|(name, _)| name.starts_with("_pq_.")).map(|(name, _)| name.clone()).collect();
    if minor > NEWEST_MINOR_VERSION || !unknown.is_empty() {
        // The manual calls the field a minor version, but PostgreSQL sends, and libpq expects, the whole number.
        let version = (3 << 16) | i32::from(minor.min(NEWEST_MINOR_VERSION));
        framed.send(&NegotiateProtocolVersion::new(version, unknown));
    }
}

fn session_params(parameters: Vec<(String, String)>) -> Result<SessionParams, SqlError> {
    let mut params = SessionParams::default();
    for (name, value) in parameters {
        match name.as_str() {
            "user" => params.user = value,
            "database" => params.database = value,
            "application_name" => params.application_name = value,
            "replication" if value == "database" => params.is_wal_sender = true,
            "replication" if sql::settings::boolean(&name, &value)? => return Err(ReplicationCommand::physical()),
            "replication" => {}
            name if name.starts_with("_pq_.") => {}
            "options" => params.settings.extend(parse_options(&value)?),
            _ => params.settings.push((name, value)),
        }
    }
    if params.user.is_empty() {
        return Err(SqlError::new("28000", "no PostgreSQL user name specified in startup packet"));
    }
    if params.database.is_empty() {
        params.database.clone_from(&params.user);
        if params.database == "root" {
            params.database = "postgres".to_owned();
        }
    }
    Ok(params)
}

/// The settings in a startup packet's `options`: `-c name=value` and `--name=value`.
fn parse_options(text: &str) -> Result<Vec<(String, String)>, SqlError> {
    let mut settings = Vec::new();
    let mut words = split_words(text).into_iter();
    while let Some(word) = words.next() {
        let assignment = match word.strip_prefix("--") {
            Some(assignment) => assignment.to_owned(),
            None if word == "-c" => words.next().unwrap_or_default(),
            None => word.strip_prefix("-c").map(str::to_owned).unwrap_or_default(),
        };
        match assignment.split_once('=') {
            Some((name, value)) => settings.push((name.replace('-', "_"), value.to_owned())),
            None => {
                let message = format!("invalid command-line argument for server process: {word}");
                return Err(SqlError::new("42601", message));
            }
        }
    }
    Ok(settings)
}

/// Words separated by spaces, where a backslash takes the next character as it is.
fn split_words(text: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let last = words.last_mut().expect("there is always a last word");
        match character {
            '\\' => last.extend(characters.next()),
            ' ' => words.push(String::new()),
            other => last.push(other),
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Tells a client whose session is open what it must know.
pub(super) fn welcome<S>(framed: &mut Framed<S>, session: &Session)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    framed.set_encoding(session.view().types.style.encoding);
    framed.send(&Authentication::Ok);
    for (name, value) in session.reported_parameters() {
        framed.send(&ParameterStatus::new(name, value));
    }
    let (backend_pid, secret) = session.cancel_key();
    framed.send(&BackendKeyData::new(backend_pid.cast_signed(), SecretKey::I32(secret)));
}

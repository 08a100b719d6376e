//! A SQL session with fixed settings, and the errors after which the command starts again.

use std::sync::Arc;

use anyhow::{Result, anyhow};
use sql_error::SqlError;
use sql_upstream::{ConnectOptions, Connection, ConnectionInfo, Dialer, NewSlot, TcpDialer};

use crate::address::Address;

/// The name of the command's schema, triggers and sessions, and the start of its other names.
pub(crate) const NAME: &str = "meridian_migration";

/// Text forms must be equal on both servers, and no default of the application may end a long step.
const SETTINGS: &str = "SET ROLE NONE; SET application_name = meridian_migration; SET search_path = '';
    SET DateStyle = ISO; SET IntervalStyle = postgres; SET TimeZone = UTC; SET extra_float_digits = 3;
    SET bytea_output = hex; SET lc_monetary = 'C'; SET quote_all_identifiers = off; SET standard_conforming_strings = on;
    SET default_transaction_isolation = 'read committed'; SET default_transaction_read_only = off;
    SET synchronous_commit = on; SET row_security = off; SET statement_timeout = 0; SET lock_timeout = 0;
    SET idle_in_transaction_session_timeout = 0";
/// Settings that depend on the server's version and platform, or on being a superuser, which the check reports.
const OPTIONAL_SETTINGS: [&str; 6] = [
    "SET idle_session_timeout = 0",
    "SELECT set_config('transaction_timeout', '0', false) WHERE current_setting('transaction_timeout', true) <> '0'",
    // Passes the fence, and fires none of the application's event triggers.
    "SET session_replication_role = replica",
    // An autovacuum that blocks a lock is cancelled after this time.
    "SET deadlock_timeout = '100ms'",
    // The sessions of a command that has died must end soon, because they hold its locks.
    "SET client_connection_check_interval = '200ms'",
    "SET tcp_keepalives_idle = 5; SET tcp_keepalives_interval = 2; SET tcp_keepalives_count = 3",
];
/// The starts of the SQLSTATEs of lost connections, conflicts, timeouts, shutdowns and unavailable ranges.
const TRANSIENT_STATES: [&str; 10] =
    ["08", "25P03", "40", "53300", "55006", "55P03", "57014", "57P0", "58000", "58030"];

/// An error of a server, or of the connection to it.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
struct ServerError {
    sqlstate: String,
    text: String,
}

/// A failure that another attempt may not meet.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Transient(pub String);

/// One connection. It is unusable after a statement's future was dropped.
pub(crate) struct Session(Connection);

impl Session {
    /// Connects with the settings that all steps expect.
    pub async fn open(address: &Address) -> Result<Session> {
        let mut session = Session::open_unchanged(address).await?;
        session.apply_settings().await?;
        Ok(session)
    }

    /// Connects, and keeps the server's defaults.
    pub async fn open_unchanged(address: &Address) -> Result<Session> {
        Session::connect(address, ConnectionInfo::parse(&address.secret_string())?.without_replication()).await
    }

    /// Begins a transaction with the snapshot of a temporary slot, and returns the LSN before which it sees all commits.
    pub async fn begin_at_slot(&mut self, address: &Address, slot: &str) -> Result<String> {
        const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
        let mut sender = Session::connect(address, ConnectionInfo::parse(&address.secret_string())?).await?;
        sender.execute(BEGIN).await?;
        let slot = NewSlot { name: slot, is_temporary: true, uses_snapshot: true, fails_over: false };
        let lsn = sender.0.create_slot(slot).await.map_err(describe)?;

        // The slot would retain the log for as long as its session lives.
        let snapshot = sender.value("SELECT pg_export_snapshot()").await?;
        self.execute(&format!("{BEGIN}; SET TRANSACTION SNAPSHOT '{snapshot}'")).await?;
        sender.0.close().await;
        Ok(sql_upstream::format_lsn(lsn))
    }

    async fn connect(address: &Address, info: ConnectionInfo) -> Result<Session> {
        let dialer: Arc<dyn Dialer> = Arc::new(TcpDialer);
        let options = ConnectOptions {
            application_name: NAME.to_owned(),
            user: address.user().to_owned(),
            requires_password: false,
            may_read_files: true,
        };
        Ok(Session(Connection::open(&dialer, &info, &options).await.map_err(describe)?))
    }

    async fn apply_settings(&mut self) -> Result<()> {
        self.execute(SETTINGS).await?;
        for setting in OPTIONAL_SETTINGS {
            self.attempt(setting).await?;
        }
        Ok(())
    }

    pub async fn execute(&mut self, sql: &str) -> Result<()> {
        self.0.query(sql).await.map(drop).map_err(describe)
    }

    /// Runs a statement that the server may refuse, and returns that refusal. Only a transient failure is an error.
    pub async fn attempt(&mut self, sql: &str) -> Result<Option<anyhow::Error>> {
        match self.execute(sql).await {
            Err(error) if is_transient(&error) => Err(error),
            result => Ok(result.err()),
        }
    }

    /// The rows of a query in text form. NULL is the empty string.
    pub async fn rows<const WIDTH: usize>(&mut self, sql: &str) -> Result<Vec<[String; WIDTH]>> {
        let convert = |row: Vec<Option<String>>| {
            let values = Vec::from_iter(row.into_iter().map(Option::unwrap_or_default));
            <[String; WIDTH]>::try_from(values).map_err(|row| anyhow!("expected {WIDTH} columns, found {}", row.len()))
        };
        self.0.query(sql).await.map_err(describe)?.into_iter().map(convert).collect()
    }

    pub async fn row<const WIDTH: usize>(&mut self, sql: &str) -> Result<[String; WIDTH]> {
        self.rows(sql).await?.pop().ok_or_else(|| anyhow!("a query has returned no row: {sql}"))
    }

    pub async fn column(&mut self, sql: &str) -> Result<Vec<String>> {
        Ok(self.rows::<1>(sql).await?.into_iter().map(|[value]| value).collect())
    }

    /// The only value of a query, or the empty string if it has no row.
    pub async fn value(&mut self, sql: &str) -> Result<String> {
        Ok(self.column(sql).await?.pop().unwrap_or_default())
    }

    /// Whether `SELECT FROM {source}` has a row.
    pub async fn exists(&mut self, source: &str) -> Result<bool> {
        Ok(self.value(&format!("SELECT EXISTS (SELECT FROM {source})")).await? == "t")
    }
}

/// The SQLSTATE of a server's error; empty for any other error.
pub(crate) fn sqlstate(error: &anyhow::Error) -> &str {
    error.downcast_ref::<ServerError>().map_or("", |error| &error.sqlstate)
}

pub(crate) fn is_transient(error: &anyhow::Error) -> bool {
    error.is::<Transient>() || TRANSIENT_STATES.iter().any(|start| sqlstate(error).starts_with(start))
}

/// Keeps a server's text from controlling the terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn describe(error: SqlError) -> anyhow::Error {
    let sqlstate = error.sqlstate().to_owned();
    let mut text = match sql_upstream::is_connection_failure(&error) {
        true => error.message.replacen("the publisher", "the server", 1),
        false => format!("{} (SQLSTATE {sqlstate})", error.message),
    };
    if let Some(detail) = &error.detail {
        text = format!("{text}. {}", detail.trim_end_matches('.'));
    }
    ServerError { sqlstate, text: printable(&text) }.into()
}

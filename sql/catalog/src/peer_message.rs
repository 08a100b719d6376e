//! What the SQL layers of two nodes say to each other: about sessions and locks, which live in memory.
//!
//! In JSON, as descriptors are. A node that does not know a question refuses it, and counts as one that does not answer.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sql_context::activity::{Activity, State, WalSender};
use txn::TxnId;

use crate::locks::NodeLocks;
use crate::{Descriptor, ExplicitLock, TableLock, TableUse};

/// What a node is asked.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Question {
    /// Which sessions have you?
    #[serde(rename = "Sessions")]
    Sessions,
    /// Has one of this database begun a transaction that may go on with another statement?
    #[serde(rename = "HasOpenBlock")]
    HasOpenBlock(u32),
    /// Which of them runs this transaction?
    #[serde(rename = "WhoRuns")]
    WhoRuns([u8; 16]),
    /// Give the session of this process ID a signal.
    #[serde(rename = "Signal")]
    Signal(u32, Signal),
    /// There are new notifications in the queue. Do you want to hear of further ones?
    #[serde(rename = "Nudge")]
    Nudge,
    /// There is a newer catalog.
    #[serde(rename = "Refresh")]
    Refresh {
        /// Somebody waits for its lease to say that it knows.
        #[serde(rename = "is_awaited")]
        is_awaited: bool,
    },
    /// Which locks are there at your leaseholders, and which do your sessions have on tables?
    #[serde(rename = "Locks")]
    Locks {
        /// Of the former, only those at keys where somebody waits.
        #[serde(rename = "only_contended")]
        only_contended: bool,
    },
    /// Which of these transactions belong to sessions of yours?
    #[serde(rename = "Processes")]
    Processes(BTreeSet<[u8; 16]>),
    /// Which positions of a sequence's counter have you cached?
    #[serde(rename = "SequenceBlock")]
    SequenceBlock {
        /// The counter's ID.
        #[serde(rename = "counter")]
        counter: u32,
        /// They must not be used any more.
        #[serde(rename = "revoke")]
        revoke: bool,
    },
    /// Which time zone rules do you use?
    #[serde(rename = "TimeZoneRules")]
    TimeZoneRules,
    /// Have you reached this catalog version? Since cluster version 5.
    #[serde(rename = "SyncCatalog")]
    SyncCatalog(SyncRequest),
    /// In the queue of this key, let this transaction pass the earlier waiters. Since cluster version 6.
    #[serde(rename = "LetPass")]
    LetPass(Vec<u8>, [u8; 16]),
    /// A node that has declined nudges has listeners now. Since cluster version 6.
    #[serde(rename = "Listening")]
    Listening,
}

/// Asks a node to reach a catalog version, and whether its older transactions block some locks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SyncRequest {
    /// The version.
    #[serde(rename = "version")]
    pub version: u64,
    /// How it differs from the previous one, which saves reading it.
    #[serde(rename = "update")]
    pub update: Option<CatalogUpdate>,
    /// The locks.
    #[serde(rename = "wanted")]
    pub wanted: Vec<TableUse>,
    /// How long to wait for blocking transactions before answering.
    #[serde(rename = "wait_ms")]
    pub wait_ms: u64,
    /// The stored request that wants the locks. Uses that are queued behind it do not block it.
    #[serde(rename = "request", default, skip_serializing_if = "Option::is_none")]
    pub request: Option<TableLock>,
    /// Whether to read new table statistics too. A node that ignores this finds them at its next poll.
    #[serde(rename = "has_statistics", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_statistics: bool,
}

/// The changes of one catalog version.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CatalogUpdate {
    /// The wall time in nanoseconds and the logical part of its commit timestamp.
    #[serde(rename = "committed_at")]
    pub committed_at: (u64, u32),
    /// The changed objects by OID; `None` if dropped.
    #[serde(rename = "objects")]
    pub objects: Vec<(u32, Option<Descriptor>)>,
    /// All stored table locks.
    #[serde(rename = "locks")]
    pub locks: Vec<ExplicitLock>,
}

/// A node has reached the version of a [`SyncRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Synced {
    /// The node's incarnation, as in its lease.
    #[serde(rename = "incarnation")]
    pub incarnation: u64,
    /// Whether one of its transactions still blocks a wanted lock.
    #[serde(rename = "is_blocked")]
    pub is_blocked: bool,
    /// Whether this incarnation has ever begun to prepare a transaction.
    #[serde(rename = "has_prepared", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_prepared: bool,
}

/// What a session is told by another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// Nothing: it is only looked for.
    #[serde(rename = "Probe")]
    Probe,
    /// The statement that it runs is to stop.
    #[serde(rename = "Cancel")]
    Cancel,
    /// The same, if this is the secret that its client was told.
    #[serde(rename = "CancelWith")]
    CancelWith(i32),
    /// It is to end.
    #[serde(rename = "Terminate")]
    Terminate,
}

/// What a node answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The sessions that were asked for, the oldest first.
    #[serde(rename = "Sessions")]
    Sessions(Vec<SessionReport>),
    /// Yes or no; of news, whether it has arrived where it was meant to.
    #[serde(rename = "Told")]
    Told(bool),
    /// Its locks.
    #[serde(rename = "Locks")]
    Locks(NodeLocks),
    /// Transactions, each with the process ID of its session.
    #[serde(rename = "Processes")]
    Processes(Vec<([u8; 16], u32)>),
    /// The unused positions `[start, end)`, if it has a block.
    #[serde(rename = "SequenceBlock")]
    SequenceBlock(Option<(i64, i64)>),
    /// `None` if it has not reached the version.
    #[serde(rename = "Synced")]
    Synced(Option<Synced>),
    /// Its time zone rules.
    #[serde(rename = "TimeZoneRules")]
    TimeZoneRules {
        /// The release of the tz database.
        #[serde(rename = "version")]
        version: String,
        /// `built-in`, or a directory.
        #[serde(rename = "source")]
        source: String,
    },
}

/// What a session is at, at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionReport {
    /// Its node.
    #[serde(rename = "node_id")]
    pub node_id: u64,
    /// `pg_backend_pid()`.
    #[serde(rename = "backend_pid")]
    pub backend_pid: u32,
    /// The name of who has logged in.
    #[serde(rename = "user")]
    pub user: String,
    /// Its OID.
    #[serde(rename = "user_id", default)]
    pub user_id: u32,
    /// The database's OID.
    #[serde(rename = "database_id")]
    pub database_id: u32,
    /// `application_name`.
    #[serde(rename = "application_name")]
    pub application_name: String,
    /// `pg_stat_activity.state`.
    #[serde(rename = "state")]
    pub state: String,
    /// Whether it is in a transaction block, or a statement of it has begun a transaction.
    #[serde(rename = "is_in_transaction")]
    pub is_in_transaction: bool,
    /// See [`SessionReport::transaction`].
    #[serde(rename = "transaction")]
    transaction: Option<[u8; 16]>,
    /// When the open transaction began, in microseconds since the Unix epoch.
    #[serde(rename = "transaction_micros")]
    pub transaction_micros: Option<i64>,
    /// When its last statement began to be executed, likewise.
    #[serde(rename = "statement_micros")]
    pub statement_micros: Option<i64>,
    /// When `state` last changed, likewise. Nodes of cluster version 5 do not tell.
    #[serde(rename = "state_micros", default, skip_serializing_if = "Option::is_none")]
    pub state_micros: Option<i64>,
    /// The ID that its open transaction was assigned. Nor do they tell this.
    #[serde(rename = "transaction_number", default, skip_serializing_if = "Option::is_none")]
    pub transaction_number: Option<u64>,
    /// The beginning of its last statement.
    #[serde(rename = "statement")]
    pub statement: String,
    /// The text that it came in, if that says more. Nodes of cluster version 5 show the statement instead.
    #[serde(rename = "text", default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// `None` for an internal session, and from nodes of cluster version 4.
    #[serde(rename = "client", default, skip_serializing_if = "Option::is_none")]
    pub client: Option<ClientReport>,
}

/// The connection of a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientReport {
    /// The client's end.
    #[serde(rename = "address")]
    pub address: std::net::SocketAddr,
    /// When it logged in, in microseconds since the Unix epoch.
    #[serde(rename = "started_micros")]
    pub started_micros: Option<i64>,
    /// The TLS version, cipher suite and key length.
    #[serde(rename = "tls")]
    pub tls: Option<(String, String, i32)>,
    /// The subject, serial number and issuer of the client's certificate.
    #[serde(rename = "certificate")]
    pub certificate: [Option<String>; 3],
    /// Present for a replication connection. Nodes of cluster version 5 have none.
    #[serde(rename = "wal_sender", default, skip_serializing_if = "Option::is_none")]
    pub wal_sender: Option<WalSenderReport>,
}

/// The progress of a replication connection. See [`WalSender`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalSenderReport {
    /// `pg_stat_replication.state`.
    #[serde(rename = "state")]
    pub state: String,
    /// The positions that were sent, written, flushed and applied; 0 if unknown.
    #[serde(rename = "positions")]
    pub positions: [u64; 4],
    /// The lags of the last three.
    #[serde(rename = "lag_micros")]
    pub lag_micros: [Option<i64>; 3],
    /// The time in the last status update.
    #[serde(rename = "reply_micros")]
    pub reply_micros: Option<i64>,
}

impl WalSenderReport {
    fn of(sender: &WalSender) -> Self {
        let [written, flushed, applied] = sender.acknowledged;
        WalSenderReport {
            state: sender.state.unwrap_or("startup").to_owned(),
            positions: [sender.sent, written, flushed, applied],
            lag_micros: sender.lag_micros,
            reply_micros: sender.reply_micros,
        }
    }
}

impl ClientReport {
    fn of(state: &State) -> Option<Self> {
        let tls = state.tls.as_deref();
        Some(ClientReport {
            address: state.addresses?[0],
            started_micros: state.started_micros,
            tls: tls.map(|tls| (tls.version.clone(), tls.cipher.clone(), tls.bits)),
            certificate: tls.cloned().map(|tls| [tls.client_dn, tls.client_serial, tls.issuer_dn]).unwrap_or_default(),
            wal_sender: state.wal_sender.as_deref().map(WalSenderReport::of),
        })
    }
}

impl SessionReport {
    /// Of a session of this node, now.
    pub fn of(node_id: u64, session: &Activity) -> Self {
        let state = session.state.lock();
        SessionReport {
            node_id,
            backend_pid: session.backend_pid,
            user: session.user.name.clone(),
            user_id: session.user.id,
            database_id: session.database_id,
            application_name: state.application_name.clone(),
            state: state.phase.in_words().to_owned(),
            is_in_transaction: state.transaction_micros.is_some() || state.phase.is_in_block(),
            transaction: state.transaction_micros.and(state.transaction).map(TxnId::to_bytes),
            transaction_micros: state.transaction_micros,
            statement_micros: state.statement_micros,
            state_micros: state.idle_micros.max(state.statement_micros),
            transaction_number: state
                .transaction_number
                .filter(|(owner, _)| state.transaction_micros.and(state.transaction) == Some(*owner))
                .map(|(_, number)| number),
            statement: state.statement.as_deref().unwrap_or_default().to_owned(),
            text: state
                .statement_text
                .as_deref()
                .filter(|_| state.statement_text != state.statement)
                .map(str::to_owned),
            client: ClientReport::of(&state),
        }
    }

    /// The open transaction. BEGIN alone begins none.
    pub fn transaction(&self) -> Option<TxnId> {
        self.transaction.map(TxnId::from_bytes)
    }
}

/// A question or an answer as it is sent.
pub fn encode(message: &impl Serialize) -> Bytes {
    serde_json::to_vec(message).expect("messages hold no maps, and nothing else can fail").into()
}

/// The inverse of [`encode`].
///
/// # Errors
/// Why it is no such message, in words for people.
pub fn decode<T: DeserializeOwned>(message: &[u8]) -> Result<T, String> {
    serde_json::from_slice(message).map_err(|error| format!("a message of another version: {error}"))
}

#[cfg(test)]
mod formats;

//! What the sessions of a node are at: for `pg_stat_activity` and `pg_prepared_statements`, and for those whom one is in the way of.
//! It is also where they are told to stop.
//!
//! ```text
//!   process ID:  0 │ the node's ID, 11 bits │ a number that no other open session of the node has, 20 bits
//! ```
//!
//! So a process ID is unique in the cluster, and says which node to ask, unless the IDs of two running nodes differ by a multiple of 2048.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicI64;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sql_error::{SqlError, code};
use sql_types::PgType;
use txn::TxnId;

use crate::node_info::NodeInfo;
use crate::{CancelToken, User};

/// As much of a statement as others are told: PostgreSQL's `track_activity_query_size`.
const KEPT_STATEMENT_BYTES: usize = 1 << 10;
/// Of a statement's warnings so many are kept: it may call a function for any number of rows.
const KEPT_WARNINGS: usize = 1_000;
/// How many numbers a node has for its sessions, and for how many nodes a process ID has room.
const NUMBERS: u64 = 1 << 20;
const NODES: u64 = 1 << 11;

/// The open sessions of a node.
#[derive(Debug, Default)]
pub struct Sessions(Mutex<OpenSessions>);

#[derive(Debug, Default)]
struct OpenSessions {
    node: NodeInfo,
    last_id: u64,
    /// Each with its ID, by what is left of that in its process ID.
    by_number: BTreeMap<u64, (u64, Weak<Activity>)>,
}

/// What is told of one session, for as long as it lasts.
#[derive(Debug, Default)]
pub struct Activity {
    /// `pg_backend_pid()`.
    pub backend_pid: u32,
    /// What a client must show with it to cancel a statement.
    pub secret: i32,
    /// Who has logged in.
    pub user: User,
    /// The database's OID.
    pub database_id: u32,
    /// What changes.
    pub state: Mutex<State>,
    /// No other session of the node has had it since the node started.
    pub id: u64,
    /// The channels that it listens on, each with the position in the queue of notifications from which it does.
    pub channels: Mutex<BTreeMap<String, u64>>,
    /// Set once it is to end, after [`State::termination_reason`].
    pub termination: CancelToken,
    /// The state of `random()` after `setseed`.
    pub seeded_random: crate::SeededRandom,
    /// The statistics of its open transaction.
    pub statistics: Mutex<sql_stats::TransactionStats>,
    sessions: Arc<Sessions>,
}

/// What a session is at.
#[derive(Debug, Default)]
pub struct State {
    /// `application_name`.
    pub application_name: String,
    /// Whether it works or waits for its client.
    pub phase: Phase,
    /// The last transaction that it has begun.
    pub transaction: Option<TxnId>,
    /// The last transaction that was assigned a number by `pg_current_xact_id()`, and that number.
    pub transaction_number: Option<(TxnId, u64)>,
    /// The last result of `pg_current_snapshot()`, with its transaction and, at READ COMMITTED, its statement's timestamp.
    pub transaction_snapshot: Option<(TxnId, Option<txn::Timestamp>, sql_types::special::snapshot::Snapshot)>,
    /// The last transaction that called `age(xid)`, and the ID from which it counts.
    pub age_reference: Option<(TxnId, u64)>,
    /// The last transaction that has held its advisory locks.
    pub advisory_holder: Option<TxnId>,
    /// When the open transaction began, in microseconds since the Unix epoch.
    pub transaction_micros: Option<i64>,
    /// When its last statement began to be executed, likewise.
    pub statement_micros: Option<i64>,
    /// When it last began to wait for its client, likewise.
    pub idle_micros: Option<i64>,
    /// The beginning of its last statement.
    pub statement: Option<Arc<str>>,
    /// The text that this statement came in, unless that is too long to keep.
    pub statement_text: Option<Arc<str>>,
    /// The whole text that the client sent, while it is executed.
    pub query: Option<Arc<str>>,
    /// Its last statement is not the only one of its transaction.
    pub is_among_others: bool,
    /// Its prepared statements that have names.
    pub prepared: BTreeMap<String, PreparedStatement>,
    /// Its cursors.
    pub cursors: BTreeMap<String, OpenCursor>,
    /// Stops what it works at.
    pub running: Option<CancelToken>,
    /// Why it is to end.
    pub termination_reason: Option<SqlError>,
    /// What its statement warns of, until the session takes it.
    pub warnings: Vec<SqlError>,
    /// The client's and the server's end of its connection.
    pub addresses: Option<[std::net::SocketAddr; 2]>,
    /// When its client logged in, in microseconds since the Unix epoch. `None` for an internal session.
    pub started_micros: Option<i64>,
    /// How its connection is encrypted, if it is.
    pub tls: Option<Box<TlsDetails>>,
    /// How many functions of triggers run, one within the other.
    pub trigger_depth: u16,
    /// The authentication method and identity, as `system_user` gives them; `None` for a trusted client.
    pub system_user: Option<String>,
    /// The event of the innermost event trigger that runs.
    pub trigger_event: Option<std::sync::Arc<crate::TriggerEvent>>,
    /// Present on a replication connection.
    pub wal_sender: Option<Box<WalSender>>,
}

/// A replication connection, as `pg_stat_replication` shows it. Positions are 0 while they are unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct WalSender {
    /// `catchup` or `streaming`; `None` unless it streams a slot.
    pub state: Option<&'static str>,
    /// The position up to which changes were sent.
    pub sent: u64,
    /// The positions that the consumer has written, flushed and applied.
    pub acknowledged: [u64; 3],
    /// How long after their commit it has done each.
    pub lag_micros: [Option<i64>; 3],
    /// The time in its last status update, in microseconds since the Unix epoch.
    pub reply_micros: Option<i64>,
}

/// An encrypted connection, as `pg_stat_ssl` shows it.
#[derive(Clone, Debug, Default)]
pub struct TlsDetails {
    /// The protocol version, such as `TLSv1.3`.
    pub version: String,
    /// The cipher suite.
    pub cipher: String,
    /// The length of the cipher's key.
    pub bits: i32,
    /// The subject of the client's certificate.
    pub client_dn: Option<String>,
    /// The certificate's serial number, in decimal.
    pub client_serial: Option<String>,
    /// The certificate's issuer.
    pub issuer_dn: Option<String>,
}

/// `pg_stat_activity.state`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It waits for its client, outside a transaction.
    #[default]
    Idle,
    /// It executes a statement.
    Active,
    /// It waits for its client within a transaction.
    IdleInTransaction,
    /// Likewise, and the transaction has failed.
    IdleInFailedTransaction,
}

/// A row of `pg_prepared_statements`.
#[derive(Debug)]
pub struct PreparedStatement {
    /// The text that it was prepared by.
    pub sql: Arc<str>,
    /// Its parameters' types.
    pub params: Vec<PgType>,
    /// Its result's columns; `None` when it returns no rows.
    pub columns: Option<Arc<[crate::Column]>>,
    /// It was prepared by PREPARE, not by the protocol.
    pub is_from_sql: bool,
    /// When it was prepared, in microseconds since the Unix epoch.
    pub prepared_micros: Option<i64>,
    /// Its executions so far.
    pub plans: Arc<PlanCounts>,
}

/// How often a statement has run with each kind of plan.
#[derive(Debug, Default)]
pub struct PlanCounts {
    /// With the plan that serves all parameter values.
    pub generic: AtomicI64,
    /// With a plan for the given values.
    pub custom: AtomicI64,
}

/// A row of `pg_cursors`.
#[derive(Debug)]
pub struct OpenCursor {
    /// The whole text that its DECLARE came with.
    pub text: Arc<str>,
    /// WITH HOLD.
    pub is_holdable: bool,
    /// BINARY.
    pub is_binary: bool,
    /// It can go back.
    pub is_scrollable: bool,
    /// When it was declared, in microseconds since the Unix epoch.
    pub created_micros: Option<i64>,
}

/// Whether a process ID is one of those that a node gives.
pub fn is_process_of(backend_pid: u32, node_id: u64) -> bool {
    u64::from(backend_pid) / NUMBERS == node_id % NODES
}

impl Phase {
    /// As `pg_stat_activity` says it.
    pub fn in_words(self) -> &'static str {
        match self {
            Phase::Idle => "idle",
            Phase::Active => "active",
            Phase::IdleInTransaction => "idle in transaction",
            Phase::IdleInFailedTransaction => "idle in transaction (aborted)",
        }
    }

    /// Whether it waits for its client between BEGIN and COMMIT.
    pub fn is_in_block(self) -> bool {
        matches!(self, Phase::IdleInTransaction | Phase::IdleInFailedTransaction)
    }
}

impl Sessions {
    /// No sessions yet, on a node that started at so many microseconds since the Unix epoch.
    pub fn new(node_started_micros: i64) -> Sessions {
        let node =
            NodeInfo { started_micros: node_started_micros, loaded_micros: node_started_micros, ..NodeInfo::default() };
        Sessions(Mutex::new(OpenSessions { node, ..OpenSessions::default() }))
    }

    /// Changes what the sessions know about their node.
    pub fn update_node(&self, update: impl FnOnce(&mut NodeInfo)) {
        update(&mut self.0.lock().node);
    }

    /// Whether the session of this ID is still there.
    pub fn is_open(&self, id: u64) -> bool {
        self.0.lock().by_number.get(&(id % NUMBERS)).is_some_and(|(open, _)| *open == id)
    }

    /// All of them, the oldest first.
    pub fn all(&self) -> Vec<Arc<Activity>> {
        let mut all: Vec<_> = self.0.lock().by_number.values().filter_map(|(_, open)| open.upgrade()).collect();
        all.sort_by_key(|session| session.id);
        all
    }

    /// The one of this process ID.
    pub fn find(&self, backend_pid: u32) -> Option<Arc<Activity>> {
        let session = self.0.lock().by_number.get(&(u64::from(backend_pid) % NUMBERS))?.1.upgrade();
        session.filter(|session| session.backend_pid == backend_pid)
    }
}

impl Activity {
    /// Enters a session among those of its node, until this is dropped.
    ///
    /// # Errors
    /// 53300 when the node has no process ID left.
    pub fn open(
        sessions: &Arc<Sessions>,
        node_id: u64,
        secret: i32,
        user: User,
        database_id: u32,
    ) -> Result<Arc<Activity>, SqlError> {
        let mut open = sessions.0.lock();
        let id = (open.last_id + 1..=open.last_id + NUMBERS).find(|id| !open.by_number.contains_key(&(id % NUMBERS)));
        let id = id.ok_or_else(|| SqlError::new(code::TOO_MANY_CONNECTIONS, "sorry, too many clients already"))?;
        let activity = Arc::new(Activity {
            backend_pid: (node_id % NODES * NUMBERS + id % NUMBERS) as u32,
            secret,
            user,
            database_id,
            state: Mutex::default(),
            id,
            channels: Mutex::default(),
            termination: CancelToken::new(),
            seeded_random: crate::SeededRandom::default(),
            statistics: Mutex::default(),
            sessions: sessions.clone(),
        });
        open.last_id = id;
        open.by_number.insert(id % NUMBERS, (id, Arc::downgrade(&activity)));
        Ok(activity)
    }

    /// A statement begins. What it says is kept until the next one, so of a long one only the beginning is. `micros` is the
    /// time, unless it is only being prepared.
    pub fn runs(&self, statement: &Arc<str>, text: &Arc<str>, micros: Option<i64>, is_among_others: bool) {
        let kept = match statement.len() > KEPT_STATEMENT_BYTES {
            true => Arc::from(&statement[..statement.floor_char_boundary(KEPT_STATEMENT_BYTES)]),
            false => statement.clone(),
        };
        let mut state = self.state.lock();
        (state.statement, state.phase, state.is_among_others) = (Some(kept), Phase::Active, is_among_others);
        state.statement_text = (text.len() <= KEPT_STATEMENT_BYTES).then(|| text.clone());
        state.statement_micros = micros.or(state.statement_micros);
    }

    /// Its node.
    pub fn node(&self) -> NodeInfo {
        self.sessions.0.lock().node.clone()
    }

    /// A transaction begins, at so many microseconds since the Unix epoch.
    pub fn begins(&self, transaction: TxnId, micros: i64) {
        let mut state = self.state.lock();
        (state.transaction, state.transaction_micros) = (Some(transaction), Some(micros));
    }

    /// It waits for its client. `micros` is the time, if the clock can tell.
    pub fn rests(&self, phase: Phase, application_name: &str, micros: Option<i64>) {
        let mut state = self.state.lock();
        if state.phase != phase || state.idle_micros.is_none() {
            state.idle_micros = micros;
        }
        state.phase = phase;
        state.query = None;
        state.transaction_micros.take_if(|_| phase == Phase::Idle);
        application_name.clone_into(&mut state.application_name);
    }

    /// The token of the work that begins now. It is set already if the session is to end.
    pub fn begin_cancellable(&self) -> CancelToken {
        let (token, mut state) = (CancelToken::new(), self.state.lock());
        if state.termination_reason.is_some() {
            token.cancel();
        }
        state.running.insert(token).clone()
    }

    /// Stops what it works at; between statements nothing happens.
    pub fn cancel(&self) {
        self.state.lock().running.iter().for_each(CancelToken::cancel);
    }

    /// Tells it to end, and stops what it works at. The first reason stands.
    pub fn terminate(&self, reason: SqlError) {
        self.state.lock().termination_reason.get_or_insert(reason);
        self.termination.cancel();
        self.cancel();
    }

    /// Has its client warned, once however often the statement in hand meets the same.
    pub fn warn(&self, warning: SqlError) {
        let warnings = &mut self.state.lock().warnings;
        if warnings.len() < KEPT_WARNINGS && !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        self.sessions.0.lock().by_number.remove(&(self.id % NUMBERS));
    }
}

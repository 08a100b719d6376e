//! What the sessions of a node are at: for `pg_stat_activity` and `pg_prepared_statements`, and for those whom one is in the way of.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use sql_types::PgType;
use txn::TxnId;

/// As much of a statement as others are told: PostgreSQL's `track_activity_query_size`.
const KEPT_STATEMENT_BYTES: usize = 1 << 10;

/// The open sessions of a node, by their IDs.
#[derive(Debug, Default)]
pub struct Sessions(Mutex<BTreeMap<u64, Weak<Activity>>>);

/// What is told of one session, for as long as it lasts.
#[derive(Debug, Default)]
pub struct Activity {
    /// `pg_backend_pid()`.
    pub backend_pid: u32,
    /// The user's name.
    pub user: String,
    /// The database's OID.
    pub database_id: u32,
    /// What changes.
    pub state: Mutex<State>,
    /// No other session of the node has had it since the node started.
    pub id: u64,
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
    /// When the open transaction began, in microseconds since the Unix epoch.
    pub transaction_micros: Option<i64>,
    /// When its last statement began to be executed, likewise.
    pub statement_micros: Option<i64>,
    /// The beginning of its last statement.
    pub statement: Option<Arc<str>>,
    /// Its prepared statements that have names.
    pub prepared: BTreeMap<String, PreparedStatement>,
    /// Its cursors.
    pub cursors: BTreeMap<String, OpenCursor>,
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
    /// It was prepared by PREPARE, not by the protocol.
    pub is_from_sql: bool,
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

impl Sessions {
    /// Whether the session of this ID is still there.
    pub fn is_open(&self, id: u64) -> bool {
        self.0.lock().contains_key(&id)
    }
}

impl Activity {
    /// Enters a session among those of its node, until this is dropped. No other there has its `id`.
    pub fn open(sessions: &Arc<Sessions>, id: u64, backend_pid: u32, user: &str, database_id: u32) -> Arc<Activity> {
        let (user, state) = (user.to_owned(), Mutex::default());
        let activity = Arc::new(Activity { backend_pid, user, database_id, state, id, sessions: sessions.clone() });
        sessions.0.lock().insert(id, Arc::downgrade(&activity));
        activity
    }

    /// All sessions of its node, the oldest first.
    pub fn of_node(&self) -> Vec<Arc<Activity>> {
        self.sessions.0.lock().values().filter_map(Weak::upgrade).collect()
    }

    /// A statement begins. What it says is kept until the next one, so of a long one only the beginning is. `micros` is the
    /// time, unless it is only being prepared.
    pub fn runs(&self, statement: &Arc<str>, micros: Option<i64>) {
        let kept = match statement.len() > KEPT_STATEMENT_BYTES {
            true => Arc::from(&statement[..statement.floor_char_boundary(KEPT_STATEMENT_BYTES)]),
            false => statement.clone(),
        };
        let mut state = self.state.lock();
        (state.statement, state.phase) = (Some(kept), Phase::Active);
        state.statement_micros = micros.or(state.statement_micros);
    }

    /// A transaction begins, at so many microseconds since the Unix epoch.
    pub fn begins(&self, transaction: TxnId, micros: i64) {
        let mut state = self.state.lock();
        (state.transaction, state.transaction_micros) = (Some(transaction), Some(micros));
    }

    /// It waits for its client.
    pub fn rests(&self, phase: Phase, application_name: &str) {
        let mut state = self.state.lock();
        state.phase = phase;
        state.transaction_micros.take_if(|_| phase == Phase::Idle);
        application_name.clone_into(&mut state.application_name);
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        self.sessions.0.lock().remove(&self.id);
    }
}

//! The sessions of all nodes: a node knows its own, and asks the others for theirs.
//!
//! ```text
//!   pg_stat_activity, SHOW SESSIONS ─▶ all nodes at once ──────────────▶ what they answer in time, and a WARNING for each other one
//!   pg_cancel_backend(pid), …       ─▶ the node that the process ID names
//!   an error about a conflict       ─▶ all that live, until one runs the transaction
//!   a commit that has notified      ─▶ all that live and may have listeners
//!   a new catalog version           ─▶ all that have a catalog lease
//!   a flow of a query ─▶ the leaseholder of its keys
//! ```
//!
//! A node that is not known to live is asked too, with less patience: where no range has a quorum none is known to live, and that is
//! when an operator wants to see who waits.
//!
//! Knows nothing of how a question travels.

mod catalog;
mod diagnostics;
mod dispatch;
mod hot_keys;
mod locks;
mod nudges;
mod sequences;
mod service;
mod statistics;
mod time_zones;

pub use dispatch::{Dispatcher, serve_tasks};
pub use hot_keys::HotKeyReport;
pub use nudges::Listening;
pub use service::{FlowId, Service};
pub use time_zones::NodeTimeZoneRules;

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use futures::StreamExt;
use futures::future::{BoxFuture, join_all, try_join_all};
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use sql_catalog::CatalogManager;
use sql_catalog::locks::NodeLocks;
use sql_catalog::peer_message::{Answer, Question, SessionReport, Signal, decode, encode};
use sql_context::activity::{Activity, Sessions, is_process_of};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use txn::TxnId;

/// How long a node that lives has for its answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for one that is not known to live, and where little depends on the answer.
const SHORT_TIMEOUT: Duration = Duration::from_millis(250);
/// How often it is looked whether a session that was told to end has.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// Answers what another node asks, or says why it cannot. It must not block.
pub type PeerHandler = Box<dyn Fn(Bytes) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

/// A node of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Identity.
    pub node_id: u64,
    /// Whether it was heard of lately.
    pub is_live: bool,
}

/// The way to the SQL layers of the other nodes, and what this one has to tell them from below SQL.
#[async_methods]
pub trait PeerNetwork: Send + Sync + 'static {
    /// The nodes that have not left the cluster for good, by ID. This one may be among them.
    fn peers(&self) -> Vec<Peer>;

    /// The locks at this node's leaseholders, without their sessions.
    async fn own_locks(&self) -> NodeLocks;

    /// The hot keys of this node, which has this ID.
    fn own_hot_keys(&self, _node_id: u64) -> Vec<HotKeyReport> {
        Vec::new()
    }

    /// Lets a waiter among those locks pass the earlier ones. Returns whether it was behind any.
    fn let_pass(&self, _key: &[u8], _transaction: TxnId) -> bool {
        false
    }

    /// The node that has last served the range of a key for this one, and where that range ends. It asks nobody, and may be out of date.
    fn believed_leaseholder(&self, key: &[u8]) -> Option<(u64, Bytes)>;

    /// The ranges that overlap a span and whose size is known, in key order, each with its bytes of keys and values.
    ///
    /// # Errors
    /// When the directory does not answer.
    async fn range_sizes(&self, span: txn::Span) -> Result<Vec<(txn::Span, u64)>, SqlError>;

    /// The unreachable regions without which the key's range has no quorum, and how long stale reads may go on then.
    fn cut_off_from(&self, _key: &[u8]) -> Option<(Vec<String>, Duration)> {
        None
    }

    /// A node's region, if the cluster has several.
    fn region_of(&self, _node_id: u64) -> Option<String> {
        None
    }

    /// Checks that the cluster version allows a feature.
    ///
    /// # Errors
    /// 0A000, saying what the upgrade is waiting for.
    fn require(&self, feature: kv_types::version::Feature) -> Result<(), SqlError>;

    /// Whether finalization has passed the fence of a feature's version. Another node's gate may then be open already.
    fn is_fenced(&self, _feature: kv_types::version::Feature) -> bool {
        true
    }

    /// Says who answers the other nodes. Only the first call counts.
    fn set_peer_handler(&self, handler: PeerHandler);

    /// Asks another node, once.
    ///
    /// # Errors
    /// Why there is no answer within `timeout`, in words for people. The question may have arrived all the same.
    async fn ask_peer(&self, node_id: u64, question: Bytes, timeout: Duration) -> Result<Bytes, String>;
}

/// Asks the nodes of the cluster, this one included, and answers them.
pub struct Peers {
    node_id: u64,
    /// The layers below SQL.
    pub network: Arc<dyn PeerNetwork>,
    sessions: Arc<Sessions>,
    /// The catalog, whose leases say which nodes may run transactions.
    pub manager: Arc<CatalogManager>,
    tasks: clock::Tasks,
    nudges: nudges::Nudges,
    services: Mutex<service::Services>,
}

impl Peers {
    /// Answers for the sessions of a node from now on, until it is dropped.
    pub fn start(
        node_id: u64,
        network: Arc<dyn PeerNetwork>,
        sessions: Arc<Sessions>,
        manager: Arc<CatalogManager>,
        tasks: clock::Tasks,
    ) -> Arc<Self> {
        let peers = Arc::new(Peers {
            node_id,
            network,
            sessions,
            manager,
            tasks,
            nudges: nudges::Nudges::new(),
            services: Mutex::default(),
        });
        let answering = Arc::downgrade(&peers);
        peers.network.set_peer_handler(Box::new(move |question| {
            let peers = answering.upgrade();
            Box::pin(async move { peers.ok_or("it has stopped")?.handle(question).await })
        }));
        peers.serve_hot_keys();
        peers.manager.set_peers(Arc::<Peers>::downgrade(&peers));
        peers
    }

    async fn handle(&self, message: Bytes) -> Result<Bytes, String> {
        match Service::of(&message) {
            Some((service, request)) => self.answer_call(service, request).await,
            None => Ok(encode(&self.answer(&decode(&message)?).await)),
        }
    }

    /// See [`PeerNetwork::believed_leaseholder`].
    pub fn believed_leaseholder(&self, key: &[u8]) -> Option<(u64, Bytes)> {
        self.network.believed_leaseholder(key)
    }

    /// Refuses unless the user of a session may give this signal to another session, if there is such.
    ///
    /// # Errors
    /// 42501.
    pub async fn check_signal(
        &self,
        asker: FunctionContext<'_>,
        backend_pid: u32,
        signal: Signal,
    ) -> Result<(), SqlError> {
        let roles = asker.catalog.enabled_in(asker.session);
        let (verb, what) = if signal == Signal::Terminate { ("terminate", "process") } else { ("cancel", "query") };
        for peer in
            self.all().into_iter().filter(|peer| !roles.is_superuser && is_process_of(backend_pid, peer.node_id))
        {
            for session in into_sessions(self.ask(peer, &Question::Sessions).await?)
                .iter()
                .filter(|found| found.backend_pid == backend_pid)
            {
                roles.require_to_signal(asker.catalog.role(session.user_id).map(|role| &**role), verb, what)?;
            }
        }
        Ok(())
    }

    /// The sessions of all nodes, by node and age. `asker` is warned of each node that does not answer.
    pub async fn sessions(&self, asker: &Activity) -> Vec<SessionReport> {
        let answers = self.ask_all(&Question::Sessions, "Its sessions are left out.", Some(asker)).await;
        answers.into_iter().flat_map(into_sessions).collect()
    }

    /// The sessions of the nodes that answer.
    pub async fn answering_sessions(&self) -> Vec<SessionReport> {
        self.ask_all(&Question::Sessions, "", None).await.into_iter().flat_map(into_sessions).collect()
    }

    /// Whether a transaction of several statements may be open in a database. It may be at a node that does not answer, for as long as
    /// its lease on the catalog holds.
    ///
    /// # Errors
    /// What reading a lease meets.
    pub async fn may_have_open_block(&self, database_id: u32) -> Result<bool, SqlError> {
        let ask = async |peer: Peer| match self.ask(peer, &Question::HasOpenBlock(database_id)).await {
            Ok(answer) => Ok(answer == Answer::Told(true)),
            Err(_) => self.manager.leased_nodes().await.map(|nodes| nodes.contains(&peer.node_id)),
        };
        Ok(try_join_all(self.all().into_iter().map(ask)).await?.contains(&true))
    }

    /// The session that runs a transaction; `None` unless a node says so within a moment.
    pub async fn who_runs(&self, transaction: TxnId) -> Option<SessionReport> {
        let question = Question::WhoRuns(transaction.to_bytes());
        if let Some(own) = into_sessions(self.answer(&question).await).pop() {
            return Some(own);
        }
        let ask = |peer: Peer| self.ask_within(peer.node_id, &question, SHORT_TIMEOUT);
        let mut answers: FuturesUnordered<_> = self.others().filter(|peer| peer.is_live).map(ask).collect();
        loop {
            if let Some(session) = answers.next().await?.ok().and_then(|answer| into_sessions(answer).pop()) {
                return Some(session);
            }
        }
    }

    /// Gives a session of any node a signal; whether there is such a session.
    ///
    /// # Errors
    /// 58000 when its node does not answer: the signal may have arrived or not.
    pub async fn signal(&self, backend_pid: u32, signal: Signal) -> Result<bool, SqlError> {
        let mut found = Ok(false);
        for peer in self.all().into_iter().filter(|peer| is_process_of(backend_pid, peer.node_id)) {
            match self.ask(peer, &Question::Signal(backend_pid, signal)).await {
                Ok(Answer::Told(true)) => return Ok(true),
                Ok(_) => {}
                Err(error) => found = Err(error.detail(format!("What became of process {backend_pid} is not known."))),
            }
        }
        found
    }

    /// `pg_cancel_backend` and `pg_terminate_backend`: whether the signal was given, and the session has ended within `timeout_ms`, if
    /// that is not 0. `asker` is warned of why not.
    ///
    /// # Errors
    /// 22003 for a negative time; 57014 for a signal to oneself, which stops the statement in hand.
    pub async fn signal_backend(
        &self,
        asker: &Activity,
        pid: i32,
        signal: Signal,
        timeout_ms: i64,
    ) -> Result<bool, SqlError> {
        let negative = |_| SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, "\"timeout\" must not be negative");
        let timeout = Duration::from_millis(u64::try_from(timeout_ms).map_err(negative)?);
        let backend_pid = pid.cast_unsigned();
        let gone = async {
            while self.signal(backend_pid, Signal::Probe).await != Ok(false) {
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
        };
        let warning = match self.signal(backend_pid, signal).await {
            Ok(true) if backend_pid == asker.backend_pid => return Err(SqlError::cancelled()),
            Ok(true) if timeout.is_zero() => return Ok(true),
            Ok(true) => match tokio::time::timeout(timeout, gone).await {
                Ok(()) => return Ok(true),
                Err(_) => warning(format!("backend with PID {pid} did not terminate within {timeout_ms} milliseconds")),
            },
            Ok(false) => warning(format!("PID {pid} is not a PostgreSQL backend process")),
            Err(silence) => silence,
        };
        asker.warn(warning);
        Ok(false)
    }

    async fn tell(&self, peers: impl Iterator<Item = Peer>, news: &Question) {
        join_all(peers.filter(|peer| peer.is_live).map(|peer| self.ask_within(peer.node_id, news, SHORT_TIMEOUT)))
            .await;
    }

    fn others(&self) -> impl Iterator<Item = Peer> {
        self.network.peers().into_iter().filter(|peer| peer.node_id != self.node_id)
    }

    fn all(&self) -> Vec<Peer> {
        let mut all: Vec<Peer> = self.others().chain([Peer { node_id: self.node_id, is_live: true }]).collect();
        all.sort_by_key(|peer| peer.node_id);
        all
    }

    /// The answers of all nodes that give one. Of each other one `asker` is warned, and told `what_is_missing`.
    async fn ask_all(&self, question: &Question, what_is_missing: &str, asker: Option<&Activity>) -> Vec<Answer> {
        let answers = join_all(self.all().into_iter().map(|peer| self.ask(peer, question))).await;
        let warn = |silence: SqlError| asker.map(|asker| asker.warn(silence.detail(what_is_missing)));
        answers.into_iter().filter_map(|answer| answer.map_err(warn).ok()).collect()
    }

    async fn ask(&self, peer: Peer, question: &Question) -> Result<Answer, SqlError> {
        self.ask_within(peer.node_id, question, if peer.is_live { ANSWER_TIMEOUT } else { SHORT_TIMEOUT }).await
    }

    async fn ask_within(&self, node_id: u64, question: &Question, timeout: Duration) -> Result<Answer, SqlError> {
        if node_id == self.node_id {
            return Ok(self.answer(question).await);
        }
        let answer = self.network.ask_peer(node_id, encode(question), timeout).await;
        let silence = |why| SqlError::new(code::SYSTEM_ERROR, format!("node {node_id} does not answer: {why}"));
        answer.and_then(|answer| decode(&answer)).map_err(silence)
    }

    async fn answer(&self, question: &Question) -> Answer {
        let report = |session: &Arc<Activity>| redacted(SessionReport::of(self.node_id, session));
        match *question {
            Question::Sessions => Answer::Sessions(self.sessions.all().iter().map(report).collect()),
            Question::HasOpenBlock(database_id) => {
                let is_one = |session: &Arc<Activity>| session.database_id == database_id && has_open_block(session);
                Answer::Told(self.sessions.all().iter().any(is_one))
            }
            Question::WhoRuns(transaction) => {
                let transaction = TxnId::from_bytes(transaction);
                let holds = |session: &Arc<Activity>| session.state.lock().advisory_holder == Some(transaction);
                let found = self.manager.who_runs(transaction).or_else(|| self.sessions.all().into_iter().find(holds));
                Answer::Sessions(found.iter().map(report).collect())
            }
            Question::Signal(backend_pid, signal) => {
                let session = self.sessions.find(backend_pid);
                session.iter().for_each(|session| give(session, signal));
                Answer::Told(session.is_some())
            }
            Question::Locks { only_contended } => self.own_locks(only_contended).await,
            Question::LetPass(ref key, waiter) => Answer::Told(self.network.let_pass(key, TxnId::from_bytes(waiter))),
            Question::Processes(ref wanted) => self.own_processes(wanted),
            Question::Refresh { is_awaited } => {
                self.manager.wake(is_awaited);
                Answer::Told(true)
            }
            Question::SyncCatalog(ref request) => Answer::Synced(Box::pin(self.manager.sync(request, None)).await),
            Question::TimeZoneRules => time_zones::own_rules(),
            Question::SequenceBlock { counter, revoke } => {
                Answer::SequenceBlock(self.manager.sequence_cache.unused(counter, revoke))
            }
            Question::Nudge => self.answer_nudge(),
            Question::Listening => self.answer_listening(),
        }
    }
}

fn has_open_block(session: &Activity) -> bool {
    let state = session.state.lock();
    state.transaction_micros.is_some() && (state.is_among_others || state.phase.is_in_block())
}

fn give(session: &Activity, signal: Signal) {
    match signal {
        Signal::Probe => {}
        Signal::CancelWith(secret) if secret != session.secret => {}
        Signal::Cancel | Signal::CancelWith(_) => session.cancel(),
        Signal::Terminate => session.terminate(SqlError::terminated()),
    }
}

fn into_sessions(answer: Answer) -> Vec<SessionReport> {
    let Answer::Sessions(sessions) = answer else { return Vec::new() };
    // Nodes of cluster version 4, which report no client, do not redact.
    sessions.into_iter().map(|session| if session.client.is_none() { redacted(session) } else { session }).collect()
}

fn redacted(mut session: SessionReport) -> SessionReport {
    session.statement = sql_parser::redact_secrets(&session.statement).into_owned();
    session.text = session.text.map(|text| sql_parser::redact_secrets(&text).into_owned());
    session
}

fn warning(message: String) -> SqlError {
    SqlError::new(code::WARNING, message)
}

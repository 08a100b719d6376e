//! One client's connection, from its first byte to its last.
//!
//! ```text
//!   startup ─▶ ┌─▶ read a message ─▶ simple query ──┐
//!              │                  └▶ extended query ┼─▶ session ─▶ rows, tags, errors ─▶ buffer
//!              └──────────────────── flush at Sync ◀┘
//! ```
//!
//! One statement runs at a time. While it runs, the connection goes on reading, so that a client that
//! leaves cancels what it asked for; a cancellation, from there or from another connection, sets a token that the session
//! looks at where stopping is safe, which is never in the middle of a commit. Rows go out as they come, through a
//! bounded buffer that is sent at Sync, at Flush and whenever it is full.
//!
//! After an error in an extended-query batch everything up to Sync is skipped.
//!
//! Notifications go out between transactions: before the client is told that it may go on, and as they come while it does not.
//!
//! Knows nothing of what statements mean. Source: the PostgreSQL manual, "Message Flow".

mod admit;
pub(crate) mod authentication;
mod copy;
mod disconnect;
mod extended;
mod function_call;
mod keepalive;
mod portals;
mod refusal;
mod replication;
mod rows;
mod shutdown;
mod simple;
mod startup;
#[cfg(test)]
mod testing;
mod tls_details;

use std::future::Future;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use clock::{Tasks, TimeSlice};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use pgwire::messages::response::{NotificationResponse, ReadyForQuery, TransactionStatus as WireStatus};
use pgwire::messages::startup::ParameterStatus;
use raft_groups::network::SocketHandle;
use sql::{CancelToken, Disconnect, Session, SqlError, SqlNode, TransactionStatus};
use tokio::io::{AsyncRead, AsyncWrite};
use traces::Instrument;

use crate::access::Access;
use crate::admission::{Admission, Ticket};
use crate::metrics::Metrics;
use crate::wire::{Framed, Frontend, WireError, backend};
use extended::Portal;
use keepalive::Keepalive;
use portals::Portals;
pub use refusal::refuse;
use rows::Scratch;
pub use shutdown::Shutdown;
use shutdown::ShutdownListener;
pub(crate) use startup::Socket;

/// What the connections of a node share.
pub struct Shared {
    /// Where sessions are opened.
    pub sql: SqlNode,
    /// Who comes in.
    pub access: Arc<Access>,
    /// The queue of new transactions.
    pub admission: Arc<Admission>,
    /// Where connections run.
    pub tasks: Tasks,
    /// What is counted.
    pub metrics: Arc<Metrics>,
    /// Tells clients that the node stops.
    pub shutdown: Shutdown,
}

impl Shared {
    /// For a node outside a server process, as in tests and simulations. It admits everybody without a password.
    pub fn trusting(sql: SqlNode, tasks: Tasks) -> Arc<Shared> {
        let (load, metrics) = (Arc::new(kv::admission::NodeLoad::new(&tasks, &tasks)), Metrics::new());
        let admission = Admission::new(load, tasks.clone(), metrics.clone());
        let access = Arc::new(Access::load(None, None).expect("it reads no file"));
        Arc::new(Shared { sql, access, admission, tasks, metrics, shutdown: Shutdown::default() })
    }

    /// Says goodbye to all clients, and returns once they have left, or have had time enough to hear it.
    /// Open transactions may go on for `grace`. Jobs move to other nodes first.
    pub async fn stop(&self, grace: Duration) {
        self.sql.jobs().drain().await;
        self.shutdown.drain(grace).await;
        self.sql.cancel_all();
        self.shutdown.all_left().await;
    }
}

/// Why a message was not handled to its end.
enum Failure {
    /// The statement failed; the connection goes on.
    Sql(SqlError),
    /// The connection cannot go on.
    Wire(WireError),
}

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Self {
        Failure::Sql(error)
    }
}

impl From<WireError> for Failure {
    fn from(error: WireError) -> Self {
        Failure::Wire(error)
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Failure::Wire(WireError::Io(error))
    }
}

/// SQLSTATE of a broken promise inside.
const INTERNAL_ERROR: &str = "XX000";
/// SQLSTATE of whatever violates the protocol.
const PROTOCOL_VIOLATION: &str = "08P01";

struct Connection<S> {
    framed: Framed<S>,
    session: Session,
    shared: Arc<Shared>,
    shutdown_listener: ShutdownListener,
    /// What wakes it when it is dismissed: waited for once, and not anew beside each message.
    dismissals: FuturesUnordered<BoxFuture<'static, ()>>,
    portals: Portals<Portal>,
    scratch: Scratch,
    /// The parameter types that the unnamed statement was parsed with.
    unnamed_types: Vec<u32>,
    /// The admission slot of the open transaction, if it started on a congested node.
    ticket: Option<Ticket>,
    /// Absent unless the connection is over TCP.
    keepalive: Option<Keepalive>,
    /// When the statement at hand began.
    begun: tokio::time::Instant,
    /// An error was sent: everything up to the next Sync is skipped.
    skipping: bool,
    /// The client was told that it may go on, and has not.
    is_ready: bool,
    /// The client has asked for a replication connection.
    is_wal_sender: bool,
    /// How the session counts if it ends now.
    disconnect: Disconnect,
}

/// Serves the client at an address until it leaves. `tcp` refers to the socket, if it came from a listener.
pub async fn serve(
    socket: impl startup::Socket,
    tcp: Option<SocketHandle>,
    client: SocketAddr,
    server: SocketAddr,
    shared: Arc<Shared>,
) {
    let is_disconnected = disconnect::probe(tcp.clone());
    let mut shutdown_listener = shared.shutdown.listen();
    let started = Box::pin(startup::start(Box::new(socket), client.ip(), &shared, &mut shutdown_listener)).await;
    let Some((mut framed, mut session)) = started else { return };
    let keepalive = tcp.inspect(SocketHandle::admit).map(|tcp| Keepalive::start(tcp, &session, &shared));
    session.set_addresses(client, server);
    session.watch_client(is_disconnected);
    framed.count_in(&sql::ClientMemory::new(session.memory().pool()));
    framed.give_up_at(session.termination().clone());
    let (mut shutdown, termination) = (shared.shutdown.listen(), session.termination().clone());
    let mut deadline = shared.shutdown.listen();
    let dismissals = [
        async move { shutdown.announced().await }.boxed(),
        async move { deadline.grace_over().await }.boxed(),
        async move { termination.cancelled().await }.boxed(),
    ];
    let mut connection = Connection {
        dismissals: dismissals.into_iter().collect(),
        is_wal_sender: session.is_wal_sender(),
        framed,
        session,
        shared: Arc::clone(&shared),
        shutdown_listener,
        portals: Portals::new(),
        scratch: Scratch::default(),
        unnamed_types: Vec::new(),
        ticket: None,
        keepalive,
        begun: tokio::time::Instant::now(),
        skipping: false,
        is_ready: false,
        disconnect: Disconnect::Abandoned,
    };
    let meter = connection.session.cpu_meter();
    let result = meter.run(std::pin::pin!(connection.run())).await;
    if let Err(error) = result {
        connection.say_goodbye(error).await;
    }
    connection.portals.clear();
    connection.session.count_disconnect(connection.disconnect);
    connection.session.close().await;
    connection.framed.close().await;
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Handles messages until the client leaves or the connection fails.
    async fn run(&mut self) -> Result<(), WireError> {
        startup::welcome(&mut self.framed, &self.session);
        if let Err(error) = Box::pin(self.fire_login_triggers()).await {
            self.send_notices();
            return self.end_with(&error).await;
        }
        self.ready().await?;
        let (mut slice, mut was_sent_ahead) = (TimeSlice::begin(), false);
        while let Some(message) = self.next_message().await? {
            if !was_sent_ahead {
                // Others have had their turn while it waited for its client.
                slice = TimeSlice::begin();
            } else if !matches!(message, Frontend::Sync) || self.framed.has_input() {
                // However many messages a client sends ahead; but not between its last statement and the answer.
                slice.give_way().await;
            }
            was_sent_ahead = self.framed.has_input();
            if matches!(message, Frontend::Terminate) {
                self.disconnect = Disconnect::Requested;
                return Ok(());
            }
            if self.skipping && !matches!(message, Frontend::Sync) {
                continue;
            }
            let simple = matches!(
                message,
                Frontend::Query(_) | Frontend::FunctionCall(_) | Frontend::PassedOver { kind: b'Q' | b'F', .. }
            );
            let span = self.trace_span(&message);
            let handled = std::pin::pin!(AssertUnwindSafe(self.handle(message)).catch_unwind()).instrument(span).await;
            match handled {
                Ok(Ok(())) => {}
                Ok(Err(Failure::Wire(error))) => return Err(error),
                // It was cancelled for that, most likely.
                Ok(Err(Failure::Sql(_))) if self.is_dismissed() => return self.dismiss().await,
                Ok(Err(Failure::Sql(error))) if error.code == sql::code::TRANSACTION_TIMEOUT => {
                    return self.end_with(&error).await;
                }
                Ok(Err(Failure::Sql(error))) => self.fail(&error, simple).await?,
                Err(_) => return self.end_after_panic().await,
            }
            // However many messages come before the next Sync, what they are answered is not kept until then.
            self.framed.flush_if_full().await?;
            sql::cpu::pause().await;
        }
        Ok(())
    }

    async fn fire_login_triggers(&mut self) -> Result<(), SqlError> {
        let cancel = self.begin_cancellable();
        let result =
            watched(&mut self.framed, &cancel, std::pin::pin!(self.session.fire_login_triggers(&cancel))).await;
        self.end_cancellable();
        result
    }

    /// The span for handling a message, within the trace of its statement.
    fn trace_span(&mut self, message: &Frontend) -> traces::Span {
        match message {
            // The rest of a failed COPY gets no answer, which would end the trace.
            Frontend::CopyData(_) | Frontend::CopyDone | Frontend::CopyFail(_) => return traces::Span::none(),
            // A trace without a statement has the work of a pipeline that this one begins.
            Frontend::Parse(_) | Frontend::Query(_) | Frontend::FunctionCall(_)
                if self.session.is_tracing_statement() =>
            {
                self.session.end_trace(None)
            }
            _ => {}
        }
        self.session.trace_span()
    }

    /// Ends a connection in the middle of whose message something panicked, outside what a statement's own panic is an error of: what
    /// state the conversation is in is not known. The panic's hook has said where it was.
    async fn end_after_panic(&mut self) -> Result<(), WireError> {
        tracing::error!("closing a client connection after a panic");
        self.end_with(&SqlError::new(INTERNAL_ERROR, "internal error")).await
    }

    /// Tells the client of an error that ends its connection.
    async fn end_with(&mut self, error: &SqlError) -> Result<(), WireError> {
        self.disconnect = Disconnect::Fatal;
        self.session.end_trace(Some(error.code));
        self.shared.metrics.statement_failed(error.code);
        self.framed.send(&backend::error("FATAL", error));
        Ok(self.framed.flush().await?)
    }

    /// Whether the node stops, or the session was told to end.
    fn is_dismissed(&self) -> bool {
        let shutdown = &self.shutdown_listener;
        let is_idle = || self.is_ready && matches!(self.session.transaction_status(), TransactionStatus::Idle);
        (shutdown.is_announced() && (is_idle() || shutdown.is_grace_over()))
            || self.session.termination().is_cancelled()
    }

    /// Tells the client which of the two it is.
    async fn dismiss(&mut self) -> Result<(), WireError> {
        self.disconnect = Disconnect::Killed;
        let reason = self.session.termination_reason().unwrap_or_else(SqlError::terminated);
        self.framed.send(&backend::error("FATAL", &reason));
        Ok(self.framed.flush().await?)
    }

    /// The next message; none once the client has left, or it or its transaction has taken too long, or it is dismissed.
    async fn next_message(&mut self) -> Result<Option<Frontend>, WireError> {
        let mut transaction = self.session.transaction_deadline();
        // Most messages come with the one before, and nothing is to be waited for.
        if self.framed.peek_kind().is_some() && !transaction.is_set() && !self.is_dismissed() {
            self.is_ready = false;
            return self.framed.take_buffered();
        }
        if self.is_dismissed() {
            return Box::pin(self.dismiss()).await.map(|()| None);
        }
        let timeouts = self.session.timeouts();
        let (limit, code, name) = match self.session.transaction_status() {
            TransactionStatus::Idle => (timeouts.idle_session, "57P05", "idle-session"),
            _ => (timeouts.idle_in_transaction, "25P03", "idle-in-transaction"),
        };
        let limit = limit.filter(|_| self.is_ready && !self.session.has_exported_snapshot());
        let too_long = async {
            match limit {
                Some(limit) => tokio::time::sleep(limit).await,
                None => std::future::pending().await,
            }
        };
        tokio::pin!(too_long);
        let message = loop {
            tokio::select! {
                biased;
                // What the client has sent ahead, a COMMIT perhaps, is not looked at once the session is to end.
                Some(()) = self.dismissals.next() => {
                    if self.is_dismissed() {
                        break Box::pin(self.dismiss()).await.map(|()| None)?;
                    }
                }
                error = transaction.reached() => break self.end_with(&error).await.map(|()| None)?,
                message = self.framed.read() => break message?,
                () = self.session.notification_arrived(), if self.is_ready => {
                    self.send_notifications().await?;
                    self.framed.flush().await?;
                }
                () = &mut too_long => {
                    self.end_with(&SqlError::new(code, format!("terminating connection due to {name} timeout"))).await?;
                    break None;
                }
            }
        };
        self.is_ready = false;
        Ok(message)
    }

    async fn handle(&mut self, message: Frontend) -> Result<(), Failure> {
        // What is not the way of a prepared statement is boxed, so that its state does not make that way's future larger, which is
        // moved for every message.
        match message {
            Frontend::Query(text) => Box::pin(self.simple_query(text)).await,
            Frontend::FunctionCall(call) => Box::pin(self.function_call(call)).await,
            Frontend::Parse(parse) => Box::pin(self.parse(parse)).await,
            Frontend::Bind(bind) => self.bind(bind).await,
            Frontend::Describe(target) => self.describe(&target),
            Frontend::Execute { portal, max_rows } => self.execute_portal(&portal, max_rows).await,
            Frontend::Close(target) => {
                self.close(target);
                Ok(())
            }
            Frontend::Flush => {
                // The client may take its time before the next message.
                self.session.end_trace(None);
                Ok(self.framed.flush().await?)
            }
            Frontend::Sync => self.sync().await,
            // What is left of a COPY that failed.
            Frontend::CopyData(_) | Frontend::CopyDone | Frontend::CopyFail(_) => Ok(()),
            Frontend::Password(_) => Err(SqlError::new(PROTOCOL_VIOLATION, "no authentication is in progress").into()),
            Frontend::PassedOver { error, .. } => Err(error.into()),
            Frontend::Terminate => Ok(()),
        }
    }

    /// Ends a batch of extended-query messages: commits what no statement committed, and says that we are ready.
    async fn sync(&mut self) -> Result<(), Failure> {
        self.skipping = false;
        self.portals.remove_unnamed_if(Portal::is_finished);
        let result = self.session.sync().await;
        if let Err(error) = result {
            Box::pin(self.send_error(&error)).await;
        }
        Ok(self.ready().await?)
    }

    /// Tells the client of an error, and gets ready for what comes next.
    async fn fail(&mut self, error: &SqlError, simple: bool) -> Result<(), WireError> {
        self.send_error(error).await;
        if simple {
            return self.ready().await;
        }
        self.skipping = true;
        // A client that prepares with Flush learns of the error by this alone, and sends Sync only then.
        Ok(self.framed.flush().await?)
    }

    async fn send_error(&mut self, error: &SqlError) {
        let error = &self.session.in_words(error.clone()).await;
        self.portals.remove("");
        self.session.fail().await;
        self.session.end_trace(Some(error.code));
        self.drop_closed_portals();
        self.shared.metrics.statement_failed(error.code);
        self.send_notices();
        self.framed.send(&backend::error("ERROR", error));
    }

    fn follow_tcp_settings(&self) {
        if let Some(keepalive) = &self.keepalive {
            keepalive.follow(self.session.tcp_settings());
        }
    }

    async fn ready(&mut self) -> Result<(), WireError> {
        self.session.end_trace(None);
        self.follow_tcp_settings();
        self.send_notices();
        let status = match self.session.transaction_status() {
            TransactionStatus::Idle => {
                // No portal outlives its transaction, whatever ended it.
                self.portals.clear();
                self.ticket = None;
                WireStatus::Idle
            }
            TransactionStatus::InTransaction => WireStatus::Transaction,
            TransactionStatus::Failed => WireStatus::Error,
        };
        self.send_notifications().await?;
        self.framed.send(&ReadyForQuery::new(status));
        self.is_ready = true;
        Ok(self.framed.flush().await?)
    }

    /// Sends the notifications that wait now. Those that come meanwhile must not keep the client's statements from their turn.
    async fn send_notifications(&mut self) -> Result<(), WireError> {
        for _ in 0..self.session.notifications_waiting() {
            let Some(notification) = self.session.take_notification() else { break };
            let (pid, message) = (notification.backend_pid.cast_signed(), notification.message.clone());
            self.framed.send(&NotificationResponse::new(pid, message.channel, message.payload));
            self.framed.flush_if_full().await?;
        }
        Ok(())
    }

    /// Sends the notices and changed parameters that the session has for the client.
    fn send_notices(&mut self) {
        if !self.session.has_notices_or_changes() {
            return;
        }
        for notice in self.session.take_notices() {
            self.framed.send(&backend::notice(notice.severity, &notice.error));
        }
        for (name, value) in self.session.take_parameter_changes() {
            self.framed.set_encoding(self.session.view().types.style.encoding);
            self.framed.send(&ParameterStatus::new(name, value));
        }
    }

    /// The last words on a connection that cannot go on, as far as the client can still hear them.
    async fn say_goodbye(&mut self, error: WireError) {
        let code = match &error {
            WireError::Io(_) => return,
            WireError::Encoding(error) => error.code,
            _ => PROTOCOL_VIOLATION,
        };
        self.disconnect = Disconnect::Fatal;
        tracing::info!(%error, "protocol violation by a client");
        self.framed.send(&backend::error("FATAL", &SqlError::new(code, error.to_string())));
        let _ = self.framed.flush().await;
    }
}

/// Runs `work` to its end while watching the client: when it leaves, the token is set. The caller pins it, so that it is kept once.
async fn watched<S, T>(framed: &mut Framed<S>, cancel: &CancelToken, mut work: Pin<&mut impl Future<Output = T>>) -> T
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut gone = false;
    loop {
        tokio::select! {
            biased;
            result = &mut work => return result,
            () = framed.closed(), if !gone => {
                gone = true;
                cancel.cancel();
            }
        }
    }
}

#[cfg(test)]
mod tests;

//! SQL sessions of simulated nodes, as clients.
//!
//! Clients begin transactions at a common rate, so that a simulated second costs about the same whatever the workload and
//! however fast the cluster: whoever begins one waits for its turn. In some runs they think before they go on with one, so
//! that what it has locked is met by others, who push it.
//!
//! A statement runs as a task of the node, as it does behind a connection: a client that no longer waits for its answer leaves it
//! running, and its session is closed once it has ended.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::{Random, SimulatedTime, Tasks};
use jepsen_workloads::client::{Client, Database, Failure, Rows};
use parking_lot::Mutex;
use pgwire_server::connection;
use sql::{ExecuteOptions, Outcome, Session, SessionParams, SqlError, SqlNode, TransactionStatus, types};
use tokio::sync::oneshot;

use super::monitor::Monitor;

/// An operation without an answer within this virtual time counts as unknown.
const TIMEOUT: Duration = Duration::from_secs(15);

/// How long a client that met a node that is down takes to find out, and so do not come back at once.
const REFUSED_PAUSE: Duration = Duration::from_millis(5);

/// The SQL side of every node that runs now.
#[derive(Clone)]
pub(super) struct SimDatabase {
    nodes: Arc<Mutex<Vec<Option<Life>>>>,
    monitor: Monitor,
    pacer: Option<Pacer>,
    clients: Clients,
    /// How long clients wait for the answer to a statement.
    pub answer_timeout: Duration,
    /// The database that they log in to.
    pub name: &'static str,
}

/// How clients are.
#[derive(Clone)]
pub(super) struct Clients {
    /// Transactions that they begin a simulated second, all together.
    pub rate: Option<u64>,
    /// How long they think, at most, before they go on with a transaction.
    pub thinking: Duration,
    /// What each session asks for first.
    pub prelude: Option<&'static str>,
    pub random: Random,
}

/// The prelude that gives up commit wait. The first node's sessions skip it, so that strict and relaxed transactions meet.
pub(crate) const RELAXED: &str = "SET consistency = 'linearizable'";

impl Clients {
    async fn think(&self) {
        let most_us = u64::try_from(self.thinking.as_micros()).unwrap_or(u64::MAX);
        if most_us > 0 {
            tokio::time::sleep(Duration::from_micros(self.random.range(0, most_us))).await;
        }
    }
}

/// A node that takes sessions.
#[derive(Clone)]
struct Life {
    number: u64,
    sql: SqlNode,
    /// Those of the node, which end with its life.
    tasks: Tasks,
    /// Created at the first connection that speaks the client protocol.
    server: Arc<OnceLock<Arc<connection::Shared>>>,
}

/// Hands out turns.
#[derive(Clone)]
struct Pacer {
    time: SimulatedTime,
    interval_ns: u64,
    next_ns: Arc<Mutex<u64>>,
}

impl Pacer {
    async fn turn(&self) {
        let now_ns = self.time.true_ns();
        let at_ns = {
            let mut next_ns = self.next_ns.lock();
            let at_ns = (*next_ns).max(now_ns);
            *next_ns = at_ns + self.interval_ns;
            at_ns
        };
        tokio::time::sleep(Duration::from_nanos(at_ns - now_ns)).await;
    }
}

impl SimDatabase {
    pub fn new(monitor: Monitor, time: SimulatedTime, clients: Clients) -> SimDatabase {
        let pacer = |rate: u64| Pacer { time, interval_ns: 1_000_000_000 / rate.max(1), next_ns: Arc::default() };
        SimDatabase {
            nodes: Arc::default(),
            monitor,
            pacer: clients.rate.map(pacer),
            clients,
            answer_timeout: TIMEOUT,
            name: "postgres",
        }
    }

    pub fn add_node(&self) {
        self.nodes.lock().push(None);
    }

    pub fn node_is_up(&self, index: usize, number: u64, sql: SqlNode, tasks: Tasks) {
        self.nodes.lock()[index] = Some(Life { number, sql, tasks, server: Arc::default() });
    }

    pub fn node_is_down(&self, index: usize) {
        self.nodes.lock()[index] = None;
    }

    pub fn sql_node(&self, node: usize) -> Option<SqlNode> {
        self.life(node).map(|life| life.sql)
    }

    /// Serves the client protocol on a socket. Returns the node's life; `None` if it is down.
    pub fn accept(&self, node: usize, socket: tokio::io::DuplexStream) -> Option<u64> {
        let Life { number, sql, tasks, server } = self.nodes.lock().get(node)?.clone()?;
        let server = server.get_or_init(|| connection::Shared::trusting(sql, tasks.clone())).clone();
        let address = ([127, 0, 0, 1], 0).into();
        tasks.spawn("connection", connection::serve(socket, None, address, address, server));
        Some(number)
    }

    pub fn is_in_life(&self, node: usize, number: u64) -> bool {
        self.life(node).is_some_and(|life| life.number == number)
    }

    fn life(&self, node: usize) -> Option<Life> {
        self.nodes.lock()[node].clone()
    }
}

#[async_methods]
impl Database for SimDatabase {
    fn nodes(&self) -> usize {
        self.nodes.lock().len()
    }

    async fn connect(&self, node: usize) -> Result<Box<dyn Client>, Failure> {
        let Some(life) = self.life(node) else {
            tokio::time::sleep(REFUSED_PAUSE).await;
            return Err(broken("the node is down"));
        };
        let params = SessionParams { user: "postgres".into(), database: self.name.into(), ..SessionParams::default() };
        let sql = life.sql.clone();
        let opening = life.tasks.spawn("session", async move { sql.open_session(params).await });
        let Ok(Ok(opened)) = tokio::time::timeout(TIMEOUT, opening).await else {
            return Err(broken("no session in time"));
        };
        let session = opened.map_err(failure)?;
        let mut client = SimClient { database: self.clone(), node, life, session: Some(session) };
        if let Some(prelude) = self.clients.prelude.filter(|prelude| *prelude != RELAXED || node > 0) {
            client.run(prelude).await?;
        }
        Ok(Box::new(client))
    }
}

/// How the statements of a text are sent.
enum Delivery {
    /// One after the other, with the data for a COPY among them.
    Simple(Bytes),
    Pipeline,
}

struct SimClient {
    database: SimDatabase,
    node: usize,
    life: Life,
    session: Option<Session>,
}

impl SimClient {
    async fn begin_turn(&self) {
        match self.session.as_ref().map(Session::transaction_status) {
            Some(TransactionStatus::Idle) => {
                if let Some(pacer) = &self.database.pacer {
                    pacer.turn().await;
                }
            }
            Some(TransactionStatus::InTransaction) => self.database.clients.think().await,
            _ => {}
        }
    }

    fn is_alive(&self) -> bool {
        self.database.is_in_life(self.node, self.life.number)
    }

    async fn send(&mut self, sql: &str, delivery: Delivery) -> Result<Rows, Failure> {
        self.begin_turn().await;
        let Some(mut session) = self.session.take() else { return Err(broken("the connection is broken")) };
        let (answer_to, answer) = oneshot::channel();
        let text = sql.to_owned();
        drop(self.life.tasks.spawn("statement", async move {
            let result = run(&mut session, &text, delivery).await;
            if let Err((session, _)) = answer_to.send((session, result)) {
                session.close().await;
            }
        }));
        let result = match tokio::time::timeout(self.database.answer_timeout, answer).await {
            Ok(Ok((session, result))) => {
                self.session = Some(session);
                // What a process that is gone has said did not arrive.
                if self.is_alive() { result.map_err(failure) } else { Err(broken("no answer")) }
            }
            _ => Err(broken("no answer")),
        };
        if !self.is_alive() {
            self.session = None;
        }
        self.database.monitor.answered(self.node, || format!("{sql} => {result:?}"));
        result
    }
}

#[async_methods]
impl Client for SimClient {
    async fn run(&mut self, sql: &str) -> Result<Rows, Failure> {
        self.send(sql, Delivery::Simple(Bytes::new())).await
    }

    async fn copy_in(&mut self, sql: &str, data: &str) -> Result<(), Failure> {
        self.send(sql, Delivery::Simple(Bytes::from(data.to_owned()))).await.map(drop)
    }

    async fn run_pipeline(&mut self, sql: &str) -> Result<Rows, Failure> {
        self.send(sql, Delivery::Pipeline).await
    }

    fn take_notifications(&mut self) -> Result<Vec<String>, Failure> {
        let session = self.session.as_ref().filter(|session| self.is_alive() && session.termination_reason().is_none());
        let session = session.ok_or_else(|| broken("the connection is broken"))?;
        Ok(std::iter::from_fn(|| session.take_notification()).map(|heard| heard.message.payload.clone()).collect())
    }
}

impl Drop for SimClient {
    fn drop(&mut self) {
        if let Some(session) = self.session.take() {
            drop(self.life.tasks.spawn("session end", session.close()));
        }
    }
}

fn broken(message: &str) -> Failure {
    Failure { code: None, message: message.to_owned() }
}

fn failure(error: SqlError) -> Failure {
    let parts = [Some(error.message.as_str()), error.detail.as_deref(), error.hint.as_deref()];
    Failure {
        code: Some(error.sqlstate().to_owned()),
        message: parts.into_iter().flatten().collect::<Vec<_>>().join(" / "),
    }
}

async fn run(session: &mut Session, text: &str, delivery: Delivery) -> Result<Rows, SqlError> {
    let result = match delivery {
        Delivery::Simple(copy_data) => run_all(session, text, copy_data).await,
        Delivery::Pipeline => Box::pin(run_pipeline(session, text)).await,
    };
    match result {
        Ok(rows) => Ok(rows),
        Err(error) => {
            session.fail().await;
            Err(error)
        }
    }
}

async fn run_all(session: &mut Session, text: &str, copy_data: Bytes) -> Result<Rows, SqlError> {
    let statements = session.parse(text)?;
    let last = statements.len().saturating_sub(1);
    let mut answer = Rows::new();
    for (index, statement) in statements.iter().enumerate() {
        let options = ExecuteOptions {
            end_of_implicit: index == last,
            is_in_implicit_block: last > 0,
            ..ExecuteOptions::default()
        };
        let prepared = session.prepare(statement, &[], &options).await?;
        prepared.allow_other_columns();
        let cancel = options.cancel.clone();
        let outcome = session.execute(&prepared, Vec::new(), options).await?;
        if let Outcome::CopyIn(mut copy) = outcome {
            Box::pin(session.write_copy(&mut copy, copy_data.clone(), &cancel)).await?;
            Box::pin(session.finish_copy(*copy, &cancel)).await?;
        } else if let Some(rows) = rows_of(outcome, session).await? {
            answer = rows;
        }
    }
    if session.transaction_status() == TransactionStatus::Idle {
        session.sync().await?;
    }
    Ok(answer)
}

/// Executes statements ahead of their turn whenever the session offers to, as a connection does.
async fn run_pipeline(session: &mut Session, text: &str) -> Result<Rows, SqlError> {
    let options = || ExecuteOptions { end_of_implicit: false, ..ExecuteOptions::default() };
    let mut statements = Vec::new();
    for statement in session.parse(text)? {
        statements.push(session.prepare(&statement, &[], &options()).await?);
    }

    let mut answer = Rows::new();
    for (at, prepared) in statements.iter().enumerate() {
        let ahead = statements[at..].iter().take(session.lookahead()).take_while(|next| next.may_execute_ahead(false));
        let ahead = Vec::from_iter(ahead.map(|next| (next.clone(), Vec::new())));
        session.execute_ahead(ahead, &options()).await?;

        let outcome = session.execute(prepared, Vec::new(), options()).await?;
        answer.extend(rows_of(outcome, session).await?.unwrap_or_default());
    }
    Ok(answer)
}

/// The rows of a statement as text, if it returns any.
async fn rows_of(outcome: Outcome, session: &mut Session) -> Result<Option<Rows>, SqlError> {
    let Outcome::Rows { columns, mut rows, .. } = outcome else { return Ok(None) };
    let settings = session.view().types.clone();
    let mut answer = Rows::new();
    while let Some(batch) = rows.next().await? {
        for row in batch {
            let text = |(datum, column): (&types::Datum, &sql::Column)| match datum {
                types::Datum::Null => None,
                datum => Some(types::to_text(datum, column.ty, column.typmod, &settings)),
            };
            answer.push(row.iter().zip(columns.iter()).map(text).collect());
        }
    }
    Ok(Some(answer))
}

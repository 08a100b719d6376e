//! A program's fresh database on one server, and the sessions that take turns in it.
//!
//! A turn begins when every session has either answered or, by the server's own account, waits for another one's lock.
//! The interleaving therefore does not depend on the speed of the machine.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result};
use jepsen_harness::cluster::connect;
use tokio::time::{sleep, timeout};
use tokio_postgres::Client;

use super::changes::Changes;
use super::outcome::{Answer, Failure, Outcome, RowOrder};
use super::sequences::Sequences;
use super::session::{Session, rows};
use super::step::Step;
use super::turn::{self, Dialect, Turn, Waiting};

pub(crate) const DATABASE: &str = "jepsen_program";

/// The roles that the grammar may create.
const ROLES: &str = r#"jepsen_ann, "jepsen.Bob", jepsen_staff"#;

const STEP_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The time that PostgreSQL gets to end its other connections after one process has crashed.
const CRASH_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) struct Server {
    pub dialect: Dialect,
    /// Sessions connect to these in turn.
    pub ports: Vec<u16>,
    /// Each as `name = value`. They become the database's defaults, so that they survive `RESET ALL`.
    pub settings: Vec<&'static str>,
    /// Set if all tables are published, and the changes of each step are among its results.
    pub changes: Option<RowOrder>,
}

pub(crate) struct Database {
    server: Server,
    admin: Client,
    /// Never empty. Further sessions connect at their first turn.
    sessions: Vec<Session>,
    changes: Option<Changes>,
    sequences: Option<Sequences>,
    steps_begun: usize,
}

impl Server {
    /// Drops the database and the roles of the previous program.
    pub async fn clean_up(&self) -> Result<()> {
        let admin = connect(self.ports[0]).await?;
        for sql in [format!("DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)"), format!("DROP ROLE IF EXISTS {ROLES}")]
        {
            execute(&admin, &sql).await.with_context(|| format!("{sql} on {:?}", self.dialect))?;
        }
        Ok(())
    }

    pub async fn create_database(&self) -> Result<Database> {
        self.create_empty_database().await?;
        self.open_database().await
    }

    pub async fn create_empty_database(&self) -> Result<()> {
        self.clean_up().await?;
        let admin = connect(self.ports[0]).await?;
        execute(&admin, &format!("CREATE DATABASE {DATABASE}")).await?;
        for setting in &self.settings {
            execute(&admin, &format!("ALTER DATABASE {DATABASE} SET {setting}")).await?;
        }
        Ok(())
    }

    /// Connects the first session, and installs the schema `observer`.
    pub async fn open_database(&self) -> Result<Database> {
        let admin = connect(self.ports[0]).await?;
        let open = async {
            let mut first = Session::connect(self.ports[0], DATABASE).await?;
            first.query(&self.dialect.apply(include_str!("observer.sql"))).await??;
            if self.dialect == Dialect::Postgres {
                first.query(include_str!("orphans.sql")).await??;
            }
            let changes = match self.changes {
                Some(_) => Some(Changes::start(&mut first, self.ports[self.ports.len() - 1], DATABASE).await?),
                None => None,
            };
            first.answers.clear();
            anyhow::Ok((first, changes))
        };
        let (first, changes) = bounded(open).await?;
        Ok(Database { server: self.clone(), admin, sessions: vec![first], changes, sequences: None, steps_begun: 0 })
    }
}

impl Database {
    /// Runs a step, and then, if asked to, reads all tables in the first session.
    pub async fn observe(&mut self, step: &Step, reads_tables: bool) -> Outcome {
        let observe = async {
            let results = self.run(step).await?;
            if !reads_tables {
                return Ok(Outcome { results, tables: Ok(Vec::new()) });
            }
            let tables = self.sessions[0].query("SELECT observer.all_rows()").await?;
            Ok(Outcome { results, tables: tables.map(|lines| sorted(rows(&lines).flat_map(str::lines))) })
        };
        bounded(observe).await.unwrap_or_else(|error| Outcome {
            results: Vec::new(),
            tables: Err(Failure { state: String::new(), message: format!("{error:#}") }),
        })
    }

    /// Runs all steps, and observes only the last.
    pub async fn observe_last(&mut self, steps: &[Step]) -> Result<Outcome> {
        let (last, earlier) = steps.split_last().context("the program is empty")?;
        for step in earlier {
            bounded(self.run(step)).await?;
        }
        Ok(self.observe(last, true).await)
    }

    /// A step that removes the committed orphans, if an error of PostgreSQL rejects the key of one. This ends the first
    /// session's transaction.
    pub async fn orphan_repair(&mut self, failure: &Failure) -> Result<Option<Step>> {
        let sql = format!("ROLLBACK; SELECT observer.orphan_repair('{}')", failure.message.replace('\'', "''"));
        let lines = bounded(self.sessions[0].query(&sql)).await??;
        Ok(rows(&lines).next().map(|sql| Step { sql: sql.to_owned(), simplifications: Vec::new() }))
    }

    /// Reads the sequences after each further step, for [`Database::follow_sequences`].
    pub async fn track_sequences(&mut self) -> Result<()> {
        let session = &mut self.sessions[0];
        bounded(session.query(&self.server.dialect.apply(include_str!("sequences.sql")))).await??;
        session.answers.clear();
        self.sequences = Some(Sequences::default());
        Ok(())
    }

    /// Makes PostgreSQL leave the same gaps in its sequences as `meridian` has left in the steps that it is ahead.
    pub fn follow_sequences(&mut self, meridian: &mut Database) {
        if let (Some(own), Some(other)) = (&mut self.sequences, &mut meridian.sequences) {
            own.readings = std::mem::take(&mut other.readings);
        }
    }

    /// The sequences in which PostgreSQL has skipped values since the last call, and how many.
    pub fn take_skipped_values(&mut self) -> Vec<(String, usize)> {
        self.sequences.as_mut().map(|sequences| std::mem::take(&mut sequences.skipped)).unwrap_or_default()
    }

    /// After a failure to observe PostgreSQL: whether it has crashed, in which case this waits for its recovery. Unlike
    /// a timeout or the end of one session, a crash also closes the idle connection to another database.
    pub async fn recover_from_crash(&self) -> Result<bool> {
        assert_eq!(self.server.dialect, Dialect::Postgres, "only the reference server may crash");
        let closed = async {
            while !self.admin.is_closed() {
                sleep(POLL_INTERVAL).await;
            }
        };
        if timeout(CRASH_TIMEOUT, closed).await.is_err() {
            return Ok(false);
        }

        let recovered = async {
            while connect(self.server.ports[0]).await.is_err() {
                sleep(POLL_INTERVAL).await;
            }
            Ok(true)
        };
        bounded(recovered).await.context("PostgreSQL has not recovered from a crash")
    }

    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// Runs one statement between two steps, and returns its rows in sorted order. Sessions are counted from 0.
    pub async fn query(&mut self, session: usize, sql: &str) -> Result<Vec<String>> {
        let lines = self.session(session).await?.query(sql).await??;
        Ok(sorted(rows(&lines)))
    }

    async fn run(&mut self, step: &Step) -> Result<Vec<(String, Answer)>> {
        self.steps_begun += 1;
        if step.sql.trim() == "\\check" {
            return Ok(vec![("check".to_owned(), self.check_tables().await?)]);
        }

        let mut results = Vec::new();
        let text = self.server.dialect.apply(&step.sql);
        let turns = turn::split(&text);
        for (index, turn) in turns.iter().copied().map(Turn::parse).enumerate() {
            // This turn could see the gap that an earlier one has left.
            if self.sessions[0].has_failed {
                self.read_sequences(index).await?;
            }
            self.take_turn(&turn).await?;
            if turn.waiting == Waiting::Compared {
                let line = if self.sessions[turn.session].is_busy() { "waits" } else { "does not wait" };
                results.push((format!("turn {}", index + 1), Ok(vec![line.to_owned()])));
            }
        }

        for (number, session) in (1..).zip(&mut self.sessions) {
            session.finish().await?;
            let labels = (1..).map(|statement| format!("session {number}, statement {statement}"));
            results.extend(labels.zip(session.answers.drain(..)));
        }
        self.read_sequences(turns.len()).await?;

        if let Some((changes, order)) = self.changes.as_ref().zip(self.server.changes) {
            // Concurrent transactions are sent in the order of their timestamps, not of their COMMIT statements.
            let order = if turns.len() > 1 { RowOrder::Unspecified } else { order };
            results.push(("changes".to_owned(), changes.take(order).await?));
        }
        Ok(results)
    }

    /// Does nothing while the first session cannot run a query, or could wait for another session's locks.
    async fn read_sequences(&mut self, turns_begun: usize) -> Result<()> {
        let (Some(sequences), [first, others @ ..]) = (&mut self.sequences, self.sessions.as_mut_slice()) else {
            return Ok(());
        };
        if !first.accepts_queries() || others.iter().any(|other| other.is_busy() || other.is_idle_in_transaction()) {
            return Ok(());
        }

        let moment = (self.steps_begun, turns_begun);
        match self.server.dialect {
            Dialect::Meridian => sequences.record(first, moment).await,
            Dialect::Postgres => sequences.catch_up(first, moment).await,
        }
    }

    async fn session(&mut self, index: usize) -> Result<&mut Session> {
        while self.sessions.len() <= index {
            let port = self.server.ports[self.sessions.len() % self.server.ports.len()];
            self.sessions.push(Session::connect(port, DATABASE).await?);
        }
        Ok(&mut self.sessions[index])
    }

    async fn take_turn(&mut self, turn: &Turn<'_>) -> Result<()> {
        let session = self.session(turn.session).await?;
        session.send(&turn.request).await?;
        if turn.waiting == Waiting::Never {
            session.finish().await?;
        }

        while !self.is_settled().await? {}
        Ok(())
    }

    /// Whether all busy sessions are blocked. One that finishes may release others, so that needs another look.
    async fn is_settled(&mut self) -> Result<bool> {
        for session in self.sessions.iter_mut().filter(|session| session.is_busy()) {
            if let Ok(finished) = timeout(POLL_INTERVAL, session.finish()).await {
                return finished.map(|()| false);
            }
        }

        for session in self.sessions.iter().filter(|session| session.is_busy()) {
            if !self.is_blocked(session.pid).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether a chain of waits, which may lead through a job, ends at a session that needs another turn. Other waits end
    /// by themselves: deadlocks, and waits for the locks of a finished transaction.
    async fn is_blocked(&self, pid: i32) -> Result<bool> {
        let mut seen = BTreeSet::from([pid]);
        let mut waiters = vec![pid];
        while let Some(waiter) = waiters.pop() {
            let blockers: Vec<i32> = self.admin.query_one("SELECT pg_blocking_pids($1)", &[&waiter]).await?.get(0);
            if self.sessions.iter().any(|other| other.is_idle_in_transaction() && blockers.contains(&other.pid)) {
                return Ok(true);
            }
            waiters.extend(blockers.into_iter().filter(|blocker| seen.insert(*blocker)));
        }
        Ok(false)
    }

    /// The problems that `CHECK TABLE` reports. PostgreSQL lacks the statement, and reports only its orphans.
    async fn check_tables(&mut self) -> Result<Answer> {
        let session = &mut self.sessions[0];
        if self.server.dialect == Dialect::Postgres {
            let sql = "SELECT relation || ': orphan ' || key FROM observer.orphans() WHERE is_validated";
            return Ok(session.query(sql).await?.map(|lines| sorted(rows(&lines))));
        }

        let tables = match session.query("SELECT * FROM observer.all_tables()").await? {
            Ok(tables) => tables,
            failure => return Ok(failure),
        };
        let mut problems = Vec::new();
        for table in rows(&tables) {
            let lines = session.query(&format!("CHECK TABLE {table}")).await?.with_context(|| table.to_owned())?;
            problems.extend(rows(&lines).map(|row| match orphan_key(row) {
                Some(key) => format!("{table}: orphan {key}"),
                None => format!("{table}: {row}"),
            }));
        }

        problems.sort();
        Ok(Ok(problems))
    }
}

/// The `Key (column)=(value)` in a row of `CHECK TABLE` that reports an orphan.
fn orphan_key(problem: &str) -> Option<&str> {
    let rest = problem.strip_prefix("foreign_key_violation|")?;
    rest.get(rest.find("Key (")?..rest.find(" is not present")?)
}

fn sorted<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut lines = Vec::from_iter(lines.map(str::to_owned));
    lines.sort();
    lines
}

async fn execute(client: &Client, sql: &str) -> Result<()> {
    bounded(async { Ok(client.batch_execute(sql).await?) }).await
}

async fn bounded<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(STEP_TIMEOUT, work).await.with_context(|| format!("no answer within {STEP_TIMEOUT:?}"))?
}

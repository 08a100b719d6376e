//! Runs one script with one method: first as a rehearsal on PostgreSQL, and then on Meridian.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use clock::Random;
use postgres_protocol::escape::escape_identifier;

use super::inspect::{Description, Queries, column, connect, ensure_equal, execute, literal};
use super::method::{self, Method, SCRATCH};
use super::points::Survey;
use super::script::{Script, SessionState};
use super::tables;
use crate::corpus::check_tables;
use crate::differential::programs::{DATABASE, Dialect, Server};

const MAX_REHEARSALS: usize = 12;
const ROLES: &str = "SELECT rolname FROM pg_roles";

/// A copy skips the sequence values that nodes have reserved. Without reservations, it must continue exactly.
const SETTINGS: &[&str] = &["default_sequence_cache = 1"];

/// Backups leave out the results of `ANALYZE`.
const FORGET_STATISTICS: &str = "DELETE FROM pg_statistic WHERE starelid >= 16384; DELETE FROM pg_statistic_ext_data;
    UPDATE pg_class SET reltuples = -1, relpages = 0 WHERE oid >= 16384 AND relkind IN ('r', 'm', 'p')";

pub(super) struct TestBed {
    meridian: Server,
    postgres: Server,
    queries: Queries,
    max_tables: usize,
    /// The roles that either server had at the start.
    initial_roles: Vec<String>,
}

/// The result of a trial that found no fault.
pub(super) enum Verdict {
    Equal {
        copies: usize,
        later_steps: usize,
    },
    /// The method found nothing to copy.
    Empty,
    Inconclusive(String),
}

/// A run on PostgreSQL that was interrupted at `point`.
struct Rehearsal<S: Script> {
    point: usize,
    answers: Vec<S::Answer>,
    /// The database before and after its dump, if there was one.
    dumped: Option<(Description, Description)>,
}

/// The first step whose answer differs from the rehearsal's.
#[derive(Debug, thiserror::Error)]
#[error("{report}")]
struct Divergence {
    report: String,
}

impl TestBed {
    pub async fn new(gateways: &[u16], postgres_port: u16, queries: &Path, max_tables: Option<usize>) -> Result<Self> {
        let meridian =
            Server { dialect: Dialect::Meridian, ports: gateways.to_vec(), settings: SETTINGS.to_vec(), changes: None };
        let postgres =
            Server { dialect: Dialect::Postgres, ports: vec![postgres_port], settings: Vec::new(), changes: None };
        let mut initial_roles = Vec::new();
        for server in [&meridian, &postgres] {
            initial_roles.extend(column(&connect(server, "postgres").await?, ROLES).await?);
        }

        let max_tables = max_tables.unwrap_or(usize::MAX);
        Ok(Self { meridian, postgres, queries: Queries::read(queries)?, max_tables, initial_roles })
    }

    pub fn node_count(&self) -> usize {
        self.meridian.ports.len()
    }

    pub async fn survey<S: Script>(&self, script: &S) -> Result<Survey> {
        let mut sessions = self.start(script, &self.postgres).await?;
        let observer = connect(&self.postgres, DATABASE).await?;
        let query = observer.prepare(&self.queries.survey).await?;

        let mut idle_points = Vec::new();
        for index in 0..script.step_count() {
            script.run(&mut sessions, index).await?;
            if let Some(row) = observer.query_opt(&query, &[]).await? {
                idle_points.push((index + 1, usize::try_from(row.get::<_, i64>(0))?));
            }
        }
        Ok(Survey { idle_points, step_count: script.step_count(), shared_steps: script.shared_steps() })
    }

    /// Copies the database at the first drawn point at which PostgreSQL can do so itself.
    pub async fn try_method<S: Script>(
        &self,
        script: &S,
        survey: &Survey,
        method: Method,
        random: &Random,
    ) -> Result<Verdict> {
        let mut reason = "its objects differ between the servers".to_owned();
        let mut points = survey.draw(method, random);
        for attempt in 1..=MAX_REHEARSALS {
            let Some(&point) = points.first() else { break };
            // If many points fail, an object that cannot be dumped is the likely cause, so look before its creation.
            points.retain(|other| if attempt < MAX_REHEARSALS / 3 { *other != point } else { *other < point });

            let place = || format!("with a copy before {}", script.locate(point));
            if method == Method::Tables {
                self.run_until(script, &self.meridian, point).await?;
                let restored = tables::restore_each(&self.meridian, &self.queries, self.max_tables, random).await;
                let (copies, later_steps) = restored.with_context(place)?;
                return Ok(if copies == 0 { Verdict::Empty } else { Verdict::Equal { copies, later_steps } });
            }

            match self.rehearse(script, point, method.is_dump()).await {
                Ok(rehearsal) => {
                    let base_point = survey.draw_before(point, random);
                    return self.judge(script, &rehearsal, method, base_point).await.with_context(place);
                }
                Err(error) => reason = format!("PostgreSQL fails {}: {error:#}", place()),
            }
        }
        Ok(Verdict::Inconclusive(reason))
    }

    /// Drops a script's databases and roles on both servers.
    pub async fn clean_up<S: Script>(&self, script: &S) -> Result<()> {
        self.clear(script, &self.meridian).await?;
        self.clear(script, &self.postgres).await
    }

    /// PostgreSQL's other copies are copies of files, so reconnecting stands for them.
    async fn rehearse<S: Script>(&self, script: &S, point: usize, dumps: bool) -> Result<Rehearsal<S>> {
        let (mut answers, state) = self.run_until(script, &self.postgres, point).await?;
        let mut dumped = None;
        if dumps {
            let before = self.inspect(&self.postgres).await?.0;
            method::by_dump(&self.postgres, &self.postgres).await?;
            dumped = Some((before, self.inspect(&self.postgres).await?.0));
        } else {
            execute(&connect(&self.postgres, DATABASE).await?, FORGET_STATISTICS).await?;
        }

        let mut sessions = S::open(&self.postgres, &state).await?;
        for index in point..script.step_count() {
            answers.push(script.run(&mut sessions, index).await?);
        }
        answers.iter().try_for_each(S::ensure_usable)?;
        Ok(Rehearsal { point, answers, dumped })
    }

    /// Runs the trial. A step that differs is the copy's fault unless it also differs after merely reconnecting.
    async fn judge<S: Script>(
        &self,
        script: &S,
        rehearsal: &Rehearsal<S>,
        method: Method,
        base_point: usize,
    ) -> Result<Verdict> {
        let mut result = self.run_with_copy(script, rehearsal, method, base_point).await;
        // A lease that moves can abort any transaction.
        if result.as_ref().is_err_and(|error| error.is::<Divergence>() && error.to_string().contains("40001")) {
            println!("the trial runs again after a serialization failure");
            result = self.run_with_copy(script, rehearsal, method, base_point).await;
        }
        let divergence = match result {
            Ok(verdict) => return Ok(verdict),
            Err(error) => error.downcast::<Divergence>()?,
        };

        if let Err(error) = self.run_without_copy(script, rehearsal.point).await
            && error.downcast_ref::<Divergence>().is_some_and(|control| control.report == divergence.report)
        {
            ensure!(S::MAY_DIFFER, "even without one, {error}");
            return Ok(Verdict::Inconclusive(format!("even without one, {error}")));
        }
        Err(divergence.into())
    }

    async fn run_with_copy<S: Script>(
        &self,
        script: &S,
        rehearsal: &Rehearsal<S>,
        method: Method,
        base_point: usize,
    ) -> Result<Verdict> {
        let source = &self.meridian;
        let target = if method == Method::Postgres { &self.postgres } else { source };
        let point = rehearsal.point;
        let collection = method::new_collection();

        let mut sessions = self.start(script, source).await?;
        rehearsal.compare(script, &mut sessions, 0..base_point).await?;
        method::back_up_base(source, method, &collection).await?;
        rehearsal.compare(script, &mut sessions, base_point..point).await?;
        let mut state = self.close(script, sessions).await?;

        let (original, known_problems) = self.inspect(source).await?;
        if original.is_empty() {
            return Ok(Verdict::Empty);
        }
        match method {
            Method::Backup | Method::Incremental | Method::PointInTime => {
                method::by_backup(source, method, &collection, &self.queries.damage).await?;
            }
            Method::Template => method::by_template(source).await?,
            Method::Dump => method::by_dump(source, target).await?,
            Method::Postgres => {
                // This creates the roles, which are not part of a dump.
                state = self.run_until(script, target, point).await?.1;
                method::by_dump(source, target).await?;
            }
            Method::Tables => bail!("single tables cannot replace a database"),
        }

        let (copy, mut problems) = self.inspect(target).await?;
        ensure_equal(&original, &copy, rehearsal.dump_of(script, &original).as_ref())?;
        problems.retain(|problem| !known_problems.contains(problem));
        ensure!(problems.is_empty(), "only in the copy: {}", problems.join("\n"));

        let mut sessions = S::open(target, &state).await?;
        rehearsal.compare(script, &mut sessions, point..script.step_count()).await?;
        Ok(Verdict::Equal { copies: 1, later_steps: script.step_count() - point })
    }

    async fn run_without_copy<S: Script>(&self, script: &S, point: usize) -> Result<()> {
        let rehearsal = self.rehearse(script, point, false).await?;
        let mut sessions = self.start(script, &self.meridian).await?;
        rehearsal.compare(script, &mut sessions, 0..point).await?;

        let state = self.close(script, sessions).await?;
        let mut sessions = S::open(&self.meridian, &state).await?;
        rehearsal.compare(script, &mut sessions, point..script.step_count()).await
    }

    /// Runs the steps before a point in a fresh database, and closes their sessions.
    async fn run_until<S: Script>(
        &self,
        script: &S,
        server: &Server,
        point: usize,
    ) -> Result<(Vec<S::Answer>, SessionState)> {
        let mut sessions = self.start(script, server).await?;
        let mut answers = Vec::new();
        for index in 0..point {
            answers.push(script.run(&mut sessions, index).await?);
        }
        Ok((answers, self.close(script, sessions).await?))
    }

    /// The database's description, and the problems that `CHECK TABLE` finds. A script may leave orphans on purpose.
    async fn inspect(&self, server: &Server) -> Result<(Description, Vec<String>)> {
        let client = connect(server, DATABASE).await?;
        let description = self.queries.describe_database(&client).await?;
        let problems = if server.dialect == Dialect::Meridian { check_tables(&client).await? } else { Vec::new() };
        Ok((description, problems))
    }

    async fn start<S: Script>(&self, script: &S, server: &Server) -> Result<S::Sessions> {
        self.clear(script, server).await?;
        server.create_empty_database().await?;
        S::open(server, &[]).await
    }

    /// No catalog lists custom settings, so every word of the script that could name one is tried.
    async fn close<S: Script>(&self, script: &S, sessions: S::Sessions) -> Result<SessionState> {
        let text = script.text();
        let words = text.split(|letter: char| !(letter.is_ascii_alphabetic() || "._".contains(letter)));
        let names: BTreeSet<&str> = words.filter(|word| word.trim_matches('.').contains('.')).collect();
        let query = self.queries.session.replace(":names", &literal(&Vec::from_iter(names).join(" ")));
        S::close(sessions, &query).await
    }

    /// Drops the databases, and the new roles that the script names.
    async fn clear<S: Script>(&self, script: &S, server: &Server) -> Result<()> {
        method::drop_database(server, SCRATCH).await?;
        method::drop_database(server, DATABASE).await?;

        let admin = connect(server, "postgres").await?;
        let text = script.text().to_lowercase().replace("\"\"", "\"");
        for role in column(&admin, ROLES).await? {
            if !self.initial_roles.contains(&role) && text.contains(&role.to_lowercase()) {
                let role = escape_identifier(&role);
                execute(&admin, &format!("DROP OWNED BY {role}; DROP ROLE {role}")).await?;
            }
        }
        Ok(())
    }
}

impl<S: Script> Rehearsal<S> {
    /// The description that PostgreSQL's dump gives to `original`.
    fn dump_of(&self, script: &S, original: &Description) -> Option<Description> {
        let (before, after) = self.dumped.as_ref()?;
        if self.point <= script.shared_steps() {
            return Some(after.clone());
        }

        // PostgreSQL has dumped another database, so only the changes carry over.
        let mut expected = original.clone();
        expected.extend(after.clone().into_iter().filter(|(name, value)| before.get(name) != Some(value)));
        Some(expected)
    }

    /// Runs steps, and fails with a [`Divergence`] unless they have the rehearsed answers.
    async fn compare(&self, script: &S, sessions: &mut S::Sessions, steps: Range<usize>) -> Result<()> {
        for index in steps {
            let answer = script.run(sessions, index).await?;
            if let Some(difference) = script.difference(&self.answers[index], answer) {
                let report = format!("{} differs:\n{difference}", script.locate(index));
                return Err(Divergence { report }.into());
            }
        }
        Ok(())
    }
}

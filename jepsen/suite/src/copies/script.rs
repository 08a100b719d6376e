//! Corpus files and random programs, as steps whose sessions can be closed and opened again.

use std::path::Path;

use anyhow::{Result, ensure};
use sqllogictest::{DefaultColumnType, Record, StatementExpect};

use super::inspect::column;
use crate::corpus::{FileSession, check_tables};
use crate::differential::programs::{self, DATABASE, Database, Dialect, Difference, Outcome, RowOrder, Server, Step};

/// Steps of a program between two comparisons of all tables.
const TABLES_EVERY: usize = 16;

/// For each session, the statements that restore its settings, prepared statements and role.
pub(super) type SessionState = Vec<Vec<String>>;

pub(super) trait Script {
    type Sessions;
    type Answer;

    /// Whether the servers can differ without a copy, in ways that only `jepsen differential` can judge.
    const MAY_DIFFER: bool;

    fn text(&self) -> String;

    fn step_count(&self) -> usize;

    /// The number of steps before the first that changes only one kind of server.
    fn shared_steps(&self) -> usize;

    /// Names a step in a report.
    fn locate(&self, index: usize) -> String;

    /// Statements of `state` may fail, such as a `PREPARE` whose table is gone. Later answers then show that.
    async fn open(server: &Server, state: &[Vec<String>]) -> Result<Self::Sessions>;

    /// Returns the rows of `state_query` in each session.
    async fn close(sessions: Self::Sessions, state_query: &str) -> Result<SessionState>;

    async fn run(&self, sessions: &mut Self::Sessions, index: usize) -> Result<Self::Answer>;

    /// Fails if an answer of PostgreSQL cannot serve as the expected one.
    fn ensure_usable(answer: &Self::Answer) -> Result<()>;

    fn difference(&self, expected: &Self::Answer, actual: Self::Answer) -> Option<String>;
}

/// Its steps are the records, and then `CHECK TABLE`.
pub(super) struct CorpusFile {
    records: Vec<Record<DefaultColumnType>>,
}

impl CorpusFile {
    pub fn read(path: &Path) -> Result<Self> {
        ensure!(path.is_file(), "{} is not a file", path.display());
        let mut records: Vec<Record<DefaultColumnType>> = sqllogictest::parse_file(path)?;
        records.retain(|record| matches!(record, Record::Statement { .. } | Record::Query { .. }));
        Ok(Self { records })
    }
}

impl Script for CorpusFile {
    type Sessions = (FileSession, Dialect);
    /// The difference from the recorded answer.
    type Answer = Option<String>;

    const MAY_DIFFER: bool = false;

    fn text(&self) -> String {
        self.records.iter().map(ToString::to_string).collect()
    }

    fn step_count(&self) -> usize {
        self.records.len() + 1
    }

    fn shared_steps(&self) -> usize {
        let first_unshared = self.records.iter().position(|record| match record {
            Record::Statement { conditions, expected, sql, .. } => {
                // A transaction ID means nothing to the other server.
                let is_unshared = !conditions.is_empty() || sql.contains("default pg_current_xact_id()");
                is_unshared && !matches!(expected, StatementExpect::Error(_))
            }
            _ => false,
        });
        first_unshared.unwrap_or(self.step_count())
    }

    fn locate(&self, index: usize) -> String {
        match self.records.get(index) {
            Some(Record::Statement { loc, .. } | Record::Query { loc, .. }) => format!("line {}", loc.line()),
            _ => "the final check".to_owned(),
        }
    }

    async fn open(server: &Server, state: &[Vec<String>]) -> Result<Self::Sessions> {
        let label = if server.dialect == Dialect::Meridian { "meridian" } else { "postgresql" };
        let session = FileSession::connect(label, server.ports[0], DATABASE).await?;
        for statement in state.iter().flatten() {
            session.client.batch_execute(statement).await.ok();
        }
        Ok((session, server.dialect))
    }

    async fn close(sessions: Self::Sessions, state_query: &str) -> Result<SessionState> {
        let mut statements = column(&sessions.0.client, state_query).await?;
        statements.sort();
        Ok(vec![statements])
    }

    async fn run(&self, sessions: &mut Self::Sessions, index: usize) -> Result<Self::Answer> {
        let (session, dialect) = sessions;
        match self.records.get(index) {
            Some(record) => Ok(session.run(record.clone()).await),
            None if *dialect == Dialect::Meridian => Ok(check_tables(&session.client).await?.pop()),
            None => Ok(None),
        }
    }

    fn ensure_usable(answer: &Self::Answer) -> Result<()> {
        ensure!(answer.is_none(), "{}", answer.as_deref().unwrap_or_default());
        Ok(())
    }

    fn difference(&self, _expected: &Self::Answer, actual: Self::Answer) -> Option<String> {
        actual
    }
}

pub(super) struct Program {
    steps: Vec<Step>,
    order: RowOrder,
}

impl Program {
    /// A portable program sends PostgreSQL's text to both servers.
    pub fn generate(grammar: Option<&Path>, seed: u64, is_portable: bool) -> Result<Self> {
        let mut steps = programs::steps(grammar, seed)?;
        if is_portable {
            for step in &mut steps {
                step.sql = Dialect::Postgres.apply(&step.sql).replace("/*meridian", "/*");
            }
        }
        Ok(Self { steps, order: programs::row_order(seed) })
    }
}

impl Script for Program {
    type Sessions = Database;
    type Answer = Outcome;

    const MAY_DIFFER: bool = true;

    fn text(&self) -> String {
        self.steps.iter().flat_map(|step| [step.sql.as_str(), "\n"]).collect()
    }

    fn step_count(&self) -> usize {
        self.steps.len()
    }

    fn shared_steps(&self) -> usize {
        self.steps.iter().take_while(|step| !step.sql.contains("/*meridian")).count()
    }

    fn locate(&self, index: usize) -> String {
        format!("step {} ({:.300})", index + 1, self.steps[index].sql)
    }

    async fn open(server: &Server, state: &[Vec<String>]) -> Result<Database> {
        let mut database = server.open_database().await?;
        for (session, statements) in state.iter().enumerate() {
            for statement in statements {
                database.query(session, statement).await.ok();
            }
        }
        Ok(database)
    }

    async fn close(mut database: Database, state_query: &str) -> Result<SessionState> {
        let mut state = SessionState::new();
        for session in 0..database.session_count() {
            state.push(database.query(session, state_query).await?);
        }

        // The observer differs between the servers. A new session has the right to drop it.
        database.query(state.len(), "DROP SCHEMA observer CASCADE").await?;
        Ok(state)
    }

    async fn run(&self, database: &mut Database, index: usize) -> Result<Outcome> {
        let reads_tables = (self.steps.len() - 1 - index).is_multiple_of(TABLES_EVERY);
        Ok(database.observe(&self.steps[index], reads_tables).await)
    }

    fn ensure_usable(answer: &Outcome) -> Result<()> {
        answer.ensure_usable()
    }

    fn difference(&self, expected: &Outcome, actual: Outcome) -> Option<String> {
        Difference::between(expected.clone(), actual, self.order).map(|difference| difference.to_string())
    }
}

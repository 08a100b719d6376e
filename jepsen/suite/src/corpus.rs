//! The sqllogictest files of `sql/tests/corpus`, on Meridian and on PostgreSQL: what they expect is what PostgreSQL answers.
//!
//! Each file runs in a database of its own. Values are compared in their text forms, `NULL` and `(empty)` aside; errors by SQLSTATE.
//! A record that Meridian does not answer so is marked `onlyif postgresql`, below a comment that says why, and is counted.
//! Files named `pg18-*.slt` are verified on PostgreSQL 18, and the others on 15.

pub mod released;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use clap::Args;
use jepsen_harness::cluster::{Cluster, connect, connect_to_database};
use jepsen_harness::postgres::Server;
use jepsen_workloads::client::STORED_TABLES;
use shortcuts::Shortcut;
use sqllogictest::{AsyncDB, Condition, DBOutput, DefaultColumnType, Record, Runner};
use tokio_postgres::{Client, SimpleQueryMessage, SimpleQueryRow};

use super::differential::{files_in, start_postgres};
use super::postgres18;

/// `jepsen corpus`
#[derive(Clone, Debug, Args)]
pub struct CorpusArguments {
    /// The loopback port of a running Meridian or PostgreSQL server that trusts the user `postgres`.
    #[arg(long)]
    port: u16,
    /// The sqllogictest files to run.
    #[arg(required = true)]
    files: Vec<PathBuf>,
}

/// Runs chosen files on a running server, each in a scratch database, and prints the records that fail.
///
/// # Errors
/// When a record fails.
pub async fn run_files(arguments: &CorpusArguments) -> Result<()> {
    let admin = connect(arguments.port).await?;
    let version: String = admin.query_one("SELECT version()", &[]).await?.get(0);
    let server = if version.contains("Meridian") { "meridian" } else { "postgresql" };

    let mut failures = 0;
    for (number, file) in arguments.files.iter().enumerate() {
        ensure!(file.is_file(), "{} is not a file", file.display());
        let database = format!("corpus_{}_{number}", std::process::id());
        let report = |error| {
            println!("{error}");
            failures += 1;
        };
        let ran = run_file(server, arguments.port, &[], &database, file, report).await;
        let dropped = admin.batch_execute(&format!("DROP DATABASE {database}")).await;
        println!("{}: ran {} records on {server}", file.display(), ran?);
        dropped?;
    }

    ensure!(failures == 0, "{failures} records fail on {server}");
    Ok(())
}

pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    let postgres = start_postgres(cluster, "corpus").await?;
    let theirs = run_selected("postgresql", postgres.port(), &[], |_, file| !needs_postgres_18(file)).await?;
    postgres.stop().await;

    let newer = match start_postgres_18(cluster).await? {
        Some(postgres) => run_selected("postgresql", postgres.port(), &[], |_, file| needs_postgres_18(file)).await?,
        None => 0,
    };

    let ours = run_selected("meridian", cluster.node(1).ports().sql, &[], |_, _| true).await?;
    Ok(format!("records pass: {theirs} on postgresql 15, {newer} on postgresql 18, {ours} on meridian"))
}

/// Reports a skip if PostgreSQL 18 is not installed.
pub(super) async fn start_postgres_18(cluster: &Cluster) -> Result<Option<Server>> {
    let Some(bin) = postgres18::find() else {
        println!("SKIPPED the files pg18-*.slt on PostgreSQL: {}", postgres18::MISSING);
        return Ok(None);
    };
    Server::start(&bin, &cluster.config().directory.join("corpus18"), 0).await.map(Some)
}

pub(super) fn needs_postgres_18(file: &Path) -> bool {
    file.file_name().is_some_and(|name| name.to_string_lossy().starts_with("pg18-"))
}

/// Runs one of so many parts of the corpus on the fresh Meridian server at a loopback port, and returns the number of
/// records that passed. `disabled` are the shortcuts that are off on the server, but not in this process.
///
/// # Errors
/// With every record that failed.
pub async fn run_part(port: u16, disabled: &[Shortcut], part: usize, parts: usize) -> Result<usize> {
    run_selected("meridian", port, disabled, |number, _| number % parts == part).await
}

/// `server` is the label in `onlyif` and `skipif` lines: `meridian` or `postgresql`.
async fn run_selected(
    server: &str,
    port: u16,
    disabled: &[Shortcut],
    selects: impl Fn(usize, &Path) -> bool,
) -> Result<usize> {
    let mut count = 0;
    let mut failures = Vec::new();
    let files = files_in("../sql/tests/corpus")?;
    for (number, file) in files.iter().enumerate() {
        if !selects(number, file) {
            continue;
        }
        let ran =
            run_file(server, port, disabled, &format!("corpus_{number}"), file, |error| failures.push(error)).await;
        count += ran.with_context(|| format!("{} on {server}", file.display()))?;
    }

    ensure!(failures.is_empty(), "{} records fail on {server}:\n{}", failures.len(), failures.join("\n"));
    Ok(count)
}

/// Runs a file to its end, and tells of each record that fails. Returns how many records are meant for the server.
async fn run_file(
    server: &str,
    port: u16,
    disabled: &[Shortcut],
    database: &str,
    file: &Path,
    mut fails: impl FnMut(String),
) -> Result<usize> {
    let mut session = FileSession::in_new_database(server, port, database).await?;
    disabled.iter().for_each(|shortcut| session.note_disabled(*shortcut));
    let count = run_records(&mut session, server, sqllogictest::parse_file(file)?, &mut fails).await;

    if server == "meridian" {
        check_tables(&session.client).await?.iter().for_each(|problem| fails(format!("{}: {problem}", file.display())));
    }
    Ok(count)
}

/// Reports each record that fails. Returns how many are meant for the server.
async fn run_records(
    session: &mut FileSession,
    server: &str,
    records: Vec<Record<DefaultColumnType>>,
    mut fails: impl FnMut(String),
) -> usize {
    let mut count = 0;
    for record in records {
        if let Record::Statement { conditions, .. } | Record::Query { conditions, .. } = &record {
            count += usize::from(is_meant_for(server, conditions));
        }
        if let Some(failure) = session.run(record).await {
            fails(failure);
        }
    }
    count
}

fn is_meant_for(server: &str, conditions: &[Condition]) -> bool {
    conditions.iter().all(|condition| match condition {
        Condition::OnlyIf { label } => label == server,
        Condition::SkipIf { label } => label != server,
    })
}

type Connector = Box<dyn FnMut() -> std::future::Ready<Result<Connection, QueryError>> + Send>;

/// The connection in which a file's records run.
pub(crate) struct FileSession {
    pub client: Arc<Client>,
    runner: Runner<Connection, Connector>,
}

impl FileSession {
    async fn in_new_database(server: &str, port: u16, database: &str) -> Result<Self> {
        connect(port).await?.batch_execute(&format!("CREATE DATABASE {database}")).await?;
        Self::connect(server, port, database).await
    }

    pub async fn connect(server: &str, port: u16, database: &str) -> Result<Self> {
        let client = Arc::new(connect_to_database(([127, 0, 0, 1], port).into(), database).await?);
        client.batch_execute("SET TimeZone = 'UTC'").await?;

        let mut connection = Some(Connection(client.clone()));
        let connector: Connector =
            Box::new(move || std::future::ready(Ok(connection.take().expect("a file uses one connection"))));
        let mut runner = Runner::new(connector);
        runner.add_label(server);

        let mut session = Self { client, runner };
        for shortcut in Shortcut::ALL.iter().filter(|shortcut| !shortcut.is_enabled()) {
            session.note_disabled(*shortcut);
        }
        Ok(session)
    }

    /// Skips the records that assert a shortcut's effect, which are marked `skipif NAME=off`.
    fn note_disabled(&mut self, shortcut: Shortcut) {
        self.runner.add_label(&format!("{}=off", shortcut.name()));
    }

    /// Runs a record if it is meant for the server, and describes its failure.
    pub async fn run(&mut self, record: Record<DefaultColumnType>) -> Option<String> {
        self.runner.run_async(record).await.err().map(|error| error.to_string())
    }
}

/// Checks the indexes and constraints of all tables that a file has left. Returns the problems.
pub(crate) async fn check_tables(client: &Client) -> Result<Vec<String>> {
    client.batch_execute("ROLLBACK; RESET SESSION AUTHORIZATION; RESET ALL").await?;

    let mut problems = Vec::new();
    for table in client.query(STORED_TABLES, &[]).await? {
        let check = format!("CHECK TABLE {}", table.get::<_, &str>(0));
        match client.simple_query(&check).await {
            Ok(messages) => problems.extend(messages.iter().filter_map(|message| match message {
                SimpleQueryMessage::Row(row) => Some(format!("{check}: {}", line(row))),
                _ => None,
            })),
            Err(error) => problems.push(format!("{check}: {}", describe(&error))),
        }
    }
    Ok(problems)
}

/// Shows the server's message, where the driver's error shows only "db error".
#[derive(Debug, thiserror::Error)]
#[error("{}", describe(.0))]
struct QueryError(#[from] tokio_postgres::Error);

fn describe(error: &tokio_postgres::Error) -> String {
    error.as_db_error().map_or_else(|| error.to_string(), |error| format!("{} {error}", error.code().code()))
}

struct Connection(Arc<Client>);

#[async_trait]
impl AsyncDB for Connection {
    type Error = QueryError;
    type ColumnType = DefaultColumnType;

    async fn run(&mut self, sql: &str) -> Result<DBOutput<DefaultColumnType>, Self::Error> {
        let mut output = DBOutput::StatementComplete(0);
        for message in self.0.simple_query(sql).await? {
            match (message, &mut output) {
                (SimpleQueryMessage::RowDescription(columns), _) => {
                    output = DBOutput::Rows { types: vec![DefaultColumnType::Any; columns.len()], rows: Vec::new() };
                }
                (SimpleQueryMessage::Row(row), DBOutput::Rows { rows, .. }) => rows.push(vec![line(&row)]),
                (SimpleQueryMessage::CommandComplete(rows), DBOutput::StatementComplete(count)) => *count = rows,
                _ => {}
            }
        }
        Ok(output)
    }

    async fn shutdown(&mut self) {}

    fn error_sql_state(error: &Self::Error) -> Option<String> {
        error.0.code().map(|state| state.code().to_owned())
    }
}

/// A row as the files write it, and sort it.
fn line(row: &SimpleQueryRow) -> String {
    let value = |place| match row.get(place) {
        None => "NULL".to_owned(),
        Some("") => "(empty)".to_owned(),
        Some(text) => text.replace('\n', "\\n"),
    };
    (0..row.len()).map(value).collect::<Vec<_>>().join(" ")
}

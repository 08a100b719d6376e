//! `meridian debug zip`: collects what is needed to diagnose a cluster, over SQL.
//!
//! It is used when things are broken, so a report that fails or hangs is noted in the archive and the rest goes on.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use meridian_client::{ConnectionFlags, Target};
use serde_json::{Map, Value};
use tempfile::NamedTempFile;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::timeout;
use tokio_postgres::{AsyncMessage, Client, SimpleQueryMessage, SimpleQueryRow};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// Those that need no quorum come first.
const REPORTS: &[(&str, &str)] = &[
    ("nodes", "SHOW NODES"),
    ("settings", "SHOW CLUSTER SETTINGS"),
    ("clocks", "SHOW CLOCK"),
    ("sessions", "SHOW SESSIONS"),
    ("transactions", "SHOW TRANSACTIONS"),
    ("locks", "SHOW LOCKS"),
    ("hot-keys", "SHOW HOT KEYS"),
    ("conflicts", "SHOW CONFLICTS"),
    ("unavailable-ranges", "SHOW UNAVAILABLE RANGES"),
    ("ranges", "SHOW RANGES"),
    ("hot-ranges", "SHOW HOT RANGES"),
    ("zones", "SHOW ALL ZONE CONFIGURATIONS"),
    ("zone-violations", "SHOW ZONE VIOLATIONS"),
    ("jobs", "SHOW JOBS"),
    ("databases", "SHOW DATABASES"),
    ("indexes", "SELECT * FROM pg_catalog.pg_indexes WHERE schemaname <> 'pg_catalog'"),
];

/// `meridian debug zip`
#[derive(Debug, Args)]
pub(super) struct DebugZip {
    /// The zip file to create. It must not exist.
    file: PathBuf,
    /// Time after which one report is given up.
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = topology::parse_duration)]
    timeout: Duration,
    #[command(flatten)]
    connection: ConnectionFlags,
}

pub(super) fn run(arguments: &DebugZip) -> Result<()> {
    let path = &arguments.file;
    ensure!(!path.exists(), "{} already exists", path.display());
    ensure!(!arguments.timeout.is_zero(), "--timeout must be greater than zero");
    let cannot_write = || format!("cannot write {}", path.display());

    // Only its owner can read it, and it gets its name once it is complete.
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(Path::new("."))).with_context(cannot_write)?;
    let mut archive = Archive { zip: ZipWriter::new(file.as_file_mut()), problems: Vec::new() };
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(collect(arguments, &mut archive))?;
    let is_complete = archive.problems.is_empty();
    archive.finish().with_context(cannot_write)?;
    file.persist_noclobber(path).with_context(cannot_write)?;

    println!("wrote {}{}", path.display(), if is_complete { "" } else { "; problems.txt in it lists what is missing" });
    Ok(())
}

async fn collect(arguments: &DebugZip, archive: &mut Archive<'_>) -> Result<()> {
    let (notices, mut received) = unbounded_channel();
    let mut source = Source { target: arguments.connection.target()?, client: None, limit: arguments.timeout, notices };
    source.client = Some(source.connect().await?);

    match source.query("SHOW DIAGNOSTICS").await {
        Ok(rows) => rows.iter().try_for_each(|row| archive.add_node_file(row))?,
        Err(error) => archive.note(&format!("SHOW DIAGNOSTICS: {error:#}")),
    }
    for (name, statement) in REPORTS {
        match source.query(statement).await {
            Ok(rows) => archive.add(&format!("cluster/{name}.json"), &format!("{:#}\n", to_json(&rows)))?,
            Err(error) => archive.note(&format!("{statement}: {error:#}")),
        }
        while let Ok(notice) = received.try_recv() {
            archive.note(&format!("{statement}: {notice}"));
        }
    }
    Ok(())
}

fn to_json(rows: &[SimpleQueryRow]) -> Value {
    let object = |row: &SimpleQueryRow| {
        let columns = row.columns().iter().enumerate();
        Map::from_iter(columns.map(|(at, column)| (column.name().to_owned(), Value::from(row.get(at)))))
    };
    rows.iter().map(object).collect()
}

/// A session that is replaced when it hangs or ends.
struct Source {
    target: Target,
    client: Option<Client>,
    limit: Duration,
    notices: UnboundedSender<String>,
}

impl Source {
    async fn connect(&mut self) -> Result<Client> {
        let notices = self.notices.clone();
        let connecting = self.target.connect(move |message| {
            if let AsyncMessage::Notice(notice) = message {
                let _ = notices.send(notice.message().to_owned());
            }
        });
        // A log-in may wait for a password to be typed.
        timeout(4 * self.limit, connecting).await.context("timed out logging in; try another node")?
    }

    async fn query(&mut self, statement: &str) -> Result<Vec<SimpleQueryRow>> {
        let client = match self.client.take().filter(|client| !client.is_closed()) {
            Some(client) => client,
            None => self.connect().await?,
        };
        let Ok(answer) = timeout(self.limit, client.simple_query(statement)).await else {
            // If this fails too, the statement ends with its connection.
            let _ = timeout(self.limit, self.target.cancel(&client.cancel_token())).await;
            anyhow::bail!("no answer within {:?}", self.limit);
        };
        self.client = Some(client);

        let rows = answer?.into_iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => Some(row),
            _ => None,
        });
        Ok(rows.collect())
    }
}

struct Archive<'a> {
    zip: ZipWriter<&'a mut File>,
    problems: Vec<String>,
}

impl Archive<'_> {
    fn add(&mut self, name: &str, contents: &str) -> Result<()> {
        let failed = || format!("cannot add {name} to the archive");
        self.zip.start_file(name, SimpleFileOptions::default().unix_permissions(0o600)).with_context(failed)?;
        self.zip.write_all(contents.as_bytes()).with_context(failed)
    }

    /// Adds a row of `SHOW DIAGNOSTICS`.
    fn add_node_file(&mut self, row: &SimpleQueryRow) -> Result<()> {
        let node: u64 = row.try_get("node_id")?.unwrap_or_default().parse()?;
        let name = format!("nodes/{node}/{}", row.try_get("file")?.unwrap_or_default().replace(['/', '\\'], "_"));
        match row.try_get("contents")? {
            Some(contents) => self.add(&name, contents)?,
            None => self.note(&format!("{name}: {}", row.try_get("error")?.unwrap_or_default())),
        }
        Ok(())
    }

    fn note(&mut self, problem: &str) {
        let line = problem.replace(char::is_control, " ");
        eprintln!("warning: {line}");
        self.problems.push(line + "\n");
    }

    fn finish(mut self) -> Result<()> {
        self.add("problems.txt", &self.problems.concat())?;
        Ok(self.zip.finish()?.sync_all()?)
    }
}

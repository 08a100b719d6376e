//! Describes a database with the queries of `jepsen/copies`, so that a copy can be compared with its original.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::connect_to_database;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::differential::programs::Server;

const MAX_DIFFERENCES_SHOWN: usize = 6;

/// The definitions and contents of objects, by kind and name. It has no OIDs.
pub(super) type Description = BTreeMap<String, String>;

/// The text of each file. Their headers say what they return.
pub(super) struct Queries {
    pub survey: String,
    pub session: String,
    pub objects: String,
    pub relations: String,
    pub damage: String,
    pub tables: String,
    pub dependents: String,
    pub writes: String,
}

impl Queries {
    pub fn read(directory: &Path) -> Result<Self> {
        let read = |name: &str| {
            let path = directory.join(name);
            std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
        };
        Ok(Self {
            survey: read("survey.sql")?,
            session: read("session.sql")?,
            objects: read("objects.sql")?,
            relations: read("relations.sql")?,
            damage: read("damage.sql")?,
            tables: read("tables.sql")?,
            dependents: read("dependents.sql")?,
            writes: read("writes.sql")?,
        })
    }

    pub async fn describe_database(&self, client: &Client) -> Result<Description> {
        describe(client, &format!("{}{}", self.objects, self.relations.replace(":table", "NULL"))).await
    }

    pub async fn describe_table(&self, client: &Client, table: &str) -> Result<Description> {
        describe(client, &self.relations.replace(":table", &literal(table))).await
    }
}

/// A row of `queries` is a name and a value, or a further query for such rows.
async fn describe(client: &Client, queries: &str) -> Result<Description> {
    execute(client, "SET search_path = pg_catalog; SET TimeZone = 'UTC'").await?;

    let mut description = Description::new();
    let mut pending = rows(client, queries).await.context("cannot read the catalog")?;
    while let Some(row) = pending.pop() {
        if let [name, value] = row.as_slice() {
            let previous = description.insert(name.clone(), value.clone());
            ensure!(previous.is_none(), "the catalog lists {name} twice");
        } else {
            pending.extend(rows(client, &row[0]).await.with_context(|| row[0].clone())?);
        }
    }

    execute(client, "RESET search_path").await?;
    Ok(description)
}

/// Fails unless each entry of `copy` equals that of the original, or that of PostgreSQL's `rehearsed` copy.
pub(super) fn ensure_equal(original: &Description, copy: &Description, rehearsed: Option<&Description>) -> Result<()> {
    let names: BTreeSet<&String> = original.keys().chain(copy.keys()).collect();
    let mut differences = Vec::new();
    for name in names {
        if [Some(original), rehearsed].into_iter().flatten().any(|other| other.get(name) == copy.get(name)) {
            continue;
        }

        let mut text = name.clone();
        for (label, side) in [("original", Some(original)), ("copy", Some(copy)), ("rehearsal", rehearsed)] {
            let Some(side) = side else { continue };
            text += &format!("\n  {label:>9}: {:.1000}", side.get(name).map_or("(missing)", String::as_str));
        }
        differences.push(text);
    }

    let count = differences.len();
    differences.truncate(MAX_DIFFERENCES_SHOWN);
    ensure!(count == 0, "{count} objects differ:\n{}", differences.join("\n"));
    Ok(())
}

pub(super) async fn connect(server: &Server, database: &str) -> Result<Client> {
    connect_to_database(([127, 0, 0, 1], server.ports[0]).into(), database).await
}

pub(super) async fn execute(client: &Client, sql: &str) -> Result<()> {
    client.batch_execute(sql).await.with_context(|| sql.to_owned())
}

/// The rows of all statements in `sql`, as text. NULL is empty.
pub(super) async fn rows(client: &Client, sql: &str) -> Result<Vec<Vec<String>>, tokio_postgres::Error> {
    let mut rows = Vec::new();
    for message in client.simple_query(sql).await? {
        if let SimpleQueryMessage::Row(row) = message {
            rows.push(Vec::from_iter((0..row.len()).map(|index| row.get(index).unwrap_or_default().to_owned())));
        }
    }
    Ok(rows)
}

/// The values of a query with one column.
pub(super) async fn column(client: &Client, sql: &str) -> Result<Vec<String>> {
    Ok(rows(client, sql).await.with_context(|| sql.to_owned())?.concat())
}

pub(super) fn literal(text: &str) -> String {
    postgres_protocol::escape::escape_literal(text)
}

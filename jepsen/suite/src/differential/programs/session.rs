//! A program's connection to a fresh database on one server.

use std::time::Duration;

use anyhow::{Context, Result};
use jepsen_harness::cluster::{connect, connect_to_database};
use tokio_postgres::{Client, SimpleQueryMessage};

use super::outcome::{Answer, Failure, Outcome};
use super::step::Step;

const DATABASE: &str = "jepsen_program";

/// The roles that the grammar may create.
const ROLES: &str = r#"jepsen_ann, "jepsen.Bob", jepsen_staff"#;

const STEP_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Session {
    client: Client,
}

/// Drops the database and the roles of the previous program.
pub(super) async fn clean_up(port: u16) -> Result<()> {
    let admin = connect(port).await?;
    for sql in [format!("DROP DATABASE IF EXISTS {DATABASE} WITH (FORCE)"), format!("DROP ROLE IF EXISTS {ROLES}")] {
        execute(&admin, &sql).await.with_context(|| format!("{sql} on port {port}"))?;
    }
    Ok(())
}

impl Session {
    /// The settings become the database's defaults, so that they survive `RESET ALL`.
    pub async fn open(port: u16, settings: &[&str]) -> Result<Self> {
        clean_up(port).await?;
        let admin = connect(port).await?;
        execute(&admin, &format!("CREATE DATABASE {DATABASE}")).await?;
        for setting in settings {
            execute(&admin, &format!("ALTER DATABASE {DATABASE} SET {setting}")).await?;
        }

        let client = connect_to_database(([127, 0, 0, 1], port).into(), DATABASE).await?;
        execute(&client, include_str!("observer.sql")).await?;
        Ok(Self { client })
    }

    /// Runs a step, then reads all tables.
    pub async fn observe(&self, sql: &str) -> Outcome {
        Outcome { result: self.query(sql).await, tables: self.query("SELECT * FROM observer.all_rows()").await }
    }

    /// Runs all steps, and observes only the last.
    pub async fn observe_last(self, steps: &[Step]) -> Result<Outcome> {
        let (last, earlier) = steps.split_last().context("the program is empty")?;
        for step in earlier {
            // Failing steps are part of a program.
            let _ = self.query(&step.sql).await;
        }
        Ok(self.observe(&last.sql).await)
    }

    async fn query(&self, sql: &str) -> Answer {
        let unanswered = |message| Failure { state: String::new(), message };
        let response = tokio::time::timeout(STEP_TIMEOUT, self.client.simple_query(sql)).await;
        let response = response.map_err(|_| unanswered(format!("no answer within {STEP_TIMEOUT:?}")))?;
        let messages = response.map_err(|error| match error.as_db_error() {
            Some(error) => Failure { state: error.code().code().to_owned(), message: error.message().to_owned() },
            None => unanswered(error.to_string()),
        })?;

        let mut lines: Vec<_> = messages.iter().filter_map(line).collect();
        lines.sort();
        Ok(lines)
    }
}

async fn execute(client: &Client, sql: &str) -> Result<()> {
    Ok(tokio::time::timeout(STEP_TIMEOUT, client.batch_execute(sql)).await.context("the server did not answer")??)
}

fn line(message: &SimpleQueryMessage) -> Option<String> {
    let (label, values): (_, Vec<_>) = match message {
        SimpleQueryMessage::RowDescription(columns) => {
            ("columns", columns.iter().map(|column| column.name()).collect())
        }
        SimpleQueryMessage::Row(row) => ("row", (0..row.len()).map(|index| row.get(index).unwrap_or("\\N")).collect()),
        SimpleQueryMessage::CommandComplete(count) => return Some(format!("count {count}")),
        _ => return None,
    };
    Some(format!("{label} [{}]", values.join("|")))
}

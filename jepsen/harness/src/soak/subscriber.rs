//! A PostgreSQL server that subscribes to the load's tables, and reconnects to any node by itself.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use jepsen_workloads::client::{Database, Rows, run_all_anywhere, run_anywhere};
use tokio::time::{Instant, sleep};

use super::tables::{self, fingerprint};
use crate::database::ProcessDatabase;
use crate::postgres::{self, Server};

/// Each table's name, columns, and definition for the subscriber, which has no `vector`. The table `evolving` is left out,
/// because its primary key changes.
const TABLES: &str = "SELECT c.oid::regclass::text, string_agg(attname, ', ' ORDER BY attnum), \
        concat_ws(', ', \
            string_agg(attname || ' ' || regexp_replace(format_type(atttypid, atttypmod), '^vector.*', 'text'), ', ' ORDER BY attnum), \
            (SELECT pg_get_constraintdef(k.oid) FROM pg_constraint k WHERE conrelid = c.oid AND contype = 'p')) \
    FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 \
    WHERE c.oid >= 16384 AND relkind = 'r' AND relname <> 'evolving' GROUP BY c.oid ORDER BY 1";

const PASSWORD: &str = "subscriber";
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Subscriber {
    _server: Server,
    database: ProcessDatabase,
    fingerprints: Vec<String>,
}

impl Subscriber {
    pub async fn start(publisher: &ProcessDatabase, directory: &Path) -> Result<Subscriber> {
        let programs = postgres::find().context("PostgreSQL's server is not installed; run .ci/tools postgres")?;
        let server = Server::start(&programs, directory, 0).await?;
        let database = ProcessDatabase::at(vec![([127, 0, 0, 1], server.port()).into()]);

        let mut statements = Vec::from(
            [
                "CREATE SCHEMA tpcc",
                "ALTER SYSTEM SET TimeZone = 'UTC'",
                "ALTER SYSTEM SET wal_receiver_timeout = '20s'",
                "ALTER SYSTEM SET wal_retrieve_retry_interval = '1s'",
                "SELECT pg_reload_conf()",
            ]
            .map(str::to_owned),
        );
        let (mut published, mut fingerprints) = (Vec::new(), Vec::new());
        for row in run_anywhere(publisher, TABLES).await? {
            let [table, columns, definition] = [0, 1, 2].map(|at| row[at].as_deref().unwrap_or_default());
            statements.push(format!("CREATE TABLE {table} ({definition})"));
            fingerprints.push(fingerprint(table, columns, "true"));
            // A schema change adds a column to this table. Another changes a type, which a column list would prevent.
            published.push(if table == "tpcc.customer" { format!("{table} ({columns})") } else { table.to_owned() });
        }

        let publish = format!(
            "CREATE ROLE feed LOGIN REPLICATION PASSWORD '{PASSWORD}' IN ROLE pg_read_all_data; \
             CREATE PUBLICATION soak FOR TABLE {}",
            published.join(", ")
        );
        publisher.connect(0).await?.run(&publish).await?;

        let hosts = Vec::from_iter(publisher.addresses.iter().map(|address| address.ip().to_string())).join(",");
        let ports = Vec::from_iter(publisher.addresses.iter().map(|address| address.port().to_string())).join(",");
        statements.push(format!(
            "CREATE SUBSCRIPTION soak CONNECTION 'host={hosts} port={ports} dbname={} user=feed password={PASSWORD} \
             sslmode=require connect_timeout=3' PUBLICATION soak",
            publisher.name
        ));
        let mut client = database.connect(0).await?;
        for sql in &statements {
            client.run(sql).await.with_context(|| sql.clone())?;
        }
        Ok(Subscriber { _server: server, database, fingerprints })
    }

    /// Waits until it has the publisher's rows. REQUIRES: the load has ended.
    pub async fn compare(&self, publisher: &ProcessDatabase) -> Result<String> {
        let start = Instant::now();
        loop {
            match tables::compare(&self.read(&self.database).await?, &self.read(publisher).await?) {
                Ok(rows) => return Ok(format!("{rows} rows of {} tables are equal", self.fingerprints.len())),
                Err(error) if start.elapsed() > CATCH_UP_TIMEOUT => return Err(error),
                Err(_) => sleep(Duration::from_secs(5)).await,
            }
        }
    }

    async fn read(&self, database: &ProcessDatabase) -> Result<Rows> {
        Ok(run_all_anywhere(database, &Vec::from_iter(self.fingerprints.iter().map(String::as_str))).await?.concat())
    }
}

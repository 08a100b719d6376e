//! A rolling upgrade of three real processes from the previous release, under pgbench.
//!
//! ```text
//!   upgrade with a hold (SIGTERM) ─▶ roll back (kill -9) ─▶ upgrade (SIGTERM) ─▶ release the hold ─▶ old binary is refused
//!     ─▶ convert each store in turn (SIGTERM, or kill -9)
//! ```
//!
//! Clients use the two nodes that are not being restarted. After each restart, the restarted node changes the schema
//! and all nodes read the result, so that each binary reads what the other one wrote.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use tokio_postgres::SimpleQueryMessage;
use tokio_postgres::error::SqlState;

use crate::cluster::{Cluster, ClusterConfig, Signal, child_command, find_binary};
use crate::pgbench;

/// The longest time for which a gateway may acknowledge no transaction.
const GAP_MAX: Duration = Duration::from_secs(5);

/// Longer than the delay of automatic finalization.
const HOLD_TIME: Duration = Duration::from_secs(19);

/// How long to wait for a change of state.
const PATIENCE: Duration = Duration::from_secs(60);

/// Cluster versions, and the statements that they refuse.
const GATED: [(&[u32], &[&str]); 3] = [(&[4], GATED_BY_5), (&[4, 5], GATED_BY_6), (&[5], HINTS_GATED_BY_6)];

/// Version 4 stores no tuning hints at all, and drops them with a warning.
const HINTS_GATED_BY_6: &[&str] = &["CREATE TABLE compressed (body text COMPRESSION lz4)"];

const GATED_BY_6: &[&str] = &[
    "SELECT pg_current_snapshot()",
    "CREATE SEQUENCE viewed; CREATE VIEW of_sequence AS SELECT last_value FROM viewed",
    "CREATE VIEW distinct_sets AS SELECT 1 AS one GROUP BY DISTINCT (), ()",
    "ALTER ROLE root SET role_limit.weight = 100",
    "CREATE EXTERNAL CONNECTION gated AS 'nodelocal://1/gated'",
    "REVOKE EXECUTE ON FUNCTION pg_sleep FROM PUBLIC",
    "GRANT SET ON PARAMETER session_replication_role TO pg_monitor",
    "CREATE FUNCTION methods() RETURNS SETOF pg_am LANGUAGE sql AS 'TABLE pg_am'",
    "ALTER ROLE ALL SET app.upgraded = on",
    "GRANT pg_checkpoint TO root",
    "CREATE TABLE computed (n int, twice int GENERATED ALWAYS AS (2 * n) VIRTUAL)",
    "CREATE TABLE own_not_null (n int NOT NULL NO INHERIT)",
    "CREATE TABLE unenforced (n int CHECK (n > 0) NOT ENFORCED)",
    "CREATE TABLE periods (k int4range, during daterange, PRIMARY KEY (k, during WITHOUT OVERLAPS))",
    "CREATE TABLE estimated (n int); CREATE STATISTICS ON (n + 1) FROM estimated",
    "GRANT pg_monitor TO root WITH SET FALSE",
    "GRANT MAINTAIN ON s1.items TO pg_monitor",
    "ALTER ROLE root SET postgresql_version = 15",
    "SELECT lo_create(0)",
    "CREATE SUBSCRIPTION gated CONNECTION '' PUBLICATION p WITH (connect = false)",
    "CREATE FUNCTION watch() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'",
    "BACKUP TABLE s1.items INTO 'nodelocal://1/proven' WITH verify_restore",
    "CREATE OPERATOR === (function = int4eq, leftarg = int, rightarg = int);
     CREATE VIEW any_equal AS SELECT 1 === ANY (ARRAY[1])",
    "CREATE TABLE ascending (id uuid DEFAULT uuidv7())",
    "CREATE TABLE endless (span interval); INSERT INTO endless VALUES ('infinity')",
    "CREATE TABLE paths (path jsonpath[]); INSERT INTO paths VALUES (ARRAY['$.a.integer()'::jsonpath])",
    "CREATE TABLE endless_default (span interval DEFAULT '-infinity')",
    "DO $$ BEGIN EXECUTE format('CREATE TABLE deep_default (j jsonb DEFAULT %L)', repeat('[', 128) || repeat(']', 128)); END $$",
    "CREATE TABLE deep (j jsonb) PARTITION BY LIST (j);
     CREATE TABLE deep_bound PARTITION OF deep FOR VALUES IN ((repeat('[', 128) || repeat(']', 128))::jsonb)",
    "CREATE TABLE spans (span interval) PARTITION BY LIST (span);
     CREATE TABLE endless_spans PARTITION OF spans FOR VALUES IN ('infinity')",
    "CREATE TYPE timed AS (span interval); CREATE VIEW endless_field AS SELECT '(infinity)'::timed AS field",
    "CREATE OPERATOR FAMILY gated USING hash",
    "CREATE PUBLICATION gated FOR TABLE s1.items WITH (publish = 'insert')",
    "SELECT pg_create_logical_replication_slot('gated', 'pgoutput', true)",
    "SELECT pg_current_wal_lsn()",
    "SELECT pg_logical_emit_message(true, 'gated', '')",
    "SELECT pg_replication_origin_create('gated')",
    "CREATE CHANGEFEED FOR s1.items INTO 'nodelocal://1/changes'",
    "SET CLUSTER SETTING max_slot_wal_keep_size = '1GiB'",
    "GRANT pg_create_subscription TO root",
    "CREATE VIEW origin_id AS SELECT pg_replication_origin_oid('gated')",
    "CREATE VIEW published AS SELECT relid FROM pg_get_publication_tables('gated')",
    "CREATE VIEW subscribed AS SELECT subname FROM pg_subscription_status",
    "CREATE VIEW newer_path AS SELECT '[1]'::jsonb @? '$[0].integer()' AS found",
    "CREATE VIEW frozen_age AS SELECT age(datfrozenxid) FROM pg_database",
    "CREATE TABLE collations (chosen regcollation)",
    "CREATE VIEW any_one AS SELECT any_value(1)",
    "CREATE VIEW binary_match AS SELECT 'a'::bytea LIKE ANY (ARRAY['a'::bytea])",
    "CREATE TABLE spots (p point); CREATE PROCEDURE shift_spots() BEGIN ATOMIC UPDATE spots SET p[0] = 1; END",
    "CREATE VIEW markup AS SELECT xmlelement(NAME a)",
    "CREATE TABLE merged (n int); CREATE VIEW merged_view AS SELECT n FROM merged;
     CREATE PROCEDURE clear_merged() BEGIN ATOMIC
     MERGE INTO merged_view USING (SELECT 1) one ON true WHEN MATCHED THEN DELETE; END",
    "CREATE VIEW live_rows AS SELECT pg_stat_get_live_tuples('s1.items'::regclass)",
];

const GATED_BY_5: &[&str] = &[
    "CREATE FUNCTION head(VARIADIC a int[]) RETURNS int LANGUAGE sql AS 'SELECT a[1]';
     CREATE VIEW heads AS SELECT head(VARIADIC a => ARRAY[1])",
    "BEGIN; PREPARE TRANSACTION 'gated'",
    "CREATE TABLE readings (day date); CREATE INDEX ON readings USING brin (day)",
    "CREATE TYPE floatrange AS RANGE (subtype = float8)",
    "CREATE COLLATION swedish (provider = icu, locale = 'sv')",
    "CREATE TABLE towns (name text COLLATE \"sv-x-icu\" PRIMARY KEY)",
    "CREATE AGGREGATE product(int) (sfunc = int4mul, stype = int)",
    "CREATE OPERATOR ### (function = int4mul, leftarg = int, rightarg = int)",
    "CREATE VIEW own_transaction AS SELECT txid_current()",
    "CREATE TABLE by_key (k int) PARTITION BY LIST (k)",
    "CREATE TABLE deferred_key (k int PRIMARY KEY DEFERRABLE)",
    "CREATE TABLE converted_key (k numeric PRIMARY KEY, parent int REFERENCES converted_key)",
    "CREATE TABLE replicated (k int); ALTER TABLE replicated REPLICA IDENTITY FULL",
    "GRANT pg_read_server_files TO root",
    "BACKUP INTO 'nodelocal://1/upgrade'",
    "CREATE EXTENSION pg_stat_statements",
    "CREATE EXTENSION citext",
    "CREATE TABLE transaction_ids (id xid8)",
    "CREATE DATABASE regional PRIMARY REGION r1 REGIONS r2, r3",
    "CREATE VIEW gateway AS SELECT gateway_region()",
    "CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * n'; \
     CREATE TABLE doubled (n int, m int GENERATED ALWAYS AS (twice(n)) STORED)",
    "CREATE FUNCTION thrice(n int) RETURNS int RETURN 3 * n",
    "CREATE TABLE item_history (was s1.items)",
    "ALTER DATABASE postgres CONNECTION LIMIT 500",
    "SET CLUSTER SETTING server.time_until_store_dead = '10m'",
];

/// `jepsen upgrade`
#[derive(Clone, Debug, Args)]
pub struct UpgradeArguments {
    /// The `meridian` binary of the previous release.
    #[arg(long)]
    pub from: PathBuf,
}

/// Runs the whole procedure on a fresh cluster.
///
/// # Errors
/// If a step fails; the data and logs are then kept.
pub async fn run(arguments: &UpgradeArguments) -> Result<()> {
    let old = arguments.from.canonicalize().with_context(|| format!("cannot find {}", arguments.from.display()))?;
    let directory = tempfile::TempDir::with_prefix("meridian-upgrade-")?;
    let config = ClusterConfig { binary: old.clone(), ..ClusterConfig::in_directory(directory.path())? };
    let mut upgrade = Upgrade { cluster: Cluster::start(config).await?, schemas: 0 };

    let result = upgrade.run(&old, &find_binary()?).await;
    if result.is_err() {
        upgrade.cluster.print_logs();
        println!("data and logs are kept in {}", directory.keep().display());
    }
    result
}

struct Upgrade {
    cluster: Cluster,
    /// Number of schemas that [`Upgrade::check_schema_changes`] has created.
    schemas: usize,
}

impl Upgrade {
    async fn run(&mut self, old: &Path, new: &Path) -> Result<()> {
        pgbench::initialise(&self.cluster, 1).await?;
        self.check_schema_changes(0).await?;

        self.restart("upgrade", 0, new, Signal::Terminate).await?;
        let old_version = version(&self.cluster, 0).await?;
        self.expect_gated(&old_version, "runs an older binary").await?;
        query(&self.cluster, 0, &format!("SET CLUSTER SETTING cluster.preserve_downgrade_option = '{old_version}'"))
            .await?;
        for node in 1..3 {
            self.restart("upgrade", node, new, Signal::Terminate).await?;
        }
        self.stage("hold", &[0, 1, 2], async |_| {
            tokio::time::sleep(HOLD_TIME).await;
            Ok(())
        })
        .await?;
        self.expect_gated(&old_version, "cluster.preserve_downgrade_option is set").await?;

        for (name, binary, signal) in [("roll back", old, Signal::Kill), ("upgrade", new, Signal::Terminate)] {
            for node in 0..3 {
                self.restart(name, node, binary, signal).await?;
            }
        }

        self.finalize(&old_version).await?;
        self.expect_refused(old).await?;
        self.cluster.node_mut(2).set_binary(new);
        self.cluster.restart(2).await?;
        self.check_schema_changes(2).await?;

        for (node, signal) in [Signal::Terminate, Signal::Kill, Signal::Terminate].into_iter().enumerate() {
            self.convert(node, new, signal).await?;
        }
        println!("upgraded from version {old_version} to {}: nothing lost", version(&self.cluster, 2).await?);
        Ok(())
    }

    /// Runs one operation under load.
    async fn stage(
        &mut self,
        name: &str,
        gateways: &[usize],
        operation: impl AsyncFnOnce(&mut Cluster) -> Result<()>,
    ) -> Result<()> {
        let once_loaded = async |cluster: &mut Cluster| {
            tokio::time::sleep(Duration::from_millis(500)).await;
            operation(cluster).await
        };
        let ((), load) =
            pgbench::under_load(&mut self.cluster, gateways, once_loaded).await.context(name.to_owned())?;

        println!("{name}: {load}");
        ensure!(load.longest_gap <= GAP_MAX, "{name}: a gap exceeds {GAP_MAX:?}\n{}", load.complaints);
        Ok(())
    }

    async fn restart(&mut self, name: &str, node: usize, binary: &Path, signal: Signal) -> Result<()> {
        let gateways = [(node + 1) % 3, (node + 2) % 3];
        self.stage(&format!("{name} node {}", node + 1), &gateways, async |cluster| {
            cluster.node_mut(node).signal(signal).await?;
            cluster.node_mut(node).set_binary(binary);
            cluster.restart(node).await
        })
        .await?;
        self.check_schema_changes(node).await
    }

    /// Converts a node's store to RocksDB. A binary without that engine rewrites it with fjall.
    async fn convert(&mut self, node: usize, binary: &Path, signal: Signal) -> Result<()> {
        let gateways = [(node + 1) % 3, (node + 2) % 3];
        self.stage(&format!("convert node {}", node + 1), &gateways, async |cluster| {
            cluster.node_mut(node).signal(signal).await?;
            let data = cluster.node(node).data();
            let output = child_command(binary).args(["store", "convert", "--data"]).arg(&data).output().await?;
            ensure!(output.status.success(), "the conversion failed: {}", String::from_utf8_lossy(&output.stderr));
            let engine = if data.join("engine/rocksdb").is_dir() { "RocksDB" } else { "fjall" };
            println!("node {} now has a {engine} store", node + 1);
            cluster.restart(node).await
        })
        .await?;
        self.check_schema_changes(node).await
    }

    async fn finalize(&mut self, old_version: &str) -> Result<()> {
        self.stage("finalize", &[0, 1, 2], async |cluster| {
            query(cluster, 1, "RESET CLUSTER SETTING cluster.preserve_downgrade_option").await?;
            for node in 0..3 {
                wait_for("finalization", async || Ok(version(cluster, node).await? != old_version)).await?;
            }
            Ok(())
        })
        .await?;

        for statement in gated_at(old_version.parse()?) {
            query(&self.cluster, 0, statement).await?;
        }
        Ok(())
    }

    async fn expect_gated(&self, old_version: &str, reason: &str) -> Result<()> {
        let client = self.cluster.connect(0).await?;
        let mut ungated = Vec::new();
        for statement in gated_at(old_version.parse()?) {
            let result = client.batch_execute(statement).await;
            let error = result.as_ref().err().and_then(tokio_postgres::Error::as_db_error);
            let is_gated = error.is_some_and(|error| {
                *error.code() == SqlState::FEATURE_NOT_SUPPORTED && error.message().contains(reason)
            });
            ungated.extend((!is_gated).then(|| format!("{statement}: {result:?}")));
        }
        ensure!(ungated.is_empty(), "expected 0A000 with \"{reason}\" from\n{}", ungated.join("\n"));
        Ok(())
    }

    /// The old binary must refuse a finalized store. Leaves the last node stopped.
    async fn expect_refused(&mut self, old: &Path) -> Result<()> {
        let node = self.cluster.node_mut(2);
        node.signal(Signal::Kill).await?;
        node.set_binary(old);
        node.start().await?;

        wait_for("the old binary to exit", async || Ok(!node.is_running().await)).await?;
        ensure!(node.log_contains("start the node with a newer build"), "the old binary exited for another reason");
        Ok(())
    }

    /// Creates and fills a schema through one node, reads all such schemas through every node as their roles, and
    /// compares the replicas.
    async fn check_schema_changes(&mut self, through: usize) -> Result<()> {
        self.schemas += 1;
        let client = self.cluster.connect(through).await?;
        for statement in include_str!("upgrade.sql").replace('#', &self.schemas.to_string()).lines() {
            client.batch_execute(statement).await.with_context(|| statement.to_owned())?;
        }

        for (node, schema) in (0..3).flat_map(|node| (1..=self.schemas).map(move |schema| (node, schema))) {
            let sql = format!(
                "SET ROLE reader{schema}; SET vectorize = 'always'; SET distsql = 'always'; SELECT * FROM s{schema}.totals"
            );
            let rows = query(&self.cluster, node, &sql).await?;
            ensure!(rows == [["400", "80200"]], "node {}: {sql}: {rows:?}", node + 1);
        }

        let ranges = client.query("CHECK REPLICAS", &[]).await?;
        ensure!(!ranges.is_empty(), "CHECK REPLICAS checked nothing");
        for range in ranges {
            let status: &str = range.try_get("status")?;
            ensure!(status == "consistent", "a range is {status}: {}", range.try_get::<_, &str>("detail")?);
        }
        Ok(())
    }
}

fn gated_at(version: u32) -> Vec<&'static str> {
    let refused = GATED.iter().filter(|(versions, _)| versions.contains(&version));
    refused.flat_map(|(_, statements)| *statements).copied().collect()
}

async fn query(cluster: &Cluster, node: usize, sql: &str) -> Result<Vec<Vec<String>>> {
    let messages = cluster.connect(node).await?.simple_query(sql).await.with_context(|| sql.to_owned())?;
    let row = |message| match message {
        SimpleQueryMessage::Row(row) => {
            Some((0..row.len()).map(|at| row.get(at).unwrap_or("NULL").to_owned()).collect())
        }
        _ => None,
    };
    Ok(messages.into_iter().filter_map(row).collect())
}

async fn version(cluster: &Cluster, node: usize) -> Result<String> {
    Ok(query(cluster, node, "SHOW CLUSTER SETTING version").await?.concat().concat())
}

async fn wait_for(what: &str, mut has_happened: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let poll = async {
        while !has_happened().await? {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    };
    tokio::time::timeout(PATIENCE, poll).await.with_context(|| format!("timed out waiting for {what}"))?
}

//! Restores into other clusters, from damaged files, and through interruptions. The script `restore` covers the options.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::support::{Node, eventually, repository};

const COLLECTION: &str = "'nodelocal://1/backups'";

#[tokio::test]
async fn every_reference_follows_its_object_into_another_cluster() -> Result<()> {
    let directory = tempfile::tempdir()?;
    // The target starts first, so its row IDs are below the source's.
    let target = start(&directory, "target").await?;
    let source = start(&directory, "source").await?;
    let (from, to) = (source.connect().await?, target.connect().await?);
    for sql in [
        "CREATE ROLE alice LOGIN PASSWORD 'secret'; CREATE ROLE bob ROLE alice",
        "CREATE DATABASE shop",
        "ALTER ROLE alice IN DATABASE shop SET work_mem = '7MB'",
        "ALTER RANGE default CONFIGURE ZONE USING gc.ttlseconds = 5555",
        "SET CLUSTER SETTING server.time_until_store_dead = '7m'",
    ] {
        rows(&from, sql).await?;
    }
    let shop = source.connect_to("shop").await?;
    run_file(&shop, "objects.sql").await?;
    let last_row_id: i64 = from.query_one("SELECT unique_rowid()", &[]).await?.get(0);
    rows(&from, &format!("BACKUP INTO {COLLECTION} WITH verify_restore")).await?;
    let expected = run_file(&shop, "probes.sql").await?;

    rows(&to, "CREATE ROLE other; CREATE ROLE bob").await?;
    rows(&to, &format!("RESTORE FROM LATEST IN {COLLECTION}")).await?;
    assert!(to.query_one("SELECT unique_rowid()", &[]).await?.get::<_, i64>(0) > last_row_id);
    assert_eq!(rows(&target.log_in("alice", "shop").await?, "SHOW work_mem").await?, ["7MB"]);
    for sql in [
        "SELECT rolpassword, pg_has_role(oid, 'bob', 'member') FROM pg_authid WHERE rolname = 'alice'",
        "SHOW ZONE CONFIGURATION FOR RANGE default",
        "SHOW CLUSTER SETTING server.time_until_store_dead",
    ] {
        assert_eq!(rows(&to, sql).await?, rows(&from, sql).await?, "{sql}");
    }

    rows(&to, &format!("RESTORE DATABASE shop FROM LATEST IN {COLLECTION} WITH new_db_name = 'copy'")).await?;
    for database in ["shop", "copy"] {
        let found = run_file(&target.connect_to(database).await?, "probes.sql").await?;
        found.iter().zip(&expected).for_each(|(found, expected)| assert_eq!(found, expected, "in {database}"));
    }
    Ok(())
}

#[tokio::test]
async fn a_slot_still_gets_changes_after_its_database_is_replaced() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (source, target) = (start(&directory, "source").await?, start(&directory, "target").await?);
    let (from, to) = (source.connect().await?, target.connect().await?);
    rows(&from, "CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION p FOR TABLE t").await?;
    rows(&from, &format!("BACKUP INTO {COLLECTION}")).await?;

    rows(&to, "SELECT pg_create_logical_replication_slot('s', 'pgoutput')").await?;
    rows(&to, &format!("RESTORE FROM LATEST IN {COLLECTION}")).await?;
    rows(&to, "INSERT INTO t VALUES (1)").await?;

    let kinds = "SELECT string_agg(chr(get_byte(data, 0)), '')
        FROM pg_logical_slot_get_binary_changes('s', NULL, NULL, 'proto_version', '1', 'publication_names', 'p')";
    assert_eq!(rows(&to, kinds).await?, ["BRIC"]);
    Ok(())
}

#[tokio::test]
async fn an_ordinary_role_backs_up_and_restores_its_own_large_objects() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let node = start(&directory, "node").await?;
    let admin = node.connect().await?;
    rows(&admin, "CREATE ROLE keeper CREATEDB IN ROLE pg_read_server_files, pg_write_server_files").await?;
    rows(&admin, "CREATE DATABASE shop OWNER keeper").await?;
    let (other, keeper) = (node.connect_to("shop").await?, node.connect_to("shop").await?);
    rows(&keeper, "SET ROLE keeper").await?;
    let backup = format!("BACKUP DATABASE shop INTO {COLLECTION} WITH revision_history");
    let increment = format!("BACKUP DATABASE shop INTO LATEST IN {COLLECTION} WITH revision_history");
    let restore = |name: &str| format!("RESTORE DATABASE shop FROM LATEST IN {COLLECTION} WITH new_db_name = '{name}'");

    rows(&other, "BEGIN; SELECT lo_create(0); ROLLBACK").await?;
    rows(&keeper, &backup).await?;
    rows(&keeper, "SELECT lo_from_bytea(7, 'own')").await?;
    rows(&keeper, &increment).await?;
    rows(&keeper, &restore("copy")).await?;
    let probe = "SELECT lo_get(oid) = 'own' AND pg_get_userbyid(lomowner) = 'keeper' FROM pg_largeobject_metadata";
    assert_eq!(rows(&node.connect_to("copy").await?, probe).await?, ["t"]);

    // Those of other roles are left out with a warning, even if they are readable or deleted.
    let contents = "SELECT string_agg(loid || encode(data, 'escape'), ' ' ORDER BY loid) FROM pg_largeobject";
    let warnings = "SELECT count(*) FROM pg_jobs WHERE running_status LIKE '%lacks large objects%: 6, 8, 9'";
    rows(&other, "SELECT lo_from_bytea(id, 'other') FROM unnest('{6,8,9}'::oid[]) id").await?;
    rows(&other, "GRANT SELECT ON LARGE OBJECT 6 TO PUBLIC; SELECT lo_unlink(9)").await?;
    rows(&keeper, &increment).await?;
    assert_eq!(rows(&admin, warnings).await?, ["1"]);
    rows(&admin, &restore("partial")).await?;
    assert_eq!(rows(&node.connect_to("partial").await?, contents).await?, ["7own"]);

    // An object that was left out is complete once it is included.
    rows(&other, "ALTER LARGE OBJECT 8 OWNER TO keeper; SELECT lo_unlink(6)").await?;
    rows(&keeper, &increment).await?;
    rows(&keeper, &increment).await?;
    rows(&keeper, &restore("inherited")).await?;
    assert_eq!(rows(&node.connect_to("inherited").await?, contents).await?, ["7own 8other"]);

    rows(&other, "ALTER LARGE OBJECT 7 OWNER TO postgres").await?;
    rows(&keeper, &format!("{backup}, verify_restore")).await?;
    assert_eq!(rows(&admin, "SELECT count(backup_time) FROM pg_backup_proofs").await?, ["0"]);
    rows(&other, &backup).await?;
    fails(&keeper, &restore("planted"), "42501").await?;
    Ok(())
}

#[tokio::test]
async fn large_values_are_in_backups_templates_and_history() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let node = start(&directory, "node").await?;
    let admin = node.connect().await?;
    rows(&admin, "CREATE DATABASE shop").await?;

    let shop = node.connect_to("shop").await?;
    let contents = "SELECT k, n, md5(body) FROM (SELECT k, n, body FROM copied UNION ALL SELECT -k, n, body FROM rebuilt) t ORDER BY k";
    // The OIDs in the second table are translated, so its rows are decoded.
    rows(&shop, "CREATE TABLE copied (k int PRIMARY KEY, n int, body text)").await?;
    rows(&shop, "CREATE TABLE rebuilt (LIKE copied INCLUDING ALL, link regclass DEFAULT 'copied')").await?;
    for table in ["copied", "rebuilt"] {
        let fill =
            format!("INSERT INTO {table} SELECT g, 0, repeat(md5(g::text), 100 * g) FROM generate_series(1, 20) g");
        rows(&shop, &fill).await?;
    }
    // These rows hash to other partitions under their new OIDs, so any update moves them.
    rows(&shop, "CREATE TABLE hashed (link regclass, n int, body text) PARTITION BY HASH ((link::oid::bigint))")
        .await?;
    for part in 0..8 {
        let table = format!("CREATE TABLE h{part} PARTITION OF hashed FOR VALUES WITH (MODULUS 8, REMAINDER {part})");
        rows(&shop, &table).await?;
    }
    rows(&shop, "INSERT INTO hashed SELECT ('h' || g)::regclass, 0, repeat('x', 9000) FROM generate_series(0, 7) g")
        .await?;
    let (first, time) = (rows(&shop, contents).await?, rows(&shop, "SELECT clock_timestamp()").await?.concat());
    rows(&admin, &format!("BACKUP DATABASE shop INTO {COLLECTION}")).await?;

    for table in ["copied", "rebuilt"] {
        let changes = format!("UPDATE {table} SET n = 1; UPDATE {table} SET body = reverse(body) WHERE k % 3 = 0");
        rows(&shop, &format!("{changes}; DELETE FROM {table} WHERE k = 10")).await?;
    }
    let second = rows(&shop, contents).await?;
    assert_eq!(rows(&shop, &format!("BEGIN AS OF SYSTEM TIME '{time}'; {contents}; COMMIT")).await?, first);
    rows(&admin, &format!("BACKUP DATABASE shop INTO LATEST IN {COLLECTION} WITH verify_restore")).await?;
    drop(shop);

    rows(&admin, &format!("RESTORE DATABASE shop FROM LATEST IN {COLLECTION} WITH new_db_name = 'restored'")).await?;
    rows(&admin, "CREATE DATABASE cloned TEMPLATE restored").await?;
    for database in ["restored", "cloned"] {
        let client = node.connect_to(database).await?;
        assert_eq!(rows(&client, contents).await?, second, "{database}");
        assert_eq!(rows(&client, "UPDATE hashed SET n = n; SELECT sum(length(body)) FROM hashed").await?, ["72000"]);
        assert_eq!(
            rows(&client, "CHECK TABLE hashed; CHECK TABLE copied; CHECK TABLE rebuilt").await?,
            [""; 0],
            "{database}"
        );
    }
    Ok(())
}

/// Runs lines of the form `databases: statements => rows`. A result that starts with `…` is only a part of the rows.
#[tokio::test]
#[ignore = "slow"]
async fn copies_have_the_state_of_their_time_whatever_functions_do() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let node = start(&directory, "node").await?;
    let script = std::fs::read_to_string(repository().join("pgwire-server/tests/server/restore/state.txt"))?;

    let mut time = String::new();
    for line in script.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (databases, step) = line.split_once(": ").context("a line names its databases")?;
        let (sql, expected) = step.split_once(" => ").unwrap_or((step, "… "));
        for database in databases.split(' ') {
            let result = rows(&node.connect_to(database).await?, &sql.replace("$time", &time)).await;
            match expected.split_once(' ') {
                Some(("ERROR", code)) => {
                    let error: tokio_postgres::Error = result.expect_err(line).downcast()?;
                    assert_eq!(error.code().map(SqlState::code), Some(code), "{line}");
                }
                Some(("…", part)) => assert!(result?.concat().contains(part), "{line}"),
                _ if expected == "$time" => time = result?.concat(),
                _ => assert_eq!(result?.join("; "), expected, "{line}"),
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn unfinished_changes_and_temporary_dependencies_are_left_out() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let node = start(&directory, "node").await?;
    let (client, reader) = (node.connect().await?, node.connect().await?);
    rows(&client, "CREATE TABLE t (n int) PARTITION BY LIST (n); CREATE TABLE one PARTITION OF t FOR VALUES IN (1)")
        .await?;
    rows(&client, "CREATE TABLE u (id int PRIMARY KEY, up int CONSTRAINT link REFERENCES u)").await?;
    rows(&client, "INSERT INTO t VALUES (1); INSERT INTO u VALUES (1, 1); SET online_ddl_min_rows = 1").await?;
    rows(&client, "CREATE TEMP SEQUENCE brief; CREATE TABLE lasting (n int DEFAULT nextval('brief'))").await?;

    // Both changes wait for the reader, after their first commit.
    rows(&reader, "BEGIN; TABLE t; LOCK u IN ROW EXCLUSIVE MODE").await?;
    let (detacher, observer) = (node.connect().await?, node.connect().await?);
    let back_up = async {
        let both = "SELECT FROM pg_inherits, pg_jobs WHERE inhdetachpending AND running_status LIKE '%validation%'";
        eventually(async || rows(&observer, both).await.is_ok_and(|found| !found.is_empty())).await?;
        rows(&observer, &format!("BACKUP DATABASE postgres INTO {COLLECTION}")).await?;
        rows(&reader, "COMMIT").await
    };
    tokio::try_join!(
        rows(&detacher, "ALTER TABLE t DETACH PARTITION one CONCURRENTLY"),
        rows(&client, "ALTER TABLE u DROP CONSTRAINT link, ADD CONSTRAINT other FOREIGN KEY (up) REFERENCES u"),
        back_up,
    )?;

    rows(&client, &format!("RESTORE DATABASE postgres FROM LATEST IN {COLLECTION} WITH new_db_name = 'copy'")).await?;
    let copy = node.connect_to("copy").await?;
    assert_eq!(rows(&copy, "TABLE t; SELECT conname FROM pg_constraint WHERE contype = 'f'").await?, ["1", "link"]);
    assert_eq!(rows(&copy, "INSERT INTO lasting DEFAULT VALUES RETURNING n").await?, ["NULL"]);
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_paused_schema_change_is_left_out() -> Result<()> {
    const JOB: &str = "SELECT job_id FROM pg_jobs WHERE job_type = 'SCHEMA CHANGE' AND finished IS NULL";
    const STATE: &str = "SHOW CREATE TABLE t; TABLE t; CHECK TABLE t";
    let directory = tempfile::tempdir()?;
    let node = start(&directory, "node").await?;
    let (client, changer, writer) = (node.connect().await?, node.connect().await?, node.connect().await?);
    let finds = async |sql: &str| rows(&client, sql).await.is_ok_and(|found| !found.is_empty());
    rows(&changer, "SET online_ddl_min_rows = 1").await?;

    for change in [
        "ALTER v TYPE text",
        "ADD added serial",
        "DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (v)",
        "ALTER v SET NOT NULL, ADD CHECK (v > 0), ADD UNIQUE (v)",
    ] {
        rows(&client, "DROP TABLE IF EXISTS t").await?;
        rows(&client, "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1)").await?;
        rows(&writer, "BEGIN; INSERT INTO t VALUES (2, 2)").await?;
        let back_up = async {
            eventually(async || finds(&format!("{JOB} AND running_status <> ''")).await).await?;
            rows(&client, &format!("PAUSE JOBS ({JOB})")).await?;
            eventually(async || finds(&format!("{JOB} AND status = 'paused'")).await).await?;
            rows(&writer, "COMMIT").await?;

            let expected = rows(&client, STATE).await?;
            rows(&client, &format!("BACKUP TABLE t INTO {COLLECTION}")).await?;
            let time = rows(&client, "SELECT clock_timestamp()").await?.concat();
            rows(&client, &format!("RESUME JOBS ({JOB})")).await?;
            anyhow::Ok((expected, time))
        };
        let alter = format!("ALTER TABLE t {change}");
        let (_, (expected, time)) = tokio::try_join!(rows(&changer, &alter), back_up)?;

        rows(&client, &format!("BACKUP TABLE t INTO LATEST IN {COLLECTION} WITH revision_history")).await?;
        rows(&client, "DROP TABLE t").await?;
        rows(&client, &format!("RESTORE TABLE t FROM LATEST IN {COLLECTION} AS OF SYSTEM TIME '{time}'")).await?;
        assert_eq!(rows(&client, STATE).await?, expected, "{change}");
        rows(&client, "INSERT INTO t VALUES (3, NULL), (4, -1), (5, -1); DELETE FROM t WHERE id > 2").await?;
        rows(&client, &alter).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_damaged_or_missing_file_is_named_and_changes_nothing() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let node = start(&directory, "node").await?;
    let client = node.connect().await?;
    back_up_and_drop(&client).await?;
    let restore = format!("RESTORE TABLE t FROM LATEST IN {COLLECTION}");
    let verify = format!("SHOW BACKUP LATEST IN {COLLECTION} WITH check_files");

    let mut files = files_below(&directory.path().join("files"))?;
    files.retain(|file| !file.ends_with("COMPLETE"));
    assert!(files.len() >= 6, "two backups have a manifest and two indexes each: {files:?}");
    for file in files {
        let name = file.file_name().context("a file has a name")?.to_string_lossy();
        let intact = std::fs::read(&file)?;
        let mut flipped = intact.clone();
        flipped[intact.len() / 2] ^= 1;

        for content in [Some(&flipped[..]), Some(&intact[..intact.len() - 1]), None] {
            content.map_or_else(|| std::fs::remove_file(&file), |content| std::fs::write(&file, content))?;
            for sql in [&verify, &restore] {
                let error = client.batch_execute(sql).await.expect_err(sql);
                assert_eq!(error.code(), Some(&SqlState::DATA_CORRUPTED), "{sql}: {error:?}");
                assert!(format!("{error:?}").contains(&*name), "{name}: {error:?}");
            }
            assert_eq!(rows(&client, "SELECT to_regclass('t')").await?, ["NULL"]);
        }
        std::fs::write(&file, intact)?;
    }

    rows(&client, &verify).await?;
    rows(&client, &restore).await?;
    assert_eq!(rows(&client, "SELECT count(*) FROM t").await?, ["90"]);
    Ok(())
}

#[tokio::test]
async fn a_loaded_restore_is_unseen_until_it_publishes() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let node = start(&directory, "node").await?;
    let (client, rival) = (node.connect().await?, node.connect().await?);
    back_up_and_drop(&client).await?;

    let job = load_behind(&client, &rival).await?;
    eventually(async || table_keys(&client).await.is_ok_and(|keys| keys == 360)).await?;
    rows(&client, &format!("CANCEL JOB {job}")).await?;
    assert_eq!(outcome(&client, &job).await?, "canceled");
    eventually(async || table_keys(&client).await.is_ok_and(|keys| keys == 180)).await?;
    rows(&rival, "ROLLBACK").await?;

    let job = load_behind(&client, &rival).await?;
    rows(&rival, "COMMIT").await?;
    assert_eq!(outcome(&client, &job).await?, "failed");
    assert!(rows(&client, "TABLE t; DROP TABLE t").await?.is_empty());

    // Without the data files, the job can only finish from its checkpoint.
    let job = load_behind(&client, &rival).await?;
    node.kill().await?;
    let files = files_below(&directory.path().join("files"))?;
    files
        .iter()
        .filter(|file| file.parent().is_some_and(|parent| parent.ends_with("data")))
        .try_for_each(std::fs::remove_file)?;
    let node = start(&directory, "node").await?;
    let client = node.connect().await?;
    assert_eq!(outcome(&client, &job).await?, "succeeded");
    assert_eq!(rows(&client, "SELECT count(*) FROM t; CHECK TABLE t").await?, ["90"]);
    Ok(())
}

/// Starts a one-node cluster. All clusters of a test share their backups.
async fn start(directory: &TempDir, name: &str) -> Result<Node> {
    let files = directory.path().join("files");
    let arguments = ["start-single-node", "--insecure", "--external-io-dir", &files.to_string_lossy()];
    Node::start_with(&directory.path().join(name), &arguments).await
}

/// Takes a full and an incremental backup of a table that ends up with 90 rows.
async fn back_up_and_drop(client: &Client) -> Result<()> {
    for sql in [
        "CREATE TABLE t (id int PRIMARY KEY, n int UNIQUE)",
        "INSERT INTO t SELECT i, -i FROM generate_series(1, 100) i",
        &format!("BACKUP TABLE t INTO {COLLECTION}"),
        "DELETE FROM t WHERE id > 90",
        &format!("BACKUP TABLE t INTO LATEST IN {COLLECTION}"),
        "DROP TABLE t",
    ] {
        rows(client, sql).await?;
    }
    Ok(())
}

/// Starts a restore whose publication waits for the rival's lock on the table's name. Returns the job once it waits.
async fn load_behind(client: &Client, rival: &Client) -> Result<String> {
    rows(rival, "BEGIN; CREATE TABLE t ()").await?;
    let job = rows(client, &format!("RESTORE TABLE t FROM LATEST IN {COLLECTION} WITH detached")).await?.concat();

    let publisher = format!("SELECT 1 FROM pg_stat_activity WHERE application_name = 'job {job}'");
    eventually(async || rows(client, &publisher).await.is_ok_and(|found| !found.is_empty())).await?;
    assert_eq!(rows(client, "SELECT to_regclass('t')").await?, ["NULL"]);
    Ok(job)
}

/// The live keys outside the system range. The dropped table still has 180.
async fn table_keys(client: &Client) -> Result<i64> {
    let ranges = client.query("SHOW RANGES", &[]).await?;
    Ok(ranges.iter().skip(1).filter_map(|range| range.get::<_, Option<i64>>("keys")).sum())
}

async fn outcome(client: &Client, job: &str) -> Result<String> {
    Ok(client.query_one(&format!("SHOW JOB WHEN COMPLETE {job}"), &[]).await?.get("status"))
}

/// Each statement of a file with its rows.
async fn run_file(client: &Client, name: &str) -> Result<Vec<(String, Vec<String>)>> {
    let script = std::fs::read_to_string(repository().join("pgwire-server/tests/server/restore").join(name))?;
    let mut results = Vec::new();
    for sql in script.lines() {
        results.push((sql.to_owned(), rows(client, sql).await?));
    }
    Ok(results)
}

/// The rows of some statements as text, sorted.
async fn rows(client: &Client, sql: &str) -> Result<Vec<String>> {
    let mut rows = Vec::new();
    for message in client.simple_query(sql).await.with_context(|| sql.to_owned())? {
        if let SimpleQueryMessage::Row(row) = message {
            rows.push(Vec::from_iter((0..row.len()).map(|column| row.get(column).unwrap_or("NULL"))).join(" | "));
        }
    }
    rows.sort();
    Ok(rows)
}

fn files_below(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        files.extend(if path.is_dir() { files_below(&path)? } else { vec![path] });
    }
    Ok(files)
}

async fn fails(client: &Client, statement: &str, sqlstate: &str) -> Result<()> {
    let error = client.batch_execute(statement).await.err().with_context(|| format!("succeeded: {statement}"))?;
    assert_eq!(error.code().map(SqlState::code), Some(sqlstate), "{statement}: {error:?}");
    Ok(())
}

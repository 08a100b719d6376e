//! A backup that looks good can be restored, and a job that cannot go on says why.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio_postgres::Client;

use crate::health::metric;
use crate::support::{Node, eventually};

#[tokio::test]
async fn backups_are_checked_and_proven() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute("CREATE TABLE t AS SELECT 7 AS v").await?;

    increments_need_an_intact_chain(&client, &data.path().join("extern")).await?;
    a_rollback_releases_the_lease(&client, &data.path().join("extern")).await?;
    a_trial_proves_whole_databases(&client).await?;
    a_new_owner_gets_no_deleted_rows(&client).await?;
    schedules_and_jobs_follow_their_owner(&client).await
}

async fn a_new_owner_gets_no_deleted_rows(client: &Client) -> Result<()> {
    client.batch_execute("CREATE ROLE buyer IN ROLE pg_write_server_files, pg_read_server_files").await?;
    client.batch_execute("CREATE TABLE kept AS TABLE t; CREATE TABLE purged AS TABLE t").await?;
    let before = format!("AS OF SYSTEM TIME '{}'", text(client, "SELECT now()::text").await?);
    client.batch_execute("DELETE FROM purged; INSERT INTO kept VALUES (8)").await?;
    client.batch_execute("ALTER TABLE kept OWNER TO buyer; ALTER TABLE purged OWNER TO buyer; SET ROLE buyer").await?;

    client.batch_execute(&format!("BACKUP TABLE kept INTO 'nodelocal://1/buyer' {before}")).await?;
    assert_eq!(sqlstate(client, &format!("BACKUP TABLE purged INTO 'nodelocal://1/buyer' {before}")).await, "42501");
    client.batch_execute("BACKUP TABLE purged INTO 'nodelocal://1/buyer' WITH revision_history").await?;

    client.batch_execute("RESET ROLE; DROP TABLE kept, purged").await?;
    assert_eq!(
        sqlstate(client, &format!("RESTORE TABLE purged FROM LATEST IN 'nodelocal://1/buyer' {before}")).await,
        "22023"
    );
    Ok(())
}

async fn increments_need_an_intact_chain(client: &Client, root: &Path) -> Result<()> {
    const INCREMENT: &str = "BACKUP TABLE t INTO LATEST IN 'nodelocal://1/chain'";
    client.batch_execute("BACKUP TABLE t INTO 'nodelocal://1/chain'").await?;
    let subdirectory = text(client, "SHOW BACKUPS IN 'nodelocal://1/chain'").await?;
    let file = fs::read_dir(root.join(format!("chain{subdirectory}/data")))?.next().context("no data file")??.path();

    let intact = fs::read(&file)?;
    let mut flipped = intact.clone();
    flipped[intact.len() / 2] ^= 1;
    for damaged in [&flipped[..], &intact[1..]] {
        fs::write(&file, damaged)?;
        assert_eq!(sqlstate(client, INCREMENT).await, "XX001");
    }
    fs::remove_file(&file)?;
    assert_eq!(sqlstate(client, INCREMENT).await, "XX001");

    fs::write(&file, intact)?;
    Ok(client.batch_execute(INCREMENT).await?)
}

async fn a_rollback_releases_the_lease(client: &Client, root: &Path) -> Result<()> {
    const RESTORE: &str = "RESTORE TABLE t FROM LATEST IN 'nodelocal://1/chain' WITH new_table_name = 'u', detached";
    let directory = root.join(format!("chain{}", text(client, "SHOW BACKUPS IN 'nodelocal://1/chain'").await?));
    let is_leased = || {
        let files = fs::read_dir(&directory).expect("the backup exists");
        files.flatten().any(|file| file.file_name().to_string_lossy().starts_with("READING"))
    };

    for end in ["ROLLBACK", "ROLLBACK TO s; COMMIT"] {
        client.batch_execute(&format!("BEGIN; SAVEPOINT s; {RESTORE}")).await?;
        assert!(is_leased());
        client.batch_execute(end).await?;
        eventually(async || !is_leased()).await?;
    }
    Ok(())
}

async fn a_trial_proves_whole_databases(client: &Client) -> Result<()> {
    const PROVEN: &str = "SELECT coalesce(string_agg(datname, ' '), '') FROM pg_backup_proofs WHERE age < '1 hour'";
    client
        .batch_execute("CREATE TABLE named (id serial UNIQUE, r regclass); INSERT INTO named (r) VALUES ('t')")
        .await?;

    client.batch_execute("BACKUP TABLE t, named INTO 'nodelocal://1/tables' WITH verify_restore").await?;
    assert_eq!(text(client, PROVEN).await?, "");
    client.batch_execute("BACKUP DATABASE postgres INTO 'nodelocal://1/whole' WITH verify_restore").await?;
    assert_eq!(text(client, PROVEN).await?, "postgres");

    let trials = "SELECT string_agg(status || rows_done, ' ') FROM pg_jobs WHERE job_type = 'TRIAL RESTORE'";
    assert_eq!(text(client, trials).await?, "succeeded2 succeeded2");

    client
        .batch_execute("CREATE ROLE reader IN ROLE pg_read_all_data, pg_read_server_files, pg_write_server_files")
        .await?;
    client.batch_execute("SET ROLE reader").await?;
    assert_eq!(sqlstate(client, "BACKUP TABLE t INTO 'nodelocal://1/no' WITH verify_restore").await, "42501");
    Ok(client.batch_execute("RESET ROLE").await?)
}

async fn schedules_and_jobs_follow_their_owner(client: &Client) -> Result<()> {
    const JOB: &str =
        "SELECT concat_ws(' ', user_name, status, running_status) FROM pg_jobs ORDER BY job_id DESC LIMIT 1";
    let job_shows =
        async |part: &str| eventually(async || text(client, JOB).await.is_ok_and(|job| job.contains(part))).await;

    for statement in [
        "CREATE ROLE leaver SUPERUSER; CREATE ROLE heir SUPERUSER",
        // Its read has been overwritten, so it cannot move past the backup.
        "BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE named; UPDATE t SET v = 8; PREPARE TRANSACTION 'forgotten'",
        "DELETE FROM named",
        "SET ROLE leaver",
        "CREATE SCHEDULE s FOR BACKUP INTO 'nodelocal://1/s' RECURRING '@daily' WITH SCHEDULE OPTIONS first_run = '2400-01-01'",
        "CREATE SCHEDULE part FOR BACKUP TABLE t INTO 'nodelocal://1/part' RECURRING '@daily' \
         WITH SCHEDULE OPTIONS first_run = '2400-01-01'",
        "BACKUP TABLE t INTO 'nodelocal://1/stuck' WITH detached",
        "RESET ROLE",
    ] {
        client.batch_execute(statement).await?;
    }
    job_shows("waiting for a lock of prepared transaction \"forgotten\" on table \"t\"").await?;

    assert_eq!(sqlstate(client, "DROP ROLE leaver").await, "2BP01");
    client
        .batch_execute("REASSIGN OWNED BY leaver TO heir; DROP ROLE leaver; ALTER ROLE heir RENAME TO keeper")
        .await?;
    assert_eq!(client.query_one("SHOW SCHEDULE s", &[]).await?.get::<_, String>("owner"), "keeper");
    job_shows("keeper running").await?;

    // Neither statement may end the backups of the whole cluster.
    client.batch_execute("DROP OWNED BY keeper; REASSIGN OWNED BY keeper TO reader").await?;
    assert_eq!(client.query_one("SHOW SCHEDULES", &[]).await?.get::<_, String>("owner"), "keeper");
    client.batch_execute("DROP SCHEDULE s").await?;
    client.batch_execute("DROP ROLE keeper").await?;
    job_shows("cancel").await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_schedule_replaces_a_lost_base_and_spares_another_clusters_restore() -> Result<()> {
    const AGE: &str = "backup_proven_age_seconds{database=\"postgres\"}";
    let (data, other_data) = (TempDir::new()?, TempDir::new()?);
    let root = data.path().join("extern");
    let node = Node::start(data.path()).await?;
    let client = node.connect().await?;
    client.batch_execute("CREATE TABLE t AS SELECT 7 AS v").await?;
    eventually(async || metric(&node, AGE).await.is_ok_and(f64::is_infinite)).await?;

    let create = "CREATE SCHEDULE s FOR BACKUP INTO 'nodelocal://1/s' WITH verify_restore RECURRING '* * * * * *' \
                  FULL BACKUP '0 0 29 2 *' WITH SCHEDULE OPTIONS retention = '1 ms'";
    client.batch_execute(create).await?;
    eventually(async || metric(&node, AGE).await.is_ok_and(f64::is_finite)).await?;
    let first = root.join(format!("s{}", text(&client, "SHOW BACKUPS IN 'nodelocal://1/s'").await?));

    // The open transaction holds the table's name, so the restore cannot finish.
    let other = Node::start_with(
        other_data.path(),
        &["start-single-node", "--insecure", "--external-io-dir", &root.to_string_lossy()],
    )
    .await?;
    let (blocker, restorer) = (other.connect().await?, other.connect().await?);
    blocker.batch_execute("BEGIN; CREATE TABLE t ()").await?;
    restorer.batch_execute("RESTORE TABLE t FROM LATEST IN 'nodelocal://1/s' WITH detached").await?;
    restorer.batch_execute("PAUSE JOBS (SELECT job_id FROM pg_jobs WHERE job_type = 'RESTORE')").await?;

    fs::rename(first.join("data"), root.join("lost"))?;
    let has_moved_on = "SELECT (count(*) > 1)::text FROM pg_jobs WHERE job_type = 'BACKUP' AND status = 'succeeded' \
                        AND job_id > (SELECT job_id FROM pg_jobs WHERE description LIKE 'full%' ORDER BY 1 OFFSET 1 LIMIT 1)";
    eventually(async || text(&client, has_moved_on).await.is_ok_and(|answer| answer == "true")).await?;
    assert!(first.join("MANIFEST").exists(), "retention_spares_readers");
    fs::rename(root.join("lost"), first.join("data"))?;

    blocker.batch_execute("ROLLBACK").await?;
    restorer.batch_execute("RESUME JOBS (SELECT job_id FROM pg_jobs WHERE job_type = 'RESTORE')").await?;
    eventually(async || !first.join("MANIFEST").exists()).await?;
    assert_eq!(text(&restorer, "SELECT v::text FROM t").await?, "7");
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_trial_does_not_wait_for_disk_space() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start(data.path()).await?;
    node.connect().await?.batch_execute("CREATE TABLE t AS SELECT 7 AS v").await?;
    node.kill().await?;

    let node =
        Node::start_with(data.path(), &["start-single-node", "--insecure", "--disk-floor-mib=1000000000"]).await?;
    let client = node.connect().await?;
    eventually(async || sqlstate(&client, "INSERT INTO t VALUES (8)").await == "53100").await?;

    client.batch_execute("BACKUP TABLE t INTO 'nodelocal://1/t' WITH verify_restore, detached").await?;
    let failed = "SELECT count(*)::text FROM pg_jobs WHERE status = 'failed' AND error LIKE '%does not fit%'";
    eventually(async || text(&client, failed).await.is_ok_and(|count| count == "2")).await
}

async fn text(client: &Client, query: &str) -> Result<String> {
    Ok(client.query_one(query, &[]).await?.try_get(0)?)
}

/// Empty if the statement succeeds.
async fn sqlstate(client: &Client, statement: &str) -> String {
    let error = client.batch_execute(statement).await.err();
    error.and_then(|error| Some(error.code()?.code().to_owned())).unwrap_or_default()
}

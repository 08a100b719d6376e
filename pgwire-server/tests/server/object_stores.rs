//! Backs up to S3 servers that throttle, hang, refuse requests or lack features.

mod connections;
mod mock;

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio_postgres::Client;

use self::mock::{Fault, MockS3, Request};
use crate::health::metric;
use crate::support::{Node, eventually};

const THROTTLED: Fault = Fault::Status(503, "SlowDown");

#[tokio::test]
async fn stores_with_other_rules_work_or_say_why_not() -> Result<()> {
    let (_data, _node, client) = start().await?;
    uploads_adapt_to_the_store(&client).await?;
    deletions_adapt_to_the_store(&client).await?;
    an_error_page_is_not_an_empty_directory(&client).await?;
    the_answers_of_a_gateway_are_outages(&client).await?;
    refusals_keep_the_message_without_secrets(&client).await
}

async fn uploads_adapt_to_the_store(client: &Client) -> Result<()> {
    let s3 = MockS3::start().await?;
    for (parameters, header, is_required) in [
        ("", "x-amz-checksum-sha256:", false),
        ("", "x-amz-checksum-sha256:", true),
        ("&AWS_USE_PATH_STYLE=true&AWS_SERVER_ENC_MODE=AES256", "x-amz-server-side-encryption: aes256", true),
        ("&AWS_SERVER_ENC_MODE=aws:kms&AWS_SERVER_KMS_ID=alias/k", "encryption-aws-kms-key-id: alias/k", true),
    ] {
        s3.script(move |request| {
            let is_wrong = request.method == "PUT" && request.headers.contains(header) != is_required;
            is_wrong.then_some(Fault::Status(400, "InvalidRequest"))
        });
        client.batch_execute(&format!("BACKUP TABLE t INTO {}", s3.url(parameters))).await.context(header)?;
    }
    restore(client, &s3.url("")).await
}

async fn deletions_adapt_to_the_store(client: &Client) -> Result<()> {
    let s3 = MockS3::start().await?;
    for (fault, is_deleted) in [
        (Fault::Status(501, "NotImplemented"), true),
        (Fault::Status(404, "NotFound"), true),
        (Fault::Page(404, "page not found"), true),
        (Fault::Status(200, "NoResults"), true),
        (Fault::EachKey("AccessDenied"), false),
    ] {
        s3.script(move |request| (request.method == "POST").then_some(fault));

        client.batch_execute(&format!("BACKUP TABLE t INTO {}", s3.url(""))).await?;
        assert_eq!(s3.names("/work/").is_empty(), is_deleted);
    }
    assert_eq!(s3.names("MANIFEST").len(), 5);
    Ok(())
}

async fn an_error_page_is_not_an_empty_directory(client: &Client) -> Result<()> {
    let s3 = MockS3::start().await?;
    client.batch_execute(&format!("BACKUP TABLE t INTO {}", s3.url(""))).await?;

    let cut_off = Fault::Page(200, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>");
    let mut faults = vec![Fault::Status(200, "InternalError"), cut_off];
    s3.script(move |_| faults.pop());
    assert_eq!(client.query(&format!("SHOW BACKUPS IN {}", s3.url("")), &[]).await?.len(), 1);
    Ok(())
}

async fn the_answers_of_a_gateway_are_outages(client: &Client) -> Result<()> {
    let s3 = MockS3::start().await?;
    let interrupt = |method: &'static str| {
        let mut faults = vec![
            Fault::Page(200, "<html>Maintenance</html>"),
            Fault::Page(409, ""),
            Fault::Page(404, "page not found"),
        ];
        s3.script(move |request| faults.pop_if(|_| request.method == method && request.target.ends_with("/MANIFEST")));
    };

    interrupt("PUT");
    client.batch_execute(&format!("BACKUP TABLE t INTO {}", s3.url(""))).await?;
    interrupt("GET");
    restore(client, &s3.url("")).await
}

async fn refusals_keep_the_message_without_secrets(client: &Client) -> Result<()> {
    let s3 = MockS3::start().await?;
    for (method, status, name, sqlstate) in [
        ("GET", 403, "SignatureDoesNotMatch", "42501"),
        ("GET", 404, "NoSuchBucket", "58030"),
        ("PUT", 403, "AccessDenied", "42501"),
        ("PUT", 400, "ExpiredToken", "58030"),
    ] {
        s3.script(move |request| (request.method == method).then_some(Fault::Status(status, name)));
        let error = refusal(client, &s3.url("")).await?;
        assert!(error.starts_with(sqlstate) && error.ends_with(&format!("{name}: Can't serve <redacted>.")), "{error}");
    }

    for parameter in
        ["AWS_USE_PATH_STYLE=hush", "AWS_SERVER_ENC_MODE=hush", "AWS_SERVER_ENC_MODE=aws:kms", "AWS_SERVER_KMS_ID=hush"]
    {
        let error = refusal(client, &s3.url(&format!("&{parameter}"))).await?;
        assert!(error.starts_with("22023") && !error.contains("hush"), "{error}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn every_request_survives_a_transient_fault() -> Result<()> {
    let (_data, _node, client) = start().await?;
    let faults = [
        THROTTLED,
        Fault::Status(429, ""),
        Fault::Status(500, ""),
        Fault::Status(400, "RequestTimeout"),
        Fault::Disconnect,
        Fault::Truncate,
        Fault::EachKey("InternalError"),
    ];

    for fault in faults {
        let s3 = MockS3::start().await?;
        let mut failed = BTreeSet::new();
        s3.script(move |request| {
            let applies = request.method == "POST" || !matches!(fault, Fault::EachKey(_));
            (applies && failed.insert(format!("{} {}", request.method, request.target))).then_some(fault)
        });

        let url = s3.url("");
        client.batch_execute(&format!("BACKUP TABLE t INTO {url}")).await?;
        client.batch_execute("UPDATE t SET v = md5(v) WHERE id = 1").await?;
        client.batch_execute(&format!("BACKUP TABLE t INTO LATEST IN {url}")).await?;
        restore(&client, &url).await?;
        assert!(s3.names("/work/").is_empty());
    }
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn a_job_waits_for_its_store_and_keeps_its_files() -> Result<()> {
    let (_data, _node, client) = start().await?;
    let s3 = MockS3::start().await?;

    // The outage begins after the first file, and lasts until the job has had to start another attempt.
    let mut uploads = 0;
    s3.script(move |request| {
        uploads += usize::from(is_data(request));
        (is_data(request) && uploads > 1).then_some(THROTTLED)
    });
    let job = detach(&client, &format!("BACKUP TABLE t INTO {} WITH", s3.url(""))).await?;
    await_job(&client, job, "running_status LIKE '%s3://bucket/all%SlowDown%'").await?;
    await_job(&client, job, "num_runs > 1 AND status = 'running'").await?;
    let early = s3.names("/data/");

    s3.script(|request| request.target.contains("/work/").then_some(Fault::Status(500, "InternalError")));
    await_job(&client, job, "running_status LIKE '%InternalError%'").await?;
    s3.script(|_| None);
    await_job(&client, job, "status = 'succeeded'").await?;

    assert!(s3.names("/data/").contains(&early[0]));
    restore(&client, &s3.url("")).await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_hung_bucket_stops_only_its_own_jobs() -> Result<()> {
    let (_data, node, client) = start().await?;
    let (hung, healthy) = (MockS3::start().await?, MockS3::start().await?);
    let url = hung.url("");
    client.batch_execute(&format!("BACKUP TABLE t INTO {url}")).await?;

    hung.script(|request| is_data(request).then_some(Fault::Hang));
    let backup = detach(&client, &format!("BACKUP TABLE t INTO {url} WITH")).await?;
    let load = detach(&client, &format!("RESTORE TABLE t FROM LATEST IN {url} WITH new_table_name = 'late',")).await?;
    for job in [backup, load] {
        await_job(&client, job, "running_status LIKE '%waiting for%s3://bucket/all%'").await?;
    }
    assert!(metric(&node, "sql_memory_bytes").await? > 0.0);

    client.batch_execute(&format!("BACKUP TABLE t INTO {}", healthy.url(""))).await?;
    restore(&client, &healthy.url("")).await?;

    // The cleanup hangs too.
    hung.script(|_| Some(Fault::Hang));
    client.batch_execute(&format!("CANCEL JOB {backup}")).await?;
    await_job(&client, backup, "status = 'canceled'").await?;

    hung.script(|_| None);
    await_job(&client, load, "status = 'succeeded'").await?;
    eventually(async || metric(&node, "sql_memory_bytes").await.is_ok_and(|bytes| bytes == 0.0)).await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_backup_that_waits_for_a_lock_stops_no_other() -> Result<()> {
    let (_data, _node, client) = start().await?;
    for statement in [
        "CREATE TABLE other AS SELECT 1 AS n",
        "BEGIN; TABLE other; DELETE FROM t WHERE id = 1; PREPARE TRANSACTION 'forgotten'",
        "UPDATE other SET n = 2",
    ] {
        client.batch_execute(statement).await?;
    }
    let job = detach(&client, "BACKUP TABLE t INTO 'nodelocal://1/t' WITH").await?;
    await_job(&client, job, "running_status LIKE '%forgotten%'").await?;

    let other = detach(&client, "BACKUP TABLE other INTO 'nodelocal://1/other' WITH").await?;
    await_job(&client, other, "status = 'succeeded'").await?;
    client.batch_execute("COMMIT PREPARED 'forgotten'").await?;
    await_job(&client, job, "status = 'succeeded'").await
}

#[tokio::test]
#[ignore = "slow"]
async fn retention_works_although_the_store_keeps_its_leases() -> Result<()> {
    let (_data, _node, client) = start().await?;
    let s3 = MockS3::start().await?;
    s3.script(|request| {
        String::from_utf8_lossy(&request.body).contains("/DELETING-").then_some(Fault::EachKey("AccessDenied"))
    });

    let timing = "RECURRING '* * * * * *' FULL BACKUP ALWAYS WITH SCHEDULE OPTIONS retention = '1 ms'";
    client.batch_execute(&format!("CREATE SCHEDULE s FOR BACKUP TABLE t INTO {} {timing}", s3.url(""))).await?;
    eventually(async || s3.names("/DELETING-").len() > 1).await?;

    let leases = s3.names("/DELETING-");
    let (first_backup, _) = leases[0].rsplit_once('/').context("no directory")?;
    assert!(s3.names(&format!("{first_backup}/data/")).is_empty());
    assert_eq!(client.query_one("SHOW SCHEDULE s", &[]).await?.get::<_, Option<String>>("state"), None);
    Ok(())
}

/// A node with little memory, and a table `t` that takes three files.
async fn start() -> Result<(TempDir, Node, Client)> {
    let data = tempfile::tempdir()?;
    let node = Node::start_with(data.path(), &["start-single-node", "--insecure", "--max-sql-memory-mib=16"]).await?;
    let client = node.connect().await?;

    client.batch_execute("CREATE TABLE t (id int PRIMARY KEY, v text UNIQUE, n int UNIQUE)").await?;
    client.batch_execute("INSERT INTO t SELECT i, md5(i::text), -i FROM generate_series(1, 100) i").await?;
    Ok((data, node, client))
}

/// Verifies the newest backup of `t`, restores it, and compares the rows.
async fn restore(client: &Client, url: &str) -> Result<()> {
    client.batch_execute(&format!("SHOW BACKUP FROM LATEST IN {url} WITH check_files")).await?;
    client.batch_execute(&format!("RESTORE TABLE t FROM LATEST IN {url} WITH new_table_name = 'u'")).await?;

    let differences = client.query("(TABLE t EXCEPT TABLE u) UNION ALL (TABLE u EXCEPT TABLE t)", &[]).await?;
    assert!(differences.is_empty());
    Ok(client.batch_execute("DROP TABLE u").await?)
}

/// The SQLSTATE and the message with which a backup fails.
async fn refusal(client: &Client, url: &str) -> Result<String> {
    let error = client.batch_execute(&format!("BACKUP TABLE t INTO {url}")).await.err().context("it succeeded")?;
    let error = error.as_db_error().context("the connection failed")?;
    Ok(format!("{} {}", error.code().code(), error.message()))
}

async fn detach(client: &Client, statement: &str) -> Result<i64> {
    Ok(client.query_one(&format!("{statement} detached"), &[]).await?.get(0))
}

async fn await_job(client: &Client, job: i64, condition: &str) -> Result<()> {
    let query = format!("SELECT 1 FROM pg_jobs WHERE job_id = {job} AND {condition}");
    eventually(async || client.query_one(&query, &[]).await.is_ok()).await.with_context(|| query.clone())
}

fn is_data(request: &Request) -> bool {
    request.target.contains("/data/")
}

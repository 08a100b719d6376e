//! External connections: grants, confinement, rotation and secrecy. Every credential here begins with "hush".

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use tokio_postgres::{Client, SimpleQueryMessage};

use super::mock::{Fault, MockS3};
use super::{THROTTLED, await_job, detach, is_data, restore, start};
use crate::support::{Node, eventually};

const URL: &str = "'external://vault/ann'";

#[tokio::test]
async fn a_grantee_uses_a_connection_without_learning_its_secret() -> Result<()> {
    let (_data, node, admin) = start().await?;
    let s3 = MockS3::start().await?;
    admin.batch_execute("CREATE EXTENSION pg_stat_statements; SET log_min_duration_statement = 0").await?;
    let ann = grantee(&node, &admin, &s3).await?;

    ann.batch_execute(&format!("BACKUP TABLE t INTO {URL}")).await?;
    ann.batch_execute(&format!("BACKUP TABLE t INTO LATEST IN {URL}")).await?;
    restore(&ann, URL).await?;

    the_grantee_is_confined(&ann, &s3).await?;
    mistakes_show_no_secret(&admin).await?;
    changes_are_transactional(&admin, &ann).await?;
    nothing_shows_a_secret(&node, &admin).await?;
    grants_end_at_once(&admin, &ann).await
}

async fn the_grantee_is_confined(ann: &Client, s3: &MockS3) -> Result<()> {
    for rest in ["/..", "/a/../..", "/%2e%2e/b", "/%252e%252e", "/..%2Fb", "/..\\b", "//b", "?AWS_REGION=b", "@b", ":1"]
    {
        fails(ann, &format!("BACKUP TABLE t INTO 'external://vault{rest}'"), "22023").await?;
    }
    fails(ann, &format!("SHOW BACKUP FROM '../..' IN {URL}"), "22023").await?;

    for statement in [
        "BACKUP TABLE t INTO 'nodelocal://1/a'",
        "BACKUP INTO 'external://vault'",
        "CREATE EXTERNAL CONNECTION own AS 'nodelocal://1/a'",
        "ALTER EXTERNAL CONNECTION vault AS 'nodelocal://1/a'",
        "GRANT USAGE ON EXTERNAL CONNECTION vault TO public",
        "DROP EXTERNAL CONNECTION vault",
    ] {
        fails(ann, statement, "42501").await?;
    }
    assert!(s3.names("").iter().all(|name| name.starts_with("all/ann/")));

    accept_only(s3, "other");
    fails(ann, &format!("SHOW BACKUPS IN {URL}"), "42501").await?;
    s3.script(|_| None);
    Ok(())
}

async fn mistakes_show_no_secret(admin: &Client) -> Result<()> {
    for (rest, sqlstate) in [
        ("vault AS 'postgresql://ann:hush@localhost/db'", "42710"),
        ("c AS 'postgresql:/ann:hush@localhost/db'", "22023"),
        ("c AS 'postgresql://ann:1/hush@localhost?user=a'", "22023"),
        ("c AS 'postgresql://ann@localhost/db?sslmode=hush'", "22023"),
        ("c AS 's3://bucket/a&AWS_ACCESS_KEY_ID=hush'", "22023"),
        ("c AS 'external://vault'", "22023"),
        ("'s3://bucket?hush' AS 'c'", "22023"),
        ("c 'hush'", "42601"),
        ("c AS \"hush\"", "42601"),
        ("c AS 'a'hush'", "42601"),
        ("c AS 'hush", "42601"),
    ] {
        let statement = format!("CREATE EXTERNAL CONNECTION {rest}");
        fails(admin, &statement, sqlstate).await?;
        fails(admin, &format!("DO $$ BEGIN EXECUTE $q${statement}$q$; END $$"), sqlstate).await?;
    }
    Ok(())
}

async fn changes_are_transactional(admin: &Client, ann: &Client) -> Result<()> {
    admin.batch_execute("BEGIN; CREATE EXTERNAL CONNECTION disk AS 'nodelocal://1/disk'").await?;
    admin.batch_execute("CREATE SCHEDULE s FOR BACKUP INTO 'external://disk' RECURRING '@daily'").await?;
    admin.batch_execute("DROP EXTERNAL CONNECTION IF EXISTS absent, vault").await?;
    assert_eq!(ann.query(&format!("SHOW BACKUPS IN {URL}"), &[]).await?.len(), 1);

    fails(admin, "DROP EXTERNAL CONNECTION disk", "2BP01").await?;
    admin.batch_execute("ROLLBACK").await?;
    fails(admin, "SHOW BACKUPS IN 'external://disk'", "42704").await
}

async fn nothing_shows_a_secret(node: &Node, admin: &Client) -> Result<()> {
    let url = "postgres://ann:hush@localhost/shop?sslmode=verify-full";
    admin.execute("CREATE EXTERNAL CONNECTION $1 AS $2", &[&"old", &url]).await?;
    fails(admin, "SHOW BACKUPS IN 'external://old'", "42809").await?;
    let shown = output(admin, "SHOW EXTERNAL CONNECTION old").await?;
    assert_eq!(shown, "old|postgresql://localhost:5432/shop|FOREIGNDATA|");

    let other = node.connect().await?;
    let prepared = other.prepare(&format!("ALTER EXTERNAL CONNECTION old AS '{url}'")).await?;
    other.execute(&prepared, &[]).await?;
    for (client, query, expected) in [
        (admin, "TABLE pg_stat_activity", "ALTER EXTERNAL"),
        (admin, "TABLE pg_stat_statements", "CREATE EXTERNAL"),
        (admin, "SHOW JOBS", "external://vault/ann"),
        (admin, "SHOW EXTERNAL CONNECTIONS", "s3://bucket/all"),
        (&other, "TABLE pg_prepared_statements", "ALTER EXTERNAL"),
    ] {
        let shown = output(client, query).await?;
        assert!(shown.contains(expected) && !shown.contains("hush"), "{query}: {shown}");
    }

    node.logged("ALTER EXTERNAL CONNECTION old AS '<redacted>'").await?;
    assert!(!node.log().contains("hush"), "{}", node.log());
    Ok(())
}

async fn grants_end_at_once(admin: &Client, ann: &Client) -> Result<()> {
    ann.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t").await?;
    assert_eq!(ann.query("SHOW EXTERNAL CONNECTIONS", &[]).await?.len(), 1);
    admin.batch_execute("REVOKE USAGE ON EXTERNAL CONNECTION vault FROM ann").await?;
    assert_eq!(output(ann, "SHOW EXTERNAL CONNECTIONS").await?, "");
    fails(ann, &format!("SHOW BACKUPS IN {URL}"), "42501").await?;
    ann.batch_execute("ROLLBACK").await?;

    admin.batch_execute("CREATE ROLE team ROLE ann; GRANT ALL ON EXTERNAL CONNECTION vault, old TO team").await?;
    assert_eq!(ann.query("SHOW EXTERNAL CONNECTIONS", &[]).await?.len(), 2);
    fails(admin, "DROP ROLE team", "2BP01").await?;
    admin.batch_execute("DROP OWNED BY team; DROP ROLE team").await?;
    fails(ann, "SHOW EXTERNAL CONNECTION vault", "42501").await
}

#[tokio::test]
#[ignore = "slow"]
async fn jobs_and_schedules_follow_a_rotation() -> Result<()> {
    let (_data, node, admin) = start().await?;
    let s3 = MockS3::start().await?;
    let ann = grantee(&node, &admin, &s3).await?;

    let backup = format!("BACKUP TABLE t INTO {URL} WITH");
    let load = |name: &str| format!("RESTORE TABLE t FROM LATEST IN {URL} WITH new_table_name = '{name}',");
    let rounds = [(backup.clone(), false), (load("a"), false), (backup, true), (load("b"), true)];
    for (round, (statement, is_paused)) in rounds.into_iter().enumerate() {
        let has_begun = Arc::new(AtomicBool::new(false));
        let observed = has_begun.clone();
        s3.script(move |request| {
            observed.fetch_or(is_data(request), Ordering::Relaxed);
            is_data(request).then_some(THROTTLED)
        });
        let job = detach(&ann, &statement).await?;
        eventually(async || has_begun.load(Ordering::Relaxed)).await?;
        if is_paused {
            ann.batch_execute(&format!("PAUSE JOB {job}")).await?;
            await_job(&ann, job, "status = 'paused'").await?;
        }

        fails(&admin, "ALTER EXTERNAL CONNECTION vault AS 'nodelocal://1/elsewhere'", "55006").await?;
        fails(&admin, "DROP EXTERNAL CONNECTION vault", "55006").await?;
        rotate(&admin, &s3, &format!("hush{round}")).await?;
        if is_paused {
            ann.batch_execute(&format!("RESUME JOB {job}")).await?;
        }
        await_job(&ann, job, "status = 'succeeded'").await?;
    }

    let schedule = "CREATE SCHEDULE s FOR BACKUP TABLE t INTO 'external://vault/daily' RECURRING '@daily'";
    ann.batch_execute(&format!("{schedule}; PAUSE SCHEDULE s")).await?;
    rotate(&admin, &s3, "hushlast").await?;
    ann.batch_execute("RESUME SCHEDULE s").await?;
    eventually(async || s3.names("all/daily/").iter().any(|name| name.ends_with("COMPLETE"))).await?;

    assert!(!output(&admin, "SHOW SCHEDULES; SHOW JOBS").await?.contains("hush") && !node.log().contains("hush"));
    restore(&ann, URL).await?;
    restore(&ann, "'external://vault/daily'").await
}

/// Creates the connection `vault`, and logs in as an ordinary role that may use it and owns the table.
async fn grantee(node: &Node, admin: &Client, s3: &MockS3) -> Result<Client> {
    admin.batch_execute("CREATE USER ann; GRANT CREATE ON SCHEMA public TO ann; ALTER TABLE t OWNER TO ann").await?;
    admin.batch_execute(&format!("CREATE EXTERNAL CONNECTION vault AS {}", s3.url(""))).await?;

    let ann = node.log_in("ann", &output(admin, "SELECT current_database()").await?).await?;
    fails(&ann, &format!("BACKUP TABLE t INTO {URL}"), "42501").await?;
    admin.batch_execute("GRANT USAGE ON EXTERNAL CONNECTION vault TO ann").await?;
    Ok(ann)
}

async fn rotate(admin: &Client, s3: &MockS3, key_id: &str) -> Result<()> {
    admin
        .batch_execute(&format!("ALTER EXTERNAL CONNECTION vault AS {}", s3.url("").replace("hushid", key_id)))
        .await?;
    accept_only(s3, key_id);
    Ok(())
}

fn accept_only(s3: &MockS3, key_id: &str) {
    let expected = format!("credential={key_id}/");
    s3.script(move |request| {
        (!request.headers.contains(&expected)).then_some(Fault::Status(403, "InvalidAccessKeyId"))
    });
}

/// Checks a statement's SQLSTATE, and that no field of its error has a secret.
async fn fails(client: &Client, statement: &str, sqlstate: &str) -> Result<()> {
    let error = client.batch_execute(statement).await.err().with_context(|| format!("succeeded: {statement}"))?;
    let error = error.as_db_error().context("the connection failed")?;
    assert!(error.code().code() == sqlstate && !format!("{error:?}").contains("hush"), "{statement}: {error:?}");
    Ok(())
}

async fn output(client: &Client, query: &str) -> Result<String> {
    let mut lines = Vec::new();
    for message in client.simple_query(query).await? {
        if let SimpleQueryMessage::Row(row) = message {
            lines.push(Vec::from_iter((0..row.len()).map(|column| row.get(column).unwrap_or_default())).join("|"));
        }
    }
    Ok(lines.join("\n"))
}

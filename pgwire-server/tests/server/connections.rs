//! Connection limits, and leaked sockets under a low limit of open files.

use anyhow::Result;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::NoTls;
use tokio_postgres::error::SqlState;

use crate::support::{Node, eventually, meridian, run};

/// The message of a login that must fail with 53300.
async fn refusal(node: &Node, user: &str, database: &str) -> String {
    let error = node.log_in(user, database).await.expect_err("a limit is reached");
    assert_eq!(error.code(), Some(&SqlState::TOO_MANY_CONNECTIONS), "{error:?}");
    error.as_db_error().expect("it has a code").message().to_owned()
}

#[tokio::test]
async fn limits_apply_per_node_role_and_database() -> Result<()> {
    let data = TempDir::new()?;
    let flags = ["start-single-node", "--insecure", "--max-connections=4", "--superuser-reserved-connections=1"];
    let node = Node::launch(meridian(), data.path(), &flags)?;
    node.logged("ready: psql").await?;
    let admin = node.connect().await?;
    assert_eq!(admin.query_one("SHOW max_connections", &[]).await?.get::<_, &str>(0), "4");
    admin.batch_execute("CREATE USER ann CONNECTION LIMIT 1; CREATE USER bob").await?;
    admin.batch_execute("CREATE DATABASE shop CONNECTION LIMIT 1").await?;

    let ann = node.log_in("ann", "shop").await?;
    assert_eq!(refusal(&node, "ann", "postgres").await, "too many connections for role \"ann\"");
    assert_eq!(refusal(&node, "bob", "shop").await, "too many connections for database \"shop\"");

    admin.batch_execute("ALTER DATABASE shop WITH CONNECTION LIMIT = 2").await?;
    let limit = admin.query_one("SELECT datconnlimit FROM pg_database WHERE datname = 'shop'", &[]).await?;
    assert_eq!(limit.get::<_, i32>(0), 2);
    let _bob = node.log_in("bob", "shop").await?;
    assert!(refusal(&node, "bob", "postgres").await.contains("reserved"));

    let superuser = node.log_in("postgres", "shop").await?;
    assert_eq!(refusal(&node, "postgres", "postgres").await, "sorry, too many clients already");

    drop((ann, superuser));
    eventually(async || node.log_in("ann", "shop").await.is_ok()).await
}

#[tokio::test]
async fn leaked_sockets_stop_neither_storage_nor_operators() -> Result<()> {
    let data = TempDir::new()?;
    let mut command = meridian();
    let limit_files = || {
        let limit = libc::rlimit { rlim_cur: 64, rlim_max: 256 };
        // SAFETY: the structure lives until the call returns.
        if unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) } == 0 {
            Ok(())
        } else {
            Err(std::io::Error::last_os_error())
        }
    };
    // SAFETY: the closure makes one system call and does not allocate.
    unsafe { command.pre_exec(limit_files) };
    let flags = ["start-single-node", "--insecure", "--memory-mib=512"];
    let node = Node::launch(command, data.path(), &flags)?.ready().await?;
    node.connect().await?.batch_execute("CREATE USER app; CREATE TABLE notes (id int PRIMARY KEY, body text)").await?;

    let mut sessions = Vec::new();
    while let Ok(session) = node.log_in("app", "postgres").await {
        sessions.push(session);
    }
    assert!(sessions.len() > 64, "the soft limit was raised");
    let mut leaked = Vec::new();
    for index in 0..300 {
        leaked.push(TcpStream::connect(("127.0.0.1", node.sql_port + index % 3)).await?);
    }

    // Enough to flush memtables, which opens files.
    let admin = node.log_in("postgres", "postgres").await?;
    let insert = "INSERT INTO notes SELECT $1::int * 500 + g, repeat('x', 1000) FROM generate_series(1, 500) g";
    for batch in 0..20_i32 {
        admin.execute(insert, &[&batch]).await?;
    }
    run(&["node", "status", "--host", &node.rpc_address()]).await?;

    let mut http = TcpStream::connect(("127.0.0.1", node.sql_port + 2)).await?;
    http.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
    let mut metrics = String::new();
    http.read_to_string(&mut metrics).await?;
    assert!(metrics.contains("meridian_sql_connections_refused_total{code=\"53300\"} 1"), "{metrics}");

    // The oldest session was not evicted, and cancel requests reach it.
    let token = sessions[0].cancel_token();
    tokio::select! {
        slept = sessions[0].batch_execute("SELECT pg_sleep(600)") => {
            assert_eq!(slept.expect_err("it is cancelled").code(), Some(&SqlState::QUERY_CANCELED));
        }
        _ = eventually(async || token.cancel_query(NoTls).await.is_err()) => panic!("no cancel request arrived"),
    }
    Ok(())
}

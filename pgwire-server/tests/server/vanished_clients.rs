//! A client that stops answering loses its locks. A filter on its own socket drops everything that it receives.

use std::os::fd::AsRawFd;

use anyhow::Result;
use socket2::{SockFilter, SockRef};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_postgres::Client;

use crate::support::{Node, eventually};

const KEEPALIVES: &str =
    "SET tcp_keepalives_idle = 1; SET tcp_keepalives_interval = '1s'; SET tcp_keepalives_count = 2";
const LARGE_RESULT: &str = "SELECT repeat('x', 10000) FROM generate_series(1, 2000)";

async fn send_query(socket: &mut TcpStream, text: &str) -> Result<()> {
    let message = [&b"Q"[..], &(text.len() as u32 + 5).to_be_bytes()[..], text.as_bytes(), &[0][..]].concat();
    Ok(socket.write_all(&message).await?)
}

async fn read_until_ready(socket: &mut TcpStream) -> Result<()> {
    loop {
        let kind = socket.read_u8().await?;
        let mut body = vec![0; socket.read_u32().await? as usize - 4];
        socket.read_exact(&mut body).await?;
        assert_ne!(kind, b'E', "{}", String::from_utf8_lossy(&body));
        if kind == b'Z' {
            return Ok(());
        }
    }
}

/// A session with these settings that holds an advisory lock.
async fn lock_holder(node: &Node, settings: &str, key: i64) -> Result<TcpStream> {
    let mut socket = TcpStream::connect(("127.0.0.1", node.sql_port)).await?;
    socket.set_nodelay(true)?;
    socket.write_all(b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0").await?;
    read_until_ready(&mut socket).await?;
    send_query(&mut socket, &format!("{settings}; SELECT pg_advisory_lock({key})")).await?;
    read_until_ready(&mut socket).await?;
    Ok(socket)
}

/// Until then the client would retransmit, which shows the server that it is alive.
fn is_acknowledged(socket: &TcpStream) -> bool {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is open, and the request writes one integer.
    unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) == 0 && bytes == 0 }
}

async fn is_free(client: &Client, key: i64) -> bool {
    client.query_one("SELECT pg_try_advisory_lock($1::bigint)", &[&key]).await.expect("the node serves").get(0)
}

#[tokio::test]
async fn vanished_clients_lose_their_locks_and_a_slow_reader_does_not() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;
    let observer = node.connect().await?;
    let mut slow_reader = lock_holder(&node, KEEPALIVES, 0).await?;
    send_query(&mut slow_reader, LARGE_RESULT).await?;

    let long_query = " ".repeat(70_000);
    let unacknowledged = "SELECT pg_sleep(2)";
    let cases: [(&str, &[&str]); 6] = [
        (KEEPALIVES, &[]),
        (KEEPALIVES, &["SELECT pg_advisory_lock(0)"]),
        (KEEPALIVES, &["SELECT pg_sleep(600)", &long_query]),
        (KEEPALIVES, &[unacknowledged]),
        (KEEPALIVES, &[LARGE_RESULT]),
        ("SET tcp_keepalives_idle = 600; SET tcp_user_timeout = '1s'", &[unacknowledged]),
    ];
    let mut vanished = Vec::new();
    for (key, (settings, queries)) in (1_i64..).zip(cases) {
        let mut socket = lock_holder(&node, settings, key).await?;
        assert!(!is_free(&observer, key).await);
        for query in queries {
            send_query(&mut socket, query).await?;
        }
        eventually(async || is_acknowledged(&socket)).await?;
        SockRef::from(&socket).attach_filter(&[SockFilter::new(libc::BPF_RET as u16, 0, 0, 0)])?;
        vanished.push((key, socket));
    }

    for (key, _) in &vanished {
        assert!(eventually(async || is_free(&observer, *key).await).await.is_ok(), "lock {key} is still held");
    }
    assert!(!is_free(&observer, 0).await);
    read_until_ready(&mut slow_reader).await
}

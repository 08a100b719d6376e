//! A client listens on the third node while another notifies through the first, and the second is killed: it hears what has committed,
//! once and in order. Then its session is ended from the first node.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{Cluster, Signal};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio_postgres::{AsyncMessage, Client, NoTls};

use super::{PATIENCE, on_own_cluster};

/// How many transactions commit before the kill, and after it.
const COMMITS: usize = 100;
/// The payload behind all others.
const END: &str = "end";

/// Payloads, and at last the SQLSTATE that the connection has ended with.
type Heard = UnboundedReceiver<Result<String, String>>;

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("notifications", Cluster::start, judge).await
}

async fn judge(cluster: &mut Cluster) -> Result<String> {
    cluster.wait_until_replicated(PATIENCE).await?;
    let notifier = cluster.connect(0).await?;
    notifier.batch_execute("CREATE TABLE sent (n int PRIMARY KEY)").await?;
    let (listener, mut heard) = connect_hearing(cluster.node(2).ports().sql).await?;
    listener.batch_execute("LISTEN sent").await?;
    let pid: i32 = listener.query_one("SELECT pg_backend_pid()", &[]).await?.get(0);
    let mut next = 0;
    notify(&notifier, &mut next).await?;
    let (notified, killed) = tokio::join!(notify(&notifier, &mut next), cluster.node_mut(1).signal(Signal::Kill));
    notified.and(killed)?;
    notifier.batch_execute(&format!("NOTIFY sent, '{END}'")).await?;
    let mut payloads = Vec::new();
    loop {
        match hear(&mut heard).await?.map_err(anyhow::Error::msg)? {
            payload if payload == END => break,
            payload => payloads.push(payload),
        }
    }
    // The rows say which transactions have committed, of those with an unknown outcome too.
    let rows = notifier.query("SELECT n FROM sent ORDER BY n", &[]).await?;
    let committed: Vec<String> = rows.iter().map(|row| row.get::<_, i32>(0).to_string()).collect();
    ensure!(payloads == committed, "{committed:?} have committed, but {payloads:?} were heard");

    listener.batch_execute("BEGIN; DELETE FROM sent").await?;
    let is_ended: bool = notifier.query_one("SELECT pg_terminate_backend($1, 60000)", &[&pid]).await?.get(0);
    let last = hear(&mut heard).await?;
    ensure!(is_ended && last == Err("57P01".to_owned()), "pg_terminate_backend gave {is_ended}, its victim {last:?}");
    let left = notifier.execute("DELETE FROM sent", &[]).await?;
    ensure!(left == rows.len() as u64, "{left} of {} rows are left behind a transaction that was ended", rows.len());
    Ok(format!("{} of {next} transactions have committed and were heard", committed.len()))
}

/// Inserts numbers from `next` on, and notifies of each, until [`COMMITS`] are acknowledged. Every tenth is rolled back.
async fn notify(client: &Client, next: &mut i32) -> Result<()> {
    let commits = async {
        let mut acknowledged = 0;
        while acknowledged < COMMITS {
            *next += 1;
            let end = if *next % 10 == 0 { "ROLLBACK" } else { "COMMIT" };
            let text = format!("BEGIN; INSERT INTO sent VALUES ({next}); NOTIFY sent, '{next}'; {end}");
            if client.batch_execute(&text).await.is_ok() {
                acknowledged += usize::from(end == "COMMIT");
            } else {
                client.batch_execute("ROLLBACK").await?;
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        anyhow::Ok(())
    };
    tokio::time::timeout(PATIENCE, commits).await.context("transactions that notify do not commit")?
}

async fn hear(heard: &mut Heard) -> Result<Result<String, String>> {
    tokio::time::timeout(PATIENCE, heard.recv()).await.context("nothing is heard")?.context("the connection has closed")
}

/// A connection, and what it hears without having asked.
async fn connect_hearing(port: u16) -> Result<(Client, Heard)> {
    let config = format!("host=127.0.0.1 port={port} user=postgres dbname=postgres");
    let (client, mut connection) = tokio_postgres::connect(&config, NoTls).await?;
    let (told, heard) = unbounded_channel();
    tokio::spawn(async move {
        while let Some(message) = std::future::poll_fn(|context| connection.poll_message(context)).await {
            // Whoever no longer takes them has failed for another reason.
            match message {
                Ok(AsyncMessage::Notification(notification)) => drop(told.send(Ok(notification.payload().to_owned()))),
                Ok(_) => {}
                Err(error) => {
                    let why = error.code().map_or_else(|| error.to_string(), |code| code.code().to_owned());
                    return drop(told.send(Err(why)));
                }
            }
        }
    });
    Ok((client, heard))
}

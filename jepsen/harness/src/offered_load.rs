//! Load for overload tests: short updates from a pool of connections to all nodes, in a closed or an open loop.
//!
//! In the open loop, requests arrive on a fixed schedule whatever the cluster does, and latency counts from the scheduled
//! time. A request that finds no idle connection is never sent, and counts as missed.

use std::collections::VecDeque;
use std::fmt::Write;
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{SinkExt, StreamExt, TryStreamExt};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Statement};

use crate::cluster::Cluster;

/// Requests update this many groups of rows in turn, so they rarely conflict.
const GROUPS: i32 = 5_000;
const UPDATE: &str = "UPDATE overload SET n = n + 1 WHERE id >= $1 AND id < $2";
/// The start of a burst is not measured, because queues are still filling.
const WARM_UP: Duration = Duration::from_secs(1);

/// When requests are sent.
#[derive(Clone, Copy, Debug)]
pub enum Arrivals {
    /// This many clients each send a request when their last one is answered.
    Closed(usize),
    /// This many requests arrive per second.
    Open(f64),
}

/// What happened in the measured part of a burst.
#[derive(Debug, Default)]
pub struct Burst {
    /// The latency of each successful request.
    pub latencies: Vec<Duration>,
    /// Requests that admission control refused.
    pub refused: u64,
    /// Requests that found no idle connection.
    pub unsent: u64,
    /// The messages of all other failures, including those outside the measured part.
    pub errors: Vec<String>,
    /// Bytes that the socket of a concurrent COPY accepted.
    pub copied_bytes: usize,
}

/// The connections that offer the load.
pub struct OfferedLoad {
    /// Each with its number. Consecutive numbers are on different nodes.
    idle: VecDeque<(usize, Client, Statement)>,
    loader: Client,
    rows: i32,
    next_group: i32,
}

impl OfferedLoad {
    /// Creates the tables if needed, and connects. Each request will update `rows` rows. `max_wait` sets `admission.max_wait`.
    ///
    /// # Errors
    /// When a connection or a statement fails.
    pub async fn connect(cluster: &Cluster, connections: usize, rows: u16, max_wait: Duration) -> Result<Self> {
        let rows = i32::from(rows);
        let loader = cluster.connect(0).await?;
        for sql in [
            "CREATE TABLE IF NOT EXISTS overload (id int PRIMARY KEY, n int) WITH (autovacuum_enabled = false)",
            "CREATE TABLE IF NOT EXISTS overload_bulk (id int PRIMARY KEY, pad text) WITH (autovacuum_enabled = false)",
            &format!(
                "INSERT INTO overload SELECT i, 0 FROM generate_series(0, {}) i ON CONFLICT DO NOTHING",
                GROUPS * rows
            ),
        ] {
            loader.batch_execute(sql).await.with_context(|| sql.to_owned())?;
        }

        let open = |index: usize| async move {
            let client = cluster.connect(index % cluster.len()).await?;
            client.batch_execute(&format!("SET admission.max_wait = {}", max_wait.as_millis())).await?;
            let update = client.prepare(UPDATE).await?;
            anyhow::Ok((index, client, update))
        };
        let idle = futures::stream::iter(0..connections).map(open).buffered(32).try_collect().await?;
        Ok(OfferedLoad { idle, loader, rows, next_group: 0 })
    }

    /// Offers load for a warm-up and then for `time`, optionally beside a COPY. Returns when everything has been answered.
    ///
    /// # Errors
    /// When the COPY fails.
    pub async fn burst(&mut self, arrivals: Arrivals, time: Duration, with_copy: bool) -> Result<Burst> {
        let from_now = || Instant::now() + WARM_UP..Instant::now() + WARM_UP + time;
        if !with_copy {
            return self.offer(arrivals, from_now()).await;
        }

        self.loader.batch_execute("TRUNCATE overload_bulk").await?;
        let sink = self.loader.copy_in("COPY overload_bulk FROM STDIN").await?;
        let (burst, copied_bytes) = tokio::try_join!(self.offer(arrivals, from_now()), copy(sink, from_now()))?;
        Ok(Burst { copied_bytes, ..burst })
    }

    async fn offer(&mut self, arrivals: Arrivals, measured: Range<Instant>) -> Result<Burst> {
        self.idle.make_contiguous().sort_by_key(|(index, ..)| *index);
        let mut burst = Burst::default();
        let mut running = JoinSet::new();
        let mut next_arrival = Instant::now();
        loop {
            let now = Instant::now();
            let scheduled = match arrivals {
                _ if now >= measured.end => None,
                Arrivals::Closed(clients) => (running.len() < clients && !self.idle.is_empty()).then_some(now),
                Arrivals::Open(rate) if next_arrival <= now => {
                    let following = next_arrival + Duration::from_secs_f64(1.0 / rate);
                    Some(std::mem::replace(&mut next_arrival, following))
                }
                Arrivals::Open(_) => None,
            };
            if let Some(scheduled) = scheduled {
                let Some((index, client, update)) = self.idle.pop_front() else {
                    burst.unsent += u64::from(measured.contains(&scheduled));
                    continue;
                };
                self.next_group = (self.next_group + 1) % GROUPS;
                let (start, end) = (self.next_group * self.rows, (self.next_group + 1) * self.rows);
                running.spawn(async move {
                    let result = client.execute(&update, &[&start, &end]).await;
                    ((index, client, update), result, scheduled, Instant::now())
                });
                continue;
            }

            let expects_arrival = matches!(arrivals, Arrivals::Open(_)) && now < measured.end;
            let (connection, result, scheduled, answered) = tokio::select! {
                biased;
                Some(answer) = running.join_next() => answer?,
                () = tokio::time::sleep_until(next_arrival), if expects_arrival => continue,
                else => return Ok(burst),
            };
            match arrivals {
                Arrivals::Closed(_) => self.idle.push_front(connection),
                Arrivals::Open(_) => self.idle.push_back(connection),
            }

            let is_measured = measured.contains(&answered);
            match result {
                Ok(_) => burst.latencies.extend(is_measured.then(|| answered - scheduled)),
                Err(error) if error.code() == Some(&SqlState::INSUFFICIENT_RESOURCES) => {
                    burst.refused += u64::from(is_measured);
                }
                Err(error) => burst.errors.push(format!("{:#}", anyhow::Error::from(error))),
            }
        }
    }
}

/// Sends rows as fast as they are accepted, and commits them. Returns the bytes accepted in the measured time.
async fn copy(sink: tokio_postgres::CopyInSink<Bytes>, measured: Range<Instant>) -> Result<usize> {
    const CHUNK_ROWS: u64 = 500;

    let mut sink = pin!(sink);
    let pad = "x".repeat(100);
    let (mut rows, mut bytes) = (0, 0);
    while Instant::now() < measured.end {
        let mut chunk = String::new();
        for id in rows..rows + CHUNK_ROWS {
            writeln!(chunk, "{id}\t{pad}")?;
        }
        rows += CHUNK_ROWS;

        let chunk_bytes = chunk.len();
        sink.send(Bytes::from(chunk)).await?;
        if measured.contains(&Instant::now()) {
            bytes += chunk_bytes;
        }
    }

    let copied = sink.finish().await.context("the COPY failed")?;
    anyhow::ensure!(copied == rows, "COPY reported {copied} of {rows} rows");
    Ok(bytes)
}

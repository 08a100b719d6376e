//! A job's scans run on several nodes, and continue from their checkpoints.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_methods::async_methods;
use clock::Tasks;
use kv::api::{BatchRequest, BatchResponse, KvError, RequestKind, ResponseKind, Sender};
use shortcuts::Shortcut;
use sql::types::Datum;
use sql::{Row, Session, SqlNode, SqlSettings};
use tokio::time::sleep;

use crate::support::{
    CLOSED_GATE, PROTECTED, RANGE_MAX_BYTES, RANGE_REQUESTS, UNREACHABLE_PEER, nodes_behind, run, session,
};

const ROWS: usize = 200;

/// What one node has done to tables.
#[derive(Default)]
struct Counts {
    scanned: AtomicUsize,
    backfills: AtomicUsize,
    last_backfill: Mutex<Option<(Arc<dyn Sender>, BatchRequest)>>,
}

/// Counts requests, and makes scans of tables slow.
struct Counted(Arc<dyn Sender>, Arc<Counts>);

#[async_methods]
impl Sender for Counted {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.0.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        if batch.header.backfill {
            self.1.backfills.fetch_add(1, Ordering::Relaxed);
            *self.1.last_backfill.lock().expect("not poisoned") = Some((self.0.clone(), batch.clone()));
        }
        let first = batch.requests.first().and_then(|request| request.kind.as_ref());
        if !matches!(first, Some(RequestKind::Scan(scan)) if scan.start[0] == kv::keys::TABLE) {
            return self.0.send(batch).await;
        }

        sleep(Duration::from_millis(400)).await;
        let response = self.0.send(batch).await?;
        if let Some(ResponseKind::Rows(found)) = &response.responses[0].kind {
            self.1.scanned.fetch_add(found.rows.len(), Ordering::Relaxed);
        }
        Ok(response)
    }
}

struct Cluster {
    ddl: Session,
    client: Session,
    counts: [Arc<Counts>; 2],
    _nodes: Vec<SqlNode>,
}

impl Cluster {
    async fn start(dropped_poll_ms: u64) -> Cluster {
        let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
        let counts: [Arc<Counts>; 2] = Default::default();
        let between =
            |node: u64, sender| Arc::new(Counted(sender, counts[node as usize - 1].clone())) as Arc<dyn Sender>;
        let settings = SqlSettings { dropped_poll_ms, ..SqlSettings::default() };
        let nodes = nodes_behind(2, 1, settings, tasks.clone(), tasks, between).await;

        let (mut ddl, client) = (session(&nodes[0]).await, session(&nodes[1]).await);
        let tables = format!(
            "CREATE TABLE t (id int PRIMARY KEY, u int); INSERT INTO t SELECT i, i FROM generate_series(1, {ROWS}) i;
             CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p SELECT id FROM t"
        );
        for text in [&tables, "ANALYZE t", "SET online_ddl_min_rows = 0; SET online_ddl_chunk_rows = 8"] {
            run(&mut ddl, text).await.expect(text);
        }
        Cluster { ddl, client, counts, _nodes: nodes }
    }

    async fn ok(&mut self, text: &str) -> Vec<Row> {
        Box::pin(run(&mut self.ddl, text)).await.expect(text)
    }

    /// Each node's count since the last call.
    fn take(&self, counter: fn(&Counts) -> &AtomicUsize) -> [usize; 2] {
        self.counts.each_ref().map(|counts| counter(counts).swap(0, Ordering::Relaxed))
    }

    /// Runs a change, and pauses it once it has read so many entries. Returns its SQLSTATE, and all that it has read.
    async fn interrupted(&mut self, change: &str, after: usize) -> (&'static str, usize) {
        self.take(|counts| &counts.scanned);
        let scanned = || self.counts.iter().map(|counts| counts.scanned.load(Ordering::Relaxed)).sum::<usize>();
        let paused = async {
            while scanned() < after {
                sleep(Duration::from_millis(50)).await;
            }
            let jobs =
                run(&mut self.client, "SELECT job_id FROM pg_jobs WHERE status = 'running'").await.expect("read");
            let Datum::Int8(job) = jobs[0][0] else { panic!("a job has an ID") };
            run(&mut self.client, &format!("PAUSE JOB {job}")).await.expect("paused");
            sleep(Duration::from_secs(3)).await;

            let at_pause = scanned();
            sleep(Duration::from_secs(10)).await;
            assert_eq!(scanned(), at_pause, "no task outlives the pause");
            run(&mut self.client, &format!("RESUME JOB {job}")).await.expect("resumed");
        };
        let (result, ()) = tokio::join!(Box::pin(run(&mut self.ddl, change)), Box::pin(paused));
        (result.map_or_else(|error| error.code, |_| ""), scanned())
    }
}

fn with_cluster(test: impl AsyncFnOnce(Cluster)) {
    with_sweeps_every(3_600_000, test);
}

fn with_sweeps_every(dropped_poll_ms: u64, test: impl AsyncFnOnce(Cluster)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    runtime.expect("a runtime can be built").block_on(async { test(Cluster::start(dropped_poll_ms).await).await });
}

#[test]
fn both_nodes_fill_and_verify_a_large_table() {
    with_cluster(async |mut cluster| {
        for change in ["CREATE UNIQUE INDEX ON t (u)", "ALTER TABLE t ALTER u TYPE text"] {
            cluster.ok(change).await;
            let [near, far] = cluster.take(|counts| &counts.backfills);
            assert!(near > 0 && (far > 0) == Shortcut::ParallelChunks.is_enabled(), "{change}: {near} and {far}");
            assert_eq!(cluster.ok("CHECK TABLE t").await, Vec::<Row>::new(), "{change}");
        }
    });
}

#[test]
fn the_new_spans_of_a_large_table_are_split_and_scattered() {
    with_cluster(async |mut cluster| {
        RANGE_MAX_BYTES.set(Some(1 << 20));
        cluster.ok("CREATE INDEX ON t (u)").await;
        assert!(RANGE_REQUESTS.take().iter().all(|(request, _)| *request == "unsplit"), "the table is small");

        cluster.ok("CREATE TABLE wide (id int PRIMARY KEY, n int, v text)").await;
        cluster.ok("INSERT INTO wide SELECT i, i, rpad(md5(i::text), 1000, 'x') FROM generate_series(1, 3000) i").await;
        cluster.ok("SET online_ddl_chunk_rows = 1000").await;
        for change in ["ALTER TABLE wide ALTER n TYPE text", "CREATE INDEX ON wide (v)"] {
            cluster.ok(change).await;
            let requests = RANGE_REQUESTS.take();
            let [splits @ .., ("scatter", prefix), ("unsplit", released)] = &requests[..] else {
                panic!("{change}: {requests:?}")
            };

            // Three megabytes, in pieces of half a range.
            assert!((4..=9).contains(&splits.len()), "{change}: {} splits", splits.len());
            assert!(splits.iter().all(|(request, key)| *request == "split" && key.starts_with(prefix)), "{change}");
            assert_eq!(released, prefix, "{change}");
            assert_eq!(cluster.ok("CHECK TABLE wide").await, Vec::<Row>::new(), "{change}");
        }
    });
}

#[test]
fn only_a_job_that_calls_routines_holds_back_garbage_collection_everywhere() {
    with_cluster(async |mut cluster| {
        cluster.ok("CREATE FUNCTION f(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN n; END'").await;
        for (change, holds_back) in [("CREATE INDEX ON t (u)", false), ("CREATE INDEX CONCURRENTLY ON t (f(u))", true)]
        {
            PROTECTED.take();
            cluster.ok(change).await;

            let mut protected = PROTECTED.take();
            protected.sort_unstable();
            let repeats = protected.chunk_by(|one, other| one == other).map(<[_]>::len).max();
            assert_eq!(repeats > Some(5), holds_back, "{change}: {repeats:?}");
        }
    });
}

#[test]
fn a_sequence_numbers_the_rows_in_key_order() {
    with_cluster(async |mut cluster| {
        cluster.ok("ALTER TABLE t ADD n serial").await;
        assert_eq!(cluster.take(|counts| &counts.backfills)[1], 0);
        assert_eq!(cluster.ok("SELECT FROM t WHERE n = id").await.len(), ROWS);
    });
}

#[test]
fn a_job_finishes_without_a_node_that_is_lost() {
    with_cluster(async |mut cluster| {
        let lost = async {
            sleep(Duration::from_secs(4)).await;
            UNREACHABLE_PEER.set(Some(2));
        };
        tokio::join!(cluster.ok("CREATE UNIQUE INDEX ON t (u)"), lost);
        assert_eq!(cluster.ok("CHECK TABLE t").await, Vec::<Row>::new());
    });
}

#[test]
fn entries_that_arrive_after_a_failed_job_are_cleared() {
    with_sweeps_every(1_000, async |mut cluster| {
        cluster.ok("UPDATE t SET u = 1 WHERE id = 2").await;
        run(&mut cluster.ddl, "CREATE UNIQUE INDEX ON t (u)").await.expect_err("a duplicate");
        sleep(Duration::from_secs(10)).await;

        let (range, late) = cluster.counts[0].last_backfill.lock().expect("not poisoned").take().expect("a backfill");
        let indexes = super::stored_indexes(&*range).await;
        range.send(late).await.expect("it is accepted");
        assert_ne!(super::stored_indexes(&*range).await, indexes);
        sleep(Duration::from_secs(70)).await;
        assert_eq!(super::stored_indexes(&*range).await, indexes);
    });
}

#[test]
fn a_validation_continues_where_it_was_paused() {
    // With the number of scans before the one that is interrupted, and in all.
    for (change, before, scans) in [
        ("ALTER TABLE t ADD CHECK (u > 0)", 0, 1),
        ("ALTER TABLE t ADD FOREIGN KEY (u) REFERENCES p", 0, 1),
        ("CREATE UNIQUE INDEX ON t (u)", 1, 3),
        ("CREATE UNIQUE INDEX ON t (u)", 2, 3),
    ] {
        with_cluster(async |mut cluster| {
            let (code, scanned) = cluster.interrupted(change, before * ROWS + ROWS * 3 / 4).await;
            assert_eq!(code, "", "{change}");
            assert!((scans * ROWS..scans * ROWS + ROWS / 4).contains(&scanned), "{change}: {scanned} entries");
        });
    }
}

#[test]
fn a_violation_is_found_after_a_pause() {
    for (last, change, before, expected) in [
        (0, "ALTER TABLE t ADD CHECK (u > 0)", 0, "23514"),
        (0, "ALTER TABLE t ADD FOREIGN KEY (u) REFERENCES p", 0, "23503"),
        (1, "CREATE UNIQUE INDEX ON t (u)", 1, "23505"),
    ] {
        with_cluster(async |mut cluster| {
            cluster.ok(&format!("UPDATE t SET u = {last} WHERE id = {ROWS}")).await;
            assert_eq!(cluster.interrupted(change, before * ROWS + ROWS / 2).await.0, expected, "{change}");
        });
    }
}

#[test]
fn before_version_6_one_node_validates_from_the_start() {
    with_cluster(async |mut cluster| {
        CLOSED_GATE.set(Some((1, "a schema change on several nodes")));
        let (code, scanned) = cluster.interrupted("ALTER TABLE t ADD CHECK (u > 0)", ROWS / 2).await;
        assert!(code.is_empty() && scanned >= ROWS * 3 / 2, "{code}: {scanned} entries");
    });
}

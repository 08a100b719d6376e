//! What statements leave in the keyspace, and what they make of damage done there.

use crate::support;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::support::{in_runtime, nodes_behind, session};
use async_methods::async_methods;
use bytes::Bytes;
use clock::Tasks;
use kv::api::{
    BatchRequest, BatchResponse, Delete, KeyValue, KvError, Put, RequestKind, ResponseKind, Scan, Sender, Span,
};
use kv::keys;
use kv::zone::{SpanConfigs, Zone, Zones};
use sql::types::Datum;
use sql::{CancelToken, CopyIn, ExecuteOptions, Outcome, Session, SqlError, SqlNode, SqlSettings};

/// A session, the range beneath it, and its node.
struct Both(Session, Arc<dyn Sender>, SqlNode);

/// The way to the range, until it is cut.
struct Link(Arc<dyn Sender>, Arc<AtomicBool>);

#[async_methods]
impl Sender for Link {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.0.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        if self.1.load(Ordering::Relaxed) { std::future::pending().await } else { self.0.send(batch).await }
    }
}

impl Both {
    async fn start() -> Both {
        Both::with_other(Arc::default()).await.0
    }

    /// With a session of a second node, which is lost once that is set.
    async fn with_other(is_lost: Arc<AtomicBool>) -> (Both, Session) {
        let (tasks, mut range) = (Tasks::deterministic(tokio::runtime::Handle::current()), None);
        let between = |node, sender| match node {
            1 => Arc::clone(range.insert(sender)),
            _ => Arc::new(Link(sender, is_lost.clone())),
        };
        let nodes = nodes_behind(2, 1, SqlSettings::default(), tasks.clone(), tasks, between).await;
        (
            Both(session(&nodes[0]).await, range.expect("the node has a range"), nodes[0].clone()),
            session(&nodes[1]).await,
        )
    }

    /// The first two columns of each row.
    async fn run(&mut self, text: &str) -> Vec<String> {
        let rows = Box::pin(support::run(&mut self.0, text)).await.expect(text);
        rows.iter()
            .map(|row| row.iter().take(2).filter_map(|value| value.as_str()).collect::<Vec<_>>().join(" "))
            .collect()
    }

    async fn send(&self, kind: RequestKind) -> Option<ResponseKind> {
        let batch = BatchRequest { requests: vec![kind.into()], ..BatchRequest::default() };
        self.1.send(batch).await.expect("answered").responses.remove(0).kind
    }

    async fn scan(&self, Span { start, end }: Span) -> Vec<KeyValue> {
        match self.send(RequestKind::Scan(Scan { start, end, ..Scan::default() })).await {
            Some(ResponseKind::Rows(rows)) => rows.rows,
            other => panic!("{other:?}"),
        }
    }

    /// All rows and index entries.
    async fn stored(&self) -> Vec<KeyValue> {
        self.scan(Span { start: Bytes::from_static(&[keys::TABLE]), end: keys::MAX.into() }).await
    }

    async fn zones(&self) -> Zones {
        let rows = self.scan(keys::system_span(b'z')).await;
        let spans = rows.into_iter().flat_map(|row| SpanConfigs::from_value(row.value).expect("readable").spans);
        Zones::new(Zone::default(), spans.collect())
    }

    /// How many replicas the zones give each stored key.
    async fn replicas(&self) -> Vec<usize> {
        let zones = self.zones().await;
        self.stored().await.iter().map(|row| zones.at(&row.key).num_replicas.unwrap_or(3)).collect()
    }
}

#[test]
fn zones_follow_their_tables_and_indexes() {
    in_runtime(async {
        let mut both = Both::start().await;
        both.run("ALTER DATABASE postgres CONFIGURE ZONE USING num_replicas = 5").await;
        both.run("CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (1, 1)").await;
        assert_eq!(both.replicas().await, [5, 5]);
        both.run("ALTER INDEX t_v_key CONFIGURE ZONE USING num_replicas = 7").await;
        both.run("BEGIN; ALTER TABLE t CONFIGURE ZONE USING num_replicas = 1; ROLLBACK").await;
        assert_eq!(both.replicas().await, [5, 7]);
        both.run("ALTER TABLE t CONFIGURE ZONE USING num_replicas = 1; TRUNCATE t; INSERT INTO t VALUES (2, 2)").await;
        assert!(both.replicas().await.ends_with(&[1, 7]));
        both.run("DROP TABLE t").await;
        assert_eq!(both.replicas().await, [5, 7, 1, 7], "what was dropped keeps its zone until it is cleared");
        let forgotten = async {
            while !both.scan(keys::system_span(b'z')).await.is_empty() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), forgotten).await.expect("its zones go");
        assert_eq!(both.stored().await, []);
    });
}

#[test]
fn neighbouring_tables_with_one_zone_have_no_boundary_between_them() {
    in_runtime(async {
        let mut both = Both::start().await;
        both.run("ALTER DATABASE postgres CONFIGURE ZONE USING num_replicas = 5").await;
        for table in ["a", "b", "c"] {
            let columns = "id serial PRIMARY KEY, n int UNIQUE CHECK (n > 0) REFERENCES a";
            both.run(&format!("CREATE TABLE {table} ({columns}); CREATE VIEW v{table} AS SELECT 1")).await;
            both.run(&format!("INSERT INTO {table} DEFAULT VALUES")).await;
        }
        let count = |zones: Zones| zones.overlapping(&Bytes::new(), b"").count();
        assert_eq!(count(both.zones().await), 3, "before the tables, theirs, and after them");

        both.run("ALTER TABLE b CONFIGURE ZONE USING num_replicas = 7").await;
        assert_eq!(count(both.zones().await), 5);
        assert_eq!(both.replicas().await, [5, 5, 7, 7, 5, 5]);
    });
}

#[test]
fn a_zone_does_not_cover_a_table_between_its_own() {
    in_runtime(async {
        let mut both = Both::start().await;
        for table in ["a", "b", "c"] {
            both.run(&format!("CREATE TABLE {table} (k int PRIMARY KEY); INSERT INTO {table} VALUES (1)")).await;
        }
        both.run("ALTER TABLE a CONFIGURE ZONE USING num_replicas = 5").await;
        both.run("ALTER TABLE c CONFIGURE ZONE USING num_replicas = 5").await;
        assert_eq!(both.replicas().await, [5, 3, 5]);
    });
}

#[test]
fn large_values_have_the_zones_of_their_rows_and_are_cleared_with_them() {
    in_runtime(async {
        let mut both = Both::start().await;
        both.run("CREATE TABLE t (k int PRIMARY KEY, v text)").await;
        both.run("ALTER TABLE t PARTITION BY LIST (k) (PARTITION one VALUES IN (1))").await;
        both.run("ALTER INDEX t_pkey CONFIGURE ZONE USING num_replicas = 5").await;
        both.run("ALTER PARTITION one OF TABLE t CONFIGURE ZONE USING num_replicas = 7").await;
        both.run("INSERT INTO t SELECT g, repeat('x', 10000) FROM generate_series(1, 2) g").await;
        assert_eq!(both.replicas().await, [7, 5, 7, 5]);

        both.run("TRUNCATE t").await;
        let cleared = async {
            while !both.stored().await.is_empty() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), cleared).await.expect("its values go");
    });
}

#[test]
fn check_table_names_each_row_that_is_damaged() {
    in_runtime(async {
        let mut both = Both::start().await;
        both.run("CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE, w int)").await;
        both.run("INSERT INTO t SELECT i, i, -i FROM generate_series(0, 999) AS g(i)").await;
        let old = both.stored().await;
        both.run("UPDATE t SET v = NULL WHERE k = 1; UPDATE t SET v = 1 WHERE k = 0; UPDATE t SET w = 0").await;
        both.run("ALTER TABLE t ADD CHECK (w <> -2); ALTER TABLE t ADD CHECK (k < 0) NOT VALID").await;
        assert_eq!(both.run("CHECK TABLE t").await, [""; 0]);
        for (at, value) in
            [(1, &old[1].value), (2, &old[2].value), (3, &old[9].value), (4, &Bytes::from_static(&[0xff; 3]))]
        {
            both.send(RequestKind::Put(Put { key: old[at].key.clone(), value: value.clone(), ..Put::default() })).await;
        }
        for at in [800, 1_900] {
            both.send(RequestKind::Delete(Delete { key: old[at].key.clone(), ..Delete::default() })).await;
        }
        let expected = [
            "constraint_violation /Table/t/t_pkey/2",
            "misplaced_row /Table/t/t_pkey/3",
            "unreadable_row /Table/t/t_pkey/4",
            "unique_violation /Table/t/t_pkey/1",
            "missing_index_entry /Table/t/t_pkey/900",
            "dangling_index_entry /Table/t/t_v_key/3",
            "dangling_index_entry /Table/t/t_v_key/4",
            "dangling_index_entry /Table/t/t_v_key/800",
            "dangling_index_entry /Table/t/t_v_key/NULL/1",
        ];
        assert_eq!(both.run("CHECK TABLE t").await, expected);
    });
}

/// More than one batch of a bulk load.
const LOADED: i64 = 6_000;
const LOADED_TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE, s text); CREATE INDEX ON t ((id % 7))";

/// Begins a COPY of so many rows as the last statement of its batch, and stays at it for long enough to be taken for abandoned.
async fn begin_large_copy(session: &mut Session) -> Result<CopyIn, SqlError> {
    let options = ExecuteOptions { end_of_implicit: true, ..ExecuteOptions::default() };
    let statement = session.parse_in_time("COPY t FROM STDIN CSV".to_owned(), &options).await?.remove(0);
    let prepared = session.prepare(&statement, &[], &options).await?;
    let Outcome::CopyIn(mut copy) = session.execute(&prepared, Vec::new(), options).await? else { panic!("no COPY") };
    let lines = String::from_iter((1..=LOADED).map(|id| format!("{id},{id},{id:2000}\n")));
    session.write_copy(&mut copy, lines.into(), &CancelToken::new()).await?;
    tokio::time::sleep(Duration::from_secs(20)).await;
    Ok(*copy)
}

async fn end_copy(session: &mut Session, mut copy: CopyIn, last_line: &'static str) -> Result<(), SqlError> {
    session.write_copy(&mut copy, last_line.into(), &CancelToken::new()).await?;
    session.finish_copy(copy, &CancelToken::new()).await?;
    session.sync().await
}

impl Both {
    /// The places of the indexes that hold anything.
    async fn places(&self) -> Vec<u64> {
        let place = |row: &KeyValue| keys::decode_index_prefix(&row.key).expect("of an index").1;
        let mut places = Vec::from_iter(self.stored().await.iter().map(place));
        places.dedup();
        places
    }

    /// How many rows the loaded table has, once nothing else is stored and its indexes are found to agree.
    async fn loaded_rows(&mut self) -> i64 {
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(self.run("CHECK TABLE t").await, [""; 0]);
        let rows = self.run("SELECT FROM t").await.len();
        assert_eq!(self.stored().await.len(), 3 * rows, "something is left over");
        rows as i64
    }
}

#[test]
#[ignore = "slow"]
fn a_large_copy_takes_the_place_of_an_empty_table_only_where_nobody_can_tell() {
    let insert = |id: i32, seconds: f32| format!("INSERT INTO t VALUES ({id}, 0, pg_sleep({seconds}))");
    // What another session does as the COPY ends, its last line, and: how it fails, whether the indexes are new, and the rows.
    for (meanwhile, last_line, expected) in [
        ("SELECT FROM t".to_owned(), "", (None, true, LOADED)),
        ("SELECT FROM t".to_owned(), "0,1,\n", (Some("23505"), false, 0)),
        (insert(0, 0.0), "", (None, false, LOADED + 1)),
        (insert(1, 0.0), "", (Some("23505"), false, 1)),
        // It commits while the lock is waited for, and after that was given up.
        (insert(0, 0.3), "", (None, false, LOADED + 1)),
        (insert(0, 3.0), "", (None, false, LOADED + 1)),
        ("BEGIN; SELECT 1; SELECT pg_sleep(3); SELECT FROM t; COMMIT".to_owned(), "", (None, false, LOADED)),
        ("SELECT pg_sleep(3); SELECT FROM t".to_owned(), "", (None, false, LOADED)),
        ("ALTER TABLE t ADD COLUMN c int".to_owned(), "", (None, false, LOADED)),
    ] {
        in_runtime(async {
            tokio::time::pause();
            let (mut both, mut other) = Both::with_other(Arc::default()).await;
            both.run(LOADED_TABLE).await;
            let copy = begin_large_copy(&mut both.0).await.expect("begun");
            let staged = both.places().await;
            assert_eq!(support::run(&mut other, "SELECT count(*) FROM t").await, Ok(vec![vec![Datum::Int8(0)]]));
            let ended = async {
                tokio::time::sleep(Duration::from_millis(10)).await;
                let error = end_copy(&mut both.0, copy, last_line).await.err();
                both.0.fail().await;
                error.map(|error| error.code)
            };
            let (done, error) = tokio::join!(Box::pin(support::run(&mut other, &meanwhile)), Box::pin(ended));
            assert_eq!((done.map(|rows| rows.len()), staged.len()), (Ok(0), 1), "{meanwhile}");
            let rows = both.loaded_rows().await;
            assert_eq!((error, both.places().await.contains(&staged[0]), rows), expected, "{meanwhile}");
        });
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "this is virtual time")]
fn a_large_copy_does_not_keep_others_waiting_for_a_node_that_is_lost() {
    // One that still answers is as one that is lost just after its answer.
    for (answers, waited_seconds) in [(false, 0), (true, 1)] {
        in_runtime(async {
            tokio::time::pause();
            let is_lost = Arc::new(AtomicBool::new(false));
            let (mut both, other) = Both::with_other(is_lost.clone()).await;
            both.run(LOADED_TABLE).await;
            let mut reader = session(&both.2).await;
            let copy = begin_large_copy(&mut both.0).await.expect("begun");
            is_lost.store(true, Ordering::Relaxed);
            let _other = answers.then_some(other);
            support::LOST_AFTER_ANSWER.set(answers.then_some(2));
            let read = async {
                tokio::time::sleep(Duration::from_millis(100)).await;
                let begun = tokio::time::Instant::now();
                Box::pin(support::run(&mut reader, "SELECT FROM t LIMIT 0")).await.map(|_| begun.elapsed().as_secs())
            };
            let (read, ended) = tokio::join!(read, Box::pin(end_copy(&mut both.0, copy, "")));
            assert_eq!((read, ended, both.loaded_rows().await), (Ok(waited_seconds), Ok(()), LOADED), "{answers}");
        });
    }
}

#[test]
fn a_large_copy_is_not_staged_where_that_would_be_in_vain_or_wrong() {
    for (before, of_another) in [
        ("INSERT INTO t VALUES (0, 0)", "SELECT"),
        ("BEGIN", "SELECT"),
        ("ALTER TABLE t ADD FOREIGN KEY (u) REFERENCES t", "SELECT"),
        ("ALTER INDEX t_u_key CONFIGURE ZONE USING num_replicas = 5", "SELECT"),
        ("SELECT", "BEGIN; SELECT"),
    ] {
        in_runtime(async {
            tokio::time::pause();
            let (mut both, mut other) = Both::with_other(Arc::default()).await;
            both.run(LOADED_TABLE).await;
            both.run(before).await;
            support::run(&mut other, of_another).await.expect(of_another);
            let copy = begin_large_copy(&mut both.0).await.expect("begun");
            assert!(!copy.is_staged(), "{before}; {of_another}");
            end_copy(&mut both.0, copy, "").await.expect(before);
        });
    }
}

#[test]
fn large_inserts_conflict_only_by_the_same_key() {
    let insert = |ids: &str| format!("INSERT INTO t SELECT i, i FROM generate_series({ids}) AS g(i)");
    // How the block begins, how many rows it inserts, which one another inserts meanwhile, and how the two fail.
    for (begin, last, other_id, expected) in [
        ("BEGIN", 10_000, 5_001, [None, None]),
        ("BEGIN", 10_000, 9_000, [Some("40001"), None]),
        ("BEGIN", 100_000, 50_001, [None, None]),
        ("BEGIN", 100_000, 50_000, [None, Some("55P03")]),
        // What can be undone counts as read, and with so many keys, so do those between them.
        ("BEGIN; SAVEPOINT s", 10_000, 5_001, [Some("40001"), None]),
    ] {
        in_runtime(async {
            tokio::time::pause();
            let (mut both, mut other) = Both::with_other(Arc::default()).await;
            both.run("CREATE TABLE t (id int PRIMARY KEY, u int)").await;
            both.run(&format!("{begin}; {}", insert(&format!("2, {last}, 2")))).await;
            // Its read moves the commit of the first.
            let meanwhile =
                format!("SET lock_timeout = 100; INSERT INTO t VALUES ({other_id}); SELECT FROM t WHERE id = 0");
            let other_error = support::run(&mut other, &meanwhile).await.err().map(|error| error.code);
            let error = support::run(&mut both.0, "INSERT INTO t VALUES (0); COMMIT").await.err();
            assert_eq!([error.map(|error| error.code), other_error], expected, "{begin}: {last}, {other_id}");
        });
    }
}

#[test]
fn a_large_copy_names_the_line_of_a_key_that_is_taken() {
    // By a row of the table, one that it has written before, and one of the same batch.
    for (last_lines, key, line) in
        [("-1,-1,\n0,-2,\n", "(id)=(0)", 2), ("-1,1,\n", "(u)=(1)", 1), ("-1,-1,\n-2,-2,\n-1,-3,\n", "(id)=(-1)", 3)]
    {
        in_runtime(async {
            tokio::time::pause();
            let mut both = Both::start().await;
            both.run(&format!("{LOADED_TABLE}; INSERT INTO t VALUES (0, 0)")).await;
            let copy = begin_large_copy(&mut both.0).await.expect("begun");
            let error = end_copy(&mut both.0, copy, last_lines).await.expect_err(key);
            both.0.fail().await;
            assert_eq!((error.code, error.detail.clone()), ("23505", Some(format!("Key {key} already exists."))));
            assert_eq!(error.context, Some(format!("COPY t, line {}", LOADED + line)));
            assert_eq!(both.loaded_rows().await, 1);
        });
    }
}

#[test]
fn what_a_lost_node_has_staged_is_cleared() {
    in_runtime(async {
        tokio::time::pause();
        let is_lost = Arc::new(AtomicBool::new(false));
        let (mut both, mut other) = Both::with_other(is_lost.clone()).await;
        both.run(LOADED_TABLE).await;
        let copy = begin_large_copy(&mut other).await.expect("begun");
        assert_eq!(both.places().await.len(), 1, "some rows are there; the other indexes are still being sorted");
        is_lost.store(true, Ordering::Relaxed);
        assert_eq!(both.loaded_rows().await, 0);
        drop(copy);
    });
}

#[test]
fn what_is_loaded_stays_only_if_it_is_committed() {
    let load = "INSERT INTO t SELECT i, i, repeat('x', 2000) FROM generate_series(1, 100) AS g(i)";
    let reloading = format!("TRUNCATE t; {load}");
    let after_savepoint = format!("SAVEPOINT s; {reloading}; ROLLBACK TO s; {reloading}; SAVEPOINT s; ROLLBACK TO s");
    let indexing = "DROP INDEX t_expr_idx; CREATE INDEX ON t (u)";
    for loading in [indexing, "ALTER TABLE t ALTER s TYPE int USING length(s)", &reloading, &after_savepoint] {
        for commits in [false, true] {
            in_runtime(async {
                tokio::time::pause();
                let is_lost = Arc::new(AtomicBool::new(false));
                let (mut both, mut other) = Both::with_other(is_lost.clone()).await;
                both.run(&format!("{LOADED_TABLE}; {load}")).await;
                let before = both.places().await;
                // The read has the entries sent, and the sweeps of some seconds pass.
                let block = format!("BEGIN; {loading}; CHECK TABLE t; SELECT pg_sleep(20)");
                support::run(&mut other, &block).await.expect(loading);
                assert_ne!(both.places().await, before, "{loading}");
                match commits {
                    true => _ = support::run(&mut other, "COMMIT").await.expect(loading),
                    false => is_lost.store(true, Ordering::Relaxed),
                }
                assert_eq!(both.loaded_rows().await, 100, "{loading}");
                assert_eq!(both.places().await != before, commits, "{loading}");
            });
        }
    }
}

#[test]
fn jsonb_is_stored_as_text_until_its_gate_opens() {
    in_runtime(async {
        let mut both = Both::start().await;
        let texts = |rows: Vec<KeyValue>| {
            rows.iter().flat_map(|row| row.value.windows(6)).filter(|bytes| *bytes == b"[1, 2]").count()
        };
        let insert =
            |id: i32| format!("INSERT INTO t SELECT {id}, j, ARRAY[j], ROW(j)::wrapper FROM jsonb_build_array(1, 2) j");

        support::CLOSED_GATE.set(Some((1, kv::version::Feature::BINARY_JSONB.name)));
        both.run(
            "CREATE TYPE wrapper AS (j jsonb); CREATE TABLE t (id int PRIMARY KEY, j jsonb, a jsonb[], w wrapper)",
        )
        .await;
        both.run("CREATE INDEX ON t (j); CREATE INDEX ON t USING gin (j)").await;
        both.run(&insert(1)).await;
        support::CLOSED_GATE.set(None);
        both.run(&insert(2)).await;

        assert_eq!(texts(both.stored().await), 3, "those of the first row");
        assert_eq!(
            both.run("SELECT j::text, count(*)::text FROM t WHERE j @> '[2]' GROUP BY j, a").await,
            ["[1, 2] 2"]
        );
        assert!(both.run("CHECK TABLE t").await.is_empty());

        both.run("UPDATE t SET id = id + 10").await;
        assert_eq!(texts(both.stored().await), 0);
        assert!(both.run("CHECK TABLE t").await.is_empty());
    });
}

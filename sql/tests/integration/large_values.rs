//! Values that are stored apart from their rows: which statements touch them, and that no result depends on where they are.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_methods::async_methods;
use bytes::Bytes;
use clock::{Random, Tasks};
use kv::api::{BatchRequest, BatchResponse, KvError, Sender};
use kv::keys;
use prost::Message;
use sql::{Row, Session, SqlNode};

use crate::support::{CLOSED_GATE, in_runtime, nodes_behind, run, session, without_sweeps};

const VALUE_BYTES: usize = 100_000;

/// Counts the bytes of all requests and of all responses.
#[derive(Default)]
struct Traffic {
    sent: AtomicUsize,
    received: AtomicUsize,
}

struct Counted(Arc<dyn Sender>, Arc<Traffic>);

#[async_methods]
impl Sender for Counted {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.0.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        self.1.sent.fetch_add(batch.encoded_len(), Ordering::Relaxed);
        let response = self.0.send(batch).await?;
        self.1.received.fetch_add(response.encoded_len(), Ordering::Relaxed);
        Ok(response)
    }
}

struct Fixture {
    session: Session,
    range: Arc<dyn Sender>,
    traffic: Arc<Traffic>,
    _node: SqlNode,
}

impl Fixture {
    async fn start() -> Fixture {
        let (tasks, traffic) = (Tasks::deterministic(tokio::runtime::Handle::current()), Arc::<Traffic>::default());
        let mut range = None;
        let between =
            |_, sender| -> Arc<dyn Sender> { Arc::new(Counted(Arc::clone(range.insert(sender)), traffic.clone())) };
        let node = nodes_behind(1, 1, without_sweeps(), tasks.clone(), tasks, between).await.remove(0);
        Fixture { session: session(&node).await, range: range.expect("the node has a range"), traffic, _node: node }
    }

    async fn run(&mut self, text: &str) -> Vec<Row> {
        Box::pin(run(&mut self.session, text)).await.expect(text)
    }

    /// The number of large values that a statement reads, and that it writes.
    async fn touched(&mut self, text: &str) -> (usize, usize) {
        let counters = self.traffic.clone();
        let take = || [&counters.received, &counters.sent].map(|bytes| bytes.swap(0, Ordering::Relaxed) / VALUE_BYTES);
        take();
        self.run(text).await;
        take().into()
    }

    async fn problems(&mut self, table: &str) -> Vec<String> {
        let rows = self.run(&format!("CHECK TABLE {table}")).await;
        rows.iter().map(|row| row[0].as_str().expect("text").to_owned()).collect()
    }

    async fn send(&self, kind: kv::api::RequestKind) -> Option<kv::api::ResponseKind> {
        let batch = BatchRequest { requests: vec![kind.into()], ..BatchRequest::default() };
        self.range.send(batch).await.expect("answered").responses.remove(0).kind
    }

    /// All rows, index entries and large values.
    async fn stored(&self) -> Vec<kv::api::KeyValue> {
        let scan =
            kv::api::Scan { start: Bytes::from_static(&[keys::TABLE]), end: keys::MAX.into(), ..Default::default() };
        let Some(kv::api::ResponseKind::Rows(rows)) = self.send(kv::api::RequestKind::Scan(scan)).await else {
            panic!()
        };
        rows.rows
    }

    async fn put(&self, key: &Bytes, value: Bytes) {
        self.send(kv::api::RequestKind::Put(kv::api::Put { key: key.clone(), value, ..Default::default() })).await;
    }
}

const FILL: &str = "INSERT INTO t (k, n, body) SELECT g, 0, repeat(chr(64 + g), 100000) FROM generate_series(1, 4) g";

#[test]
fn statements_touch_only_the_values_that_they_use() {
    let plain = "CREATE TABLE t (k int PRIMARY KEY, n int CHECK (n >= 0), body text NOT NULL); CREATE INDEX ON t (n)";
    let partitioned = "CREATE TABLE t (k int PRIMARY KEY, n int, body text NOT NULL) PARTITION BY HASH (k);
        CREATE TABLE t0 PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE t1 (body text NOT NULL, n int, k int NOT NULL);
        ALTER TABLE t ATTACH PARTITION t1 FOR VALUES WITH (MODULUS 2, REMAINDER 1)";
    let derived =
        "CREATE TABLE t (k int PRIMARY KEY, n int, body text, size int GENERATED ALWAYS AS (length(body)) STORED)";
    let cases = [
        ("SELECT sum(n) FROM t", (0, 0)),
        ("SELECT n FROM t WHERE k = 1", (0, 0)),
        ("SELECT length(body) FROM t WHERE k = 1", (1, 0)),
        ("SELECT length(body) FROM t WHERE k + n = 2", (1, 0)),
        ("SELECT count(*) FROM t WHERE body LIKE 'A%'", (4, 0)),
        ("UPDATE t SET n = n + 1", (0, 0)),
        ("UPDATE t SET n = n + 1 WHERE k = 1", (0, 0)),
        ("UPDATE t SET n = g FROM generate_series(1, 2) g WHERE k = g RETURNING n", (0, 0)),
        ("UPDATE t SET n = n + 1 WHERE k = 1 RETURNING length(body)", (1, 0)),
        ("UPDATE t SET body = body WHERE k = 1", (1, 0)),
        ("UPDATE t SET body = body || '.' WHERE k = 1", (1, 1)),
        ("INSERT INTO t (k, n, body) VALUES (2, 0, '') ON CONFLICT (k) DO UPDATE SET n = t.n + 1", (0, 0)),
        ("MERGE INTO t USING (VALUES (2), (3)) s (g) ON k = g WHEN MATCHED THEN UPDATE SET n = 7", (0, 0)),
        ("CREATE INDEX ON t (n, k)", (0, 0)),
    ];

    in_runtime(async {
        for schema in [plain, partitioned, derived] {
            let mut fixture = Fixture::start().await;
            fixture.run(schema).await;
            fixture.run(FILL).await;
            for (statement, (most_read, written)) in cases {
                // A statement that finds its rows by a query reads the values that it changes once more.
                let most_read = if schema == partitioned && statement.contains("SET body") { 2 } else { most_read };
                let (read, found_written) = fixture.touched(statement).await;
                assert!(
                    read <= most_read && found_written == written,
                    "{schema}: {statement}: {read}, {found_written}"
                );
            }

            let sizes = fixture.run("SELECT string_agg(left(body, 1) || length(body), ' ' ORDER BY k) FROM t").await;
            assert_eq!(sizes[0][0].as_str(), Some("A100001 B100000 C100000 D100000"));
            assert_eq!(fixture.problems("t").await, [""; 0]);
            fixture.run("DELETE FROM t").await;
            assert_eq!(fixture.stored().await, []);
        }
    });
}

#[test]
fn a_trigger_sees_the_value_which_is_not_written_again() {
    in_runtime(async {
        let mut fixture = Fixture::start().await;
        fixture.run("CREATE TABLE t (k int PRIMARY KEY, n int, body text)").await;
        fixture.run(FILL).await;
        let trigger = "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := length(OLD.body); RETURN NEW; END';
            CREATE TRIGGER f BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f()";
        fixture.run(trigger).await;

        assert_eq!(fixture.touched("UPDATE t SET n = 0").await, (4, 0));
        assert_eq!(fixture.run("SELECT min(n) FROM t").await[0][0].as_i64(), Some(100_000));
    });
}

#[test]
fn values_stay_in_rows_before_version_6_and_with_plain_storage() {
    in_runtime(async {
        let mut fixture = Fixture::start().await;
        CLOSED_GATE.set(Some((1, "values that are stored apart from their rows")));
        fixture.run("CREATE TABLE t (k int PRIMARY KEY, n int, body text)").await;
        CLOSED_GATE.set(None);
        fixture.run("ALTER TABLE t ADD other int").await;
        fixture.run(FILL).await;
        assert_eq!(fixture.touched("UPDATE t SET n = 1").await, (4, 4));

        fixture.run("ALTER TABLE t ALTER body TYPE text USING body || ''").await;
        assert_eq!(fixture.touched("UPDATE t SET n = 2").await, (0, 0));

        fixture.run("ALTER TABLE t ALTER body SET STORAGE PLAIN; UPDATE t SET body = body").await;
        assert_eq!(fixture.touched("UPDATE t SET n = 3").await, (4, 4));
        assert_eq!(fixture.problems("t").await, [""; 0]);
    });
}

#[test]
fn the_limit_on_a_row_includes_its_values() {
    in_runtime(async {
        let mut fixture = Fixture::start().await;
        fixture.run("CREATE TABLE t (k int PRIMARY KEY, a text, b text)").await;
        fixture.run("INSERT INTO t VALUES (1, repeat('a', 17000000))").await;
        let error = run(&mut fixture.session, "UPDATE t SET b = repeat('b', 17000000)").await.unwrap_err();
        assert_eq!(error.code, "54000");
    });
}

#[test]
fn lost_damaged_and_dangling_values_are_found() {
    in_runtime(async {
        let mut fixture = Fixture::start().await;
        fixture.run("CREATE TABLE t (k int PRIMARY KEY, n int, body text)").await;
        fixture.run(FILL).await;
        let values = fixture.stored().await.split_off(4);
        fixture.run("DELETE FROM t WHERE k = 4").await;

        fixture.put(&values[0].key, values[1].value.clone()).await;
        fixture.put(&values[2].key, [&values[2].value[..VALUE_BYTES], &[b'x'; 16]].concat().into()).await;
        fixture.put(&values[3].key, values[3].value.clone()).await;

        let error = run(&mut fixture.session, "SELECT body FROM t WHERE k = 1").await.unwrap_err();
        assert_eq!(error.code, "XX001");
        let expected = ["unreadable_row", "damaged_large_value", "damaged_large_value", "dangling_large_value"];
        assert_eq!(fixture.problems("t").await, expected);
    });
}

/// `#` is the table, `?` a small number, and `@` a value of any size.
const STEPS: &[&str] = &[
    "INSERT INTO # (k, n, a, b) VALUES (?, ?, @, to_jsonb(@))",
    "INSERT INTO # (k, n, a) SELECT g, g, @ FROM generate_series(?, 9) g ON CONFLICT DO NOTHING",
    "INSERT INTO # (k, n, a) VALUES (?, ?, @) ON CONFLICT (k) DO UPDATE SET n = excluded.n RETURNING md5(b::text)",
    "INSERT INTO # (k, n, a) VALUES (?, ?, @) ON CONFLICT (k) DO UPDATE SET a = excluded.a WHERE length(#.a) > ?",
    "UPDATE # SET n = n - ?",
    "UPDATE # SET n = ? WHERE k = ? RETURNING md5(a)",
    "UPDATE # SET n = length(a) % 9 WHERE k > ?",
    "UPDATE # SET n = ? WHERE a LIKE '1%'",
    "UPDATE # SET a = @ WHERE k % 3 = ? % 3",
    "UPDATE # SET a = NULL WHERE k = ?",
    "UPDATE # SET b = to_jsonb(a), a = b::text WHERE k <= ? AND b IS NOT NULL AND length(b::text) < 30000",
    "UPDATE # SET k = 9 - k",
    "UPDATE # SET k = (k + 1) % 10, b = NULL WHERE k >= ?",
    "UPDATE # SET u = k + ?",
    "UPDATE # x SET a = y.a FROM # y WHERE y.k = x.k + 1",
    "WITH gone AS (DELETE FROM # WHERE k = ? RETURNING a) SELECT md5(gone.a), md5(x.a) FROM gone, # x ORDER BY x.k",
    "MERGE INTO # USING (VALUES (?)) s (g) ON k = g WHEN MATCHED AND n > 4 THEN DELETE WHEN MATCHED THEN UPDATE SET n = 5",
    "DELETE FROM # WHERE n = ?",
    "SELECT md5(x.a), md5(y.b::text) FROM # x JOIN # y ON y.k = x.n ORDER BY x.k",
    "SELECT k, md5(a) FROM # WHERE n = ? ORDER BY k FOR UPDATE",
    "SELECT k, (SELECT md5(y.a) FROM # y WHERE y.k = x.n) FROM # x ORDER BY k DESC LIMIT 3",
    "CREATE INDEX IF NOT EXISTS #_hash ON # (md5(a), n)",
    "DROP INDEX IF EXISTS #_hash",
    "ALTER TABLE # ALTER n TYPE bigint USING n + 0",
    "ALTER TABLE # DROP b, ADD b jsonb; ALTER TABLE in_line ALTER b SET STORAGE PLAIN",
];

#[test]
fn random_statements_give_the_same_as_with_values_in_their_rows() {
    in_runtime(async {
        for seed in 0..4 {
            let (mut fixture, random) = (Fixture::start().await, Random::from_seed(seed));
            for table in ["in_line", "outside"] {
                let columns = "k int PRIMARY KEY, n int CHECK (n >= 0), u int UNIQUE, a text NOT NULL, b jsonb";
                fixture.run(&format!("CREATE TABLE {table} ({columns})")).await;
            }
            fixture.run("ALTER TABLE in_line ALTER a SET STORAGE PLAIN, ALTER b SET STORAGE PLAIN").await;

            for _ in 0..25 {
                let steps = Vec::from_iter((0..random.range(1, 5)).map(|_| draw_step(&random)));
                let end = if random.chance(0.8) { "COMMIT" } else { "ROLLBACK" };
                let expected = transaction(&mut fixture.session, "in_line", &steps, end).await;
                assert_eq!(
                    transaction(&mut fixture.session, "outside", &steps, end).await,
                    expected,
                    "{seed}: {steps:?}"
                );
                assert_eq!(fixture.problems("outside").await, [""; 0], "{seed}: {steps:?}");
            }
        }
    });
}

fn draw_step(random: &Random) -> String {
    let pick = |count: usize| random.range(0, count as u64) as usize;
    let fill = |letter| match letter {
        '?' => pick(10).to_string(),
        '@' => format!("repeat('{}', {})", pick(3), [1, 8191, 8192, 20_000][pick(4)]),
        other => other.to_string(),
    };
    // Further inserts keep the table from running empty.
    STEPS[if random.chance(0.2) { 1 } else { pick(STEPS.len()) }].chars().map(fill).collect()
}

/// The outcome of each step, and the rows that are left.
async fn transaction(session: &mut Session, table: &str, steps: &[String], end: &str) -> Vec<String> {
    let mut outcomes = Vec::new();
    run(session, "BEGIN").await.expect("it begins");
    for step in steps {
        let outcome = Box::pin(run(session, &format!("SAVEPOINT s; {}", step.replace('#', table)))).await;
        if outcome.is_err() {
            run(session, "ROLLBACK TO s").await.expect("it goes back");
        }
        outcomes.push(format!("{:?}", outcome.map_err(|error| (error.code, error.detail.clone()))));
    }
    run(session, end).await.expect("it ends");

    let rows =
        run(session, &format!("SELECT k, n, u, md5(a), md5(b::text) FROM {table} ORDER BY k")).await.expect("rows");
    outcomes.push(format!("{rows:?}"));
    outcomes
}

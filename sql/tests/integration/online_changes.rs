//! Online schema changes. The tests stop a job between reading its snapshot and writing it, and act on another node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use clock::Tasks;
use kv::api::{BatchRequest, BatchResponse, KvError, RequestKind, ResponseKind, Scan, Sender};
use sql::{CancelToken, Row, Session, SqlError, SqlNode, SqlSettings};
use tokio::sync::{Mutex, Notify};

use crate::support::{in_runtime, nodes_behind, run, run_until, session};

mod chunks;
mod equivalence;

const TABLE: &str = "
    CREATE TABLE @ (id int PRIMARY KEY, u int, n int, s text);
    INSERT INTO @ SELECT i, i, i % 5, 'row ' || i FROM generate_series(1, 30) i;
    CREATE INDEX @_n ON @ (n)";

const WRITES: [&str; 8] = [
    "DELETE FROM @ WHERE id IN (1, 29)",
    "UPDATE @ SET n = 9, s = 'changed' WHERE id IN (2, 28)",
    "UPDATE @ SET id = id + 100 WHERE id IN (3, 27)",
    "INSERT INTO @ VALUES (40, 1, 1, 'reuses a unique key'), (29, 41, 2, 'reuses a primary key')",
    "UPDATE @ SET u = 50 WHERE id = 4; UPDATE @ SET u = 4 WHERE id = 26; UPDATE @ SET u = 26 WHERE id = 4",
    "INSERT INTO @ VALUES (5, 0, 0, ''), (42, 42, 3, 'new') ON CONFLICT (id) DO UPDATE SET s = 'upserted'",
    "MERGE INTO @ USING (VALUES (6)) v (k) ON id = k WHEN MATCHED THEN DELETE",
    "BEGIN; SAVEPOINT a; DELETE FROM @; ROLLBACK TO a; COMMIT",
];

#[test]
fn changes_beside_writes_equal_changes_after_them() {
    for change in [
        "CREATE INDEX ON @ (s)",
        "CREATE UNIQUE INDEX ON @ (u)",
        "CREATE INDEX ON @ (upper(s)) WHERE n > 2",
        "CREATE INDEX ON @ USING gin ((ARRAY[n, u]))",
        "REINDEX TABLE @",
        "ALTER TABLE @ ADD EXCLUDE (u WITH =), ADD CHECK (n < 10), ALTER s SET NOT NULL",
        "ALTER TABLE @ ALTER u TYPE bigint, ADD c int DEFAULT 7, ADD UNIQUE (c, u)",
        "ALTER TABLE @ ADD c int GENERATED ALWAYS AS (n * 2) STORED, ADD UNIQUE (u) DEFERRABLE",
        "ALTER TABLE @ ALTER n TYPE text USING n || s, DROP s, ADD UNIQUE (u)",
        "ALTER TABLE @ ALTER id TYPE text",
        "ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (u) USING HASH",
        "ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (n, u), ADD UNIQUE (u), DROP s",
        "ALTER TABLE @ DROP CONSTRAINT @_pkey",
    ] {
        in_runtime(async {
            let mut cluster = Cluster::start().await;
            for text in [TABLE].into_iter().chain(WRITES).chain([change]) {
                cluster.ok(&text.replace('@', "expected")).await;
            }

            cluster.during(change, &WRITES.map(|write| (write, ""))).await.expect(change);
            let expected = cluster.ok("SELECT * FROM expected ORDER BY u").await;
            assert_eq!(cluster.ok("SELECT * FROM t ORDER BY u").await, expected, "{change}");
        });
    }
}

#[test]
fn volatile_values_agree_in_all_indexes() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        let change =
            "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD k serial PRIMARY KEY, ADD r float DEFAULT random() UNIQUE";
        cluster.during(change, &WRITES.map(|write| (write, ""))).await.expect(change);

        cluster.ok("INSERT INTO t (id) VALUES (0)").await;
        assert_eq!(cluster.ok("SELECT DISTINCT k FROM t").await.len(), 31);
    });
}

#[test]
fn a_unique_key_may_move_between_replay_batches() {
    for change in
        ["ALTER TABLE t ALTER n TYPE text, ADD UNIQUE (u)", "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (u)"]
    {
        in_runtime(async {
            let mut cluster = Cluster::start().await;
            let writes = [
                ("INSERT INTO t SELECT -i, -i FROM generate_series(1, 1100) i", ""),
                ("UPDATE t SET u = CASE id WHEN 30 THEN 0 ELSE 30 END WHERE id IN (-1100, 30)", ""),
            ];
            cluster.during(change, &writes).await.expect("no duplicate");
            assert_eq!(cluster.ok("SELECT FROM t").await.len(), 1130);
        });
    }
}

#[test]
fn a_new_primary_key_writes_no_temporary_copy() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        let before = stored_indexes(&*cluster.range).await.len();
        cluster.during("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (u)", &[]).await.expect("changed");
        assert_eq!(stored_indexes(&*cluster.range).await.len(), before + 2);
    });
}

#[test]
fn writers_enforce_pending_constraints() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE TABLE p (n int PRIMARY KEY); INSERT INTO p SELECT generate_series(0, 4)").await;
        let change = "ALTER TABLE t ADD UNIQUE (u), ADD EXCLUDE (s WITH =), ADD CHECK (u > 0), ALTER s SET NOT NULL,
            ADD FOREIGN KEY (n) REFERENCES p";
        let statements = [
            ("INSERT INTO t VALUES (50, 50, 0, 'a')", ""),
            // The job waits for a transaction that has used the table, so that cannot wait for the job.
            ("TABLE t; INSERT INTO t VALUES (51, 50, 0, 'b')", "23505"),
            ("TABLE t; INSERT INTO t VALUES (51, 51, 0, 'a')", "23P01"),
            ("TABLE t; INSERT INTO t VALUES (51, -1, 0, 'b')", "23514"),
            ("TABLE t; INSERT INTO t VALUES (51, 51, 0, NULL)", "23502"),
            ("TABLE t; INSERT INTO t VALUES (51, 51, 9, 'b')", "23503"),
            ("TABLE t; DELETE FROM p", "23503"),
            ("SELECT 1 / (1 - count(*)) FROM pg_constraint WHERE contype = 'f'", ""),
            ("SELECT 't_u_key'::regclass", "42P01"),
            ("SET lock_timeout = '20ms'; TRUNCATE t", "55P03"),
        ];
        cluster.during(change, &statements).await.expect(change);
    });
}

#[test]
fn a_failed_change_leaves_the_old_schema_and_no_keys() {
    const SCHEMA: &str = "SELECT relname::text FROM pg_class WHERE relnamespace = 2200 AND relkind <> 'v'
        UNION ALL SELECT conname FROM pg_constraint
        UNION ALL SELECT attname || atttypid FROM pg_attribute WHERE attrelid = 't'::regclass ORDER BY 1";
    const CANCEL: &str = "CANCEL JOBS (SELECT job_id FROM pg_jobs WHERE status = 'running')";

    for (change, concurrent, code) in [
        ("CREATE UNIQUE INDEX ON t (u)", "INSERT INTO t VALUES (50, 30)", "23505"),
        ("ALTER TABLE t ADD UNIQUE (u), ADD FOREIGN KEY (n) REFERENCES t", "SELECT", "23503"),
        ("ALTER TABLE t ALTER n TYPE smallint, ADD k serial", "UPDATE t SET n = 100000 WHERE id = 1", "22003"),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (u)", "INSERT INTO t VALUES (50, 30)", "23505"),
        ("ALTER TABLE t ALTER n TYPE text", "CREATE VIEW v AS SELECT n + 1 FROM t", "55006"),
        ("CREATE INDEX taken ON t (u)", "CREATE VIEW taken AS SELECT 1", "42P07"),
        ("CREATE INDEX ON t (u)", CANCEL, "57014"),
        ("ALTER TABLE t ALTER id TYPE text", CANCEL, "57014"),
    ] {
        in_runtime(async {
            let mut cluster = Cluster::sweeping_every(20).await;
            let (schema, indexes) = (cluster.ok(SCHEMA).await, stored_indexes(&*cluster.range).await);

            let error = cluster.during(change, &[(concurrent, "")]).await.expect_err(change);
            assert_eq!(error.code, code, "{change}: {error}");
            assert_eq!(cluster.ok(SCHEMA).await, schema, "{change}");

            let cleared = async {
                while stored_indexes(&*cluster.range).await != indexes {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            tokio::time::timeout(Duration::from_secs(60), cleared).await.expect(change);
            cluster.ok("DROP TABLE t CASCADE").await;
        });
    }
}

#[test]
fn a_job_keeps_the_objects_that_it_uses() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE DOMAIN small AS int CHECK (VALUE < 10)").await;
        let statements = [("DROP DOMAIN small", "55006"), ("ALTER DOMAIN small ADD CHECK (VALUE < 0)", "55006")];
        cluster.during("ALTER TABLE t ALTER n TYPE small", &statements).await.expect("converted");
    });
}

#[test]
fn canceling_the_statement_cancels_its_job() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        let (gate, cancel) = (cluster.gate.clone(), CancelToken::new());
        let _closed = gate.open.lock().await;

        let (result, ()) = tokio::join!(run_until(&mut cluster.ddl, "CREATE INDEX i ON t (u)", &cancel), async {
            gate.reached.notified().await;
            cancel.cancel();
        });
        assert_eq!(result.expect_err("canceled").code, "57014");
        cluster.ok("CREATE INDEX i ON t (u)").await;
    });
}

#[test]
fn a_default_that_writes_runs_once_for_each_row() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE TABLE calls (n serial)").await;
        cluster
            .ok("CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'INSERT INTO calls DEFAULT VALUES RETURNING n'")
            .await;

        run(&mut cluster.ddl, "ALTER TABLE t ADD c int DEFAULT f()").await.expect("added");
        let calls = cluster.ok("SELECT n FROM calls ORDER BY 1").await;
        assert_eq!(cluster.ok("SELECT c FROM t ORDER BY 1").await, calls);
    });
}

#[test]
fn a_table_that_the_new_definition_names_must_still_exist() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE TABLE o ()").await;
        let change = "ALTER TABLE t ADD UNIQUE (u), ADD CHECK (n <> 'o'::regclass::int)";
        assert_eq!(cluster.during(change, &[("DROP TABLE o", "")]).await.expect_err("o is gone").code, "55006");
    });
}

#[test]
fn a_rewrite_that_would_wait_for_its_own_lock_is_no_job() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p SELECT generate_series(0, 4)").await;
        cluster.ok("CREATE FUNCTION f() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM p'").await;

        let change = "ALTER TABLE t ALTER u TYPE numeric USING f(), ADD FOREIGN KEY (n) REFERENCES p";
        run(&mut cluster.ddl, change).await.expect(change);
        assert!(cluster.ok("SHOW JOBS").await.is_empty());
    });
}

#[test]
fn a_domain_change_that_began_before_a_job_conflicts_with_it() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE DOMAIN d AS int; CREATE TABLE typed (x d)").await;
        let node = &cluster.nodes[0];
        let [mut of_t, mut of_typed, mut alters] = [session(node).await, session(node).await, session(node).await];
        run(&mut of_t, "BEGIN; INSERT INTO t (id) VALUES (0)").await.expect("inserted");
        run(&mut of_typed, "BEGIN; TABLE typed").await.expect("read");

        let domain = Box::pin(async {
            let altered = run(&mut alters, "ALTER DOMAIN d ADD CHECK (VALUE < 0)").await;
            run(&mut of_t, "COMMIT").await.expect("committed");
            altered
        });
        let column = Box::pin(run(&mut cluster.ddl, "ALTER TABLE t ADD w d DEFAULT 5"));
        let release = Box::pin(async {
            let mut watcher = session(node).await;
            while run(&mut watcher, "SHOW JOBS").await.expect("listed").is_empty() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            run(&mut of_typed, "COMMIT").await.expect("committed");
        });

        let (domain, column, ()) = tokio::join!(domain, column, release);
        column.expect("added");
        assert_eq!(domain.expect_err("the job uses the domain").code, "55006");
    });
}

#[test]
fn a_conversion_sees_temporary_objects() {
    in_runtime(async {
        let mut cluster = Cluster::start().await;
        cluster.ok("CREATE TABLE m AS SELECT 1 AS v").await;
        cluster.ok("CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT v FROM m'").await;

        for text in [
            "CREATE TEMP TABLE m AS SELECT 2 AS v; CREATE TEMP SEQUENCE q START 100",
            "ALTER TABLE t ALTER n TYPE int USING f()",
            "ALTER TABLE t ALTER u TYPE int USING nextval('q')",
            "ALTER TABLE t ADD c int DEFAULT nextval('q')",
        ] {
            run(&mut cluster.ddl, text).await.expect(text);
        }
        assert_eq!(cluster.ok("SELECT FROM t WHERE n = 2 AND u >= 100").await.len(), 30);
    });
}

#[test]
fn overlapping_transactions_survive_every_stage() {
    for change in ["CREATE UNIQUE INDEX ON t (u)", "REINDEX TABLE t", "DROP INDEX t_n"] {
        in_runtime(async {
            let mut cluster = Cluster::start().await;
            let mut writers = [session(&cluster.nodes[0]).await, session(&cluster.nodes[1]).await];
            let is_done = std::cell::Cell::new(false);

            // One of the two is always open, so the job could never lock the table.
            let written = async {
                for id in [0, 1].into_iter().cycle().take_while(|_| !is_done.get()) {
                    let text = format!(
                        "COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ; UPDATE t SET n = n + 1, u = -u WHERE id = {id} + 1"
                    );
                    Box::pin(run(&mut writers[id], &text)).await.expect(change);
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            };
            let changed = async {
                Box::pin(run(&mut cluster.ddl, change)).await.expect(change);
                is_done.set(true);
            };
            tokio::join!(written, changed);

            for writer in &mut writers {
                run(writer, "COMMIT").await.expect(change);
            }
            assert_eq!(cluster.ok("CHECK TABLE t").await, Vec::<Row>::new(), "{change}");
        });
    }
}

/// Holds back backfill requests while `open` is locked.
#[derive(Default)]
struct Gate {
    open: Mutex<()>,
    reached: Notify,
}

struct Gated(Arc<dyn Sender>, Arc<Gate>);

#[async_methods]
impl Sender for Gated {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.0.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        if batch.header.backfill {
            self.1.reached.notify_one();
            drop(self.1.open.lock().await);
        }
        self.0.send(batch).await
    }
}

/// Two nodes with the table `t`. Only the first node's session changes schemas online.
struct Cluster {
    ddl: Session,
    client: Session,
    gate: Arc<Gate>,
    range: Arc<dyn Sender>,
    nodes: Vec<SqlNode>,
}

impl Cluster {
    /// Dropped indexes stay: this cluster has no retention period or protected timestamps to delay their clearing.
    async fn start() -> Cluster {
        Cluster::sweeping_every(3_600_000).await
    }

    async fn sweeping_every(dropped_poll_ms: u64) -> Cluster {
        let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
        let (gate, mut range) = (Arc::new(Gate::default()), None);
        let between = |_, sender| Arc::new(Gated(Arc::clone(range.insert(sender)), gate.clone())) as Arc<dyn Sender>;
        let settings = SqlSettings { dropped_poll_ms, ..SqlSettings::default() };
        let nodes = nodes_behind(2, 1, settings, tasks.clone(), tasks, between).await;

        let (mut ddl, client) = (session(&nodes[0]).await, session(&nodes[1]).await);
        run(&mut ddl, &TABLE.replace('@', "t")).await.expect("created");
        run(&mut ddl, "SET online_ddl_min_rows = 30; SET online_ddl_chunk_rows = 8").await.expect("set");
        Cluster { ddl, client, gate, range: range.expect("the nodes have a range"), nodes }
    }

    async fn ok(&mut self, text: &str) -> Vec<Row> {
        Box::pin(run(&mut self.client, text)).await.expect(text)
    }

    /// Runs a change, and statements with their expected SQLSTATEs while its backfill waits. Checks the table afterwards.
    async fn during(&mut self, change: &str, statements: &[(&str, &str)]) -> Result<(), SqlError> {
        let (change, closed) = (change.replace('@', "t"), self.gate.open.lock().await);
        let concurrent = async {
            self.gate.reached.notified().await;
            for (text, code) in statements {
                let result = Box::pin(run(&mut self.client, &text.replace('@', "t"))).await;
                assert_eq!(
                    result.as_ref().map_or_else(|error| error.code, |_| ""),
                    *code,
                    "{change}: {text}: {result:?}"
                );
            }
            drop(closed);
        };

        let both = async { tokio::join!(Box::pin(run(&mut self.ddl, &change)), concurrent) };
        let (result, ()) = tokio::time::timeout(Duration::from_secs(120), both).await.expect(&change);
        assert_eq!(self.ok("CHECK TABLE t").await, Vec::<Row>::new(), "{change}");
        result.map(drop)
    }
}

/// The IDs of all indexes that contain keys.
async fn stored_indexes(range: &dyn Sender) -> BTreeSet<u64> {
    let scan = Scan { start: vec![kv::keys::TABLE].into(), end: vec![kv::keys::TABLE + 1].into(), ..Scan::default() };
    let batch = BatchRequest { requests: vec![RequestKind::Scan(scan).into()], ..BatchRequest::default() };
    let response = range.send(batch).await.expect("scanned").responses.remove(0);
    let Some(ResponseKind::Rows(found)) = response.kind else { panic!("a scan returns rows") };
    found.rows.iter().filter_map(|row| Some(kv::keys::decode_index_prefix(&row.key)?.1)).collect()
}

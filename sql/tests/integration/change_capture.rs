//! Every way of writing a recorded table puts each change into the stream once, in an order that a subscriber can apply.

mod stream;

use std::collections::BTreeSet;
use std::time::Duration;

use sql::{CancelToken, ExecuteOptions, Outcome, Session, SqlNode};

use crate::support::{in_runtime, nodes, run, session, without_sweeps};

const TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY, v text)";
const CREATE_SLOT: &str = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')";

/// A database with a slot, and the publication `p` of all tables.
struct Fixture {
    session: Session,
    node: SqlNode,
}

impl Fixture {
    async fn without_slot(schema: &str) -> Fixture {
        let node = nodes(1, 1, without_sweeps()).await.remove(0);
        let mut fixture = Fixture { session: session(&node).await, node };
        fixture.run(&format!("{schema}; CREATE PUBLICATION p FOR ALL TABLES")).await;
        fixture
    }

    async fn start(schema: &str) -> Fixture {
        let mut fixture = Box::pin(Self::without_slot(schema)).await;
        fixture.run(CREATE_SLOT).await;
        fixture
    }

    async fn run(&mut self, text: &str) {
        Box::pin(run(&mut self.session, text)).await.expect(text);
    }

    async fn changes(&mut self, publication: &str) -> Vec<String> {
        stream::changes(&mut self.session, publication).await.expect("the slot can be read")
    }
}

/// Runs each statement, and compares the changes of a publication that it makes.
fn check(schema: &str, publication: &str, steps: &[(&str, &[&str])]) {
    in_runtime(async {
        let mut fixture = Fixture::start(schema).await;
        for (statement, expected) in steps {
            fixture.run(statement).await;
            assert_eq!(fixture.changes(publication).await, *expected, "{statement}");
        }
    });
}

#[test]
fn each_kind_of_statement_is_recorded() {
    let merge = "MERGE INTO t USING (VALUES (3), (4)) s (id) ON t.id = s.id
        WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (s.id)";
    let steps: &[(&str, &[&str])] = &[
        ("INSERT INTO t VALUES (1, 'a'), (2, NULL)", &["insert t (1, a)", "insert t (2, NULL)"]),
        ("UPDATE t SET v = v WHERE id = 1", &["update t (1, a)"]),
        ("UPDATE t SET id = 3 WHERE v IS NULL", &["update t (2, NULL) (3, NULL)"]),
        (
            "INSERT INTO t VALUES (0), (1) ON CONFLICT (id) DO UPDATE SET v = 'b'",
            &["insert t (0, NULL)", "update t (1, b)"],
        ),
        ("INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING", &[]),
        (merge, &["delete t (3, NULL)", "insert t (4, NULL)"]),
        (
            "WITH d AS (DELETE FROM t WHERE id = 4 RETURNING id) INSERT INTO t TABLE d",
            &["delete t (4, NULL)", "insert t (4, NULL)"],
        ),
        ("CREATE TABLE u AS SELECT 7", &["insert u (7)"]),
        ("TRUNCATE t, u RESTART IDENTITY", &["truncate t, u with options 2"]),
    ];
    check(TABLE, "p", steps);
}

#[test]
fn undone_writes_are_not_recorded() {
    let savepoint = "BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s; INSERT INTO t VALUES (2); TRUNCATE t; ROLLBACK TO s;
        DELETE FROM t; COMMIT";
    let exception = "DO $$ BEGIN
        BEGIN INSERT INTO t VALUES (3); INSERT INTO t VALUES (3); EXCEPTION WHEN unique_violation THEN NULL; END;
        INSERT INTO t VALUES (4); END $$";
    let steps: &[(&str, &[&str])] = &[
        (savepoint, &["insert t (1, NULL)", "delete t (1, NULL)"]),
        (exception, &["insert t (4, NULL)"]),
        ("BEGIN; DELETE FROM t; ROLLBACK", &[]),
    ];
    check(TABLE, "p", steps);
}

#[test]
fn triggers_and_cascades_are_recorded_in_their_order() {
    let schema = format!(
        "{TABLE}; CREATE TABLE log (what text); CREATE TABLE child (id int PRIMARY KEY REFERENCES t ON DELETE CASCADE);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO log VALUES (tg_name); RETURN new; END $$;
        CREATE TRIGGER early BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION note();
        CREATE TRIGGER late AFTER INSERT OR TRUNCATE ON t EXECUTE FUNCTION note()"
    );
    let inserted =
        ["insert log (early)", "insert t (1, a)", "insert log (early)", "insert t (2, b)", "insert log (late)"];
    let steps: &[(&str, &[&str])] = &[
        ("INSERT INTO t VALUES (1, 'a'), (2, 'b')", &inserted),
        (
            "INSERT INTO child VALUES (1); DELETE FROM t WHERE id = 1",
            &["insert child (1)", "delete t (1, NULL)", "delete child (1)"],
        ),
        ("TRUNCATE t CASCADE", &["truncate t, child with options 1", "insert log (late)"]),
    ];
    check(&schema, "p", steps);
}

#[test]
fn rewrites_and_unpublishable_tables_are_not_recorded() {
    let steps: &[(&str, &[&str])] = &[
        ("ALTER TABLE t ALTER v TYPE varchar(9) USING v || 'b'", &[]),
        ("CREATE INDEX ON t (lower(v)); ALTER TABLE t ADD n int DEFAULT 7", &[]),
        ("CREATE UNLOGGED TABLE unlogged AS TABLE t; TRUNCATE unlogged", &[]),
        ("CREATE TEMPORARY TABLE scratch AS TABLE t", &[]),
        ("CREATE MATERIALIZED VIEW m AS TABLE t; REFRESH MATERIALIZED VIEW m", &[]),
        ("SELECT lo_from_bytea(0, 'abc')", &[]),
        ("UPDATE t SET id = id", &["update t (1, ab, 7)"]),
    ];
    check(&format!("{TABLE}; INSERT INTO t VALUES (1, 'a')"), "p", steps);
}

#[test]
fn values_that_a_statement_does_not_read_are_recorded() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, n int, v text); ALTER TABLE t REPLICA IDENTITY FULL;
        INSERT INTO t VALUES (1, 0, repeat('x', 100000))";
    let steps: &[(&str, &[&str])] = &[
        ("UPDATE t SET n = 1 WHERE id = 1", &["update t (1, 0, 100000 bytes) (1, 1, 100000 bytes)"]),
        ("UPDATE t SET n = 2", &["update t (1, 1, 100000 bytes) (1, 2, 100000 bytes)"]),
        (
            "INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET n = 3",
            &["update t (1, 2, 100000 bytes) (1, 3, 100000 bytes)"],
        ),
        ("DELETE FROM t USING (VALUES (1)) s (i) WHERE id = i", &["delete t (1, 3, 100000 bytes)"]),
    ];
    check(schema, "p", steps);
}

#[test]
fn values_do_not_depend_on_the_writers_settings() {
    let insert = "SET timezone = 'Asia/Tokyo'; SET datestyle = 'German'; SET bytea_output = 'escape';
        SET extra_float_digits = -9; INSERT INTO t VALUES ('2020-01-02 09:00', 'a', 0.123456789, 't');
        RESET ALL";
    let expected = r"insert t (2020-01-02 00:00:00+00, \x61, 0.123456789, public.t)";
    check("CREATE TABLE t (a timestamptz, b bytea, c float8, d regclass)", "p", &[(insert, &[expected])]);
}

#[test]
fn a_row_that_changes_its_partition_is_deleted_and_inserted() {
    let schema = "CREATE TABLE t (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
        CREATE TABLE low (v text, id int NOT NULL); ALTER TABLE t ATTACH PARTITION low FOR VALUES FROM (0) TO (10);
        CREATE TABLE high PARTITION OF t DEFAULT;
        CREATE PUBLICATION root FOR TABLE t WHERE (id <> 2) WITH (publish_via_partition_root)";
    let (insert, update) = ("INSERT INTO t VALUES (1, 'a'), (2, 'b')", "UPDATE t SET id = 11 WHERE id = 1");

    let by_leaf: &[(&str, &[&str])] = &[
        (insert, &["insert low (a, 1)", "insert low (b, 2)"]),
        (update, &["delete low (NULL, 1)", "insert high (11, a)"]),
    ];
    check(schema, "p", by_leaf);
    check(schema, "root", &[(insert, &["insert t (1, a)"]), (update, &["delete t (1, NULL)", "insert t (11, a)"])]);
}

#[test]
fn a_message_is_undone_only_if_it_is_transactional() {
    let committed = "INSERT INTO t VALUES (1, 'a') RETURNING pg_logical_emit_message(true, 'p', v); DELETE FROM t";
    let rolled_back = "BEGIN; SELECT pg_logical_emit_message(true, 'p', 'lost');
        SELECT pg_logical_emit_message(false, 'p', 'kept'::bytea, flush => true); ROLLBACK";
    let steps: &[(&str, &[&str])] = &[
        (committed, &["insert t (1, a)", "message p a", "delete t (1, NULL)"]),
        (rolled_back, &["immediate message p kept"]),
        ("SELECT pg_logical_emit_message(true, 'p', NULL)", &[]),
    ];
    check(TABLE, "p", steps);
}

#[test]
fn a_failing_row_filter_stops_only_its_consumers() {
    in_runtime(async {
        let mut fixture =
            Fixture::start(&format!("{TABLE}; CREATE PUBLICATION few FOR TABLE t WHERE (10 / id > 1)")).await;
        fixture.run("INSERT INTO t VALUES (0, 'a')").await;

        let error = stream::changes(&mut fixture.session, "few").await.expect_err("the filter has failed");
        assert_eq!(error.sqlstate(), "22012");
        assert_eq!(fixture.changes("p").await, ["insert t (0, a)"]);
    });
}

#[test]
fn a_dropped_publication_stops_its_consumers_only_after_their_backlog() {
    in_runtime(async {
        let schema = format!("{TABLE}; CREATE TABLE u (id int); CREATE PUBLICATION gone FOR TABLE u");
        let mut fixture = Fixture::start(&schema).await;
        fixture.run("SET postgresql_version = 15").await;
        fixture.run("INSERT INTO t VALUES (1, 'a'); INSERT INTO u VALUES (2)").await;
        fixture.run("DROP PUBLICATION gone").await;
        assert_eq!(fixture.changes("gone").await, ["insert u (2)"]);

        fixture.run("INSERT INTO t VALUES (3, 'b')").await;
        let error = stream::changes(&mut fixture.session, "gone").await.expect_err("the publication is gone");
        assert_eq!(error.sqlstate(), "42704");
    });
}

#[test]
fn shifted_keys_can_be_applied_row_by_row() {
    in_runtime(async {
        let schema = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 5000)";
        let mut fixture = Fixture::start(schema).await;
        let mut replica = BTreeSet::from_iter((1..=5000).map(|id| format!("({id})")));

        for shift in ["id = id + 1", "id = 5 - id WHERE id < 4", "id = id - 1"] {
            fixture.run(&format!("UPDATE t SET {shift}")).await;
            for change in fixture.changes("p").await {
                let is_applied = match Vec::from_iter(change.split(' '))[..] {
                    ["insert", _, new] => replica.insert(new.to_owned()),
                    ["delete", _, old] => replica.remove(old),
                    ["update", _, old, new] => replica.remove(old) && replica.insert(new.to_owned()),
                    _ => false,
                };
                assert!(is_applied, "{shift}: {change}");
            }
        }
        assert_eq!(replica, BTreeSet::from_iter((1..=5000).map(|id| format!("({id})"))));
    });
}

#[test]
fn bulk_loads_are_recorded_once() {
    const ROWS: usize = 20_000;
    in_runtime(async {
        let mut fixture = Fixture::start(TABLE).await;
        let expected = |table: &str| Vec::from_iter((1..=ROWS).map(|id| format!("insert {table} ({id}, a)")));

        // A COPY that is a transaction by itself would be staged.
        let (session, cancel) = (&mut fixture.session, CancelToken::new());
        let options = ExecuteOptions { end_of_implicit: true, ..ExecuteOptions::default() };
        let statement = session.parse_in_time("COPY t FROM STDIN CSV".to_owned(), &options).await.unwrap().remove(0);
        let prepared = session.prepare(&statement, &[], &options).await.unwrap();
        let Ok(Outcome::CopyIn(mut copy)) = session.execute(&prepared, Vec::new(), options).await else {
            panic!("no COPY")
        };
        let lines = String::from_iter((1..=ROWS).map(|id| format!("{id},a\n")));
        session.write_copy(&mut copy, lines.into(), &cancel).await.unwrap();
        session.finish_copy(*copy, &cancel).await.unwrap();
        session.sync().await.unwrap();
        assert!(fixture.changes("p").await == expected("t"));

        fixture.run("CREATE TABLE u AS SELECT * FROM t ORDER BY id").await;
        assert!(fixture.changes("p").await == expected("u"));
    });
}

#[test]
fn a_new_slot_waits_for_writers_without_row_locks() {
    for statement in ["TRUNCATE t", "CREATE TABLE u AS SELECT 1", "SELECT pg_logical_emit_message(true, 'p', 'a')"] {
        in_runtime(async {
            tokio::time::pause();
            let mut fixture = Fixture::without_slot(TABLE).await;
            fixture.run(&format!("BEGIN; {statement}")).await;

            let mut other = session(&fixture.node).await;
            let mut creation = Box::pin(run(&mut other, CREATE_SLOT));
            let waited = tokio::time::timeout(Duration::from_secs(2), &mut creation).await;
            assert!(waited.is_err(), "{statement}");

            let ((), created) = futures::future::join(fixture.run("COMMIT"), creation).await;
            created.expect("the slot is created");
        });
    }
}

//! Rows that are written one by one share their round trips. `corpus/postponed-checks.slt` covers their errors.

use std::pin::pin;

use sql::Session;
use sql_types::Datum;

use crate::support::{ROUND_TRIP, counting_trips, in_runtime, near_and_far, run, session};

const SCHEMA: &str = "
    CREATE TABLE parent (id int PRIMARY KEY, code int UNIQUE);
    CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE grandchild (id int PRIMARY KEY, child bigint REFERENCES child ON DELETE SET NULL);
    CREATE INDEX ON child (parent); CREATE INDEX ON grandchild (child);
    CREATE TABLE trail (id int PRIMARY KEY);
    INSERT INTO parent SELECT g, g FROM generate_series(1, 100) g;
    INSERT INTO child SELECT g, g FROM generate_series(1, 100) g;
    INSERT INTO grandchild SELECT g, g FROM generate_series(1, 100) g;
    CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN INSERT INTO trail VALUES (coalesce(NEW.id, OLD.id)); RETURN coalesce(NEW, OLD); END'";

const NEW_CHILDREN: &str = "INSERT INTO child SELECT -g, g FROM generate_series(1, 100) g";
const UPSERT: &str = "INSERT INTO parent SELECT g, -g FROM generate_series(51, 150) g
    ON CONFLICT (id) DO UPDATE SET code = excluded.code";
const MERGE: &str = "MERGE INTO parent USING generate_series(51, 150) g ON id = g
    WHEN MATCHED THEN UPDATE SET code = -g WHEN NOT MATCHED THEN INSERT VALUES (g, -g)";

/// A trigger's event, table and function; a statement on 100 rows; the most round trips that it may take before its commit.
const CASES: &[(&str, &str, &str, &str, u128)] = &[
    ("BEFORE INSERT", "child", "pass", NEW_CHILDREN, 3),
    ("BEFORE INSERT", "child", "note", NEW_CHILDREN, 3),
    ("AFTER INSERT", "child", "note", NEW_CHILDREN, 3),
    ("BEFORE UPDATE", "parent", "pass", "UPDATE parent SET code = -code", 3),
    ("BEFORE UPDATE", "parent", "note", "UPDATE parent SET code = -code", 5),
    ("BEFORE INSERT OR UPDATE", "parent", "pass", UPSERT, 5),
    ("AFTER INSERT OR UPDATE", "parent", "note", UPSERT, 4),
    ("BEFORE INSERT OR UPDATE", "parent", "pass", MERGE, 7),
    ("AFTER DELETE", "parent", "note", "DELETE FROM parent", 7),
    ("BEFORE DELETE", "child", "note", "DELETE FROM parent", 7),
    ("AFTER UPDATE", "grandchild", "note", "DELETE FROM parent", 7),
    ("AFTER DELETE", "trail", "pass", "DELETE FROM parent", 5),
    ("AFTER DELETE", "trail", "pass", "UPDATE parent SET id = -id", 4),
    (
        "AFTER DELETE",
        "trail",
        "pass",
        "DO 'BEGIN FOR i IN 1..100 LOOP INSERT INTO child VALUES (-i, i); END LOOP; END'",
        3,
    ),
];

async fn ok(session: &mut Session, text: &str) -> Vec<Vec<Datum>> {
    run(session, text).await.unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[test]
fn rows_share_round_trips() {
    in_runtime(async {
        let [_near, far] = near_and_far().await;
        let mut client = session(&far).await;
        ok(&mut client, SCHEMA).await;

        let mut too_many = Vec::new();
        for (event, table, function, statement, most) in CASES {
            ok(&mut client, &format!("CREATE TRIGGER t {event} ON {table} FOR EACH ROW EXECUTE FUNCTION {function}()"))
                .await;
            for level in ["SERIALIZABLE", "READ COMMITTED"] {
                ok(&mut client, &format!("BEGIN ISOLATION LEVEL {level}")).await;
                let (_, trips) = counting_trips(ok(&mut client, statement)).await;
                too_many
                    .extend((trips > *most).then(|| format!("{trips} at {level}, {event} ON {table}: {statement}")));

                let noted = if *function == "note" { 100 } else { 0 };
                assert_eq!(ok(&mut client, "SELECT count(*) FROM trail").await, [[Datum::Int8(noted)]], "{statement}");
                ok(&mut client, "ROLLBACK").await;
            }
            ok(&mut client, &format!("DROP TRIGGER t ON {table}")).await;
        }
        assert!(too_many.is_empty(), "{too_many:#?}");
    });
}

#[test]
fn a_postponed_check_waits_for_a_concurrent_writer_at_read_committed() {
    in_runtime(async {
        let [near, _far] = near_and_far().await;
        let (mut rival, mut client) = (session(&near).await, session(&near).await);
        ok(&mut client, SCHEMA).await;
        ok(&mut client, "SET default_transaction_isolation = 'read committed'").await;

        for (write, end, row, expected) in [
            ("INSERT INTO child VALUES (-1, 1)", "COMMIT", "-1, 1", Some("23505")),
            ("INSERT INTO child VALUES (-2, 1)", "ROLLBACK", "-2, 1", None),
            ("DELETE FROM child WHERE id = 3", "COMMIT", "3, 3", None),
            ("DELETE FROM parent WHERE id = 4", "COMMIT", "-4, 4", Some("23503")),
        ] {
            ok(&mut rival, &format!("BEGIN ISOLATION LEVEL READ COMMITTED; {write}")).await;
            let text = format!(
                "BEGIN; DELETE FROM trail; DO 'BEGIN INSERT INTO trail VALUES (0); INSERT INTO child VALUES ({row}); END'; COMMIT"
            );
            {
                let mut insert = pin!(run(&mut client, &text));
                assert!(tokio::time::timeout(ROUND_TRIP, &mut insert).await.is_err(), "it waits for {write}");
                ok(&mut rival, end).await;
                assert_eq!(insert.await.err().map(|error| error.code), expected, "{write}");
            }
            ok(&mut client, "ROLLBACK").await;
        }
    });
}

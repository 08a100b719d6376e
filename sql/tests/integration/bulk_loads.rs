//! Statements that follow a bulk load in its transaction (`load_precedes_writes`).

use sql::types::Datum;
use sql::{Row, SqlSettings};

use crate::support::{copy_in, in_runtime, nodes, run, session};

/// The temporary table keeps the write buffer from growing beyond 4 MiB.
const TABLES: &str = "
    CREATE TEMP TABLE scratch (n int);
    CREATE TABLE source AS SELECT i AS id, i AS n, repeat('x', 2000) AS s FROM generate_series(1, 60) i";

const LOADS: [&str; 5] = [
    "CREATE INDEX ON t (n)",
    "CREATE UNIQUE INDEX ON t (n)",
    "ALTER TABLE t ALTER n TYPE numeric, ADD UNIQUE (n)",
    "DROP TABLE t; CREATE TABLE t AS TABLE source; CREATE INDEX ON t (n)",
    "TRUNCATE t; CREATE INDEX ON t (n); SELECT FROM t; INSERT INTO t TABLE source",
];

const WRITES: [&str; 3] = [
    "UPDATE t SET n = n + 100",
    "UPDATE t SET n = n + 100, s = repeat('y', 90000)",
    "SAVEPOINT a; UPDATE t SET n = -n, s = repeat('y', 90000); ROLLBACK TO a; UPDATE t SET n = n + 100",
];

#[test]
fn later_writes_replace_loaded_entries() {
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        in_runtime(async {
            let node = nodes(1, 7, SqlSettings::default()).await.remove(0);
            let mut client = session(&node).await;
            run(&mut client, TABLES).await.expect("created");

            for (load, write) in LOADS.into_iter().flat_map(|load| WRITES.map(|write| (load, write))) {
                let reset = "DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, n int, s text);
                    INSERT INTO t TABLE source";
                run(&mut client, reset).await.expect(reset);

                let text =
                    format!("BEGIN ISOLATION LEVEL {level}; {load}; {write}; INSERT INTO t VALUES (0, 1); COMMIT");
                run(&mut client, &text).await.expect(&text);
                assert_eq!(run(&mut client, "CHECK TABLE t").await.expect(&text), Vec::<Row>::new(), "{text}");

                let counts = run(&mut client, "SELECT count(*), (SELECT count(*) FROM t) FROM t WHERE n < 100").await;
                assert_eq!(counts.expect(&text), [[Datum::Int8(1), Datum::Int8(61)]], "{text}");
            }
        });
    }
}

#[test]
fn a_load_does_not_outdate_an_earlier_foreign_key_check() {
    in_runtime(async {
        let node = nodes(1, 7, SqlSettings::default()).await.remove(0);
        let mut client = session(&node).await;
        let text = "CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (1), (2)";
        run(&mut client, text).await.expect(text);

        let text = "BEGIN ISOLATION LEVEL REPEATABLE READ;
            CREATE TABLE child (id int REFERENCES parent, s text);
            DELETE FROM parent WHERE id = 2;
            LOCK parent; ALTER TABLE parent ADD note text;
            INSERT INTO child SELECT 1, repeat('x', 2000) FROM generate_series(1, 60);
            COMMIT; SELECT FROM child";
        assert_eq!(run(&mut client, text).await.expect(text).len(), 60);
    });
}

#[test]
fn copy_reports_a_violation_before_a_later_malformed_line() {
    in_runtime(async {
        let node = nodes(1, 7, SqlSettings::default()).await.remove(0);
        let mut a = session(&node).await;
        run(&mut a, "CREATE TABLE t (n int NOT NULL)").await.unwrap();

        let mut lines = copy_in(&mut a, "COPY t FROM STDIN").await;
        lines.write("\\N\nx\n".into()).await.unwrap();
        assert_eq!(lines.finish().await.unwrap_err().code, "23502");
    });
}

//! Much in one row, one statement, one transaction: it works, or is refused before anything of it is there.

use sql::types::Datum;
use sql::{SqlNode, SqlSettings};

use crate::support;

use crate::support::{copy_in, in_runtime, run, session};

async fn node() -> SqlNode {
    support::nodes(1, 19, SqlSettings::default()).await.remove(0)
}

/// A literal of so many letters.
fn text(letter: &str, length: usize) -> String {
    format!("'{}'", letter.repeat(length))
}

#[test]
fn a_transaction_may_write_more_than_one_command_holds() {
    in_runtime(async {
        let node = node().await;
        let mut a = session(&node).await;
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, s text)").await.expect("created");
        run(&mut a, "INSERT INTO t SELECT i, repeat('x', 1000000) FROM generate_series(1, 60) AS g(i)")
            .await
            .expect("60 MB in one statement");
        let update = format!("BEGIN; UPDATE t SET s = {} WHERE id <= 50", text("y", 1_000_000));
        run(&mut a, &update).await.expect("updated");
        run(&mut a, "DELETE FROM t WHERE id > 50; COMMIT").await.expect("50 MB in one transaction");
        let rows = run(&mut a, "SELECT count(*), sum(length(s)) FROM t WHERE s LIKE 'y%'").await.expect("read");
        assert_eq!(rows, [[Datum::Int8(50), Datum::Int8(50_000_000)]]);
        let of = (1..=40).map(|id: u32| id.to_string()).collect::<Vec<_>>().join(", ");
        let rows = run(&mut a, &format!("SELECT s FROM t WHERE id IN ({of})")).await.expect("40 MB by their keys");
        assert_eq!(rows.len(), 40);
    });
}

#[test]
fn what_is_too_large_for_a_row_is_refused_as_that() {
    in_runtime(async {
        let node = node().await;
        let mut a = session(&node).await;
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, s text)").await.expect("created");
        for before in ["", "BEGIN; "] {
            let insert = format!("{before}INSERT INTO t VALUES (1, {})", text("x", 40_000_000));
            let error = run(&mut a, &insert).await.expect_err("the row is too large");
            assert_eq!(error.code, "54000", "{error:?}");
            run(&mut a, "ROLLBACK").await.expect("ended");
        }
        // Each version fits, and both together, which the transaction may have to go back between, do not.
        let insert = format!("INSERT INTO t VALUES (1, {})", text("x", 30_000_000));
        let update = format!("UPDATE t SET s = {}", text("y", 30_000_000));
        run(&mut a, &format!("BEGIN; {insert}")).await.expect("inserted");
        let error = run(&mut a, &format!("{update}; COMMIT")).await.expect_err("too much for a row");
        assert_eq!(error.code, "54000", "{error:?}");
        run(&mut a, "ROLLBACK").await.expect("ended");
        run(&mut a, &insert).await.expect("it is as if nothing was tried");
        run(&mut a, &update).await.expect("one version after the other");
        let rows = run(&mut a, "SELECT length(s) FROM t").await.expect("read");
        assert_eq!(rows, [[Datum::Int4(30_000_000)]]);
    });
}

#[test]
fn readers_neither_wait_for_a_large_writer_nor_keep_it_from_committing() {
    in_runtime(async {
        let node = node().await;
        let (mut writer, mut reader) = (session(&node).await, session(&node).await);
        run(&mut writer, "CREATE TABLE t (id int PRIMARY KEY, s text)").await.expect("created");
        run(&mut writer, "INSERT INTO t SELECT i, '' FROM generate_series(1, 2000) AS g(i)").await.expect("filled");
        // More than is buffered: others meet its intents.
        run(&mut writer, "BEGIN; UPDATE t SET s = repeat('x', 5000)").await.expect("updated");
        run(&mut reader, "SET statement_timeout = '1s'").await.expect("set");
        let query = "SELECT count(*) FROM t WHERE s = ''";
        for begin in ["", "BEGIN READ ONLY;", "BEGIN ISOLATION LEVEL READ COMMITTED;"] {
            assert_eq!(run(&mut reader, &format!("{begin} {query}")).await.expect(begin), [[Datum::Int8(2000)]]);
            run(&mut reader, "ROLLBACK").await.expect("ended");
        }
        run(&mut writer, "COMMIT").await.expect("committed");
        assert_eq!(run(&mut reader, query).await.expect("read"), [[Datum::Int8(0)]]);
    });
}

#[test]
fn a_load_of_a_new_table_keeps_its_keys_unique() {
    in_runtime(async {
        let node = node().await;
        let mut a = session(&node).await;
        let lines = |ids: std::ops::Range<i32>| String::from_iter(ids.map(|id| format!("{id},{}\n", -id)));
        let gone = "INSERT INTO t VALUES (5, -5); DELETE FROM t";
        for (before, loads, expected) in [
            ("", vec![lines(0..1_500), lines(-1_500..0) + "9000,\n9001,\n"], Ok(3_002)),
            ("", vec![lines(0..3) + "2,\n"], Err("23505")),
            ("", vec![lines(0..1_024) + "1023,\n"], Err("23505")),
            ("", vec![lines(0..1_500) + "9000,-7\n"], Err("23505")),
            ("", vec![lines(0..9), "8,\n".to_owned()], Err("23505")),
            ("INSERT INTO t VALUES (5)", vec![lines(0..9)], Err("23505")),
            (gone, vec![lines(0..9)], Ok(9)),
        ] {
            run(&mut a, &format!("BEGIN; CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE); {before}"))
                .await
                .expect("made");
            let loaded: Result<_, sql::SqlError> = async {
                for data in loads {
                    let mut copy = copy_in(&mut a, "COPY t FROM STDIN CSV").await;
                    copy.write(data.into()).await?;
                    copy.finish().await?;
                    a.sync().await?;
                }
                run(&mut a, "COMMIT").await?;
                Ok(run(&mut a, "SELECT FROM t").await?.len())
            }
            .await;
            assert_eq!(loaded.map_err(|error| error.code), expected);
            run(&mut a, if expected.is_ok() { "DROP TABLE t" } else { "ROLLBACK" }).await.expect("gone");
        }
    });
}

#[test]
fn a_load_names_the_key_that_comes_twice_however_far_apart() {
    in_runtime(async {
        let node = node().await;
        let mut a = session(&node).await;
        // Several runs of the sort. Each case gives the columns id and u of row g.
        for (columns, twice) in [
            ("g * 1237 % 6007, -g", None),
            ("g * 1237 % 5987, -g", Some("(id)=(")),
            ("CASE g WHEN 6000 THEN 5 ELSE g END, -g", Some("(id)=(5)")),
            ("g * 1237 % 6007, g % 5999", Some("((u + 1))=(2)")),
        ] {
            let load = format!(
                "CREATE TABLE t (id int PRIMARY KEY, u int, s text); CREATE UNIQUE INDEX ON t ((u + 1));
                INSERT INTO t SELECT {columns}, repeat('x', 2000) FROM generate_series(1, 6000) g; CHECK TABLE t"
            );
            match (run(&mut a, &format!("BEGIN; {load}")).await, twice) {
                (Ok(findings), None) => assert_eq!(findings.len(), 0),
                (Err(error), Some(key)) => {
                    let is_named = error.detail.as_ref().is_some_and(|detail| detail.contains(key));
                    assert!(error.code == "23505" && is_named, "{columns}: {error:?}");
                }
                (other, _) => panic!("{columns}: {other:?}"),
            }
            run(&mut a, "ROLLBACK").await.expect("ended");
        }
    });
}

#[test]
fn csv_may_be_cut_anywhere() {
    in_runtime(async {
        let node = node().await;
        let mut a = session(&node).await;
        run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, s text)").await.expect("made");
        let mut copy = copy_in(&mut a, "COPY t FROM STDIN (FORMAT csv, ESCAPE '!')").await;
        for byte in b"1,\"a!\"\nb,!!\"\n2,c!\n" {
            copy.write(vec![*byte].into()).await.expect("taken");
        }
        copy.finish().await.expect("copied");
        a.sync().await.expect("committed");
        let rows = run(&mut a, "SELECT s FROM t ORDER BY id").await.expect("read");
        assert_eq!(rows, ["a\"\nb,!", "c!"].map(|text| [Datum::Text(text.into())]));
    });
}

/// Six megabytes, more than a transaction buffers.
const MANY_ROWS: &str = "SELECT g AS id, repeat('x', 2000) AS s FROM generate_series(1, 3000) g";

#[test]
fn a_large_insert_into_a_new_table_leaves_no_intents_unless_it_needs_them() {
    in_runtime(async {
        let node = node().await;
        let mut a = session(&node).await;
        let (keyed, plain) = ("CREATE TABLE t (id int PRIMARY KEY, s text)", "CREATE TABLE t (id int, s text)");
        let weaker = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED";
        for (before, condition, is_loaded) in [
            (keyed.to_owned(), "", true),
            (format!("{keyed}; COMMIT; BEGIN; TRUNCATE t"), "", true),
            (plain.to_owned(), "", true),
            (format!("{weaker}; {keyed}"), "", true),
            (format!("{keyed}; COMMIT; BEGIN"), "", false),
            (format!("{keyed}; SAVEPOINT s"), "", false),
            (format!("{keyed}; INSERT INTO t VALUES (7); DELETE FROM t"), "", false),
            // It would see its own rows.
            (keyed.to_owned(), "WHERE NOT EXISTS (SELECT FROM t WHERE id = g - 2000)", false),
            (keyed.to_owned(), "ON CONFLICT DO NOTHING", false),
            (keyed.to_owned(), "RETURNING id", false),
        ] {
            run(&mut a, &format!("BEGIN; {before}")).await.expect(&before);
            let insert = format!("EXPLAIN ANALYZE INSERT INTO t {MANY_ROWS} {condition}");
            let report = run(&mut a, &insert).await.expect(&insert);
            let has_rounds = |rounds: u32| format!("{report:?}").contains(&format!("\"Consensus Rounds: {rounds}\""));
            // A load has one, for its lock on the index; intents take more.
            assert_eq!((has_rounds(0), has_rounds(1)), (false, is_loaded), "{before}; {insert}: {report:?}");
            let later = "UPDATE t SET s = 'y' WHERE id = 1; DELETE FROM t WHERE id = 2; COMMIT";
            run(&mut a, later).await.expect(later);
            let rows = run(&mut a, "SELECT count(*), sum(length(s)) FROM t").await.expect("read");
            assert_eq!(rows, [[Datum::Int8(2_999), Datum::Int8(2_998 * 2_000 + 1)]], "{before}; {insert}");
            run(&mut a, "DROP TABLE t").await.expect("dropped");
        }
    });
}

#[test]
fn what_a_query_loads_is_checked_and_taken_back_like_other_rows() {
    in_runtime(async {
        let node = node().await;
        let mut a = session(&node).await;
        let tables = format!(
            "CREATE TABLE t AS {MANY_ROWS}; CREATE UNIQUE INDEX ON t (id); CREATE MATERIALIZED VIEW v AS TABLE t;
            CREATE TABLE u (id int PRIMARY KEY, parent int REFERENCES t (id)); INSERT INTO u VALUES (0, 1)"
        );
        run(&mut a, &tables).await.expect("made");
        let undone = "TRUNCATE u;
            DO $$ BEGIN INSERT INTO u SELECT id, 1 FROM t; RAISE 'no'; EXCEPTION WHEN others THEN NULL; END $$";
        for (statements, error, counts) in [
            ("TRUNCATE u; INSERT INTO u SELECT id % 2999, 1 FROM t", Some("23505"), [1, 3_000]),
            ("TRUNCATE u; INSERT INTO u SELECT id, id + 1 FROM t", Some("23503"), [1, 3_000]),
            ("TRUNCATE u; INSERT INTO u SELECT id, 1 FROM t; ROLLBACK", None, [1, 3_000]),
            (undone, None, [0, 3_000]),
            ("TRUNCATE u; INSERT INTO u SELECT -id, 1 FROM t", None, [3_000, 3_000]),
            ("DELETE FROM t WHERE id > 2000; REFRESH MATERIALIZED VIEW v", None, [3_000, 2_000]),
        ] {
            let block = format!("BEGIN; {statements}; COMMIT");
            assert_eq!(run(&mut a, &block).await.err().map(|error| error.code), error, "{statements}");
            run(&mut a, "ROLLBACK").await.expect("ended");
            let rows = run(&mut a, "SELECT (SELECT count(*) FROM u), (SELECT count(*) FROM v)").await.expect("read");
            assert_eq!(rows, [counts.map(Datum::Int8)], "{statements}");
        }
    });
}

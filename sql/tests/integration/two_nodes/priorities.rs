//! The lower priority yields.

use sql::Session;
use sql::types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

const TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)";

fn lock(id: u32) -> String {
    format!("SELECT FROM t WHERE id = {id} FOR UPDATE")
}

#[test]
fn the_victim_of_a_deadlock_is_the_younger_unless_it_has_the_higher_priority() {
    for (older, younger, expected) in [
        ("BEGIN", "BEGIN", [None, Some("40P01")]),
        ("BEGIN", "BEGIN PRIORITY HIGH", [Some("40P01"), None]),
        ("BEGIN; SET TRANSACTION PRIORITY LOW", "BEGIN", [Some("40P01"), None]),
    ] {
        in_runtime(async {
            let [one, two] = two_nodes().await;
            let (mut a, mut b) = (session(&one).await, session(&two).await);
            run(&mut a, TABLE).await.expect("made");
            run(&mut a, &format!("{older}; {}", lock(1))).await.expect("locked");
            run(&mut b, &format!("{younger}; {}", lock(2))).await.expect("locked");
            let failure = async |session: &mut Session, id| run(session, &lock(id)).await.err().map(|error| error.code);
            let (of_older, of_younger) = tokio::join!(failure(&mut a, 2), failure(&mut b, 1));
            assert_eq!([of_older, of_younger], expected, "{older} against {younger}");
        });
    }
}

#[test]
fn a_writer_of_higher_priority_does_not_wait_for_the_end_of_another() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, TABLE).await.expect("made");
        run(&mut a, "BEGIN; UPDATE t SET n = n + 1 WHERE id = 1").await.expect("written");
        run(&mut b, "SET default_transaction_priority = high; SET lock_timeout = '10s'").await.expect("set");
        run(&mut b, "UPDATE t SET n = n + 10 WHERE id = 1").await.expect("it goes first");
        assert_eq!(run(&mut a, "COMMIT").await.expect_err("it has yielded").code, "40001");
        assert_eq!(run(&mut a, "SELECT n FROM t WHERE id = 1").await.expect("read"), [[Datum::Int4(10)]]);
    });
}

#[test]
fn a_foreign_key_check_of_higher_priority_waits_for_the_parents_writer() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, &format!("{TABLE}; CREATE TABLE child (id int REFERENCES t)")).await.expect("made");
        run(&mut a, "BEGIN; DELETE FROM t WHERE id = 1; SELECT count(*) FROM t").await.expect("written");

        run(&mut b, "SET default_transaction_priority = high; SET lock_timeout = '500ms'").await.expect("set");
        assert_eq!(run(&mut b, "INSERT INTO child VALUES (1)").await.expect_err("it waits").code, "55P03");
        run(&mut a, "COMMIT").await.expect("not aborted");
    });
}

#[test]
fn modes_last_for_a_chain_and_are_set_before_its_first_query() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        let show = "SELECT current_setting('transaction_priority') || ' ' || current_setting('transaction_deferrable')";
        for (text, expected) in [
            ("BEGIN PRIORITY HIGH, READ ONLY DEFERRABLE", "high on"),
            ("COMMIT AND CHAIN", "high on"),
            ("COMMIT", "normal off"),
            ("SET SESSION CHARACTERISTICS AS TRANSACTION DEFERRABLE, PRIORITY LOW", "low on"),
            ("BEGIN NOT DEFERRABLE", "low off"),
        ] {
            run(&mut a, text).await.expect(text);
            assert_eq!(run(&mut a, show).await.expect("shown"), [[Datum::from(expected)]], "{text}");
        }
        for mode in ["PRIORITY HIGH", "DEFERRABLE"] {
            let late = format!("ROLLBACK; BEGIN; SELECT 1; SET TRANSACTION {mode}");
            assert_eq!(run(&mut a, &late).await.expect_err(mode).code, "25001");
        }
    });
}

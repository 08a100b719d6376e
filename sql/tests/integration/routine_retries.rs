//! A retry neither repeats a procedure's commits or a deferred trigger, nor skips a cursor's rows.

use sql::Session;
use sql::types::Datum;

use crate::support::{in_runtime, remote_node, run, session};

const SCHEMA: &str = "
    CREATE TABLE hot (id int PRIMARY KEY, n int);
    INSERT INTO hot VALUES (1, 0);
    CREATE TABLE done (n int);
    CREATE SEQUENCE attempts;
    CREATE FUNCTION collide() RETURNS void LANGUAGE plpgsql AS $$BEGIN
        PERFORM nextval('attempts'), n FROM hot;
        PERFORM pg_advisory_xact_lock(1);
        UPDATE hot SET n = n + 1;
    END$$";

/// Runs `statement` after `setup`, and makes its first call of `collide()` conflict. Returns its SQLSTATE, the number of
/// those calls, and the rows of `done`.
async fn with_conflict(setup: &str, statement: &str) -> (Option<&'static str>, i64, Vec<i64>) {
    let node = remote_node(3).await;
    let (mut caller, mut rival) = (session(&node).await, session(&node).await);
    run(&mut caller, SCHEMA).await.expect("created");
    run(&mut caller, setup).await.expect(setup);
    run(&mut rival, "SELECT pg_advisory_lock(1)").await.expect("locked");

    let interfere = async {
        while numbers(&mut rival, "SELECT 1 FROM attempts WHERE is_called").await.is_empty() {
            tokio::task::yield_now().await;
        }
        run(&mut rival, "UPDATE hot SET n = n + 1").await.expect("updated");
        run(&mut rival, "SELECT pg_advisory_unlock(1)").await.expect("unlocked");
    };
    let (result, ()) = tokio::join!(Box::pin(run(&mut caller, statement)), Box::pin(interfere));

    let attempts = numbers(&mut caller, "SELECT currval('attempts')").await[0];
    (result.err().map(|error| error.code), attempts, numbers(&mut caller, "TABLE done").await)
}

async fn numbers(session: &mut Session, text: &str) -> Vec<i64> {
    run(session, text).await.expect(text).concat().iter().filter_map(Datum::as_i64).collect()
}

#[test]
fn a_procedure_is_retried_only_until_it_commits() {
    in_runtime(async {
        for (body, expected) in [
            ("INSERT INTO done VALUES (1); PERFORM collide(); COMMIT", (None, 2, vec![1])),
            ("INSERT INTO done VALUES (1); COMMIT; PERFORM collide()", (None, 2, vec![1])),
            ("INSERT INTO done VALUES (1); COMMIT; PERFORM FROM hot; PERFORM collide()", (Some("40001"), 1, vec![1])),
        ] {
            assert_eq!(Box::pin(with_conflict("SELECT", &format!("DO 'BEGIN {body}; END'"))).await, expected, "{body}");
        }
    });
}

#[test]
fn a_statement_is_retried_only_if_it_opens_its_cursor_again() {
    in_runtime(async {
        let block = |open| {
            format!(
                "DO $$DECLARE c refcursor := 'c'; v int; BEGIN {open}
                FETCH c INTO v; INSERT INTO done VALUES (v); PERFORM collide(); END$$"
            )
        };
        let own = block("OPEN c FOR VALUES (1), (2);");
        assert_eq!(Box::pin(with_conflict("SELECT", &own)).await, (None, 2, vec![1]));

        let declare = "DECLARE c CURSOR WITH HOLD FOR VALUES (1), (2)";
        assert_eq!(Box::pin(with_conflict(declare, &block(""))).await, (Some("40001"), 1, vec![]));
    });
}

#[test]
fn a_deferred_trigger_takes_effect_once() {
    in_runtime(async {
        let setup = "CREATE TABLE events (n int);
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
                'BEGIN INSERT INTO done VALUES (NEW.n); PERFORM collide() WHERE NEW.n = 2; RETURN NULL; END';
            CREATE CONSTRAINT TRIGGER note AFTER INSERT ON events INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()";
        let in_statement = "DO 'BEGIN INSERT INTO events VALUES (1); PERFORM collide(); END'";
        assert_eq!(Box::pin(with_conflict(setup, in_statement)).await, (None, 2, vec![1]));

        let in_trigger = "BEGIN; INSERT INTO events VALUES (2); COMMIT";
        assert_eq!(Box::pin(with_conflict(setup, in_trigger)).await, (None, 2, vec![2]));
    });
}

#[test]
fn a_retry_forgets_even_what_outlasts_a_rollback() {
    in_runtime(async {
        for (setup, body, expected) in [
            (
                "CREATE SEQUENCE s; SELECT nextval('s')",
                "INSERT INTO done VALUES (currval('s')); PERFORM nextval('s')",
                1,
            ),
            ("SELECT setseed(0.5)", "INSERT INTO done VALUES (1000 * random())", 985),
            ("SELECT", "EXECUTE 'PREPARE p AS INSERT INTO done VALUES (3)'; EXECUTE 'EXECUTE p'", 3),
            ("PREPARE p AS INSERT INTO done VALUES (4)", "EXECUTE 'EXECUTE p'; EXECUTE 'DEALLOCATE p'", 4),
        ] {
            let block = format!("DO $$BEGIN {body}; PERFORM collide(); END$$");
            assert_eq!(Box::pin(with_conflict(setup, &block)).await, (None, 2, vec![expected]), "{body}");
        }
    });
}

#[test]
fn a_pipelined_procedure_commits_before_the_sync() {
    in_runtime(async {
        let node = remote_node(3).await;
        let mut caller = session(&node).await;
        run(&mut caller, SCHEMA).await.expect("created");

        let pipeline = "INSERT INTO done VALUES (1); DO 'BEGIN COMMIT; END'; INSERT INTO done VALUES (2); SELECT 1 / 0";
        assert_eq!(run(&mut caller, pipeline).await.expect_err("it fails").code, "22012");
        assert_eq!(numbers(&mut caller, "TABLE done").await, [1]);
    });
}

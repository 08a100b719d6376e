//! Event triggers around online schema changes, and at login.

use sql::types::Datum;
use sql::{CancelToken, Session};

use crate::support::{in_runtime, run, session, two_nodes};

async fn run_all(session: &mut Session, statements: &[&str]) {
    for statement in statements {
        run(session, statement).await.expect(statement);
    }
}

async fn assert_holds(session: &mut Session, query: &str) {
    assert_eq!(run(session, query).await.expect(query), [[Datum::Bool(true)]], "{query}");
}

const LARGE_TABLE: [&str; 3] = [
    "SET online_ddl_min_rows = 1",
    "CREATE TABLE t (id int PRIMARY KEY, a int)",
    "INSERT INTO t SELECT n, n FROM generate_series(1, 20) n",
];

#[test]
fn a_trigger_vetoes_a_change_of_a_large_table() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &LARGE_TABLE).await;
        let veto = [
            "CREATE FUNCTION veto() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no''; END'",
            "CREATE EVENT TRIGGER veto ON ddl_command_end EXECUTE FUNCTION veto()",
        ];
        run_all(&mut b, &veto).await;

        assert_eq!(run(&mut a, "CREATE INDEX by_a ON t (a)").await.expect_err("vetoed").code, "P0001");
        assert_holds(&mut b, "SELECT to_regclass('by_a') IS NULL").await;
    });
}

#[test]
fn a_concurrent_build_fires_each_event_once_and_ends_when_the_index_exists() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        run_all(&mut a, &LARGE_TABLE).await;
        let statements = [
            "CREATE TABLE log (line text)",
            "CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS $$
             BEGIN INSERT INTO log VALUES (concat_ws(' ', tg_event, to_regclass('by_a'))); END $$",
            "CREATE EVENT TRIGGER starts ON ddl_command_start EXECUTE FUNCTION note()",
            "CREATE EVENT TRIGGER ends ON ddl_command_end EXECUTE FUNCTION note()",
            "CREATE INDEX CONCURRENTLY by_a ON t (a)",
        ];
        run_all(&mut a, &statements).await;

        assert_holds(&mut a, "SELECT count(*) = 1 FROM pg_jobs WHERE description LIKE 'CREATE INDEX%'").await;
        let lines = "SELECT string_agg(line, ', ' ORDER BY line) = 'ddl_command_end by_a, ddl_command_start' FROM log";
        assert_holds(&mut a, lines).await;
    });
}

#[test]
fn concurrent_login_triggers_lose_no_update() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let mut admin = session(&one).await;
        let statements = [
            "CREATE TABLE logins AS SELECT 0 AS n",
            "CREATE FUNCTION count_login() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN UPDATE logins SET n = n + 1; END'",
            "CREATE EVENT TRIGGER counts ON login EXECUTE FUNCTION count_login()",
        ];
        run_all(&mut admin, &statements).await;

        let (mut a, mut b, cancel) = (session(&one).await, session(&two).await, CancelToken::default());
        tokio::try_join!(a.fire_login_triggers(&cancel), b.fire_login_triggers(&cancel)).expect("logged in");
        assert_holds(&mut admin, "SELECT n = 2 FROM logins").await;
    });
}

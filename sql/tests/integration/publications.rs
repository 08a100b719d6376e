//! Publications across nodes, under concurrent DDL, and through online schema changes.

use sql::Session;
use sql::types::Datum;

use crate::support::{in_runtime, run, session, two_nodes};

async fn run_all(session: &mut Session, statements: &[&str]) {
    for statement in statements {
        run(session, statement).await.expect(statement);
    }
}

async fn assert_holds(session: &mut Session, query: &str) {
    assert_eq!(run(session, query).await.expect(query), [[Datum::Bool(true)]], "{query}");
}

#[test]
fn a_cached_plan_on_another_node_notices_a_new_publication() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &["CREATE TABLE t (n int)", "PREPARE wipe AS DELETE FROM t", "EXECUTE wipe"]).await;

        run_all(&mut b, &["CREATE PUBLICATION feed FOR ALL TABLES"]).await;
        assert_eq!(run(&mut a, "EXECUTE wipe").await.expect_err("no replica identity").code, "55000");

        run_all(&mut b, &["DROP PUBLICATION feed"]).await;
        run_all(&mut a, &["EXECUTE wipe"]).await;
    });
}

#[test]
fn concurrent_changes_cannot_combine_a_column_list_with_a_schema() {
    in_runtime(async {
        let [one, two] = two_nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run_all(&mut a, &["CREATE TABLE t (id int PRIMARY KEY, secret text)", "CREATE PUBLICATION feed"]).await;

        let (list, schema) = tokio::join!(
            run(&mut a, "ALTER PUBLICATION feed ADD TABLE t (id)"),
            run(&mut b, "ALTER PUBLICATION feed ADD TABLES IN SCHEMA public"),
        );
        assert!(list.is_ok() != schema.is_ok(), "{list:?} {schema:?}");
    });
}

#[test]
fn an_online_rewrite_keeps_the_row_filter_and_the_column_list() {
    in_runtime(async {
        let [one, _two] = two_nodes().await;
        let mut a = session(&one).await;
        let statements = [
            "SET online_ddl_min_rows = 1",
            "CREATE TABLE t (other int, id int PRIMARY KEY, n int)",
            "INSERT INTO t SELECT n, n, n FROM generate_series(1, 20) n",
            "CREATE PUBLICATION feed FOR TABLE t (id, n) WHERE (id > 5)",
            "ALTER TABLE t ALTER COLUMN other TYPE text",
        ];
        run_all(&mut a, &statements).await;

        assert_holds(&mut a, "SELECT (attnames::text, rowfilter) = ('{id,n}', '(id > 5)') FROM pg_publication_tables")
            .await;
    });
}

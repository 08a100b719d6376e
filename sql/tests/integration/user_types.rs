//! Types that users make, seen from two gateways: what one of them changes, the other never uses as it was.

use std::time::Duration;

use sql::types::{Datum, PgType, TypeSettings, to_text};
use sql::{Session, SqlNode, SqlSettings};

use crate::support;

use crate::support::{in_runtime, run, session};

/// They look for a newer catalog so seldom that each is behind the other after every change.
async fn nodes() -> (SqlNode, SqlNode) {
    let settings = SqlSettings { catalog_lease_ms: 2_000, catalog_poll_ms: 250, ..SqlSettings::default() };
    let mut nodes = support::nodes(2, 11, settings).await;
    (nodes.remove(0), nodes.remove(0))
}

async fn texts(session: &mut Session, query: &str) -> Vec<String> {
    let text = |value: &Datum| to_text(value, PgType::Text, -1, &TypeSettings::default());
    run(session, query).await.expect(query).iter().flatten().map(text).collect()
}

#[test]
fn a_node_that_is_behind_reads_and_writes_new_labels() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TYPE mood AS ENUM ('sad', 'happy')").await.expect("created");
        run(&mut b, "CREATE TABLE t (m mood PRIMARY KEY); INSERT INTO t VALUES ('sad')").await.expect("it is known");
        run(&mut b, "PREPARE everything AS SELECT m FROM t ORDER BY m").await.expect("prepared");
        run(&mut a, "ALTER TYPE mood ADD VALUE 'awful' BEFORE 'sad'").await.expect("added");
        run(&mut a, "INSERT INTO t VALUES ('awful')").await.expect("inserted");
        assert_eq!(texts(&mut b, "EXECUTE everything").await, ["awful", "sad"]);
        run(&mut a, "ALTER TYPE mood ADD VALUE 'ok' AFTER 'sad'").await.expect("added");
        run(&mut b, "INSERT INTO t VALUES ('ok')").await.expect("the label is known at once");
        run(&mut a, "ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'").await.expect("renamed");
        assert_eq!(run(&mut b, "DELETE FROM t WHERE m = 'sad'").await.expect_err("it is gone").code, "22P02");
        assert_eq!(texts(&mut b, "EXECUTE everything").await, ["awful", "blue", "ok"]);
    });
}

#[test]
fn a_new_constraint_of_a_domain_sees_the_rows_of_those_it_waited_for() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE DOMAIN amount AS int").await.expect("created");
        // The node that alters the domain has not heard of this table.
        run(&mut b, "CREATE TABLE t (n amount)").await.expect("created");
        run(&mut b, "BEGIN; INSERT INTO t VALUES (-1)").await.expect("inserted");
        let commit = async {
            tokio::time::sleep(Duration::from_millis(600)).await;
            run(&mut b, "COMMIT").await.expect("committed");
        };
        let (altered, ()) = tokio::join!(run(&mut a, "ALTER DOMAIN amount ADD CHECK (VALUE > 0)"), commit);
        assert_eq!(altered.expect_err("the row breaks it").code, "23514");
        run(&mut b, "DELETE FROM t").await.expect("deleted");
        run(&mut a, "ALTER DOMAIN amount ADD CHECK (VALUE > 0)").await.expect("altered");
        assert_eq!(run(&mut b, "INSERT INTO t VALUES (-1)").await.expect_err("it holds at once").code, "23514");
    });
}

#[test]
fn a_table_is_not_made_of_a_type_that_another_node_has_dropped() {
    in_runtime(async {
        let (one, two) = nodes().await;
        let (mut a, mut b) = (session(&one).await, session(&two).await);
        run(&mut a, "CREATE TYPE mood AS ENUM ('ok')").await.expect("created");
        run(&mut b, "CREATE TABLE t (m mood)").await.expect("created");
        assert_eq!(run(&mut a, "DROP TYPE mood").await.expect_err("a table uses it").code, "2BP01");
        run(&mut a, "DROP TYPE mood CASCADE").await.expect("dropped");
        assert_eq!(run(&mut b, "CREATE TABLE u (m mood)").await.expect_err("it is gone").code, "42704");
    });
}

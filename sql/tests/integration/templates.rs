//! CREATE DATABASE … TEMPLATE.

use sql::types::Datum;
use sql::{Session, SessionParams, SqlError, SqlNode};

use crate::support::{in_runtime, run, session, two_nodes};

const CONTENTS: [&str; 9] = [
    "CREATE TYPE size AS ENUM ('s', 'm')",
    "CREATE TABLE item (id serial PRIMARY KEY, size size, label text UNIQUE)",
    "INSERT INTO item (size, label) SELECT 'm', repeat(md5(g::text), 10) FROM generate_series(1, 1000) g",
    "CREATE TABLE link (target regclass UNIQUE, item int REFERENCES item)",
    "INSERT INTO link VALUES ('item', 1)",
    "CREATE FUNCTION plus(int, int) RETURNS int STRICT LANGUAGE sql AS 'SELECT $1 + $2'",
    "CREATE AGGREGATE total(int) (sfunc = plus, stype = int)",
    "CREATE OPERATOR ## (function = plus, leftarg = int, rightarg = int)",
    "CREATE VIEW summary AS SELECT total(1) ## 1 AS n FROM item WHERE size = 'm'",
];

async fn connect(node: &SqlNode, database: &str) -> Result<Session, SqlError> {
    node.open_session(SessionParams { user: "root".into(), database: database.into(), ..SessionParams::default() })
        .await
}

async fn run_all(session: &mut Session, statements: &[&str]) {
    for statement in statements {
        run(session, statement).await.expect(statement);
    }
}

async fn assert_holds(session: &mut Session, query: &str) {
    assert_eq!(run(session, query).await.expect(query), [[Datum::Bool(true)]], "{query}");
}

async fn error_of(session: &mut Session, statement: &str) -> &'static str {
    run(session, statement).await.expect_err(statement).code
}

#[test]
fn a_copy_is_complete_and_outlives_its_template() {
    in_runtime(async {
        let [first, second] = two_nodes().await;
        let mut admin = session(&second).await;
        run_all(&mut admin, &["CREATE DATABASE original"]).await;
        let mut original = connect(&first, "original").await.expect("connected");
        run_all(&mut original, &CONTENTS).await;

        assert_eq!(error_of(&mut admin, "CREATE DATABASE copy TEMPLATE original").await, "55006");
        drop(original);
        run_all(&mut admin, &["CREATE DATABASE copy TEMPLATE original", "DROP DATABASE original"]).await;

        let mut copy = connect(&first, "copy").await.expect("connected");
        assert_holds(&mut copy, "SELECT n = 1001 FROM summary").await;
        assert_holds(&mut copy, "SELECT id = 7 FROM item WHERE label = repeat(md5('7'), 10)").await;
        assert_holds(&mut copy, "SELECT item = 1 FROM link WHERE target = 'item'::regclass").await;
        assert_holds(&mut copy, "INSERT INTO item DEFAULT VALUES RETURNING id > 1000").await;
        assert_eq!(error_of(&mut copy, "DELETE FROM item WHERE id = 1").await, "23503");
    });
}

#[test]
fn template1_is_the_default_and_options_guard_templates() {
    in_runtime(async {
        let [node, _other] = two_nodes().await;
        let mut admin = connect(&node, "template1").await.expect("connected");
        run_all(&mut admin, &["CREATE TABLE seed ()", "CREATE DATABASE a", "CREATE DATABASE b TEMPLATE template0"])
            .await;
        assert_holds(&mut connect(&node, "a").await.expect("connected"), "SELECT to_regclass('seed') IS NOT NULL")
            .await;
        assert_holds(&mut connect(&node, "b").await.expect("connected"), "SELECT to_regclass('seed') IS NULL").await;
        assert_eq!(error_of(&mut admin, "CREATE DATABASE c TEMPLATE missing").await, "3D000");

        run_all(&mut admin, &["CREATE ROLE maker CREATEDB", "SET ROLE maker"]).await;
        assert_eq!(error_of(&mut admin, "CREATE DATABASE c TEMPLATE a").await, "42501");
        run_all(&mut admin, &["RESET ROLE", "ALTER DATABASE a IS_TEMPLATE true ALLOW_CONNECTIONS false"]).await;
        assert_eq!(error_of(&mut admin, "DROP DATABASE a").await, "42809");
        assert_eq!(connect(&node, "a").await.err().map(|error| error.code), Some("55000"));
        run_all(&mut admin, &["SET ROLE maker", "CREATE DATABASE c TEMPLATE a"]).await;
    });
}

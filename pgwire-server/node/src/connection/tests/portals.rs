//! Portals as cursors, cursors as portals, and prepared statements whose tables are replaced.

use super::{Client, bind, execute, in_runtime, node, parse};

/// Runs a test in an open transaction, with the rows 1 to 6 in `t` and a statement `s` that reads them.
fn in_transaction(test: impl AsyncFnOnce(&mut Client)) {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.ask("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 6)").await;
        client.send(b'P', &parse("s", "SELECT id FROM t WHERE id > $1 ORDER BY id")).await;
        client.ask("BEGIN").await;
        test(&mut client).await;
    });
}

async fn open(client: &mut Client, portal: &str) {
    client.send(b'B', &bind(portal, "s", "0")).await;
    client.send(b'S', b"").await;
    assert_eq!(client.until(b'Z').await, ["2", "Z"]);
}

async fn run<'a>(client: &'a mut Client, portal: &str, max_rows: u8) -> &'a mut Client {
    client.send(b'E', &execute(portal, max_rows.into())).await;
    client.send(b'S', b"").await;
    client
}

#[test]
fn execute_and_fetch_share_a_position() {
    in_transaction(async |client| {
        open(client, "p").await;
        client.ask("DECLARE c CURSOR FOR SELECT id FROM t ORDER BY id").await;
        client.query("SELECT name FROM pg_cursors ORDER BY name").await;
        assert_eq!(client.values().await, ["c", "p"]);

        for name in ["p", "c"] {
            assert_eq!(run(client, name, 1).await.values().await, ["1"]);
            assert_eq!(client.ask(&format!("MOVE 1 {name}")).await, ["MOVE 1", "Z"]);
            assert_eq!(run(client, name, 1).await.values().await, ["3"]);
            client.query(&format!("FETCH ABSOLUTE 5 {name}")).await;
            assert_eq!(client.values().await, ["5"]);
            assert_eq!(run(client, name, 0).await.until(b'Z').await, ["D", "SELECT 1", "Z"]);
        }
        assert_eq!(client.ask("DECLARE p CURSOR FOR SELECT 1").await, ["ERROR 42P03", "Z"]);
    });
}

#[test]
fn a_portal_that_has_not_started_is_a_cursor_and_misses_later_writes() {
    in_transaction(async |client| {
        open(client, "p").await;
        open(client, "q").await;
        assert_eq!(client.ask("MOVE 4 p; DELETE FROM t").await, ["MOVE 4", "DELETE 6", "Z"]);
        assert_eq!(run(client, "p", 0).await.values().await, ["5", "6"]);
        assert_eq!(run(client, "q", 2).await.values().await, ["1", "2"]);
    });
}

#[test]
fn a_portal_of_a_failed_transaction_reports_that_failure() {
    in_transaction(async |client| {
        open(client, "p").await;
        client.ask("SELECT 1 / 0").await;
        for _ in 0..2 {
            assert_eq!(run(client, "p", 1).await.until(b'Z').await, ["ERROR 25P02", "Z"]);
        }
    });
}

#[test]
fn a_portal_lives_as_long_as_a_cursor() {
    in_transaction(async |client| {
        open(client, "outer").await;
        client.ask("SAVEPOINT a").await;
        for closing in ["CLOSE p", "ROLLBACK TO a"] {
            open(client, "p").await;
            client.ask(closing).await;
            assert_eq!(run(client, "p", 1).await.until(b'Z').await, ["ERROR 34000", "Z"]);
            assert_eq!(run(client, "outer", 1).await.until(b'Z').await, ["ERROR 25P02", "Z"]);
            client.ask("ROLLBACK TO a").await;
        }

        assert_eq!(run(client, "outer", 1).await.values().await, ["1"]);
        client.ask("COMMIT AND CHAIN").await;
        assert_eq!(run(client, "outer", 1).await.until(b'Z').await, ["ERROR 34000", "Z"]);
    });
}

#[test]
fn a_prepared_statement_follows_its_name_to_a_table_of_the_same_shape() {
    in_transaction(async |client| {
        client.ask("COMMIT").await;
        for (change, value) in [
            ("DROP TABLE t; CREATE TABLE t AS SELECT 7 AS id", "7"),
            ("CREATE TABLE u AS SELECT 8 AS id; ALTER TABLE t RENAME TO v; ALTER TABLE u RENAME TO t", "8"),
            ("ALTER TABLE t ADD n int DEFAULT 9; ALTER TABLE t DROP id; ALTER TABLE t RENAME n TO id", "9"),
            ("CREATE SCHEMA tenant; CREATE TABLE tenant.t AS SELECT 10 AS id", "9"),
            ("SET search_path = tenant", "10"),
            ("CREATE TEMP TABLE t AS SELECT 11 AS id", "11"),
            ("DISCARD TEMP", "10"),
        ] {
            client.ask(change).await;
            client.send(b'B', &bind("", "s", "0")).await;
            assert_eq!(run(client, "", 0).await.values().await, [value], "{change}");
        }

        client.ask("ALTER TABLE t ALTER id TYPE bigint").await;
        client.send(b'B', &bind("", "s", "0")).await;
        assert_eq!(run(client, "", 0).await.until(b'Z').await, ["2", "ERROR 0A000", "Z"]);
        // A simple query describes its rows anew, so the client cannot misread them.
        assert!(client.ask("EXECUTE s(0)").await.iter().all(|reply| !reply.starts_with("ERROR")));
    });
}

#[test]
fn the_statement_timeout_restarts_with_each_execute() {
    in_transaction(async |client| {
        client.ask("INSERT INTO t SELECT generate_series(7, 5000); SET statement_timeout = '3s'").await;
        for name in ["p", "q"] {
            open(client, name).await;
            assert_eq!(run(client, name, 1).await.values().await, ["1"]);
        }

        client.ask("SET statement_timeout = '1h'; SELECT pg_sleep(3)").await;
        assert_eq!(run(client, "p", 0).await.values().await.len(), 4999);
        assert_eq!(client.ask("MOVE ALL q").await, ["MOVE 4999", "Z"]);
    });
}

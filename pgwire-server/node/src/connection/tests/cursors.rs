//! Cursors on the wire: tags, descriptions, formats, and what they hold.

use super::{Client, POOL_BYTES, bind, execute, in_runtime, node, parse};

#[test]
fn tags_count_the_rows_that_were_passed() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.ask("BEGIN; DECLARE c SCROLL CURSOR FOR SELECT generate_series(1, 5)").await;
        for (statement, tag) in [
            ("MOVE 0 c", "MOVE 0"),
            ("FETCH 2 c", "FETCH 2"),
            ("MOVE 0 c", "MOVE 1"),
            ("MOVE BACKWARD ALL c", "MOVE 1"),
            ("MOVE ABSOLUTE 4 c", "MOVE 1"),
            ("MOVE 3 c", "MOVE 1"),
            ("FETCH c", "FETCH 0"),
            ("MOVE BACKWARD ALL c", "MOVE 5"),
            ("MOVE RELATIVE 9 c", "MOVE 0"),
            ("CLOSE c", "CLOSE CURSOR"),
            ("CLOSE ALL", "CLOSE CURSOR ALL"),
        ] {
            let heard = client.ask(statement).await;
            assert_eq!(heard[heard.len() - 2], tag, "{statement}");
        }
    });
}

#[test]
fn a_cursor_is_declared_with_parameters_and_described_as_a_portal() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.ask("BEGIN").await;
        client.send(b'P', &parse("", "DECLARE c BINARY CURSOR FOR SELECT generate_series(7, $1::int)")).await;
        client.send(b'B', &bind("", "", "9")).await;
        client.send(b'D', b"P\0").await;
        client.send(b'E', &execute("", 0)).await;
        client.send(b'D', b"Pc\0").await;
        client.send(b'P', &parse("f", "FETCH c")).await;
        client.send(b'D', b"Sf\0").await;
        client.send(b'S', b"").await;
        assert_eq!(client.until(b'Z').await, ["1", "2", "n", "DECLARE CURSOR", "T", "1", "t", "T", "Z"]);
        client.query("FETCH c").await;
        client.until(b'T').await;
        let (_, row) = client.message().await.expect("a row");
        assert_eq!(row[..], [0, 1, 0, 0, 0, 4, 0, 0, 0, 7], "one value, of four bytes, in binary");
        client.until(b'Z').await;
        client.send(b'C', b"Pc\0").await;
        assert_eq!(client.ask("FETCH c").await, ["3", "ERROR 34000", "Z"]);
    });
}

#[test]
fn a_cursor_holds_only_what_it_has_to() {
    const ROWS: &str = "SELECT repeat(s, 10000) FROM t";
    in_runtime(async {
        let shared = node(2 * POOL_BYTES).await;
        let mut client = Client::connect(&shared).await;
        client.ask("CREATE TABLE t (s text); CREATE TABLE other (n int)").await;
        client.ask("INSERT INTO t SELECT 'x' FROM generate_series(1, 1000)").await;
        for (cursor, statements, last_heard) in [
            ("NO SCROLL CURSOR", "MOVE ALL c", "MOVE 1000"),
            ("CURSOR", "MOVE 1 c; INSERT INTO other VALUES (1); MOVE ALL c", "MOVE 999"),
            ("CURSOR", "MOVE ALL c; FETCH PRIOR c", "ERROR 55000"),
            ("SCROLL CURSOR", "MOVE ALL c", "ERROR 53200"),
            ("CURSOR", "INSERT INTO t VALUES ('y')", "ERROR 53200"),
            ("CURSOR WITH HOLD", "COMMIT", "ERROR 53200"),
        ] {
            let heard = client.ask(&format!("BEGIN; DECLARE c {cursor} FOR {ROWS}; {statements}")).await;
            assert_eq!(heard[heard.len() - 2], last_heard, "{cursor}: {statements}");
            client.ask("ROLLBACK").await;
            assert_eq!(shared.sql.held_bytes(), 0);
        }
    });
}

#[test]
fn a_transaction_is_not_begun_anew_beneath_a_cursor() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let (mut client, mut other) = (Client::connect(&shared).await, Client::connect(&shared).await);
        client.ask("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)").await;
        client.ask("BEGIN ISOLATION LEVEL SERIALIZABLE; DECLARE c CURSOR FOR SELECT n FROM t; FETCH c").await;
        other.ask("UPDATE t SET n = 1").await;
        assert_eq!(client.ask("UPDATE t SET n = 2 WHERE CURRENT OF c").await, ["ERROR 40001", "Z"]);
    });
}

//! What connections hold is counted, and bounded by what they send.

mod admission;
mod copy;
mod cursors;
mod pipelines;
mod portals;
mod replication;
mod signals;
mod timeouts;

use std::time::Duration;

use bytes::BufMut;

use super::testing::{Client, in_runtime, node};

/// What all clients may hold together, beyond what each may anyway.
const POOL_BYTES: usize = 1 << 20;
/// Far more than any machine needs.
const PATIENCE: Duration = Duration::from_secs(60);

/// Parse.
fn parse(name: &str, query: &str) -> Vec<u8> {
    let mut body = format!("{name}\0{query}\0").into_bytes();
    body.put_i16(0);
    body
}

/// Bind, with one parameter in text.
fn bind(portal: &str, statement: &str, parameter: &str) -> Vec<u8> {
    let mut body = format!("{portal}\0{statement}\0").into_bytes();
    body.put_i16(0);
    body.put_i16(1);
    body.put_i32(parameter.len() as i32);
    body.put_slice(parameter.as_bytes());
    body.put_i16(0);
    body
}

/// Execute, for so many rows.
fn execute(portal: &str, max_rows: i32) -> Vec<u8> {
    let mut body = format!("{portal}\0").into_bytes();
    body.put_i32(max_rows);
    body
}

#[test]
fn a_parameter_that_says_now_means_the_time_of_its_bind() {
    in_runtime(async {
        let mut client = Client::connect(&node(POOL_BYTES).await).await;
        for ty in ["timestamptz", "date", "timestamp[]"] {
            let (value, element) = if ty.ends_with(']') { ("{now}", "[1]") } else { ("now", "") };
            client
                .send(b'P', &parse("", &format!("SELECT WHERE ($1::{ty}){element} > now() - interval '2 days'")))
                .await;
            client.send(b'B', &bind("", "", value)).await;
            client.send(b'E', &execute("", 0)).await;
            client.send(b'S', b"").await;
            assert_eq!(client.until(b'Z').await, ["1", "2", "D", "SELECT 1", "Z"], "{ty}");
        }
    });
}

#[test]
fn columns_are_described_in_the_encoding_of_the_client() {
    in_runtime(async {
        let mut client = Client::connect(&node(POOL_BYTES).await).await;
        client.ask("SET client_encoding = LATIN1").await;
        client.send(b'Q', b"SELECT '\xe4'::varchar(3) AS \"\xe9\", 1::int2 AS b\0").await;
        let varchar = b"\xe9\0\0\0\0\0\0\0\0\0\x04\x13\xff\xff\0\0\0\x07\0\0";
        let smallint = b"b\0\0\0\0\0\0\0\0\0\0\x15\0\x02\xff\xff\xff\xff\0\0";
        assert_eq!(client.message().await, Some((b'T', [&b"\0\x02"[..], varchar, smallint].concat().into())));
        assert_eq!(client.message().await, Some((b'D', b"\0\x02\0\0\0\x01\xe4\0\0\0\x011"[..].into())));
    });
}

#[test]
fn a_message_that_there_is_no_room_for_is_passed_over() {
    in_runtime(async {
        let shared = node(POOL_BYTES).await;
        let mut client = Client::connect(&shared).await;
        client.query(&format!("SELECT '{}'", "x".repeat(3 << 20))).await;
        assert_eq!(client.until(b'Z').await, ["ERROR 53200", "Z"]);
        client.send(b'P', &parse("s", &format!("SELECT '{}'", "x".repeat(3 << 20)))).await;
        client.send(b'D', b"Ss\0").await;
        client.send(b'S', b"").await;
        assert_eq!(client.until(b'Z').await, ["ERROR 53200", "Z"], "what follows up to Sync is skipped");
        client.query("CREATE TABLE t (s text)").await;
        client.until(b'Z').await;
        client.query("COPY t FROM STDIN").await;
        client.until(b'G').await;
        client.send(b'd', &vec![b'x'; 3 << 20]).await;
        client.send(b'c', b"").await;
        assert_eq!(client.until(b'Z').await, ["ERROR 53200", "Z"]);
        client.query(&format!("SELECT length('{}')", "x".repeat(300_000))).await;
        assert_eq!(client.until(b'Z').await, ["T", "D", "SELECT 1", "Z"]);
        client.query("SELECT 1").await;
        client.until(b'Z').await;
        assert_eq!(shared.sql.held_bytes(), 0);
    });
}

#[test]
fn a_message_that_is_too_long_is_passed_over() {
    in_runtime(async {
        let shared = node(POOL_BYTES).await;
        let mut client = Client::connect(&shared).await;
        client.query(&format!("SELECT '{}'", "x".repeat(65 << 20))).await;
        assert_eq!(client.until(b'Z').await, ["ERROR 54000", "Z"]);
        client.query("SELECT 1").await;
        assert_eq!(client.until(b'Z').await, ["T", "D", "SELECT 1", "Z"], "the connection goes on");
    });
}

#[test]
fn portals_are_counted() {
    in_runtime(async {
        let shared = node(POOL_BYTES).await;
        let mut client = Client::connect(&shared).await;
        client.query("BEGIN").await;
        client.until(b'Z').await;
        client.send(b'P', &parse("s", "SELECT $1::text")).await;
        for number in 0..30 {
            client.send(b'B', &bind(&format!("p{number}"), "s", &"x".repeat(60_000))).await;
        }
        client.send(b'S', b"").await;
        let heard = client.until(b'Z').await;
        assert_eq!(heard[heard.len() - 2..], ["ERROR 53200", "Z"], "their parameters");
        client.query("ROLLBACK").await;
        client.until(b'Z').await;
        assert_eq!(shared.sql.held_bytes(), 0);
        // One that is suspended holds the rows that were computed for it.
        client.query("BEGIN").await;
        client.until(b'Z').await;
        client.send(b'P', &parse("r", "SELECT repeat($1, 600000) FROM generate_series(1, 10)")).await;
        client.send(b'B', &bind("p", "r", "x")).await;
        client.send(b'E', &execute("p", 1)).await;
        client.send(b'S', b"").await;
        assert_eq!(client.until(b'Z').await, ["1", "2", "D", "s", "Z"]);
        assert!(shared.sql.held_bytes() > 0);
        client.query("ROLLBACK").await;
        client.until(b'Z').await;
        assert_eq!(shared.sql.held_bytes(), 0);
    });
}

#[test]
fn a_portal_shows_nothing_that_was_written_since() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        for statement in [
            "CREATE TABLE t (id int PRIMARY KEY, s text)",
            "INSERT INTO t SELECT g, repeat('x', 500) FROM generate_series(1, 2000) AS g",
            "BEGIN",
        ] {
            client.query(statement).await;
            client.until(b'Z').await;
        }
        client.send(b'P', &parse("s", "SELECT id FROM t WHERE id > $1")).await;
        client.send(b'B', &bind("p", "s", "0")).await;
        client.send(b'E', &execute("p", 2)).await;
        client.send(b'S', b"").await;
        assert_eq!(client.until(b'Z').await, ["1", "2", "D", "D", "s", "Z"]);
        for statement in ["DELETE FROM t", "SELECT 1"] {
            client.query(statement).await;
            client.until(b'Z').await;
        }
        client.send(b'E', &execute("p", 0)).await;
        client.send(b'S', b"").await;
        let heard = client.until(b'Z').await;
        assert_eq!(heard[heard.len() - 2..], ["SELECT 1998", "Z"]);
    });
}

#[test]
fn answers_are_sent_before_the_client_asks_for_them() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        let columns: Vec<String> =
            (0..1_000).map(|number| format!("1 AS a_column_with_a_long_name_{number}")).collect();
        client.send(b'P', &parse("s", &format!("SELECT {}", columns.join(", ")))).await;
        for _ in 0..10 {
            client.send(b'D', b"Ss\0").await;
        }
        // Neither Flush nor Sync: but there is more than a buffer of them.
        let heard = tokio::time::timeout(PATIENCE, client.until(b'T')).await;
        assert_eq!(heard.expect("it is sent, not kept"), ["1", "t", "T"]);
    });
}

#[test]
fn copy_says_how_many_rows_it_sent() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        client.query("COPY (SELECT * FROM generate_series(1, 10)) TO STDOUT (FORMAT csv, HEADER)").await;
        let heard = client.until(b'Z').await;
        assert_eq!(heard[heard.len() - 3..], ["c", "COPY 10", "Z"]);
    });
}

#[test]
fn a_portal_calls_volatile_functions_only_for_the_rows_that_it_returns() {
    in_runtime(async {
        let mut client = Client::connect(&node(64 << 20).await).await;
        client.ask("CREATE TABLE calls (n int)").await;
        client
            .ask("CREATE FUNCTION note(int) RETURNS int LANGUAGE sql AS 'INSERT INTO calls VALUES ($1) RETURNING n'")
            .await;
        client.ask("BEGIN").await;
        client.send(b'P', &parse("s", "SELECT note(g) FROM generate_series(1, $1::int) g")).await;
        client.send(b'B', &bind("p", "s", "9")).await;

        for (max_rows, deleted) in [(2, "DELETE 2"), (3, "DELETE 3"), (0, "DELETE 4")] {
            client.send(b'E', &execute("p", max_rows)).await;
            client.send(b'S', b"").await;
            client.until(b'Z').await;
            client.query("DELETE FROM calls").await;
            assert_eq!(client.until(b'Z').await, [deleted, "Z"]);
        }
    });
}

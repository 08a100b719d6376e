//! A single call stays within the memory budget, and ends with its statement.

use std::time::Duration;

use futures::SinkExt;
use tempfile::TempDir;
use tokio_postgres::{Client, NoTls};

use crate::support::Node;

/// Far more than stopping takes, and far less than the endless calls.
const PATIENCE: Duration = Duration::from_secs(120);

async fn start() -> (Node, Client, TempDir) {
    let data = tempfile::tempdir().expect("a directory");
    let flags = ["start-single-node", "--insecure", "--max-sql-memory-mib=32"];
    let node = Node::start_with(data.path(), &flags).await.expect("the node starts");
    let client = node.connect().await.expect("a session");
    (node, client, data)
}

async fn sqlstate<T>(statement: impl Future<Output = Result<T, tokio_postgres::Error>>) -> String {
    match tokio::time::timeout(PATIENCE, statement).await.expect("the statement ends") {
        Ok(_) => "ok".to_owned(),
        Err(error) => error.code().map_or_else(|| error.to_string(), |code| code.code().to_owned()),
    }
}

#[tokio::test]
async fn amplifying_calls_run_out_of_budget() {
    let (_node, client, _data) = start().await;
    let nested = format!("{}repeat('\"', 50000){}", "ROW(".repeat(11), ")".repeat(11));
    for call in [
        "cardinality(array_replace(array_fill('a'::text, ARRAY[2000]), 'a', repeat('x', 100000)))",
        "('[' || repeat('1e131000,', 5000) || '1]')::jsonb ? 'a'",
        "jsonb_path_query_array(to_jsonb(ARRAY[repeat('x', 100000)]), ('$[' || repeat('0,', 2000) || '0]')::jsonpath) ? 'a'",
        "ARRAY(SELECT repeat('x', 100000) || n FROM generate_series(1, 600) n) IS NULL",
        "ARRAY(SELECT ARRAY[repeat('x', 100000) || n] FROM generate_series(1, 600) n) IS NULL",
        // These run on the session's thread.
        "cardinality('{a,a,a,a,a,a,a,a,a,a}'::char(10000000)[])",
        "length(1::bit(83886080))",
        nested.as_str(),
    ] {
        assert_eq!(sqlstate(client.batch_execute(&format!("SELECT {call}"))).await, "53200", "{call}");
    }

    client.batch_execute("CREATE TABLE written (id int)").await.unwrap();
    let committed = format!("INSERT INTO written VALUES (1) RETURNING {nested}");
    assert_eq!(sqlstate(client.batch_execute(&committed)).await, "40003");

    let assignment = format!("DO $$ DECLARE n int := {nested}; BEGIN END $$");
    assert_eq!(sqlstate(client.batch_execute(&assignment)).await, "53200");

    let plans: Vec<_> = (0..10).map(|number| format!("PREPARE p{number} AS SELECT 'a'::char(10000000)")).collect();
    assert_eq!(sqlstate(client.batch_execute(&plans.join(";"))).await, "53200");
    client.batch_execute("DEALLOCATE ALL").await.unwrap();

    let elements = vec![None::<i32>; 1_000_000];
    assert_eq!(sqlstate(client.query("SELECT $1::int[] IS NULL", &[&elements])).await, "53200");

    let columns = ["a", "b", "c", "d"].map(|name| format!("{name} char(10000000)")).join(", ");
    client.batch_execute(&format!("CREATE TABLE padded ({columns})")).await.unwrap();
    for data in ["a\tb\tc\td\n".to_owned(), "\t".repeat(3_000_000)] {
        let mut sink = std::pin::pin!(client.copy_in("COPY padded FROM STDIN").await.unwrap());
        sink.send(bytes::Bytes::from(data)).await.unwrap();
        assert_eq!(sqlstate(sink.finish()).await, "53200");
    }
}

#[tokio::test]
async fn deep_statements_count_their_stack() {
    let (_node, client, _data) = start().await;
    let nested = |function: &str, depth| format!("{}1{}", format!("{function}(").repeat(depth), ")".repeat(depth));
    let deep = nested("f", 4_900);
    for statement in [
        // A short text is parsed on the session's thread, and a long one on its own.
        format!("SELECT {deep}"),
        format!("SELECT {}", nested("abs", 4_900)),
        format!("DO $$ BEGIN PERFORM {deep}; END $$"),
        format!("DO $$ BEGIN EXECUTE 'SELECT {deep}'; END $$"),
        format!("CREATE FUNCTION g() RETURNS int LANGUAGE sql AS 'SELECT {deep}'"),
    ] {
        assert_eq!(sqlstate(client.batch_execute(&statement)).await, "53200", "{statement:.60}");
    }
    assert_eq!(sqlstate(client.batch_execute(&format!("SELECT {}", nested("abs", 200)))).await, "ok");
}

#[tokio::test]
async fn endless_calls_end_with_their_timeout() {
    let (node, client, _data) = start().await;
    client.batch_execute("SET statement_timeout = '300ms'").await.unwrap();
    for call in [
        "translate(repeat('a', 1000000), repeat('b', 1000000), '')",
        "array_fill(1, ARRAY[100000]) && array_fill(2, ARRAY[100000])",
        "repeat('a', 2000000) LIKE '%' || repeat('a_', 500000) || 'b%'",
        "repeat('a', 2000000) ~ (repeat('[ab]{200}', 200) || '[cd]')",
    ] {
        assert_eq!(sqlstate(client.batch_execute(&format!("SELECT {call}"))).await, "57014", "{call}");
    }
    // A node waits for its queries when it stops.
    drop(client);
    node.stop().await.unwrap();
}

/// LIKE on parameters runs on the session's thread.
async fn endless_like(client: &Client) -> String {
    let (text, pattern) = ("a".repeat(1_000_000), format!("%{}b%", "a_".repeat(250_000)));
    sqlstate(client.query("SELECT $1::text LIKE $2::text", &[&text, &pattern])).await
}

async fn wait_for_active_likes(observer: &Client, wanted: i64) {
    let count = "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query ^@ 'SELECT $1::text LIKE' \
        AND query_start < now() - interval '200 ms'";
    let wait = async {
        while observer.query_one(count, &[]).await.expect("a count").get::<_, i64>(0) != wanted {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.expect("the count is reached");
}

#[tokio::test]
async fn a_call_on_the_session_thread_ends_with_a_cancel_a_timeout_or_its_client() {
    let (node, observer, _data) = start().await;
    let client = node.connect().await.unwrap();
    let cancel = async {
        loop {
            wait_for_active_likes(&observer, 1).await;
            observer
                .batch_execute("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid()")
                .await
                .unwrap();
        }
    };
    tokio::select! {
        state = endless_like(&client) => assert_eq!(state, "57014"),
        () = cancel => {}
    }

    let client = node.connect().await.unwrap();
    client.batch_execute("SET statement_timeout = '300ms'").await.unwrap();
    assert_eq!(endless_like(&client).await, "57014");

    let address = format!("host=127.0.0.1 port={} user=postgres", node.sql_port);
    let (client, connection) = tokio_postgres::connect(&address, NoTls).await.unwrap();
    tokio::select! {
        state = endless_like(&client) => panic!("the call ended with {state}"),
        _ = connection => panic!("the connection ended"),
        () = wait_for_active_likes(&observer, 1) => {}
    }
    wait_for_active_likes(&observer, 0).await;
}

#[tokio::test]
async fn large_calls_that_fit_are_answered() {
    let (_node, client, _data) = start().await;
    for condition in [
        "('int' || repeat('[]', 200000))::regtype = 'int[]'::regtype",
        r#"jsonb_array_length(('[' || repeat('{"a":0},', 100000) || '1]')::jsonb) = 100001"#,
        r#"('{"bb":1,"c":[' || repeat(' ', 70000) || '1e1,{}],"\u0062b":2}')::jsonb::text = '{"c": [10, {}], "bb": 2}'"#,
        "length(json_strip_nulls((repeat('[', 100000) || repeat(']', 100000))::json)::text) = 200000",
        r#"json_strip_nulls('{"a": null, "b": [null, "\" :null"], "c": null, "d": {"e": null}}')::text = '{"b":[null,"\" :null"],"d":{}}'"#,
        // These are long enough for the interruptible search.
        "regexp_instr(repeat('é', 100000) || 'xaab', 'a{1,200}b$') = 100002",
        r"regexp_count(repeat(E'ab\n' || repeat('b', 100000) || E'ab\n', 3), '^a{1,200}b$', 1, 'n') = 3",
        "repeat('b', 200000) !~ 'a{1,200}b'",
    ] {
        let row = client.query_one(&format!("SELECT {condition}"), &[]).await.expect(condition);
        assert!(row.get::<_, bool>(0), "{condition}");
    }
}

//! The limits that end a connection.

use super::{Client, in_runtime, node};

#[test]
fn a_connection_that_takes_too_long_is_ended_and_its_transaction_with_it() {
    const WRITE: &str = "BEGIN; INSERT INTO t VALUES (1)";
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut other = Client::connect(&shared).await;
        other.ask("CREATE TABLE t (id int PRIMARY KEY)").await;
        for (statements, last_words) in [
            ("SET idle_session_timeout = 20".to_owned(), "FATAL 57P05"),
            (
                format!("{WRITE}; SET idle_session_timeout = 1; SET idle_in_transaction_session_timeout = 20"),
                "FATAL 25P03",
            ),
            (format!("{WRITE}; SET transaction_timeout = 20"), "FATAL 25P04"),
            (format!("{WRITE}; SET transaction_timeout = 20; SELECT pg_sleep(600)"), "FATAL 25P04"),
            (format!("{WRITE}; SET transaction_timeout = 20; COPY t FROM STDIN"), "FATAL 25P04"),
            (
                "SET statement_timeout = '1h'; SET transaction_timeout = 20; SELECT pg_sleep(600)".to_owned(),
                "FATAL 25P04",
            ),
        ] {
            let mut client = Client::connect(&shared).await;
            client.query(&statements).await;
            assert_eq!(client.last_words().await.last().map(String::as_str), Some(last_words), "{statements}");
            assert_eq!(other.ask("SELECT * FROM t FOR UPDATE").await, ["T", "SELECT 0", "Z"]);
        }
    });
}

#[test]
fn a_shorter_limit_on_the_statement_ends_only_that() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut client = Client::connect(&shared).await;
        let heard =
            client.ask("SET transaction_timeout = '1h'; SET statement_timeout = 20; SELECT pg_sleep(600)").await;
        assert_eq!(heard[heard.len() - 2..], ["ERROR 57014", "Z"]);
    });
}

//! Replication connections. The tests of `sql/decoding` cover the contents of messages.

use std::sync::Arc;

use bytes::{Buf, BufMut};

use super::super::Shared;
use super::super::testing::{Client, in_runtime, node};

const START: &str = "START_REPLICATION SLOT feed LOGICAL 0/0 (proto_version '1', publication_names 'p')";

async fn consumer(shared: &Arc<Shared>) -> Client {
    Client::log_in(shared, "user\0postgres\0replication\0database\0").await.0
}

/// A node with a published table and a slot, and a replication connection to it.
async fn with_slot() -> (Arc<Shared>, Client) {
    let shared = node(64 << 20).await;
    let mut client = consumer(&shared).await;
    client.ask("CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION p FOR TABLE t").await;
    let created = client.ask("CREATE_REPLICATION_SLOT feed LOGICAL pgoutput").await;
    assert_eq!(created, ["T", "D", "CREATE_REPLICATION_SLOT", "Z"]);
    (shared, client)
}

async fn start(client: &mut Client) {
    client.query(START).await;
    assert_eq!(client.until(b'W').await, ["W"]);
}

/// The types of the messages of the next transaction, and its end.
async fn next_transaction(client: &mut Client) -> (String, u64) {
    let mut kinds = String::new();
    loop {
        let (kind, mut body) = client.message().await.expect("the stream goes on");
        assert_eq!(kind, b'd', "{body:?}");
        if body.get_u8() == b'w' {
            kinds.push(char::from(body[24]));
            if kinds.ends_with('C') {
                return (kinds, body.get_u64());
            }
        }
    }
}

async fn confirm(client: &mut Client, position: u64) {
    let mut update = vec![b'r'];
    [position, position, position, 0].into_iter().for_each(|number| update.put_u64(number));
    update.put_u8(0);
    client.send(b'd', &update).await;
}

/// What follows the data of a stream.
async fn ending(client: &mut Client) -> Vec<String> {
    client.until(b'Z').await.into_iter().filter(|heard| heard != "d").collect()
}

async fn stop(client: &mut Client) {
    client.send(b'c', b"").await;
    assert_eq!(ending(client).await, ["c", "COPY 0", "START_REPLICATION", "Z"]);
}

#[test]
fn a_stream_resumes_after_the_confirmed_transaction() {
    in_runtime(async {
        let (shared, mut client) = with_slot().await;
        client.ask("INSERT INTO t VALUES (1), (2)").await;
        client.ask("DELETE FROM t WHERE id = 1").await;

        start(&mut client).await;
        let (first, end) = next_transaction(&mut client).await;
        assert_eq!([first, next_transaction(&mut client).await.0], ["BRIIC", "BDC"]);
        confirm(&mut client, end).await;
        // pg-logical-replication acknowledges a Relation message, which has no position, like this.
        confirm(&mut client, 1).await;
        stop(&mut client).await;

        let mut next = consumer(&shared).await;
        start(&mut next).await;
        assert_eq!(next_transaction(&mut next).await.0, "BRDC");
    });
}

#[test]
fn positions_of_another_server_skip_nothing() {
    in_runtime(async {
        let (_shared, mut client) = with_slot().await;
        assert_eq!(client.ask(&START.replace("0/0", "FFFF/0")).await, ["ERROR 22023", "Z"]);
        start(&mut client).await;
        confirm(&mut client, u64::MAX).await;
        stop(&mut client).await;

        client.ask("INSERT INTO t VALUES (1)").await;
        start(&mut client).await;
        assert_eq!(next_transaction(&mut client).await.0, "BRIC");
    });
}

#[test]
fn a_confirmation_does_not_pass_unsent_changes() {
    in_runtime(async {
        let (_shared, mut client) = with_slot().await;
        // The transaction is larger than all buffers, so its commit cannot be sent before the client reads.
        client.ask("INSERT INTO t SELECT generate_series(1, 20000)").await;
        client.ask("SELECT pg_current_wal_lsn()").await;
        start(&mut client).await;
        confirm(&mut client, u64::MAX).await;
        stop(&mut client).await;

        client.ask("DELETE FROM t WHERE id = 1").await;
        start(&mut client).await;
        assert_eq!(next_transaction(&mut client).await.0.matches('I').count(), 20000);
    });
}

#[test]
fn a_wal2json_transaction_needs_memory_unless_it_is_sent_in_chunks() {
    in_runtime(async {
        let shared = node(16 << 20).await;
        let mut client = consumer(&shared).await;
        client.ask("CREATE TABLE t (body text)").await;
        client.ask("CREATE_REPLICATION_SLOT feed LOGICAL wal2json").await;
        // JSON needs six bytes for each of these characters.
        let inserted = client.ask("INSERT INTO t SELECT repeat(chr(1), 10000) FROM generate_series(1, 200)").await;
        assert_eq!(inserted, ["INSERT 0 200", "Z"]);

        let start = "START_REPLICATION SLOT feed LOGICAL 0/0";
        client.query(start).await;
        assert_eq!(ending(&mut client).await, ["W", "ERROR 53200", "Z"]);

        client.query(&format!("{start} (\"write-in-chunks\" 'on')")).await;
        loop {
            let (kind, body) = client.message().await.expect("the stream goes on");
            assert_ne!(kind, b'E', "{body:?}");
            if kind == b'd' && body[0] == b'w' && body[25..] == *b"]}" {
                break;
            }
        }
        stop(&mut client).await;
    });
}

#[test]
fn a_transaction_reads_at_the_snapshot_of_its_slot() {
    in_runtime(async {
        let (shared, mut client) = with_slot().await;
        client.ask("INSERT INTO t VALUES (1)").await;
        client.ask("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ").await;
        client.ask("CREATE_REPLICATION_SLOT copy TEMPORARY LOGICAL pgoutput (SNAPSHOT 'use')").await;
        Client::connect(&shared).await.ask("INSERT INTO t VALUES (2)").await;

        client.query("SELECT id FROM t").await;
        assert_eq!(client.values().await, ["1"]);
    });
}

#[test]
fn an_idle_consumer_is_warned_when_its_publication_is_dropped() {
    in_runtime(async {
        let (shared, mut client) = with_slot().await;
        start(&mut client).await;
        Client::connect(&shared).await.ask("DROP PUBLICATION p").await;
        assert_eq!(client.until(b'N').await.last().map(String::as_str), Some("N"));
        stop(&mut client).await;
    });
}

#[test]
fn a_stream_is_listed_and_can_be_cancelled() {
    in_runtime(async {
        let (shared, mut client) = with_slot().await;
        start(&mut client).await;

        let mut admin = Client::connect(&shared).await;
        admin.query("SELECT backend_type FROM pg_stat_activity JOIN pg_stat_replication USING (pid)").await;
        assert_eq!(admin.values().await, ["walsender"]);
        admin.ask("SELECT pg_cancel_backend(pid) FROM pg_stat_replication").await;
        assert_eq!(ending(&mut client).await, ["ERROR 57014", "Z"]);
        assert_eq!(client.ask("DROP_REPLICATION_SLOT feed").await, ["DROP_REPLICATION_SLOT", "Z"]);
    });
}

#[test]
fn a_malformed_or_silent_consumer_loses_its_connection_and_its_claim() {
    in_runtime(async {
        let (shared, mut client) = with_slot().await;
        start(&mut client).await;
        client.send(b'd', b"r123").await;
        assert_eq!(ending(&mut client).await, ["FATAL 08P01"]);

        let mut silent = consumer(&shared).await;
        silent.ask("SET wal_sender_timeout = 100").await;
        start(&mut silent).await;
        assert_eq!(ending(&mut silent).await, [""; 0]);
        start(&mut consumer(&shared).await).await;
    });
}

#[test]
fn only_replication_roles_connect_and_only_for_logical_replication() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut admin = Client::connect(&shared).await;
        admin.ask("CREATE USER plain; CREATE USER reader REPLICATION").await;
        assert_eq!(admin.ask("IDENTIFY_SYSTEM").await, ["ERROR 42601", "Z"]);

        for (user, mode, last) in
            [("plain", "database", "FATAL 42501"), ("reader", "database", "Z"), ("reader", "true", "FATAL 0A000")]
        {
            let (_, heard) = Client::log_in(&shared, &format!("user\0{user}\0replication\0{mode}\0")).await;
            assert_eq!(heard.last().map(String::as_str), Some(last), "{user}, {mode}");
        }
    });
}

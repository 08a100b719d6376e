//! What a client hears without having asked: that its session is ended, and notifications.

use super::super::testing::{Client, in_runtime, node};
use super::PATIENCE;

const TERMINATE: &str =
    "SELECT 1 / pg_terminate_backend(pid, 60000)::int FROM pg_stat_activity WHERE pid <> pg_backend_pid()";

async fn ask(client: &mut Client, text: &str) -> Vec<String> {
    client.query(text).await;
    tokio::time::timeout(PATIENCE, client.until(b'Z')).await.expect("it is answered")
}

#[test]
fn a_session_is_ended_and_rolled_back_whatever_it_waits_for() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let mut killer = Client::connect(&shared).await;
        ask(&mut killer, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3), (4)").await;
        ask(&mut killer, "BEGIN; DELETE FROM t WHERE id = 4").await;
        let mut victims = Vec::new();
        for id in 1..=3 {
            let mut victim = Client::connect(&shared).await;
            ask(&mut victim, &format!("BEGIN; DELETE FROM t WHERE id = {id}")).await;
            victims.push(victim);
        }
        victims[1].query("DELETE FROM t WHERE id = 4").await;
        // This one reads none of its rows.
        victims[2].query("SELECT repeat('x', 1000) FROM generate_series(1, 100000)").await;
        victims[2].until(b'T').await;
        assert_eq!(ask(&mut killer, TERMINATE).await, ["T", "D", "D", "D", "SELECT 3", "Z"]);
        assert_eq!(victims[0].last_words().await, ["FATAL 57P01"]);
        assert_eq!(victims[1].last_words().await, ["FATAL 57P01"]);
        assert_eq!(ask(&mut killer, "DELETE FROM t").await, ["DELETE 3", "Z"]);
        killer.query("SELECT pg_terminate_backend(pg_backend_pid())").await;
        assert_eq!(killer.last_words().await, ["FATAL 57P01"]);
    });
}

#[test]
fn notifications_go_out_between_transactions() {
    in_runtime(async {
        let shared = node(64 << 20).await;
        let (mut listener, mut notifier) = (Client::connect(&shared).await, Client::connect(&shared).await);
        assert_eq!(ask(&mut listener, "LISTEN c; NOTIFY c").await, ["LISTEN", "NOTIFY", "A", "Z"]);
        ask(&mut notifier, "NOTIFY c").await;
        assert_eq!(listener.until(b'A').await, ["A"]);
        ask(&mut listener, "BEGIN").await;
        ask(&mut notifier, "NOTIFY c").await;
        assert_eq!(ask(&mut listener, "SELECT 1").await, ["T", "D", "SELECT 1", "Z"]);
        assert_eq!(ask(&mut listener, "COMMIT").await, ["COMMIT", "A", "Z"]);
    });
}

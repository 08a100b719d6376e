//! Sessions that keep failing each other take turns, and nobody else waits for them. All in virtual time.

use std::time::Duration;

use crate::support::{nodes, run, session};
use futures::future::join_all;
use sql::{Session, SqlError, SqlNode, SqlSettings};
use tokio::time::{Instant, sleep};

const READ: &str = "SELECT sum(n) FROM t";

async fn node() -> SqlNode {
    let node = nodes(1, 11, SqlSettings::default()).await.remove(0);
    let table = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (0, 0), (1, 0), (2, 0), (3, 0)";
    run(&mut session(&node).await, table).await.expect("the table is made");
    node
}

/// Reads every row, thinks, and writes its own.
async fn block(session: &mut Session, id: u64) -> Result<(), SqlError> {
    run(session, &format!("BEGIN; {READ}")).await?;
    sleep(Duration::from_millis(10 + id)).await;
    run(session, &format!("UPDATE t SET n = n + 1 WHERE id = {id}; COMMIT")).await.map(drop)
}

/// Four clients try 50 blocks each; how many of the 200 failed.
async fn contend(node: &SqlNode, admission_control: &str) -> usize {
    let client = async |id| {
        let (mut session, mut failed) = (session(node).await, 0);
        run(&mut session, &format!("SET admission_control = {admission_control}")).await.expect("it is set");
        for _ in 0..50 {
            if let Err(error) = block(&mut session, id).await {
                assert_eq!(error.code, "40001", "{error}");
                run(&mut session, "ROLLBACK").await.expect("it is rolled back");
                failed += 1;
            }
        }
        failed
    };
    join_all((0..4).map(client)).await.into_iter().sum()
}

/// A session that has written, and now sleeps on its turn.
async fn idle_holder(node: &SqlNode) -> Session {
    contend(node, "on").await;
    let mut holder = session(node).await;
    run(&mut holder, "BEGIN; UPDATE t SET n = 0 WHERE id = 0").await.expect("it has the turn");
    holder
}

#[tokio::test(start_paused = true)]
async fn blocks_that_fail_each_other_take_turns_unless_told_not_to() {
    let node = node().await;
    let (without, with) = (contend(&node, "off").await, contend(&node, "on").await);
    assert!(without > 100 && with <= 20, "{without} failed without, {with} with");
}

#[tokio::test(start_paused = true)]
async fn readers_single_statements_and_weaker_levels_do_not_queue() {
    let node = node().await;
    let _holder = idle_holder(&node).await;
    let mut other = session(&node).await;
    run(&mut other, "SET statement_timeout = '10ms'").await.expect("it is set");
    for text in [
        "BEGIN; SELECT n FROM t WHERE id = 1; COMMIT",
        "UPDATE t SET n = 1 WHERE id = 1",
        "BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = 2 WHERE id = 1; COMMIT",
    ] {
        run(&mut other, text).await.expect(text);
    }
    let queued = run(&mut other, "BEGIN; UPDATE t SET n = 3 WHERE id = 1").await.expect_err("it waits for its turn");
    assert_eq!(queued.code, "57014");
}

#[tokio::test(start_paused = true)]
async fn an_idle_holder_is_waited_for_once() {
    let node = node().await;
    let mut holder = idle_holder(&node).await;
    let mut other = session(&node).await;
    let (text, begun) = ("BEGIN; UPDATE t SET n = 1 WHERE id = 1; COMMIT", Instant::now());
    run(&mut other, text).await.expect("it takes the turn over");
    assert!(begun.elapsed() < Duration::from_millis(100), "{:?} of virtual time", begun.elapsed());
    run(&mut other, "SET statement_timeout = '10ms'").await.expect("it is set");
    run(&mut other, text).await.expect("it does not wait again");
    run(&mut holder, "COMMIT").await.expect("a turn that is lost costs its block nothing");
}

//! A long query protects only its tables from garbage collection, if nothing else can be read at its snapshot.

use std::time::Duration;

use clock::Tasks;
use kv::api::{BatchRequest, RequestKind, ResponseKind, Scan, Sender, Span};
use kv::keys;
use kv::protection::ProtectionRecord;
use shortcuts::Shortcut;
use sql::SqlSettings;
use tokio::time::sleep;

use crate::support::{PROTECTED, node_configs, nodes_behind, run, session};

async fn records(range: &dyn Sender) -> Vec<ProtectionRecord> {
    let Span { start, end } = keys::system_span(b'p');
    let requests = vec![RequestKind::Scan(Scan { start, end, ..Scan::default() }).into()];
    let mut response = range.send(BatchRequest { requests, ..BatchRequest::default() }).await.expect("scanned");
    let Some(ResponseKind::Rows(found)) = response.responses.remove(0).kind else { panic!("a scan returns rows") };
    found.rows.into_iter().map(|row| ProtectionRecord::from_value(row.value).expect("a record")).collect()
}

#[tokio::test(start_paused = true)]
async fn a_query_with_known_tables_moves_from_the_heartbeat_to_a_record() {
    let (tasks, mut range) = (Tasks::deterministic(tokio::runtime::Handle::current()), None);
    let between = |_, sender: std::sync::Arc<dyn Sender>| range.insert(sender).clone();
    let nodes = nodes_behind(1, 1, SqlSettings::default(), tasks.clone(), tasks, between).await;
    let (range, mut client) = (range.expect("the node has a range"), session(&nodes[0]).await);
    for text in [
        "CREATE TABLE t AS SELECT 1 AS n; CREATE TABLE other (n int)",
        "CREATE FUNCTION f() RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM other); END'",
    ] {
        run(&mut client, text).await.expect(text);
    }

    for (text, has_known_tables) in [
        ("SELECT pg_sleep(140) FROM t", true),
        ("SELECT pg_sleep(140), f() FROM t", false),
        ("SELECT pg_sleep(140), pg_table_size('other') FROM t", false),
        ("SELECT pg_sleep(140) FROM t; SELECT FROM other", false),
    ] {
        let look = async {
            sleep(Duration::from_secs(1)).await;
            let early = PROTECTED.take().pop().expect("the node protects something");
            sleep(Duration::from_secs(130)).await;
            (early, PROTECTED.take().pop().expect("it still does"), records(&*range).await)
        };
        let (result, (snapshot, late, found)) = tokio::join!(Box::pin(run(&mut client, text)), Box::pin(look));
        result.expect(text);

        let is_narrowed = has_known_tables && Shortcut::ProtectionByTable.is_enabled();
        assert_eq!((late > snapshot, found.len()), (is_narrowed, usize::from(is_narrowed)), "{text}");
        for record in found {
            assert!(record.read_timestamp <= snapshot, "reader_stays_protected: {record:?}");
            assert_eq!(Vec::from_iter(record.spans.iter().map(|span| span.start[0])), [keys::TABLE, keys::SYSTEM]);
        }

        sleep(Duration::from_secs(61)).await;
        assert!(records(&*range).await.is_empty(), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_imported_snapshot_is_protected_until_its_transaction_ends() {
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    let nodes = nodes_behind(1, 1, SqlSettings::default(), tasks.clone(), tasks, |_, range| range).await;
    let mut client = session(&nodes[0]).await;
    run(&mut client, "CREATE TABLE t AS SELECT 1 AS n").await.expect("created");
    let exported = run(&mut client, "SELECT pg_export_snapshot()").await.expect("exported");
    let name = exported[0][0].as_str().expect("text");
    let snapshot_ns: u64 = name.split('.').next().and_then(|wall| wall.parse().ok()).expect("a timestamp");

    sleep(Duration::from_secs(2)).await;
    run(&mut client, "BEGIN ISOLATION LEVEL REPEATABLE READ").await.expect("begun");
    let import = format!("SET TRANSACTION SNAPSHOT '{name}'");
    for (text, is_protected) in [(&*import, true), ("CREATE TABLE copy AS SELECT * FROM t", true), ("COMMIT", false)] {
        run(&mut client, text).await.expect(text);
        sleep(Duration::from_secs(2)).await;
        let protected = PROTECTED.take().pop().expect("the node protects something");
        assert_eq!(protected.wall_ns <= snapshot_ns, is_protected, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_index_that_the_catalog_has_is_not_cleared_whatever_the_dropped_list_says() {
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    let config = node_configs(1, 1, SqlSettings::default(), tasks.clone(), tasks, |_, range| range).remove(0);
    let database = config.database.clone();
    let node = sql::SqlNode::start(config).await.expect("the node starts");
    let mut client = session(&node).await;
    run(&mut client, "CREATE TABLE t AS SELECT 1 AS n").await.expect("created");

    // The state after a recovery that has undone DROP TABLE in the catalog's range only.
    let ids = run(&mut client, "SELECT 't'::regclass::oid::int8").await.expect("found");
    let sql_types::Datum::Int8(id) = ids[0][0] else { panic!("an OID") };
    let index_id = node.catalog().table(id as u32).expect("the table").primary.index_id;
    let transaction = database.begin(txn::TxnOptions::default()).expect("begun");
    sql_catalog::dropped::record_unused(&transaction, id as u32, index_id).await.expect("recorded");
    transaction.commit().await.expect("committed");

    sleep(Duration::from_millis(3 * SqlSettings::default().dropped_poll_ms)).await;
    assert_eq!(run(&mut client, "TABLE t").await.expect("read").len(), 1);
}

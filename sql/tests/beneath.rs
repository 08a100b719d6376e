//! What statements leave in the keyspace, and what they make of damage done there.
#![allow(missing_docs, reason = "tests")]

mod support;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Tasks;
use kv::api::{BatchRequest, Delete, KeyValue, Put, RequestKind, ResponseKind, Scan, Sender, Span};
use kv::keys;
use kv::zone::{SpanConfigs, Zone, Zones};
use sql::{Session, SqlSettings};
use support::{in_runtime, nodes_behind, session};

/// A session, and the range beneath it.
struct Both(Session, Arc<dyn Sender>);

impl Both {
    async fn start() -> Both {
        let (tasks, mut range) = (Tasks::deterministic(tokio::runtime::Handle::current()), None);
        let keep = |_, sender| Arc::clone(range.insert(sender));
        let nodes = nodes_behind(1, 1, SqlSettings::default(), tasks.clone(), tasks, keep).await;
        Both(session(&nodes[0]).await, range.expect("the node has a range"))
    }

    /// The first two columns of each row.
    async fn run(&mut self, text: &str) -> Vec<String> {
        let rows = Box::pin(support::run(&mut self.0, text)).await.expect(text);
        rows.iter()
            .map(|row| row.iter().take(2).filter_map(|value| value.as_str()).collect::<Vec<_>>().join(" "))
            .collect()
    }

    async fn send(&self, kind: RequestKind) -> Option<ResponseKind> {
        let batch = BatchRequest { requests: vec![kind.into()], ..BatchRequest::default() };
        self.1.send(batch).await.expect("answered").responses.remove(0).kind
    }

    async fn scan(&self, Span { start, end }: Span) -> Vec<KeyValue> {
        match self.send(RequestKind::Scan(Scan { start, end, ..Scan::default() })).await {
            Some(ResponseKind::Rows(rows)) => rows.rows,
            other => panic!("{other:?}"),
        }
    }

    /// All rows and index entries.
    async fn stored(&self) -> Vec<KeyValue> {
        self.scan(Span { start: Bytes::from_static(&[keys::TABLE]), end: keys::MAX.into() }).await
    }

    /// How many replicas the zones give each of them.
    async fn replicas(&self) -> Vec<usize> {
        let rows = self.scan(keys::system_span(b'z')).await;
        let spans = rows.into_iter().flat_map(|row| SpanConfigs::from_value(row.value).expect("readable").spans);
        let zones = Zones::new(Zone::default(), spans.collect());
        self.stored().await.iter().map(|row| zones.at(&row.key).num_replicas.unwrap_or(3)).collect()
    }
}

#[test]
fn zones_follow_their_tables_and_indexes() {
    in_runtime(async {
        let mut both = Both::start().await;
        both.run("ALTER DATABASE postgres CONFIGURE ZONE USING num_replicas = 5").await;
        both.run("CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (1, 1)").await;
        assert_eq!(both.replicas().await, [5, 5]);
        both.run("ALTER INDEX t_v_key CONFIGURE ZONE USING num_replicas = 7").await;
        both.run("BEGIN; ALTER TABLE t CONFIGURE ZONE USING num_replicas = 1; ROLLBACK").await;
        assert_eq!(both.replicas().await, [5, 7]);
        both.run("ALTER TABLE t CONFIGURE ZONE USING num_replicas = 1; TRUNCATE t; INSERT INTO t VALUES (2, 2)").await;
        assert!(both.replicas().await.ends_with(&[1, 7]));
        both.run("DROP TABLE t").await;
        assert_eq!(both.replicas().await, [5, 7, 1, 7], "what was dropped keeps its zone until it is cleared");
        let forgotten = async {
            while !both.scan(keys::system_span(b'z')).await.is_empty() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), forgotten).await.expect("its zones go");
        assert_eq!(both.stored().await, []);
    });
}

#[test]
fn check_table_names_each_row_that_is_damaged() {
    in_runtime(async {
        let mut both = Both::start().await;
        both.run("CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE, w int)").await;
        both.run("INSERT INTO t SELECT i, i, -i FROM generate_series(0, 999) AS g(i)").await;
        let old = both.stored().await;
        both.run("UPDATE t SET v = NULL WHERE k = 1; UPDATE t SET v = 1 WHERE k = 0; UPDATE t SET w = 0").await;
        both.run("ALTER TABLE t ADD CHECK (w <> -2); ALTER TABLE t ADD CHECK (k < 0) NOT VALID").await;
        assert_eq!(both.run("CHECK TABLE t").await, [""; 0]);
        for (at, value) in
            [(1, &old[1].value), (2, &old[2].value), (3, &old[9].value), (4, &Bytes::from_static(&[0xff; 3]))]
        {
            both.send(RequestKind::Put(Put { key: old[at].key.clone(), value: value.clone(), ..Put::default() })).await;
        }
        for at in [800, 1_900] {
            both.send(RequestKind::Delete(Delete { key: old[at].key.clone(), ..Delete::default() })).await;
        }
        let expected = [
            "constraint_violation /Table/t/t_pkey/2",
            "misplaced_row /Table/t/t_pkey/3",
            "unreadable_row /Table/t/t_pkey/4",
            "unique_violation /Table/t/t_pkey/1",
            "missing_index_entry /Table/t/t_pkey/900",
            "dangling_index_entry /Table/t/t_v_key/3",
            "dangling_index_entry /Table/t/t_v_key/4",
            "dangling_index_entry /Table/t/t_v_key/800",
            "dangling_index_entry /Table/t/t_v_key/NULL/1",
        ];
        assert_eq!(both.run("CHECK TABLE t").await, expected);
    });
}

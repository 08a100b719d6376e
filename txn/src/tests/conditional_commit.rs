//! Commits that check assumed keys, with lost and duplicated requests.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::{Hlc, Random, Tasks, Timestamp, VolatileCeiling};
use kv_types::api::{KvError, LockStrength, error_detail};

use crate::testing::{Fault, SerialRanges, TickingTime};
use crate::{Database, Error, Isolation, Settings, Transaction, TxnOptions};

struct Cluster {
    ranges: Arc<SerialRanges>,
    database: Database,
    isolation: Isolation,
}

impl Cluster {
    fn begin(&self) -> Arc<Transaction> {
        self.database.begin(TxnOptions { isolation: self.isolation, ..TxnOptions::default() }).expect("it begins")
    }

    /// Begins a transaction that has inserted keys without reading them.
    fn insert(&self, keys: &[&'static str]) -> Arc<Transaction> {
        let transaction = self.begin();
        let writes = Vec::from_iter(keys.iter().map(|key| (Bytes::from(*key), Bytes::from("v"))));
        transaction.assume_absent(&writes, Vec::new(), &[]).expect("it is buffered").expect("it is assumed");
        transaction
    }

    async fn exists(&self, key: &'static str) -> bool {
        self.begin().get(Bytes::from(key), LockStrength::None).await.expect("it is read").is_some()
    }

    fn fail_commit(&self, error: KvError, applies: bool) {
        self.ranges.inject(Fault { on: "end".into(), applies, error });
    }
}

fn at_each_level(test: impl AsyncFn(&Cluster)) {
    for isolation in [Isolation::Serializable, Isolation::RepeatableRead, Isolation::ReadCommitted] {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.expect("a runtime starts").block_on(async {
            let ranges = Arc::new(SerialRanges::default());
            let time = Arc::new(TickingTime::new(0));
            let hlc = Arc::new(Hlc::new(time, Duration::ZERO, Arc::new(VolatileCeiling), Timestamp::MIN));
            let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
            let database = Database::new(ranges.clone(), hlc, tasks, Random::from_seed(1), 1, Settings::default());
            test(&Cluster { ranges, database, isolation }).await;
        });
    }
}

fn key_exists() -> KvError {
    let conflict = error_detail::Conflict { key: "a".into(), actual: Timestamp::MIN, other: None, waited_micros: 0 };
    KvError::KeyExists(conflict)
}

fn lost() -> KvError {
    KvError::Ambiguous(error_detail::Ended { message: "lost".into(), other: None })
}

#[test]
fn an_insert_commits_with_one_request() {
    at_each_level(async |cluster| {
        assert_eq!(cluster.insert(&["a", "b"]).commit().await.expect("it commits").rounds, 1);
    });
}

#[test]
fn a_duplicate_is_the_first_in_order_and_its_rollback_is_recorded() {
    at_each_level(async |cluster| {
        cluster.insert(&["b", "c"]).commit().await.expect("it commits");
        cluster.ranges.take_trace();

        let transaction = cluster.insert(&["a", "c", "b"]);
        assert!(matches!(transaction.commit().await, Err(Error::Refuted)));
        assert_eq!(transaction.refuted().expect("it is known").key, "c");

        let trace = cluster.ranges.take_trace();
        assert!(trace.iter().any(|line| line.starts_with("[rollback]")), "refused_insert_stays_refused: {trace:?}");
        assert!(!cluster.exists("a").await);
    });
}

#[test]
fn an_insert_commits_if_the_key_is_free_after_the_refusal() {
    at_each_level(async |cluster| {
        cluster.fail_commit(key_exists(), false);
        cluster.insert(&["a"]).commit().await.expect("it commits");
        assert!(cluster.exists("a").await);
    });
}

#[test]
fn an_insert_is_no_duplicate_of_its_own_copy() {
    at_each_level(async |cluster| {
        let split = error_detail::Ended { message: "split since".into(), other: Some(Default::default()) };
        for (key, error) in [("a", key_exists()), ("b", lost()), ("c", KvError::NotOnePhase(split))] {
            cluster.fail_commit(error, true);
            cluster.insert(&[key]).commit().await.expect("the copy has committed");
            assert!(cluster.exists(key).await);
        }
    });
}

#[test]
fn a_lost_request_that_meets_a_duplicate_restarts_the_transaction() {
    at_each_level(async |cluster| {
        cluster.insert(&["a"]).commit().await.expect("it commits");
        cluster.fail_commit(lost(), false);
        assert!(matches!(cluster.insert(&["a"]).commit().await, Err(Error::Retry(_))));
    });
}

#[test]
fn keys_in_several_ranges_are_read_before_they_are_written() {
    at_each_level(async |cluster| {
        cluster.ranges.split("m".into());
        cluster.insert(&["z"]).commit().await.expect("it commits");
        assert!(matches!(cluster.insert(&["a", "z"]).commit().await, Err(Error::Refuted)));
        cluster.insert(&["b", "y"]).commit().await.expect("it commits");
    });
}

//! Reads at replicas without the lease, and the closed timestamps that they go by.

use std::time::Duration;

use clock::Timestamp;

use super::cluster::{Cluster, pass, row, simulate};
use super::commits::commit_of_two;
use crate::api::*;

/// Three nodes with the row `a`: the leaseholder, and a follower that has been reading it for a while.
async fn followed(seed: u64) -> (Cluster, u64, u64) {
    let mut cluster = Cluster::new(seed);
    (cluster.settings.lease_rebalancing, cluster.settings.follower_reads_idle_ms) = (false, 20_000);
    for _ in 0..3 {
        cluster.add("").await;
    }
    cluster.replicated(3).await;
    cluster.put(1, "a", "0").await.expect("written");
    let holder = cluster.leaseholder("a").expect("somebody holds the lease");
    let follower = holder % 3 + 1;
    pass(5).await;
    assert_eq!(read(&cluster, follower, ago(&cluster, 4), None).await, Ok(("0".to_owned(), false)));
    pass(1).await;
    (cluster, holder, follower)
}

fn ago(cluster: &Cluster, seconds: u64) -> Timestamp {
    cluster.now(1).minus(Duration::from_secs(seconds))
}

/// The row, and whether a follower has served it.
async fn read(cluster: &Cluster, from: u64, at: Timestamp, min: Option<Timestamp>) -> Result<(String, bool), KvError> {
    let header = BatchHeader { read_timestamp: at, historical: true, min_timestamp: min, ..BatchHeader::default() };
    let requests = vec![RequestKind::Get(Get { key: row("a"), ..Get::default() }).into()];
    let response = cluster.send_batch(from, BatchRequest { header, requests }).await?;
    let Some(ResponseKind::Value(Value { value: Some(value) })) = &response.responses[0].kind else {
        panic!("{response:?}")
    };
    Ok((value.escape_ascii().to_string(), response.cost.follower_reads == 1))
}

#[test]
fn a_write_from_before_the_closed_timestamp_lands_above_it() {
    simulate(20, async {
        let (cluster, holder, follower) = followed(20).await;
        let old = commit_of_two(&cluster, holder, 1, ["a", "b"], "1");
        pass(5).await;
        let at = ago(&cluster, 4);
        assert_eq!(read(&cluster, follower, at, None).await, Ok(("0".to_owned(), true)));
        let written = cluster.send_batch(holder, old).await.expect("it moves up").write_timestamp;
        assert!(written > at, "closed_ts_final: {written} lies below a follower's read at {at}");
    });
}

#[test]
fn a_read_of_backfilled_versions_goes_to_the_leaseholder() {
    simulate(20, async {
        let (cluster, _, follower) = followed(20).await;
        pass(5).await;
        let at = ago(&cluster, 4);
        assert_eq!(read(&cluster, follower, at, None).await, Ok(("0".to_owned(), true)));

        let header =
            BatchHeader { read_timestamp: at, historical: true, reads_backfill: true, ..BatchHeader::default() };
        let requests = vec![RequestKind::Get(Get { key: row("a"), ..Get::default() }).into()];
        let response = cluster.send_batch(follower, BatchRequest { header, requests }).await.expect("read");
        assert_eq!(response.cost.follower_reads, 0);
    });
}

#[test]
fn an_intent_sends_a_read_to_the_leaseholder_or_further_back() {
    simulate(21, async {
        let (cluster, holder, follower) = followed(21).await;
        let mut intents = commit_of_two(&cluster, holder, 1, ["a", "b"], "1");
        intents.requests.pop();
        let written = cluster.send_batch(holder, intents).await.expect("written").write_timestamp;
        pass(5).await;
        let (at, min) = (ago(&cluster, 4), ago(&cluster, 60));
        let Err(KvError::NotClosed(older)) = read(&cluster, follower, at, Some(min)).await else {
            panic!("it was served")
        };
        assert_eq!(older.actual, written.prev());
        assert_eq!(read(&cluster, follower, older.actual, Some(min)).await, Ok(("0".to_owned(), true)));
        assert_eq!(read(&cluster, follower, at, Some(written)).await, Ok(("0".to_owned(), false)));
    });
}

#[test]
fn timestamps_are_closed_over_the_loss_of_the_leaseholder_and_only_while_they_are_read() {
    simulate(22, async {
        let (mut cluster, holder, follower) = followed(22).await;
        // Taken first: a node that is halted here waits out the appends that it has on their way.
        let at = ago(&cluster, 4);
        cluster.kill(holder).await;
        assert_eq!(read(&cluster, follower, at, None).await, Ok(("0".to_owned(), true)));
        pass(12).await;
        let follower = 6 - holder - cluster.leaseholder("a").unwrap_or(follower);
        read(&cluster, follower, ago(&cluster, 4), None).await.expect("somebody serves it");
        pass(1).await;
        assert_eq!(read(&cluster, follower, ago(&cluster, 4), None).await, Ok(("0".to_owned(), true)));
        pass(30).await;
        assert_eq!(cluster.leaseholder("a"), None, "the lease of a range that nobody reads runs out");
    });
}

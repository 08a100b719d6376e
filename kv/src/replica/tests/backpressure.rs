//! Writes beside a split that counts its right side.

use std::time::Duration;

use bytes::Bytes;
use clock::Tasks;
use tokio::time::{Instant, sleep};

use super::hot_row::open_range;
use crate::api::*;

#[tokio::test(start_paused = true)]
async fn only_large_writes_wait_for_the_count_and_not_until_they_time_out() {
    let replica = open_range(&Tasks::deterministic(tokio::runtime::Handle::current())).replica;
    let seconds_of = async |keys: std::ops::Range<u32>| {
        let put = |key| RequestKind::Put(Put { key: format!("\x03k{key:05}").into(), ..Put::default() }).into();
        let (header, begun) = (BatchHeader { timeout_ms: 8_000, ..BatchHeader::default() }, Instant::now());
        replica.serve(&BatchRequest { header, requests: keys.map(put).collect() }).await.expect("written");
        begun.elapsed().as_secs()
    };
    let counted = replica.count_from(&Bytes::from_static(b"\x03k")).await.expect("counted");
    assert_eq!([seconds_of(0..4_900).await, seconds_of(5_000..5_200).await, seconds_of(6_000..6_010).await], [0, 4, 0]);
    let ending = async {
        sleep(Duration::from_secs(2)).await;
        drop(counted);
    };
    assert_eq!(tokio::join!(seconds_of(7_000..7_200), ending).0, 2);
}

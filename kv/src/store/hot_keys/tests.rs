use tokio::time::advance;

use super::*;
use crate::api::{Get, RequestKind};

fn key(index: u64, row: u64) -> Bytes {
    [&keys::index_prefix(100, index)[..], &row.to_be_bytes()].concat().into()
}

fn read(key: Bytes) -> BatchRequest {
    BatchRequest { requests: vec![RequestKind::Get(Get { key, ..Get::default() }).into()], ..BatchRequest::default() }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_every_fourth_request_reads_is_found_at_any_rate() {
    for per_tenth in [8, 2_000] {
        let (sampler, mut sent) = (KeySampler::default(), 0);
        for _ in 0..200 {
            for _ in 0..4 {
                for _ in 0..per_tenth / 4 {
                    sent += 1;
                    sampler.note_batch(&read(if sent % 4 == 0 { key(2, 7) } else { key(1, sent) }));
                }
                advance(Duration::from_millis(25)).await;
            }
        }

        let hot = sampler.hot_keys();
        let found = Vec::from_iter(hot.iter().map(|hot| (hot.key.clone(), hot.is_rest)));
        assert_eq!(found, [(keys::index_prefix(100, 1).into(), true), (key(2, 7), false)]);
        for (hot, share) in hot.iter().zip([0.75, 0.25]) {
            let ratio = hot.requests_per_second / (share * 10.0 * f64::from(per_tenth));
            assert!((0.75..1.25).contains(&ratio), "{hot:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn waits_are_averaged_bounded_and_forgotten() {
    let sampler = KeySampler::default();
    sampler.note_wait(5, &key(1, 0), Duration::from_secs(20));
    (1..10_001).for_each(|row| sampler.note_wait(5, &key(1, row), Duration::from_millis(1)));
    assert_eq!(sampler.state.lock().current.as_ref().map(|window| window.keys.len()), Some(WINDOW_KEYS_MAX + 1));

    advance(Duration::from_secs(20)).await;
    let found = Vec::from_iter(sampler.hot_keys().into_iter().map(|hot| (hot.range_id, hot.is_rest, hot.waiting)));
    assert_eq!(found, [(5, true, 0.5), (5, false, 1.0)]);

    advance(2 * WINDOW).await;
    assert_eq!(sampler.hot_keys(), []);
}

#[tokio::test(start_paused = true)]
async fn a_light_load_is_measured_soon_after_a_heavy_one() {
    let sampler = KeySampler::default();
    (0..100_000).for_each(|row| sampler.note_batch(&read(key(1, row))));
    advance(2 * WINDOW).await;
    assert_eq!(sampler.hot_keys(), []);

    for _ in 0..160 {
        sampler.note_batch(&read(key(1, 7)));
        advance(Duration::from_millis(100)).await;
    }
    let hot = sampler.hot_keys();
    assert!(hot.len() == 1 && (9.0..11.0).contains(&hot[0].requests_per_second), "{hot:?}");
}

#[tokio::test(start_paused = true)]
async fn the_pushes_of_a_waiter_make_no_key_hot() {
    let sampler = KeySampler::default();
    let pushee = crate::api::TxnMeta { anchor: key(1, 7), ..Default::default() };
    let push = RequestKind::PushTxn(Box::new(crate::api::PushTxn { pushee, ..Default::default() }));
    for _ in 0..200 {
        sampler.note_batch(&BatchRequest { requests: vec![push.clone().into()], ..BatchRequest::default() });
        advance(Duration::from_millis(50)).await;
    }
    assert!(sampler.hot_keys().is_empty());
}

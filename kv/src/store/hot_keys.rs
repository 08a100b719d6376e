//! The keys that take most of a node's requests and lock waits.
//!
//! About thirty requests a second are sampled, each of which stands for all since the sample before. Every lock wait is counted.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::api::{BatchRequest, RequestKind};
use crate::router::span_of;
use crate::{keys, pace};

/// Figures cover the current window and the one before.
const WINDOW: Duration = Duration::from_secs(15);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(30);

/// These bound the wait for a sample after the load has dropped.
const STALE_AFTER: Duration = Duration::from_secs(1);
const STRIDE_MAX: f64 = 1_024.0;

/// Further keys of a window count for their index.
const WINDOW_KEYS_MAX: usize = 2_048;
const KEY_BYTES_MAX: usize = 512;

/// A key is named once it was sampled so often, or so many requests wait for it on average.
const SAMPLES_MIN: u64 = 5;
const WAITING_MIN: f64 = 0.01;
const LISTED_MAX: usize = 100;

/// The recent load on one key, or on the keys of an index that are not listed themselves.
#[derive(Clone, Debug, PartialEq)]
pub struct HotKey {
    /// The range.
    pub range_id: u64,
    /// The key, or the prefix of the index.
    pub key: Bytes,
    /// Whether this stands for the other keys of an index.
    pub is_rest: bool,
    /// An estimate.
    pub requests_per_second: f64,
    /// How many requests waited for a lock, on average.
    pub waiting: f64,
}

/// Samples the requests of all replicas.
#[derive(Debug, Default)]
pub(super) struct KeySampler {
    /// The requests until the next sample.
    countdown: AtomicI64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    current: Option<Window>,
    previous: Option<Window>,
    /// The mean distance between samples, and the one that was drawn last, in requests.
    stride: f64,
    distance: i64,
    sampled_at: Option<Instant>,
    samples: u64,
}

#[derive(Debug)]
struct Window {
    begun: Instant,
    /// By range ID and key.
    keys: BTreeMap<(u64, Bytes), Tally>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    samples: u64,
    requests: u64,
    waited: Duration,
}

impl KeySampler {
    pub fn note_batch(&self, batch: &BatchRequest) {
        let count = batch.requests.len() as i64;
        // A waiter asks about its lock's holder many times a second, at that transaction's first key. Its wait is counted instead.
        let kind = batch.requests.first().and_then(|request| request.kind.as_ref());
        let is_no_access = matches!(kind, None | Some(RequestKind::PushTxn(_) | RequestKind::QueryTxn(_)));
        if is_no_access || self.countdown.fetch_sub(count, Ordering::Relaxed) > count {
            return;
        }

        let (mut state, now) = (self.state.lock(), pace::now());
        if self.countdown.load(Ordering::Relaxed) > 0 {
            // Another thread has taken this sample.
            return;
        }
        let elapsed = state.sampled_at.replace(now).map_or(SAMPLE_INTERVAL, |last| now - last);
        let factor = SAMPLE_INTERVAL.div_duration_f64(elapsed).min(2.0);
        state.stride = (state.stride.max(1.0) * factor).clamp(1.0, STRIDE_MAX);

        // Even distances would keep hitting the same statement of a repeated transaction.
        state.samples += 1;
        let noise = xxh3_64(&state.samples.to_le_bytes());
        let distance = (state.stride * (0.5 + (noise % 1_000) as f64 / 1e3)).ceil() as i64;
        let passed =
            std::mem::replace(&mut state.distance, distance) - self.countdown.swap(distance, Ordering::Relaxed);

        let request = &batch.requests[(noise >> 32) as usize % batch.requests.len()];
        if let Ok(span) = span_of(&batch.header, request) {
            // Requests that came before the window do not count.
            let requests = (passed as f64 * WINDOW.div_duration_f64(elapsed).min(1.0)).ceil() as u64;
            let tally = Tally { samples: 1, requests, ..Tally::default() };
            state.window(now).add(batch.header.range_id, &span.start, tally);
        }
    }

    pub fn note_wait(&self, range_id: u64, key: &[u8], waited: Duration) {
        self.state.lock().window(pace::now()).add(range_id, key, Tally { waited, ..Tally::default() });
    }

    /// Those with the most requests, and those with the most waiting.
    pub fn hot_keys(&self) -> Vec<HotKey> {
        let (mut state, now) = (self.state.lock(), pace::now());
        if state.sampled_at.is_some_and(|last| now - last > STALE_AFTER) {
            (state.stride, state.distance) = (1.0, 1);
            self.countdown.store(1, Ordering::Relaxed);
        }

        let begun = state.window(now).begun;
        let seconds = (now - state.previous.as_ref().map_or(begun, |window| window.begun)).max(WINDOW).as_secs_f64();
        let mut by_key: BTreeMap<(u64, Bytes), Tally> = BTreeMap::new();
        for (key, tally) in state.previous.iter().chain(&state.current).flat_map(|window| &window.keys) {
            by_key.entry(key.clone()).or_default().add(*tally);
        }
        drop(state);

        let mut listed: BTreeMap<(u64, Bytes, bool), Tally> = BTreeMap::new();
        for ((range_id, key), tally) in by_key {
            let prefix = key.slice_ref(index_prefix(&key));
            let is_hot = tally.samples >= SAMPLES_MIN || tally.waited.as_secs_f64() >= WAITING_MIN * seconds;
            let is_rest = !is_hot || key == prefix;
            listed.entry((range_id, if is_rest { prefix } else { key }, is_rest)).or_default().add(tally);
        }

        let mut hot = Vec::from_iter(listed.into_iter().map(|((range_id, key, is_rest), tally)| HotKey {
            range_id,
            key,
            is_rest,
            requests_per_second: tally.requests as f64 / seconds,
            waiting: tally.waited.as_secs_f64() / seconds,
        }));
        hot.sort_by(|one, other| other.requests_per_second.total_cmp(&one.requests_per_second));
        if let Some(others) = hot.get_mut(LISTED_MAX / 2..) {
            others.sort_by(|one, other| other.waiting.total_cmp(&one.waiting));
        }
        hot.truncate(LISTED_MAX);
        hot
    }
}

impl State {
    fn window(&mut self, now: Instant) -> &mut Window {
        if let Some(ended) = self.current.take_if(|window| now - window.begun >= WINDOW) {
            self.previous = Some(ended).filter(|window| now - window.begun < 2 * WINDOW);
        }
        self.current.get_or_insert_with(|| Window { begun: now, keys: BTreeMap::new() })
    }
}

impl Window {
    fn add(&mut self, range_id: u64, key: &[u8], tally: Tally) {
        // Copied, because a key holds on to the whole message that it came in.
        let mut entry = (range_id, Bytes::copy_from_slice(&key[..key.len().min(KEY_BYTES_MAX)]));
        if self.keys.len() >= WINDOW_KEYS_MAX && !self.keys.contains_key(&entry) {
            entry.1 = Bytes::copy_from_slice(index_prefix(key));
        }
        self.keys.entry(entry).or_default().add(tally);
    }
}

impl Tally {
    fn add(&mut self, other: Tally) {
        self.samples += other.samples;
        self.requests += other.requests;
        self.waited += other.waited;
    }
}

/// For a key outside the tables, the byte that names its area.
fn index_prefix(key: &[u8]) -> &[u8] {
    &key[..keys::decode_index_prefix(key).map_or(key.len().min(1), |(.., rest)| key.len() - rest.len())]
}

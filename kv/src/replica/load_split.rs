//! Where to split a range that serves much, so that both sides serve about as much.
//!
//! ```text
//!   window 1: batches sampled ─▶ the key that divides them best
//!   window 2: batches sampled ─▶ does it divide these, too? ─▶ split there
//! ```
//!
//! The second window keeps keys that only rise from being split over and over: by then all of them lie on one side. Nor is a key taken
//! that many batches reach across; commits that did would take two phases from then on, and be slower than on one hot range.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clock::{Random, Timestamp};
use parking_lot::Mutex;

use crate::api::{BatchRequest, RequestKind};

/// For how long batches are sampled before they are judged.
const WINDOW: Duration = Duration::from_secs(5);
/// How many are kept of a window, and how many say something.
const SAMPLES_MAX: usize = 256;
const SAMPLES_MIN: usize = 20;
/// Each side must get one in so many batches at least.
const SIDE_ONE_IN: usize = 4;
/// One in so many may reach across at most: of all, and of those that write.
const ACROSS_ONE_IN: usize = 10;

/// Samples the batches of one replica while it is hot.
#[derive(Debug, Default)]
pub(super) struct SplitFinder {
    is_on: AtomicBool,
    window: Mutex<Window>,
}

#[derive(Debug, Default)]
struct Window {
    end: Timestamp,
    seen: u64,
    samples: Vec<Sample>,
    /// The best key of the window before.
    candidate: Option<Bytes>,
    /// The key that held for the two before.
    found: Option<Bytes>,
}

/// The first and last key of a batch.
#[derive(Debug)]
struct Sample {
    first: Bytes,
    last: Bytes,
    writes: bool,
}

impl Sample {
    fn of(batch: &BatchRequest) -> Option<Self> {
        let spans = batch.requests.iter().filter_map(|request| match request.kind.as_ref()? {
            RequestKind::Get(get) => Some((&get.key, &get.key, false)),
            RequestKind::Scan(scan) => Some((&scan.start, &scan.end, false)),
            RequestKind::Put(put) => Some((&put.key, &put.key, true)),
            RequestKind::Delete(delete) => Some((&delete.key, &delete.key, true)),
            _ => None,
        });
        let (first, last, writes) = spans.reduce(|all, one| (all.0.min(one.0), all.1.max(one.1), all.2 || one.2))?;
        // Copied: a key holds on to the whole message that it came in.
        Some(Sample { first: Bytes::copy_from_slice(first), last: Bytes::copy_from_slice(last), writes })
    }
}

impl SplitFinder {
    /// A batch has come. Each of a window is kept with the same chance.
    pub fn note(&self, batch: &BatchRequest, random: &Random) {
        if !self.is_on.load(Ordering::Relaxed) {
            return;
        }
        let mut window = self.window.lock();
        window.seen += 1;
        if window.samples.len() < SAMPLES_MAX {
            window.samples.extend(Sample::of(batch));
            return;
        }
        let place = usize::try_from(random.range(0, window.seen)).unwrap_or(usize::MAX);
        if let Some(kept) = window.samples.get_mut(place)
            && let Some(sample) = Sample::of(batch)
        {
            *kept = sample;
        }
    }

    /// The range is hot: samples it, and judges each window that is over.
    pub fn watch(&self, now: Timestamp) {
        self.is_on.store(true, Ordering::Relaxed);
        let mut window = self.window.lock();
        if window.end <= now {
            let Window { samples, candidate, .. } = std::mem::take(&mut *window);
            let rated =
                samples.iter().filter_map(|sample| Some((smaller_side(&samples, &sample.first)?, &sample.first)));
            window.candidate = rated.max().map(|(_, key)| key.clone());
            window.found = candidate.filter(|key| smaller_side(&samples, key).is_some());
            window.end = now.plus(WINDOW);
        }
    }

    /// It is not hot any more, or has other bounds.
    pub fn forget(&self) {
        if self.is_on.swap(false, Ordering::Relaxed) {
            *self.window.lock() = Window::default();
        }
    }

    /// Where to split, if anywhere.
    pub fn found(&self) -> Option<Bytes> {
        self.window.lock().found.clone()
    }
}

/// How many batches the smaller side would get; `None` where a split at the key is not worth it.
fn smaller_side(samples: &[Sample], key: &Bytes) -> Option<usize> {
    let count = |test: &dyn Fn(&Sample) -> bool| samples.iter().filter(|sample| test(sample)).count();
    let is_across = |sample: &Sample| sample.first < *key && *key <= sample.last;
    let smaller = count(&|sample| sample.last < *key).min(count(&|sample| *key <= sample.first));
    let is_clean = count(&is_across) * ACROSS_ONE_IN <= samples.len()
        && count(&|sample| sample.writes && is_across(sample)) * ACROSS_ONE_IN <= count(&|sample| sample.writes);
    (samples.len() >= SAMPLES_MIN && smaller * SIDE_ONE_IN >= samples.len() && is_clean).then_some(smaller)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{Get, Put};

    fn get(key: u64) -> RequestKind {
        RequestKind::Get(Get { key: key.to_be_bytes().to_vec().into(), ..Get::default() })
    }

    fn put(key: u64) -> RequestKind {
        RequestKind::Put(Put { key: key.to_be_bytes().to_vec().into(), ..Put::default() })
    }

    /// The first key that is found in half a minute of a batch each millisecond.
    fn found(batch: impl Fn(u64) -> Vec<RequestKind>) -> Option<u64> {
        let (finder, random) = (SplitFinder::default(), Random::from_seed(1));
        (0..30_000).find_map(|at| {
            finder.watch(Timestamp::new(at * 1_000_000, 0));
            let requests = batch(at).into_iter().map(Into::into).collect();
            finder.note(&BatchRequest { requests, ..BatchRequest::default() }, &random);
            finder.found().map(|key| u64::from_be_bytes(key[..].try_into().unwrap()))
        })
    }

    #[test]
    fn load_is_divided_in_its_own_middle() {
        let key = found(|at| vec![get((at % 100).pow(2))]).unwrap();
        assert!((40 * 40..60 * 60).contains(&key), "{key}");
    }

    #[test]
    fn no_key_is_found_where_a_split_would_not_help() {
        assert_eq!(found(|_| vec![put(7)]), None, "one hot key");
        assert_eq!(found(|at| vec![put(at)]), None, "keys that rise");
        let commits = |at: u64| if at.is_multiple_of(17) { vec![put(0), put(99)] } else { vec![get(at % 100)] };
        assert_eq!(found(commits), None, "commits over the whole range");
    }
}

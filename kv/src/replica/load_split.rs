//! Where to split a range that serves much, so that both sides serve about as much.
//!
//! ```text
//!   window 1: batches sampled ─▶ the key that divides them best
//!   window 2: batches sampled ─▶ does it divide these, too? ─▶ split there
//! ```
//!
//! The second window keeps keys that only rise from being split over and over: by then all of them lie on one side.
//!
//! A key that many batches reach across makes their commits take two phases, which costs about twice as much. Every key of a table with
//! an index is such a key. One is therefore taken only under [sustained overload](OVERLOAD), and at the start of an index if possible:
//! the router then divides each batch, and both sides can be split further without that cost.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clock::{Random, Timestamp};
use parking_lot::Mutex;

use crate::api::{BatchRequest, RequestKind};
use crate::keys;

/// For how long batches are sampled before they are judged.
const WINDOW: Duration = Duration::from_secs(5);
/// How many are kept of a window, and how many say something.
const SAMPLES_MAX: usize = 256;
const SAMPLES_MIN: usize = 20;
/// Each side must get one in so many batches at least.
const SIDE_ONE_IN: usize = 4;
/// One in so many may reach across at most: of all, and of those that write.
const ACROSS_ONE_IN: usize = 10;
/// Batches may be divided once the load has been above this multiple of the threshold for this long.
const OVERLOAD: (f64, Duration) = (2.0, Duration::from_secs(15));
/// How many keys of a batch are kept.
const KEYS_PER_SAMPLE: usize = 8;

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
    /// The best keys of the window before.
    candidates: SplitKeys,
    /// The keys that held for the two before.
    found: SplitKeys,
    overloaded_since: Option<Timestamp>,
}

#[derive(Debug, Default)]
struct SplitKeys {
    /// One that few batches reach across.
    between_batches: Option<Bytes>,
    /// One that divides the requests, whatever their batches.
    between_requests: Option<Bytes>,
}

/// The first and last key of a batch, and some of its requests' keys.
#[derive(Debug)]
struct Sample {
    first: Bytes,
    last: Bytes,
    keys: Vec<Bytes>,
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
        let step = batch.requests.len().div_ceil(KEYS_PER_SAMPLE).max(1);
        let keys = spans.clone().step_by(step).map(|(key, ..)| Bytes::copy_from_slice(key)).collect();
        let (first, last, writes) = spans.reduce(|all, one| (all.0.min(one.0), all.1.max(one.1), all.2 || one.2))?;
        // Copied: a key holds on to the whole message that it came in.
        Some(Sample { first: Bytes::copy_from_slice(first), last: Bytes::copy_from_slice(last), keys, writes })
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

    /// The range's load is `heat` times the threshold, and so above it: samples it, and judges each window that is over.
    pub fn watch(&self, now: Timestamp, heat: f64) {
        self.is_on.store(true, Ordering::Relaxed);
        let mut window = self.window.lock();
        window.overloaded_since = (heat >= OVERLOAD.0).then(|| window.overloaded_since.unwrap_or(now));
        if now < window.end {
            return;
        }

        let Window { samples, candidates, overloaded_since, .. } = std::mem::take(&mut *window);
        let mut keys = Vec::from_iter(samples.iter().flat_map(|sample| &sample.keys));
        keys.sort();
        let is_sustained = overloaded_since.is_some_and(|since| since.plus(OVERLOAD.1) <= now);
        let found = SplitKeys {
            between_batches: candidates.between_batches.filter(|key| smaller_side(&samples, key).is_some()),
            between_requests: candidates
                .between_requests
                .filter(|key| is_sustained && samples.len() >= SAMPLES_MIN && fewer_requests(&keys, key).is_some()),
        };

        let rated = samples.iter().filter_map(|sample| Some((smaller_side(&samples, &sample.first)?, &sample.first)));
        let between_batches = rated.max().map(|(_, key)| key.clone());
        let candidates = SplitKeys { between_batches, between_requests: key_between_requests(&keys) };
        *window = Window { end: now.plus(WINDOW), candidates, found, overloaded_since, ..Window::default() };
    }

    /// It is not hot any more, or has other bounds.
    pub fn forget(&self) {
        if self.is_on.swap(false, Ordering::Relaxed) {
            *self.window.lock() = Window::default();
        }
    }

    /// Where to split, if anywhere. Unless it `may_divide_batches`, only at a key that few of them reach across.
    pub fn found(&self, may_divide_batches: bool) -> Option<Bytes> {
        let SplitKeys { between_batches, between_requests } = &self.window.lock().found;
        between_batches.as_ref().or(between_requests.as_ref().filter(|_| may_divide_batches)).cloned()
    }
}

/// The start of an index that divides the sorted keys best, or else the best of the keys themselves.
fn key_between_requests(sorted: &[&Bytes]) -> Option<Bytes> {
    let index_start =
        |key: &Bytes| keys::decode_index_prefix(key).map(|(.., rest)| key.slice(..key.len() - rest.len()));
    let rate = |key: Bytes| Some((fewer_requests(sorted, &key)?, key));
    let at_index = sorted.iter().filter_map(|key| rate(index_start(key)?)).max();
    at_index.or_else(|| sorted.iter().filter_map(|key| rate(Bytes::clone(key))).max()).map(|(_, key)| key)
}

/// How many of the sorted keys the smaller side would get; `None` if too few.
fn fewer_requests(sorted: &[&Bytes], key: &Bytes) -> Option<usize> {
    let left = sorted.partition_point(|other| *other < key);
    Some(left.min(sorted.len() - left)).filter(|smaller| *smaller > 0 && smaller * SIDE_ONE_IN >= sorted.len())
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
    fn found_at(heat: f64, may_divide_batches: bool, batch: impl Fn(u64) -> Vec<RequestKind>) -> Option<Bytes> {
        let (finder, random) = (SplitFinder::default(), Random::from_seed(1));
        (0..30_000).find_map(|at| {
            finder.watch(Timestamp::new(at * 1_000_000, 0), heat);
            let requests = batch(at).into_iter().map(Into::into).collect();
            finder.note(&BatchRequest { requests, ..BatchRequest::default() }, &random);
            finder.found(may_divide_batches)
        })
    }

    fn number(key: &[u8]) -> u64 {
        u64::from_be_bytes(key.try_into().unwrap())
    }

    fn found(batch: impl Fn(u64) -> Vec<RequestKind>) -> Option<u64> {
        found_at(1.5, true, batch).map(|key| number(&key))
    }

    /// A row with a rising key, and its entries in two indexes.
    fn indexed_insert(at: u64) -> Vec<RequestKind> {
        let entry = |(index, key): (u64, u64)| {
            let key = [&keys::index_prefix(100, index)[..], &key.to_be_bytes()].concat().into();
            RequestKind::Put(Put { key, ..Put::default() })
        };
        [(1, at), (2, at * 7_919 % 1_000), (3, at % 13)].map(entry).into()
    }

    #[test]
    fn an_overloaded_table_is_split_between_its_indexes() {
        let key = found_at(2.0, true, indexed_insert).unwrap();
        assert!([2, 3].iter().any(|index| key == keys::index_prefix(100, *index)), "{key:?}");
        assert_eq!(found_at(1.5, true, indexed_insert), None, "it is not worth two phases");
        assert_eq!(found_at(9.0, false, indexed_insert), None, "there is no other node");
    }

    #[test]
    fn overload_divides_commits_of_two_rows_but_no_single_or_rising_key() {
        let transfer = |at: u64| vec![put(at % 100), put(at * 31 % 101)];
        let key = number(&found_at(2.0, true, transfer).unwrap());
        assert!((35..65).contains(&key), "{key}");
        assert_eq!(found_at(9.0, true, |_| vec![put(7)]), None);
        assert_eq!(found_at(9.0, true, |at| vec![put(2 * at), put(2 * at + 1)]), None);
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

//! Divides sorted writes into the batches that make intents of them.

use kv_types::api::{PutRun, Request, RequestKind, RunWrite};
use shortcuts::Shortcut;

use super::bulk::in_index_of;
use crate::buffer::write_cost;

/// The sizes of batches, in the bytes that writes take in the buffer.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchSizes {
    /// Of a batch of single requests.
    pub batch_bytes: usize,
    /// Of a run, with an anchor for each write, as its intents have.
    pub run_bytes: usize,
    pub anchor_bytes: usize,
    /// The fewest keys of a run; `None` if the ranges take no mixed runs.
    pub run_keys_min: Option<usize>,
}

impl BatchSizes {
    /// Whether the writes may become several batches.
    pub fn may_divide(&self, writes: &[Request]) -> bool {
        let [before_last @ .., _] = writes else { return false };
        let may_have_run =
            self.run_keys_min.is_some_and(|keys_min| writes.len() > Shortcut::SortedRuns.threshold(keys_min));
        let bytes: usize = before_last.iter().map(|request| cost(&write_of(request))).sum();
        !before_last.is_empty() && (bytes >= self.batch_bytes || may_have_run)
    }
}

/// Packs the long stretches of one index into runs, each of which is a batch. The other writes stay single requests.
///
/// REQUIRES: the requests are puts and deletes, in the order of their keys.
pub(super) fn into_batches(writes: Vec<Request>, sizes: BatchSizes) -> Vec<Vec<Request>> {
    let (mut batches, mut singles, mut single_bytes) = (Vec::new(), Vec::new(), 0);
    let mut writes = writes.into_iter();
    while !writes.as_slice().is_empty() {
        let length = run_length(writes.as_slice(), sizes);
        if sizes.run_keys_min.is_some_and(|keys_min| Shortcut::SortedRuns.is_taken_at(length, keys_min)) {
            let run = PutRun::mixed(writes.as_slice()[..length].iter().map(write_of)).expect("it is not empty");
            batches.push(vec![RequestKind::PutRun(Box::new(run)).into()]);
            writes.nth(length - 1);
            continue;
        }

        for request in writes.by_ref().take(length) {
            single_bytes += cost(&write_of(&request));
            singles.push(request);
            if single_bytes >= sizes.batch_bytes {
                batches.push(std::mem::take(&mut singles));
                single_bytes = 0;
            }
        }
    }
    batches.extend((!singles.is_empty()).then_some(singles));
    batches
}

/// How many of the first writes can be one run: distinct keys of one index, decided at one snapshot. REQUIRES: there is one.
fn run_length(writes: &[Request], sizes: BatchSizes) -> usize {
    let is_in_index = in_index_of(write_of(&writes[0]).key);
    let (mut previous, mut read_at, mut bytes) = (None, None, 0);
    writes
        .iter()
        .map(write_of)
        .take_while(|write| {
            let has_room = bytes == 0 || bytes < sizes.run_bytes;
            bytes += cost(write) + sizes.anchor_bytes;
            read_at = read_at.or(write.read_at);

            let is_new_key = previous.replace(write.key) != Some(write.key);
            has_room && is_new_key && is_in_index(write.key) && (write.read_at.is_none() || write.read_at == read_at)
        })
        .count()
}

fn write_of(request: &Request) -> RunWrite<'_> {
    RunWrite::of(request).expect("a buffer holds only puts and deletes")
}

fn cost(write: &RunWrite<'_>) -> usize {
    write_cost(write.key, write.value.map_or(0, <[u8]>::len))
}

#[cfg(test)]
mod tests {
    use clock::Timestamp;
    use kv_types::api::{Delete, Put};
    use kv_types::keys;
    use proptest::prelude::*;

    use super::*;

    fn request((index, key, sequence, snapshot, deletes): (u64, u8, u32, u64, bool)) -> Request {
        let key = [&keys::index_prefix(100, index)[..], &[key]].concat().into();
        let read_at = (snapshot > 8).then(|| Timestamp::new(snapshot, 0));
        match deletes {
            true => RequestKind::Delete(Delete { key, sequence, read_at, ..Delete::default() }).into(),
            false => RequestKind::Put(Put { key, value: "v".into(), sequence, read_at, ..Put::default() }).into(),
        }
    }

    proptest! {
        #[test]
        fn the_batches_hold_each_write_once(
            writes in prop::collection::btree_set((1..3_u64, any::<u8>(), 0..300_u32, 0..11_u64, any::<bool>()), 0..200),
            run_bytes in 0..4_000_usize,
            run_keys_min in prop::option::of(1..6_usize),
        ) {
            let writes = Vec::from_iter(writes.into_iter().map(request));
            let sizes = BatchSizes { batch_bytes: 500, run_bytes, anchor_bytes: 10, run_keys_min };

            let mut found = Vec::new();
            for batch in into_batches(writes.clone(), sizes) {
                match &batch[..] {
                    [Request { kind: Some(RequestKind::PutRun(run)) }] => {
                        prop_assert!(run.is_well_formed() && run_keys_min.is_some());
                        found.extend(run.writes().map(|write| Request::from(run.request(&write))));
                    }
                    singles => {
                        prop_assert!((1..=6).contains(&singles.len()));
                        found.extend_from_slice(singles);
                    }
                }
            }
            prop_assert_eq!(found.len(), writes.len());
            prop_assert!(writes.iter().all(|write| found.contains(write)));
        }
    }
}

//! Intersects posting lists at a cost that follows the rarest of them.
//!
//! ```text
//!              position                                  end of the window
//!   rare       |   x        x      x          x      x   |      reaches furthest: supplies the candidates
//!   common     |xx x xxx|   ?      ?          ?      ?   |      then scanned or probed, if that pays
//! ```
//!
//! Each window starts with a page of every list that has fallen behind, read from the current position, so that all lists
//! skip what one of them lacks. The pages also show how dense and how selective each list is there.
//!
//! Invariant: a candidate is dropped only for entries that were read and found absent. The caller rechecks the rest.

use std::collections::VecDeque;

use bytes::Bytes;
use futures::future::try_join_all;
use shortcuts::Shortcut;
use sql_storage::TermRange;
use txn::{GetOptions, LockStrength, Transaction};

use super::Requirement;
use super::posting_list::{Horizon, PostingList, Read};
use crate::codec::term_prefix;
use crate::executor::Result;

/// Further requirements are left to the recheck.
const REQUIREMENTS_MAX: usize = 64;
/// Entries of all lists' first pages together, and of one page at least.
const SAMPLE_ENTRIES: usize = 512;
const PAGE_ENTRIES_MIN: usize = 32;
/// Entries that the leading requirement reads for a later window.
const WINDOW_ENTRIES: usize = 4096;
/// A get costs about as much as scanning this many entries.
const ENTRIES_PER_GET: usize = 12;
/// Fetching this many rows is cheaper than another round.
const FEW_CANDIDATES: usize = 16;
/// Rounds that narrow the candidates of one window.
const NARROWING_ROUNDS_MAX: usize = 4;
const CONCURRENT_READS_MAX: usize = 128;

/// The rows that may meet several requirements, in primary key order.
#[derive(Clone)]
pub(in crate::executor) struct Intersection {
    groups: Vec<Group>,
    /// The group that supplied the last window's candidates.
    leader: Option<usize>,
    /// The end of the last window.
    position: Horizon,
    found: VecDeque<Bytes>,
}

/// The lists of one requirement.
#[derive(Clone)]
struct Group {
    lists: Vec<PostingList>,
    needed: usize,
}

impl Intersection {
    pub fn new(prefix: &[u8], requirements: &[Requirement]) -> Self {
        let group = |Requirement { column, terms, needed }: &Requirement| {
            let prefix = term_prefix(prefix, *column, &[]);
            let list = |range: &TermRange| {
                PostingList::new(range.after(&prefix), range.end.is_none() && is_whole(&range.start))
            };
            Group { lists: terms.iter().map(list).collect(), needed: *needed }
        };
        let groups = requirements.iter().take(REQUIREMENTS_MAX).map(group).collect();
        Intersection { groups, leader: None, position: Horizon::Before(Bytes::new()), found: VecDeque::new() }
    }

    pub fn is_done(&self) -> bool {
        self.position == Horizon::End && self.found.is_empty()
    }

    /// The encoded primary keys of up to `count` more rows, possibly none.
    pub async fn next(&mut self, count: usize, transaction: &Transaction, options: GetOptions) -> Result<Vec<Bytes>> {
        if self.found.is_empty()
            && let Horizon::Before(start) = self.position.clone()
        {
            let options = GetOptions { lock: LockStrength::None, ..options };
            Shortcut::PostingListPages.reached_if(!start.is_empty());
            read_all(self.opening_reads(&start), transaction, options).await?;
            self.found = self.window(transaction, options).await?.into();
        }
        Ok(self.found.drain(..count.min(self.found.len())).collect())
    }

    fn opening_reads(&mut self, start: &Bytes) -> Vec<(&mut PostingList, Read)> {
        let share = |entries: usize, lists: usize| {
            Shortcut::PostingListPages.page_rows((entries / lists.max(1)).max(PAGE_ENTRIES_MIN), 0)
        };
        let sample = share(SAMPLE_ENTRIES, self.groups.iter().map(|group| group.lists.len()).sum());

        let mut reads = Vec::new();
        for (at, group) in self.groups.iter_mut().enumerate() {
            let page = share(WINDOW_ENTRIES, group.lists.len());
            for list in &mut group.lists {
                let reads_on = self.leader.is_some_and(|leader| leader == at || !list.is_in_row_order());
                if reads_on && list.rows.len() < page {
                    reads.push((list, Read::Scan(start.clone(), page)));
                } else if list.horizon <= self.position {
                    reads.push((list, Read::Scan(start.clone(), sample)));
                }
            }
        }
        reads
    }

    /// Moves the position as far as some group is known, and returns the candidates on the way.
    async fn window(&mut self, transaction: &Transaction, options: GetOptions) -> Result<Vec<Bytes>> {
        let reaches = self.groups.iter().map(Group::reach).zip(0_usize..);
        let Some((end, leader)) = reaches.max() else { return Ok(Vec::new()) };
        let end = end.max(self.position.clone());

        let known = self.groups[leader].lists.iter().flat_map(|list| &list.rows[..end.covers(&list.rows)]);
        let mut candidates = Vec::from_iter(known.cloned());
        candidates.sort();
        candidates.dedup();

        // The most selective groups go first.
        let mut order = Vec::from_iter(self.groups.iter().map(|group| group.estimate(&candidates)).zip(0_usize..));
        order.sort_by_key(|(estimate, _)| estimate.kept_percent);
        self.groups.iter().for_each(|group| group.narrow(&mut candidates));

        let mut rounds = 0;
        for (estimate, at) in order {
            let reads = self.groups[at].narrowing_reads(&estimate, &candidates, &end);
            if !reads.is_empty() && rounds < NARROWING_ROUNDS_MAX {
                rounds += 1;
                read_all(reads, transaction, options).await?;
                self.groups[at].narrow(&mut candidates);
            }
        }

        for list in self.groups.iter_mut().flat_map(|group| &mut group.lists) {
            let passed = end.covers(&list.rows);
            list.rows.drain(..passed);
        }
        (self.leader, self.position) = (Some(leader), end);
        Ok(candidates)
    }
}

/// What the pages read so far predict about a group in the rest of a window.
struct Estimate {
    /// The share of the candidates that meet the requirement.
    kept_percent: usize,
    /// For each list, the number of unread entries.
    entries: Vec<usize>,
}

impl Group {
    /// The horizon below which every row that meets the requirement has been seen in some list.
    fn reach(&self) -> Horizon {
        let mut horizons = Vec::from_iter(self.lists.iter().map(|list| &list.horizon));
        horizons.sort_unstable();
        horizons.get(self.needed - 1).map_or(Horizon::End, |horizon| (*horizon).clone())
    }

    /// For each candidate, whether it may meet the requirement.
    fn admits(&self, candidates: &[Bytes]) -> Vec<bool> {
        let mut counts = vec![0; candidates.len()];
        self.lists.iter().flat_map(|list| list.possible(candidates)).for_each(|at| counts[at] += 1);
        counts.into_iter().map(|count: usize| count >= self.needed).collect()
    }

    fn narrow(&self, candidates: &mut Vec<Bytes>) {
        let mut admitted = self.admits(candidates).into_iter();
        candidates.retain(|_| admitted.next() == Some(true));
    }

    fn estimate(&self, candidates: &[Bytes]) -> Estimate {
        let decided = self.lists.iter().map(|list| list.horizon.covers(candidates)).min().unwrap_or(0);
        let kept = self.admits(&candidates[..decided]).into_iter().filter(|admitted| *admitted).count();
        let unread = |list: &PostingList| {
            let covered = list.horizon.covers(candidates);
            list.rows.len() * (candidates.len() - covered) / covered.max(1)
        };
        Estimate { kept_percent: 100 * (kept + 1) / (decided + 2), entries: self.lists.iter().map(unread).collect() }
    }

    /// The reads that decide the remaining candidates; none if they cost more than the row fetches that they would save.
    fn narrowing_reads(
        &mut self,
        estimate: &Estimate,
        candidates: &[Bytes],
        end: &Horizon,
    ) -> Vec<(&mut PostingList, Read)> {
        let (mut reads, mut cost, mut undecided) = (Vec::new(), 0, 0);
        // Fetching and rechecking a row counts as two gets.
        let saving = |rows: usize| 2 * ENTRIES_PER_GET * rows * (100 - estimate.kept_percent) / 100;

        for (list, entries) in self.lists.iter_mut().zip(&estimate.entries) {
            let rest = &candidates[list.horizon.covers(candidates)..];
            let Some(first) = rest.first() else { continue };
            let probes = ENTRIES_PER_GET * rest.len();
            cost += probes.min(*entries);
            undecided = undecided.max(rest.len());
            if !list.is_in_row_order() || cost > saving(candidates.len()) {
                return Vec::new();
            }

            let scan = Read::Scan(first.clone(), entries + entries / 4 + PAGE_ENTRIES_MIN);
            reads.push((list, if *entries < probes { scan } else { Read::Probe(rest.to_vec(), end.clone()) }));
        }
        if undecided > FEW_CANDIDATES && cost <= saving(undecided) { reads } else { Vec::new() }
    }
}

/// Whether a term is complete, rather than the prefix of words. The terminating byte occurs nowhere else.
fn is_whole(term: &[u8]) -> bool {
    let mut empty = Vec::new();
    kv_types::encoding::put_bytes(&mut empty, &[]);
    term.last() == empty.last()
}

async fn read_all(
    mut reads: Vec<(&mut PostingList, Read)>,
    transaction: &Transaction,
    options: GetOptions,
) -> Result<()> {
    while !reads.is_empty() {
        let mut running = Vec::new();
        for (list, read) in reads.split_off(reads.len().saturating_sub(CONCURRENT_READS_MAX)) {
            running.push(list.read(read, transaction, options));
        }
        try_join_all(running).await?;
    }
    Ok(())
}

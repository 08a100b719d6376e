//! The order in which a reader takes the spans of a REGIONAL BY ROW table.
//!
//! | The scan | Its regions are read |
//! |---|---|
//! | replaces a sort | together, and merged |
//! | is of unique values, or has a limit | at home first, then together for what is still missing |
//! | anything else | together |
//!
//! Only spans are reordered or dropped. All rows pass the same filters, and a miss is a read like any other.

use std::collections::{BTreeSet, VecDeque};

use kv_types::keys::prefix_end;
use sql_bind::tree;
use sql_catalog::Table;
use sql_plan::physical::Scan;
use txn::KeyValue;

use crate::Running;
use crate::executor::spans::Span;
use crate::mutation::{self, Mutant};
use crate::regional::{home, region_of, split_stored};

/// The state of a scan that spans regions.
#[derive(Clone)]
pub(super) struct RegionSearch<'p> {
    scan: &'p Scan,
    /// The spans that wait until those at home have been read.
    remote: Vec<Span>,
    /// The unique values found at home, each with its [`Span::index`]. `None` if the values are not unique.
    found: Option<BTreeSet<(Option<usize>, Vec<u8>)>>,
}

impl<'p> RegionSearch<'p> {
    /// Puts the spans that differ only in their region next to each other, and takes out those that can wait.
    pub fn begin(scan: &'p Scan, spans: &mut Vec<Span>, running: &Running) -> Self {
        let Scan { source: tree::Scan { table, .. }, access } = scan;
        spans.sort_by(|one, other| within_region(table, one).cmp(&within_region(table, other)));

        let mut remote = Vec::new();
        if let Some(home) = home(running, table).filter(|_| access.is_home_first(table)) {
            let is_home = |span: &Span| region_of(table, &span.start).is_some_and(|(region, _)| region == home);
            if spans.iter().any(is_home) {
                remote.extend(spans.extract_if(.., |span| !is_home(span)));
            }
        }

        let is_unique =
            access.paths.iter().all(|path| path.is_unique(table) && path.index_in(table).implicit_columns > 0);
        RegionSearch { scan, remote, found: is_unique.then(BTreeSet::new) }
    }

    /// Whether spans of other regions are still waiting.
    pub fn is_at_home(&self) -> bool {
        !self.remote.is_empty()
    }

    /// Whether the rows of two spans must be merged.
    pub fn merges(&self, one: &Span, other: &Span) -> bool {
        self.scan.access.is_ordered && within_region(&self.scan.table, one) == within_region(&self.scan.table, other)
    }

    /// The length of the region in a span's keys.
    pub fn region_len(&self, span: &Span) -> usize {
        let table = &self.scan.table;
        let region = region_of(table, &span.start).filter(|_| self.scan.access.is_ordered);
        region.map_or(0, |(region, _)| table.regions[region].key.len())
    }

    /// Records entries that were read from an index.
    pub fn note_found(&mut self, index: Option<usize>, entries: &[KeyValue]) {
        let Some(found) = self.found.as_mut().filter(|_| !self.remote.is_empty()) else { return };
        let table = &self.scan.table;
        let descriptor = index.map_or(&table.primary, |at| &table.indexes[at]);
        if descriptor.implicit_columns > 0 {
            let values = entries.iter().filter_map(|entry| split_stored(table, descriptor, &entry.key));
            found.extend(values.map(|(_, columns)| (index, columns.to_vec())));
        }
    }

    /// The spans that are left once those at home have been read.
    pub fn leave_home(&mut self) -> Vec<Span> {
        let mut spans = std::mem::take(&mut self.remote);
        if let Some(found) = self.found.take() {
            spans.retain(|span| {
                let (index, columns) = within_region(&self.scan.table, span);
                span.end.is_some() || !found.contains(&(index, columns.to_vec()))
            });
        }
        if mutation::is(Mutant::LocalMissIsFinal) {
            spans.clear();
        }
        spans
    }
}

/// If the first span is a whole index, replaces it with one for each region, in key order. They can start concurrently.
pub(super) fn split_whole_index(table: &Table, spans: &mut VecDeque<Span>) {
    let is_whole = |span: &mut Span| {
        let prefix = table.keys(span.index.map_or(&table.primary, |at| &table.indexes[at])).prefix();
        span.start == prefix && span.end()[..] == prefix_end(&prefix)[..]
    };
    let Some(whole) = spans.pop_front_if(is_whole) else { return };

    for region in table.regions.iter().rev() {
        let start = [&whole.start[..], &region.key[..]].concat();
        spans.push_front(Span { index: whole.index, end: Some(prefix_end(&start).to_vec()), start });
    }
}

fn within_region<'s>(table: &Table, span: &'s Span) -> (Option<usize>, &'s [u8]) {
    (span.index, region_of(table, &span.start).map_or(&[][..], |(_, columns)| columns))
}

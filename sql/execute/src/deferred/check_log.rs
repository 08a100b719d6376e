//! The keys for which a transaction below SERIALIZABLE has checked constraints. If others write to what those checks have
//! read, its commit [repeats](crate::dml::recheck) them.
//!
//! Invariant: each write that needs a foreign key, exclusion or cross-region unique check is logged when it is made.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_catalog::Catalog;
use sql_error::SqlError;
use sql_storage::pack;
use sql_types::Datum;

use super::Subject;
use crate::spill::{PagedBytes, SpillSpace};

/// The log goes to disk beyond this size, and is read in pages of this size.
const PAGE_BYTES: usize = 1 << 20;

const NUMBER_BYTES: usize = size_of::<usize>();

/// Packed keys, by the position of their subject.
type Page = BTreeMap<usize, BTreeSet<Vec<u8>>>;

/// A transaction's log.
#[derive(Default)]
pub(crate) struct CheckLog {
    /// Each with the catalog under which it was first logged.
    pub(crate) subjects: Vec<(Subject, Arc<Catalog>)>,
    /// The position of each subject, and the offset of its first record.
    positions: BTreeMap<Subject, (usize, usize)>,
    /// A record has the offset of its end, the position of its subject, and its packed key.
    records: PagedBytes,
    /// The start and end of each run of records whose writes were undone.
    undone: BTreeMap<usize, usize>,
    /// There was no room on disk, so only the subjects are known.
    pub(crate) is_lost: bool,
    /// The tables that ON CONFLICT was used on, in which a conflict may be no violation.
    pub(crate) upserted: BTreeSet<u32>,
}

impl CheckLog {
    /// Logs a key.
    pub(crate) fn add(
        &mut self,
        subject: Subject,
        key: &[Datum],
        catalog: &Arc<Catalog>,
        space: impl FnOnce() -> SpillSpace,
    ) {
        let start = self.mark();
        let (position, _) = *self.positions.entry(subject).or_insert((self.subjects.len(), start));
        if position == self.subjects.len() {
            self.subjects.push((subject, catalog.clone()));
        }
        if self.is_lost {
            return;
        }

        self.records.push_number(0);
        self.records.push_number(position);
        key.iter().for_each(|value| pack(&mut self.records.tail, value));
        let completed = self.records.set_number(start, self.records.len());

        let space = (self.records.tail.len() > PAGE_BYTES).then(space);
        if completed.and_then(|()| self.records.spill(space.as_ref())).is_err() {
            self.records = PagedBytes::default();
            self.is_lost = true;
        }
    }

    /// The offset of the next record.
    pub(crate) fn mark(&self) -> usize {
        self.records.len()
    }

    /// Drops the records from a mark on.
    pub(crate) fn restore(&mut self, mark: usize) {
        let end = self.mark();
        if mark < end {
            self.undone.split_off(&mark);
            self.undone.insert(mark, end);

            // Their catalogs may have DDL that is undone too.
            self.positions.retain(|_, (_, first)| *first < mark);
            self.subjects.truncate(self.positions.len());
        }
    }

    /// Reads some records from an offset on, and advances that.
    pub(crate) fn page(&self, offset: &mut usize) -> Result<Page, SqlError> {
        let bytes = Shortcut::CheckBatches.part_size(PAGE_BYTES, self.mark());
        let limit = self.mark().min(*offset + bytes);

        let mut page = Page::new();
        while *offset < limit {
            if let Some(end) = self.undone.get(&*offset) {
                *offset = *end;
                continue;
            }

            let end = self.records.number(*offset)?;
            let key = self.records.read(*offset + 2 * NUMBER_BYTES..end, <[u8]>::to_vec)?;
            page.entry(self.records.number(*offset + NUMBER_BYTES)?).or_default().insert(key);
            *offset = end;
        }
        Ok(page)
    }
}

impl std::fmt::Debug for CheckLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CheckLog").field("bytes", &self.mark()).finish_non_exhaustive()
    }
}

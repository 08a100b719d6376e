//! Finds unique values that occur in several regions, by one merged scan of their index.

use shortcuts::Shortcut;
use sql_catalog::{IndexDescriptor, Table};
use sql_error::SqlError;
use txn::{KeyValue, ReadKind};

use super::keys::{is_unique_over_regions, scan_all};
use crate::Running;
use crate::index_scan::IndexScan;
use crate::mutation::{self, Mutant};
use crate::region_key::split_stored;

/// The size of all regions' pages together.
const PAGE_BYTES: usize = 2 << 20;

/// A scan for the duplicates of one index. Its reads are not verified at the commit.
pub(crate) struct Duplicates<'a> {
    table: &'a Table,
    index: &'a IndexDescriptor,
    scan: IndexScan,
    requested_bytes: usize,
    page: std::vec::IntoIter<KeyValue>,
    previous: Option<KeyValue>,
}

/// An entry of a newly filled index whose unique value is in another region too.
///
/// # Errors
/// As any read.
pub async fn first_duplicate(
    running: &Running,
    table: &Table,
    index: &IndexDescriptor,
) -> Result<Option<KeyValue>, SqlError> {
    match Duplicates::of(table, index).filter(|_| !mutation::is(Mutant::LoadSkipsRegions)) {
        Some(mut duplicates) => Ok(duplicates.next(running).await?.map(|[_, later]| later)),
        None => Ok(None),
    }
}

impl<'a> Duplicates<'a> {
    /// `None` if the index cannot have any.
    pub fn of(table: &'a Table, index: &'a IndexDescriptor) -> Option<Self> {
        (is_unique_over_regions(table, index) && table.regions.len() > 1).then(|| Duplicates {
            table,
            index,
            scan: scan_all(table, index, &[], ReadKind::Unverified),
            requested_bytes: 0,
            page: Vec::new().into_iter(),
            previous: None,
        })
    }

    /// The next two entries with one value. Those with distinct NULLs end with their primary keys, and so differ.
    pub async fn next(&mut self, running: &Running) -> Result<Option<[KeyValue; 2]>, SqlError> {
        loop {
            while let Some(entry) = self.page.next() {
                let previous = self.previous.replace(entry.clone());
                if let Some(previous) = previous.filter(|previous| self.columns(previous) == self.columns(&entry)) {
                    return Ok(Some([previous, entry]));
                }
            }
            if self.scan.is_done() {
                return Ok(None);
            }

            tokio::task::coop::consume_budget().await;
            let max_bytes = Shortcut::VerificationPages.next_page_bytes(PAGE_BYTES, &mut self.requested_bytes);
            self.page = self.scan.next(&running.transaction, 0, max_bytes).await?.into_iter();
        }
    }

    fn columns<'k>(&self, entry: &'k KeyValue) -> Option<&'k [u8]> {
        split_stored(self.table, self.index, &entry.key).map(|(_, columns)| columns)
    }
}

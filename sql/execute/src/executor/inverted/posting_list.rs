//! The rows that have one term or a range of terms, read piece by piece. A row is named by its encoded primary key.

use bytes::Bytes;
use sql_storage::TermRange;
use txn::{GetOptions, ScanRequest, Transaction};

use crate::executor::Result;

/// Limits a page of entries with long keys.
const PAGE_BYTES_PER_ENTRY: u64 = 256;

/// An exclusive upper bound of primary keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Horizon {
    Before(Bytes),
    End,
}

impl Horizon {
    /// How many of these sorted rows are below it.
    pub fn covers(&self, rows: &[Bytes]) -> usize {
        match self {
            Horizon::Before(end) => rows.partition_point(|row| row < end),
            Horizon::End => rows.len(),
        }
    }
}

/// The next read of a list.
#[derive(Clone)]
pub(super) enum Read {
    /// Up to this many entries, skipping the rows before a key.
    Scan(Bytes, usize),
    /// The entries of these rows, which are the only ones of interest below a horizon.
    Probe(Vec<Bytes>, Horizon),
}

#[derive(Clone)]
pub(super) struct PostingList {
    /// The key before the row. Empty for a range of terms.
    prefix: Vec<u8>,
    end: Bytes,
    /// Sorted. Has every row of the list that is below the horizon and still of interest.
    pub rows: Vec<Bytes>,
    pub horizon: Horizon,
    /// For a range of terms, whose entries are not in row order: the rows so far, and the next key.
    unsorted: Option<(Vec<Bytes>, Bytes)>,
}

impl PostingList {
    pub fn new(keys: TermRange, is_whole_term: bool) -> Self {
        let end = keys.end().into();
        let (prefix, unsorted) =
            if is_whole_term { (keys.start, None) } else { (Vec::new(), Some((Vec::new(), keys.start.into()))) };
        PostingList { prefix, end, rows: Vec::new(), horizon: Horizon::Before(Bytes::new()), unsorted }
    }

    pub fn is_in_row_order(&self) -> bool {
        self.unsorted.is_none()
    }

    /// The positions of the sorted candidates that it has, or that are beyond its horizon.
    pub fn possible<'a>(&'a self, candidates: &'a [Bytes]) -> impl Iterator<Item = usize> + 'a {
        let within = self.rows.iter().take_while(|row| Some(*row) <= candidates.last());
        let known = within.filter_map(|row| candidates.binary_search(row).ok());
        known.chain(self.horizon.covers(candidates)..candidates.len())
    }

    pub async fn read(&mut self, read: Read, transaction: &Transaction, options: GetOptions) -> Result<()> {
        match read {
            Read::Scan(from, entries) => self.scan(&from, entries as u64, transaction, options).await,
            Read::Probe(rows, horizon) => {
                let keys = Vec::from_iter(rows.iter().map(|row| self.key(row)));
                let max_bytes = keys.len() * PAGE_BYTES_PER_ENTRY as usize;
                let found = transaction.get_within(&keys, options, max_bytes).await?;
                self.horizon = rows.get(found.len()).cloned().map_or(horizon, Horizon::Before);
                self.rows.extend(found.into_iter().flatten());
                Ok(())
            }
        }
    }

    async fn scan(
        &mut self,
        from: &Bytes,
        max_rows: u64,
        transaction: &Transaction,
        options: GetOptions,
    ) -> Result<()> {
        let Horizon::Before(next) = &self.horizon else { return Ok(()) };
        let start = self.key(self.unsorted.as_ref().map_or(next.max(from), |(_, next)| next));
        let request = ScanRequest {
            max_rows,
            max_bytes: max_rows * PAGE_BYTES_PER_ENTRY,
            own_writes: options.own_writes,
            kind: options.kind,
            ..ScanRequest::over(start, self.end.clone())
        };
        let page = transaction.scan(&request).await?;

        let rows = page.rows.into_iter().map(|entry| entry.value);
        let resume = page.resume.filter(|rest| rest.start < self.end);
        let next = resume.map(|rest| rest.start.slice(self.prefix.len()..));
        match (self.unsorted.take(), next) {
            (None, next) => {
                self.rows.extend(rows);
                self.horizon = next.map_or(Horizon::End, Horizon::Before);
            }
            (Some((mut all, _)), Some(next)) => {
                all.extend(rows);
                self.unsorted = Some((all, next));
            }
            (Some((all, _)), None) => {
                self.rows = all.into_iter().chain(rows).filter(|row| row >= from).collect();
                self.rows.sort();
                self.rows.dedup();
                self.horizon = Horizon::End;
            }
        }
        Ok(())
    }

    fn key(&self, row: &[u8]) -> Bytes {
        [&self.prefix[..], row].concat().into()
    }
}

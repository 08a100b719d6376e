//! CHECK TABLE: whether rows, indexes and constraints agree, at one snapshot and without locks.
//!
//! ```text
//!   each row    ─▶ readable? under its own key? NOT NULL and CHECK? ─▶ its entry in each index: there, and its own?
//!               ─▶ what it refers to: there? a row that it excludes: not there?
//!   each entry  ─▶ its row: there, and of these values? (only if the index has more entries than the rows have found)
//!   each large value ─▶ intact? its row: there, and refers to it?
//! ```
//!
//! It answers a row for each thing that is wrong, and none for a table that is sound. It holds a page at a time.

mod large_values;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_catalog::{IndexDescriptor, KeyFormatter, Table};
use sql_context::Row;
use sql_context::cpu::TimeSlice;
use sql_error::{SqlError, code};
use sql_types::Datum;
use txn::{GetOptions, KeyValue, LockStrength, ScanRequest};

use crate::Running;
use crate::codec::{Entry, decode_row, row_key, row_key_of_entry};
use crate::dml::exclusion::ExclusionCheck;
use crate::dml::foreign_key::ForeignKey;
use crate::dml::partition_key::PartitionConstraint;
use crate::dml::rules::Rules;
use crate::index_kind::{ExpectedEntries, row_key_of};
use crate::large_values::{PageLoader, ValueLoader};
use crate::regional::Duplicates;

/// How much is read at a time.
const PAGE_ROWS: u64 = 512;
const PAGE_BYTES: usize = 1 << 20;

/// With the page that brings so many problems the check ends, and says so.
const PROBLEMS_MAX: usize = 10_000;

/// What is wrong with a table: the kind of problem, the key that has it, and a sentence.
///
/// # Errors
/// As any read.
pub async fn check_table(running: &Running, table: &Arc<Table>) -> Result<Vec<Row>, SqlError> {
    let rules = &Rules::of_valid(table, running.functions())?;
    let partition = PartitionConstraint::bind(table, running.functions())?;
    let (problems, found_entries, expected) = (Vec::new(), BTreeMap::new(), ExpectedEntries::new(running, table));
    let mut check =
        Check { running, table, rules, partition, expected, problems, found_entries, slice: TimeSlice::begin() };
    for index in table.all_indexes() {
        let mut requested_bytes = 0;
        let mut large_values = PageLoader::default();
        let (start, end) = table.index_span(index);
        if index.is_invalid {
            check.report("invalid_index", &start, format!("index \"{}\" needs REINDEX", index.name));
            continue;
        }
        if index.index_id != table.primary.index_id && check.has_only_found_entries(index).await? {
            check.regions(index).await?;
            continue;
        }

        let mut request = ScanRequest { max_rows: PAGE_ROWS, ..ScanRequest::over(start, end) };
        loop {
            request.max_bytes = Shortcut::VerificationPages.next_page_bytes(PAGE_BYTES, &mut requested_bytes);
            let mut page = running.transaction.scan(&large_values.limit(request.clone())).await?;
            if index.index_id == table.primary.index_id {
                check.load_values(&mut large_values, &request, &mut page).await?;
                check.rows(&page.rows).await?;
            } else {
                check.entries(index, &page.rows).await?;
            }
            let Some(rest) = page.resume else { break };
            if check.problems.len() >= PROBLEMS_MAX {
                check.report("incomplete", &rest.start, "there are too many problems to check on from here".to_owned());
                return Ok(check.problems);
            }
            request = request.resumed(rest);
        }
        check.regions(index).await?;
    }
    check.stored_values().await?;
    Ok(check.problems)
}

struct Check<'a> {
    running: &'a Running,
    table: &'a Table,
    rules: &'a Rules,
    partition: PartitionConstraint,
    expected: ExpectedEntries<'a>,
    problems: Vec<Row>,
    /// How many distinct entries the rows have found in each index, by its ID.
    found_entries: BTreeMap<u32, usize>,
    slice: TimeSlice,
}

impl Check<'_> {
    async fn rows(&mut self, page: &[KeyValue]) -> Result<(), SqlError> {
        let (table, mut expected, mut rows) = (self.table, Vec::new(), Vec::new());
        for found in page {
            self.slice.give_way().await;
            let Some(row) = self.row(found).await else { continue };
            if !self.partition.holds(self.running, &row).await? {
                self.report(
                    "constraint_violation",
                    &found.key,
                    "its values are outside the bounds of its partition".to_owned(),
                );
            }
            rows.push((found.key.clone(), row));
        }
        for index in &table.indexes {
            self.slice.give_way().await;
            let entries = self.expected.of(index, &Vec::from_iter(rows.iter().map(|(_, row)| &row[..]))).await?;
            for ((key, _), entries) in rows.iter().zip(entries) {
                expected.extend(entries.into_iter().map(|entry| (key.clone(), index, entry)));
            }
        }
        self.relations(rows).await?;
        let keys = expected.iter().map(|(.., entry)| entry.key.clone()).collect();
        let entries = self.running.transaction.get_many(keys, LockStrength::None).await?;
        let mut previous = Bytes::new();
        for ((row, index, Entry { key, value, .. }), entry) in expected.into_iter().zip(entries) {
            if entry.as_ref() == Some(&value) {
                // An entry names one row, and that row's entries come in order.
                *self.found_entries.entry(index.index_id).or_default() += usize::from(key != previous);
                previous = key;
                continue;
            }
            let other = entry.filter(|_| index.kind().has_value_keys()).map(|entry| row_key_of_entry(table, &entry));
            if let Some(other) = other
                && let Some(twin) = self.running.transaction.get(other.clone(), LockStrength::None).await?
                && self.has_entry(index, KeyValue { key: other.clone(), value: twin }, &key).await?
            {
                let detail = format!("{} has the same values in index \"{}\"", self.named(&other), index.name);
                self.report("unique_violation", &row, detail);
            } else {
                self.report("missing_index_entry", &row, format!("it has no entry at {}", self.named(&key)));
            }
        }
        Ok(())
    }

    /// Whether each entry of an index has been found by its row. Looking up an entry's row computes all entries of that row, which
    /// is quadratic for an inverted index. REQUIRES: all rows have been checked.
    async fn has_only_found_entries(&mut self, index: &IndexDescriptor) -> Result<bool, SqlError> {
        let (start, end) = self.table.index_span(index);
        let mut request = ScanRequest { max_rows: PAGE_ROWS, ..ScanRequest::over(start, end) };
        let (mut count, mut requested_bytes) = (0, 0);
        loop {
            self.slice.give_way().await;
            request.max_bytes = Shortcut::VerificationPages.next_page_bytes(PAGE_BYTES, &mut requested_bytes);
            let page = self.running.transaction.scan(&request).await?;
            count += page.rows.iter().filter_map(|entry| row_key_of(self.table, index, entry)).count();
            let Some(rest) = page.resume else { break };
            request = request.resumed(rest);
        }
        Ok(count == self.found_entries.get(&index.index_id).copied().unwrap_or(0))
    }

    /// Checks `unique_over_regions`.
    async fn regions(&mut self, index: &IndexDescriptor) -> Result<(), SqlError> {
        let table = self.table;
        let Some(mut duplicates) = Duplicates::of(table, index) else { return Ok(()) };
        while let Some(entries) = duplicates.next(self.running).await? {
            let is_primary = index.index_id == table.primary.index_id;
            let [other, row] =
                entries.map(|entry| if is_primary { entry.key } else { row_key_of_entry(table, &entry.value) });
            if self.problems.len() >= PROBLEMS_MAX {
                self.report("incomplete", &row, "there are too many problems to check on from here".to_owned());
                break;
            }

            let detail = format!("{} has the same values in index \"{}\"", self.named(&other), index.name);
            self.report("unique_violation", &row, detail);
        }
        Ok(())
    }

    /// Checks the constraints between these rows and others.
    async fn relations(&mut self, rows: Vec<(Bytes, Row)>) -> Result<(), SqlError> {
        let (running, table) = (self.running, self.table);
        for index in table.indexes.iter().filter(|index| index.is_checked_afterwards() && !index.is_invalid) {
            let (exclusion, mut rest) = (ExclusionCheck::bind(self.rules, index, running.functions())?, &rows[..]);
            while let Some((at, error)) = exclusion.first_violation(running, rest.to_vec()).await? {
                self.report("constraint_violation", &rest[at].0, error.message.clone());
                rest = &rest[at + 1..];
            }
        }
        let (keys, rows): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
        for key in table.foreign_keys.iter().filter(|key| !key.not_valid) {
            for (at, error) in ForeignKey::new(&running.catalog, table, key)?.violations(running, &rows).await? {
                let detail = format!("\"{}\": {}", key.name, error.detail.as_deref().unwrap_or_default());
                self.report("foreign_key_violation", &keys[at], detail);
            }
        }
        Ok(())
    }

    /// Checks a row by itself; its values, if they are a row of this key.
    async fn row(&mut self, found: &KeyValue) -> Option<Row> {
        let decoded = self
            .complete(decode_row(self.table, &found.value))
            .await
            .and_then(|row| Ok((row_key(self.table, &row)?, row)));
        match decoded {
            Err(error) => self.report("unreadable_row", &found.key, error.message.clone()),
            Ok((key, _)) if key != found.key => {
                self.report("misplaced_row", &found.key, format!("its values belong at {}", self.named(&key)));
            }
            Ok((_, row)) => {
                if let Err(error) = self.rules.verify_stored(self.running, &row).await {
                    self.report("constraint_violation", &found.key, error.message.clone());
                }
                return Some(row);
            }
        }
        None
    }

    async fn entries(&mut self, index: &IndexDescriptor, page: &[KeyValue]) -> Result<(), SqlError> {
        let (page, keys): (Vec<_>, Vec<_>) =
            page.iter().filter_map(|entry| Some((entry, row_key_of(self.table, index, entry)?))).unzip();
        let mut at = 0;
        while at < keys.len() {
            for row in self.running.transaction.get_within(&keys[at..], GetOptions::default(), PAGE_BYTES).await? {
                self.slice.give_way().await;
                let problem = match row.map(|value| KeyValue { key: keys[at].clone(), value }) {
                    None => Some("does not exist"),
                    Some(row) => (!self.has_entry(index, row, &page[at].key).await?).then_some("has other values"),
                };
                if let Some(why) = problem {
                    self.report("dangling_index_entry", &page[at].key, format!("{} {why}", self.named(&keys[at])));
                }
                at += 1;
            }
        }
        Ok(())
    }

    /// Whether a stored row can be read, and should have an entry at this key.
    async fn has_entry(&mut self, index: &IndexDescriptor, stored: KeyValue, key: &Bytes) -> Result<bool, SqlError> {
        let row = match ValueLoader::new(&self.running.transaction).decode_indexed(self.table, stored).await {
            Err(error) if error.code == code::DATA_CORRUPTED => return Ok(false),
            row => row?,
        };
        let Ok(row) = self.complete(Ok(row)).await else { return Ok(false) };
        match self.expected.of(index, &[&row]).await {
            Err(error) if matches!(&error.code[..2], "22" | "54") => Ok(false),
            entries => Ok(entries?.iter().flatten().any(|entry| entry.key == *key)),
        }
    }

    /// Adds the virtual columns.
    async fn complete(&self, row: Result<Row, SqlError>) -> Result<Row, SqlError> {
        let mut row = row?;
        self.rules.compute_virtual(self.running, &mut row).await.map(|()| row)
    }

    fn named(&self, key: &[u8]) -> String {
        KeyFormatter::new(&self.running.catalog, &self.running.view).key(key)
    }

    fn report(&mut self, problem: &str, key: &[u8], detail: String) {
        self.problems.push([problem.to_owned(), self.named(key), detail].map(Datum::Text).into());
    }
}

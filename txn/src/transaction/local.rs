//! Reads and writes of [local tables](LocalTables), which need no request.
//!
//! ```text
//!   read     the write buffer, over the local rows
//!   commit   the table's buffered writes are applied to the local rows, if the rest of the transaction commits
//!   spill    the local rows become intents with sequence number 0, and the table is an ordinary one from then on
//! ```
//!
//! Every statement sees sequence number 0 and no savepoint undoes it, so the moved rows behave like committed ones. A
//! rollback removes the intents and leaves the table local.
//!
//! Invariant (`local_or_replicated`): a table's committed rows are either all local or all in the ranges. Otherwise:
//!
//! ```text
//!   half of the rows are moved and committed ─▶ one is deleted locally ─▶ the rest are moved ─▶ the row is back
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{Put, Request, RequestKind, Span};
use parking_lot::Mutex;

use super::{Page, ScanRequest, Transaction};
use crate::Error;
use crate::buffer::write_cost;
use crate::local_tables::{LocalTables, table_and_index};
use crate::mutation::{self, Mutant};
use crate::spans::{point, successor};

/// A transaction's use of its client's local tables.
pub(super) struct Local {
    tables: Arc<LocalTables>,
    /// The time to read at: the end of time, unless the transaction is historical.
    time: Timestamp,
    /// Locked after the transaction's `state`.
    changes: Mutex<Changes>,
}

#[derive(Default)]
struct Changes {
    /// Tables of which some rows may be intents.
    moving: BTreeSet<u32>,
    /// Those of them of which all rows are.
    moved: BTreeSet<u32>,
    /// The writes to apply after the commit.
    sealed: Vec<(Bytes, Option<Bytes>)>,
}

impl Transaction {
    /// Keeps the rows of these tables at the gateway. Only the first call counts.
    pub fn use_local(&self, tables: &Arc<LocalTables>) {
        let time = if self.historical { self.read_timestamp() } else { Timestamp::MAX };
        self.local.get_or_init(|| Local { tables: tables.clone(), time, changes: Mutex::default() });
    }

    /// Lets a fork read the tables that are local now.
    pub(super) fn share_local(&self, fork: &Transaction) {
        let Some(local) = self.local.get() else { return };
        let changes = Changes { moved: local.changes.lock().moved.clone(), ..Changes::default() };
        fork.local.get_or_init(|| Local {
            tables: local.tables.clone(),
            time: local.time,
            changes: Mutex::new(changes),
        });
    }

    /// Whether a table's rows are read at the gateway.
    pub fn is_local(&self, table: u32) -> bool {
        self.local.get().is_some_and(|local| {
            local.tables.history_start(table).is_some() && !local.changes.lock().moved.contains(&table)
        })
    }

    /// The local tables that the commit will leave in the ranges.
    pub fn replicated_tables(&self) -> BTreeSet<u32> {
        self.local.get().map(|local| local.changes.lock().moving.clone()).unwrap_or_default()
    }

    /// The local tables that have buffered writes, and the memory that those add at most.
    pub fn local_writes(&self) -> (BTreeSet<u32>, usize) {
        let mut tables = BTreeSet::new();
        let mut bytes = 0;
        if self.local.get().is_some() {
            let state = self.state.lock();
            for key in state.buffer.keys() {
                let Some(table) = self.local_table_of(key) else { continue };
                tables.insert(table);
                bytes += state.buffer.get(key).flatten().map_or(0, |value| write_cost(key, value.len()));
            }
        }
        (tables, bytes)
    }

    /// Moves a table's rows to the ranges, unless they are there already.
    ///
    /// # Errors
    /// As [`Transaction::put`] when it spills. If the transaction goes on, its commit finishes the move.
    pub async fn replicate(&self, table: u32) -> Result<(), Error> {
        let Some(local) = self.local.get().filter(|_| self.is_local(table)) else { return Ok(()) };
        local.changes.lock().moving.insert(table);

        let settings = &self.gateway.settings;
        let mut rows = local.tables.scan(table, .., false, local.time, |_| true).into_iter().peekable();
        while rows.peek().is_some() {
            let mut requests: Vec<Request> = Vec::new();
            {
                let mut state = self.state.lock();
                state.check_active()?;
                state.all_written = false;

                let sequence = if mutation::is(Mutant::MovedRowsUndone) { state.meta.sequence } else { 0 };
                state.spilled_through = state.spilled_through.max(sequence);
                let mut bytes = 0;
                while let Some(row) = rows.next_if(|_| bytes <= settings.write_batch_bytes) {
                    bytes += write_cost(&row.key, row.value.len());
                    state.anchor_at(&row.key);
                    state.intents.insert(point(row.key.clone()), settings.intent_span_bytes);
                    requests.push(
                        RequestKind::Put(Put { key: row.key, value: row.value, sequence, ..Put::default() }).into(),
                    );
                }
                self.keep_alive(&mut state);
            }
            self.send_writes(requests).await?;
        }

        local.changes.lock().moved.insert(table);
        Ok(())
    }

    /// Fixes which tables stay local, so that no later spill moves one. A commit does so by itself.
    ///
    /// REQUIRES: local tables are neither read nor written afterwards.
    ///
    /// # Errors
    /// As [`Transaction::replicate`].
    pub async fn seal_local(&self) -> Result<(), Error> {
        let Some(local) = self.local.get() else { return Ok(()) };
        for table in self.replicated_tables() {
            Box::pin(self.replicate(table)).await?;
        }

        let writes = self.state.lock().buffer.extract(|key| self.local_table_of(key).is_some());
        local.changes.lock().sealed.extend(writes);
        Ok(())
    }

    /// Applies the sealed writes. REQUIRES: the transaction has committed. Returns whether there were any.
    pub(super) fn commit_local(&self, commit_timestamp: Timestamp) -> bool {
        let Some(local) = self.local.get() else { return false };
        let Changes { moving, moved, sealed } = std::mem::take(&mut *local.changes.lock());
        assert!(moving == moved, "local_or_replicated: a part of a local table was committed to the ranges");

        let wrote = !sealed.is_empty();
        local.tables.apply(sealed, commit_timestamp);
        moved.into_iter().for_each(|table| local.tables.remove(table));
        wrote
    }

    /// The local table that a key belongs to.
    pub(super) fn local_table_of(&self, key: &[u8]) -> Option<u32> {
        self.local.get()?;
        table_and_index(key).map(|(table, _)| table).filter(|table| self.is_local(*table))
    }

    /// The committed value of a key; `None` if the key is not local.
    pub(super) fn get_local(&self, key: &[u8]) -> Option<Option<Bytes>> {
        let table = self.local_table_of(key)?;
        self.local.get().map(|local| local.tables.get(table, key, local.time))
    }

    /// A page of committed rows; `None` if the span is not local.
    pub(super) fn scan_local(&self, request: &ScanRequest) -> Option<Page> {
        let table = self.local_table_of(&request.start)?;
        let reached = |used: u64, limit: u64| limit > 0 && used >= limit;
        let (mut count, mut bytes, mut first_left) = (0, 0, None);

        let span = request.start.clone()..request.end.clone();
        let local = self.local.get()?;
        let rows = local.tables.scan(table, span, request.reverse, local.time, |row| {
            if reached(count, request.max_rows) || reached(bytes, request.max_bytes) {
                first_left = Some(row.key.clone());
            }
            count += 1;
            bytes += (row.key.len() + row.value.len()) as u64;
            first_left.is_none()
        });

        let resume = first_left.map(|key| match request.reverse {
            true => Span { start: request.start.clone(), end: successor(&key) },
            false => Span { start: key, end: request.end.clone() },
        });
        Some(Page { rows, resume })
    }
}

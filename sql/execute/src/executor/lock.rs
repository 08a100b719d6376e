//! FOR UPDATE and its kin. Rows are read as any others, and then locked by their keys, some at a time.
//!
//! If one has changed since the snapshot, the transaction moves on and the statement is executed again, with the locks that it has: so
//! it gives the newest rows, and only such as satisfy it.
//!
//! SKIP LOCKED passes over such a row instead, as it would have a moment earlier. No commit verifies the rows that it has
//! passed over, so the workers of a queue do not conflict at any level.

mod requalify;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Expr, LockPhase, LockWait, LockedTable, RowLock, Traits};
use sql_context::memory::PIECE_BYTES;
use sql_error::{SqlError, code};
use sql_plan::physical::{PhysicalNode, PhysicalPlan, Scan};
use sql_types::Datum;
use txn::{Isolation, LockStrength, Timestamp, WaitPolicy};

use super::buffer::RowBuffer;
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result, aside_async};
use crate::ChangedRows;
use crate::Running;
use crate::codec::located_key;
use crate::row_lock::with_changed_keys;
use requalify::Requalifier;

/// Rows that are locked at a time, each time at the cost of a round of consensus.
const BATCH_ROWS: usize = 256;

pub(super) fn open<'p>(
    rel: &'p PhysicalPlan,
    tables: &'p [LockedTable],
    wanted: &'p [Expr],
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let isolation = run.running.transaction.isolation();
    let requalifies = tables[0].phase != LockPhase::Recheck
        && rows_requested(run.running).is_some()
        && isolation == Isolation::ReadCommitted;
    for locked in tables.iter().filter(|locked| requalifies || relies_on_locks(locked, isolation)) {
        rel.walk(&mut |below| {
            if let PhysicalNode::Scan(scan) = &below.node
                && is_scan_of(scan, locked)
            {
                run.skipping.insert(scan.first);
            }
        });
    }
    let snapshot = run.running.transaction.read_timestamp();
    let demanded = if super::demand::feeds_result(rel, run.plan) { run.rows_left } else { usize::MAX };

    // Without a volatile routine, the only writes are the statement's own, whose batches must not show.
    let skips_changed = tables[0].phase != LockPhase::Acquire && run.plan.traits.has(Traits::SEES_WRITES);
    let changed = run.running.routines.as_ref().and_then(|routines| routines.changed_rows.as_deref());
    let changed = changed.filter(|_| skips_changed);
    let input_writes = changed.is_some() && rel.traits().has(Traits::SEES_WRITES);
    Ok(Box::new(LockRows {
        skipped_on_read: changed.filter(|_| input_writes),
        skipped_on_return: changed.filter(|_| !input_writes),
        keeps_claimed: input_writes && super::demand::may_stop_early(run.plan, run.demand),
        keys: Vec::new(),
        input: Cursor::below(rel),
        columns: &rel.columns,
        tables,
        snapshot,
        requalifier: requalifies.then(|| Requalifier::new(rel, tables, snapshot)),
        wanted: match tables[0].phase {
            LockPhase::Recheck => 1,
            _ => run.row_count(wanted)?.unwrap_or(usize::MAX).min(demanded),
        },
        rows: RowBuffer::default(),
        locked: Vec::new().into_iter(),
        left_off_at: Vec::new(),
    }))
}

/// Whether the scans of a table go unverified, because locks keep the returned rows as they are.
fn relies_on_locks(locked: &LockedTable, isolation: Isolation) -> bool {
    match isolation {
        _ if locked.wait != LockWait::SkipLocked => false,
        Isolation::ReadCommitted => true,
        // Its commit verifies no reads, so they only keep the snapshot from moving.
        Isolation::RepeatableRead => false,
        // A key share lock lets the other columns change.
        Isolation::Serializable => !matches!(locked.strength, RowLock::KeyShare),
    }
}

/// Whether a scan reads the rows of a locked table, or those of one of its descendants.
pub(super) fn is_scan_of(scan: &Scan, locked: &LockedTable) -> bool {
    let hierarchies = scan.membership.as_ref().zip(locked.hierarchy.as_ref());
    locked.key.iter().any(|id| scan.position(*id).is_some())
        || hierarchies.is_some_and(|(member, hierarchy)| Arc::ptr_eq(&member.hierarchy, hierarchy))
}

fn rows_requested(running: &Running) -> Option<usize> {
    running.routines.as_ref().and_then(|routines| *routines.rows_requested.lock())
}

struct LockRows<'p> {
    input: Cursor<'p>,
    columns: &'p [ColumnId],
    tables: &'p [LockedTable],
    /// No row of the input was read earlier.
    snapshot: Timestamp,
    /// Present if the statement cannot be restarted, and a conflict must not fail it.
    requalifier: Option<Requalifier<'p>>,
    /// How many more rows are likely to be asked for.
    wanted: usize,
    /// The batch at hand, and the places in it of those that are still to be given.
    rows: RowBuffer,
    locked: std::vec::IntoIter<usize>,
    /// The keys of each row in the batch, by table.
    keys: Vec<Vec<Bytes>>,
    /// An input that changes rows is checked as it is read: without batches, a row would be returned before the next is computed.
    skipped_on_read: Option<&'p ChangedRows>,
    skipped_on_return: Option<&'p ChangedRows>,
    /// A row is returned although computing it has changed it. Otherwise `SELECT claim(id) … LIMIT 1` would claim every row.
    keeps_claimed: bool,
    /// The input's last row, which it must find again.
    left_off_at: Vec<Datum>,
}

impl<'p> Operator<'p> for LockRows<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            loop {
                let is_current =
                    |at: &usize| self.skipped_on_return.is_none_or(|rows| !rows.includes_any(&self.keys[*at]));
                if let Some(at) = self.locked.find(is_current) {
                    self.wanted = self.wanted.saturating_sub(1);
                    return self.rows.load(at, self.columns, &mut run.row).map(|()| true);
                }
                let keys = self.read_batch(run).await?;
                if keys.is_empty() {
                    let Some(requalifier) = &mut self.requalifier else { return Ok(false) };
                    (self.rows, self.keys) = Box::pin(requalifier.next_arrival(run)).await?;
                    if self.keys.is_empty() {
                        return Ok(false);
                    }
                    self.locked = Vec::from_iter(0..self.keys.len()).into_iter();
                    continue;
                }

                let mut places = Vec::from_iter(0..keys.len());
                if let Some(requalifier) = &mut self.requalifier {
                    (self.rows, self.keys) = Box::pin(requalifier.lock(&self.rows, &keys, run)).await?;
                    places = Vec::from_iter(0..self.keys.len());
                } else {
                    let locking = lock_batch(run.running, self.tables, self.snapshot, &keys, &mut places);
                    aside_async(run.account.as_deref(), locking).await?;
                    self.keys = keys;
                }
                self.locked = places.into_iter();
            }
        })
    }
}

impl<'p> LockRows<'p> {
    /// Reads the next rows, and answers each one's keys, by table.
    async fn read_batch(&mut self, run: &mut Execution<'p>) -> Result<Vec<Vec<Bytes>>> {
        self.columns.iter().zip(self.left_off_at.drain(..)).for_each(|(id, value)| run.row[*id] = value);
        self.rows = RowBuffer::default();
        let wanted = self.wanted.min(rows_requested(run.running).unwrap_or(usize::MAX));
        let (mut keys, most) = (Vec::new(), wanted.clamp(1, Shortcut::LockBatches.batch_rows(BATCH_ROWS)));
        while keys.len() < most && self.rows.bytes() < PIECE_BYTES {
            let before = self.skipped_on_read.filter(|_| self.keeps_claimed).map_or(u64::MAX, ChangedRows::latest);
            if !self.input.next(run).await? {
                break;
            }

            let of_row = row_keys(self.tables, |id| &run.row[id])?;
            if self.skipped_on_read.is_none_or(|rows| !rows.included_any_at(&of_row, before)) {
                run.keep(self.columns, &mut self.rows)?;
                keys.push(of_row);
            }
        }
        Shortcut::LockBatches.reached_if(keys.len() > 1);
        self.left_off_at = run.values(self.columns).cloned().collect();
        Ok(keys)
    }
}

/// The keys of the stored rows that a query's row is made of.
pub(super) fn row_keys<'r>(tables: &[LockedTable], value: impl Fn(ColumnId) -> &'r Datum) -> Result<Vec<Bytes>> {
    let key_of = |locked: &LockedTable| {
        located_key(&locked.table, locked.hierarchy.as_deref(), locked.key.iter().map(|id| value(*id).clone()))
    };
    tables.iter().map(key_of).collect()
}

/// Locks the rows in these places of a batch, and takes out the places of those that are skipped.
async fn lock_batch(
    running: &Running,
    tables: &[LockedTable],
    snapshot: Timestamp,
    keys: &[Vec<Bytes>],
    places: &mut Vec<usize>,
) -> Result<()> {
    for (column, table) in tables.iter().enumerate() {
        if table.phase != LockPhase::Recheck {
            lock(running, table, snapshot, |at: usize| &keys[at][column], places).await?;
        }
    }
    Ok(())
}

/// The same for one table.
async fn lock<'k>(
    running: &Running,
    LockedTable { table, strength, wait, .. }: &LockedTable,
    snapshot: Timestamp,
    key_of: impl Fn(usize) -> &'k Bytes,
    places: &mut Vec<usize>,
) -> Result<()> {
    let strength = match strength {
        RowLock::KeyShare => LockStrength::KeyShare,
        RowLock::Share => LockStrength::Share,
        RowLock::NoKeyUpdate => LockStrength::NoKeyUpdate,
        RowLock::Update => LockStrength::Exclusive,
    };
    let policy = match wait {
        LockWait::Wait => WaitPolicy::Wait,
        LockWait::NoWait => WaitPolicy::NoWait,
        LockWait::SkipLocked => WaitPolicy::Skip(snapshot),
    };
    loop {
        let keys: Vec<Bytes> = places.iter().map(|at| key_of(*at).clone()).collect();
        match (running.transaction.lock(&keys, strength, policy).await, wait) {
            (Err(txn::Error::LockTimeout(held)), LockWait::SkipLocked) if keys.contains(&held.key) => {
                places.retain(|at| *key_of(*at) != held.key);
            }
            (Err(txn::Error::LockTimeout(_)), LockWait::NoWait) => {
                let message = format!("could not obtain lock on row in relation \"{}\"", table.name);
                return Err(SqlError::new(code::LOCK_NOT_AVAILABLE, message));
            }
            (Ok(_), _) if strength == LockStrength::KeyShare => {
                let changed = Box::pin(with_changed_keys(running, &keys, snapshot)).await?;
                places.retain(|at| !changed.contains(key_of(*at)));
                if !changed.is_empty() && *wait != LockWait::SkipLocked {
                    // These reads are outdated, so the refresh restarts the statement or fails.
                    running.transaction.get_many(changed, LockStrength::None).await?;
                    Box::pin(running.transaction.refresh_to_now()).await?;
                }
                return Ok(());
            }
            (answer, _) => return Ok(answer.map(|_| ())?),
        }
    }
}

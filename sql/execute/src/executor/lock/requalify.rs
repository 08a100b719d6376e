//! Locks a cursor's rows at READ COMMITTED. A fetch cannot restart its query, so it evaluates it again for each changed row.
//!
//! ```text
//!   a row of the cursor's snapshot ─▶ lock it, at a new snapshot ─┬─ unchanged ─▶ return it
//!                                                                 └─ changed ───▶ run the query for this primary key alone
//! ```
//!
//! A changed row may have moved to another key, and another row may have taken its place. So after any change, the cursor
//! ends with the matching rows that other transactions have written. A restarted statement would return those too.
//!
//! Source: PostgreSQL's EvalPlanQual. There the unlocked tables of a join keep their old rows, while here they are read again.

use bytes::Bytes;
use sql_bind::tree::{Columns, Expr, LockWait, LockedTable};
use sql_error::stack::level;
use sql_error::{SqlError, code};
use sql_plan::physical::{Access, Equal, Path, PhysicalNode, PhysicalPlan, Scan};
use sql_types::Datum;
use txn::{GetOptions, ReadKind, Timestamp};

use super::{is_scan_of, lock_batch, row_keys};
use crate::executor::buffer::{KeyTable, RowBuffer};
use crate::executor::cursor::Cursor;
use crate::executor::{Execution, Result, aside_async};

/// See the module.
pub(super) struct Requalifier<'p> {
    /// The locking operator. Its columns include the keys of its tables.
    rel: &'p PhysicalPlan,
    tables: &'p [LockedTable],
    /// The same with SKIP LOCKED, which also skips the rows that have changed since a snapshot.
    if_unchanged: Vec<LockedTable>,
    snapshot: Timestamp,
    /// The keys whose current rows have all been returned. A join may bring them up again.
    requalified: KeyTable,
    /// The keys that the cursor has locked. Empty with SKIP LOCKED, which does not search for moved rows.
    visited: KeyTable,
    /// A row has changed since the last search for moved rows.
    may_have_lost_row: bool,
    /// The rows that this search has found, and the places of those that are left.
    arrivals: RowBuffer,
    arrivals_left: std::ops::Range<usize>,
}

impl<'p> Requalifier<'p> {
    pub fn new(rel: &'p PhysicalPlan, tables: &'p [LockedTable], snapshot: Timestamp) -> Self {
        let if_unchanged =
            tables.iter().map(|table| LockedTable { wait: LockWait::SkipLocked, ..table.clone() }).collect();
        Requalifier {
            rel,
            tables,
            if_unchanged,
            snapshot,
            requalified: KeyTable::default(),
            visited: KeyTable::default(),
            may_have_lost_row: false,
            arrivals: RowBuffer::default(),
            arrivals_left: 0..0,
        }
    }

    /// Locks a batch. Returns its current rows, and their keys.
    pub async fn lock(
        &mut self,
        batch: &RowBuffer,
        keys: &[Vec<Bytes>],
        run: &mut Execution<'p>,
    ) -> Result<(RowBuffer, Vec<Vec<Bytes>>)> {
        // One request suffices for a free row. In a batch, passing a row and waiting for it later could cause a deadlock.
        let mut unchanged = if keys.len() == 1 { self.lock_unchanged(keys, vec![0], run).await? } else { Vec::new() };
        let mut locked = unchanged.clone();
        if locked.is_empty() {
            locked = self.lock_latest(keys, run).await?;
            unchanged = self.lock_unchanged(keys, locked.clone(), run).await?;
        }

        let mut rows = RowBuffer::default();
        let mut returned_keys = Vec::new();
        let may_skip = self.tables.iter().all(|table| table.wait == LockWait::SkipLocked);
        for at in locked {
            if !may_skip {
                self.visited.insert(&joined(&keys[at]), run)?;
                self.may_have_lost_row |= !unchanged.contains(&at);
            }

            if self.requalified.get(&joined(&keys[at]))?.is_some() {
                continue;
            }

            batch.load(at, &self.rel.columns, &mut run.row)?;
            if unchanged.contains(&at) {
                run.keep(&self.rel.columns, &mut rows)?;
            } else {
                let current = self.requalify(&keys[at], run).await?;
                for place in 0..current.len() {
                    current.load(place, &self.rel.columns, &mut run.row)?;
                    run.keep(&self.rel.columns, &mut rows)?;
                }
            }
            returned_keys.resize(rows.len(), keys[at].clone());
        }
        Ok((rows, returned_keys))
    }

    /// After the end of the input: locks and returns the next rows that may be vanished ones under a new key.
    pub async fn next_arrival(&mut self, run: &mut Execution<'p>) -> Result<(RowBuffer, Vec<Vec<Bytes>>)> {
        loop {
            if self.arrivals_left.is_empty() && std::mem::take(&mut self.may_have_lost_row) {
                let found = self.find_arrivals(run).await?;
                self.arrivals_left = 0..found.len();
                self.arrivals = found;
            }
            let Some(at) = self.arrivals_left.next() else { return Ok((RowBuffer::default(), Vec::new())) };

            let arrival = self.arrivals.get(at)?;
            let keys = self.load(&arrival, run)?;
            if !self.visited.insert(&joined(&keys), run)?
                || self.lock_latest(std::slice::from_ref(&keys), run).await?.is_empty()
            {
                continue;
            }
            let current = self.requalify(&keys, run).await?;
            if !self.may_have_lost_row && !contains(&current, &arrival)? {
                // A row that only fails a condition with side effects has not moved, and calls for no further search.
                let mut rel = self.rel.inputs[0].clone();
                drop_effectful_conditions(&mut rel);
                restrict(&mut rel, self.tables, &run.row)?;
                let candidates = self.current_rows(rel, run).await?;
                self.may_have_lost_row = !contains(&candidates, &arrival)?;
            }

            let returned_keys = vec![keys; current.len()];
            if !returned_keys.is_empty() {
                return Ok((current, returned_keys));
            }
        }
    }

    /// The input's current rows that other transactions have written since the snapshot.
    async fn find_arrivals(&self, run: &mut Execution<'p>) -> Result<RowBuffer> {
        let mut rel = self.rel.inputs[0].clone();
        drop_effectful_conditions(&mut rel);
        if rel.traits().has_side_effects() || run.running.transaction.read_timestamp() != self.snapshot {
            let message = "could not serialize access due to concurrent update";
            return Err(SqlError::new(code::SERIALIZATION_FAILURE, message));
        }

        let mut arrivals = RowBuffer::default();
        let current = self.current_rows(rel, run).await?;
        for start in (0..current.len()).step_by(super::BATCH_ROWS) {
            let places = start..current.len().min(start + super::BATCH_ROWS);
            let mut keys = Vec::new();
            for at in places.clone() {
                keys.extend(self.load(&current.get(at)?, run)?);
            }
            let old = values_of(&keys, ReadKind::Unverified, run).await?;
            let new = values_of(&keys, ReadKind::Newest, run).await?;
            let versions = old.chunks(self.tables.len()).zip(new.chunks(self.tables.len()));
            for (at, (old, new)) in places.zip(versions) {
                // A row that is already gone may have moved once more. Locking it finds that out.
                if old != new || new.contains(&None) {
                    current.load(at, &self.rel.columns, &mut run.row)?;
                    run.keep(&self.rel.columns, &mut arrivals)?;
                }
            }
        }
        Ok(arrivals)
    }

    /// Makes a row the current one, and returns its keys.
    fn load(&self, row: &[Datum], run: &mut Execution<'p>) -> Result<Vec<Bytes>> {
        for (id, value) in self.rel.columns.iter().zip(row) {
            run.row[*id].clone_from(value);
        }
        row_keys(self.tables, |id| &run.row[id])
    }

    /// Locks those rows at `places` that are free and have not changed, and returns their places.
    async fn lock_unchanged(
        &self,
        keys: &[Vec<Bytes>],
        mut places: Vec<usize>,
        run: &mut Execution<'p>,
    ) -> Result<Vec<usize>> {
        let locking = lock_batch(run.running, &self.if_unchanged, self.snapshot, keys, &mut places);
        aside_async(run.account.as_deref(), locking).await?;
        Ok(places)
    }

    /// Locks all rows as their clauses say, whether or not they have changed. Returns the places of those not skipped.
    async fn lock_latest(&self, keys: &[Vec<Bytes>], run: &mut Execution<'p>) -> Result<Vec<usize>> {
        let running = run.running;
        loop {
            let statement = running.transaction.nest_with_snapshot();
            let mut places = Vec::from_iter(0..keys.len());
            let locking = lock_batch(running, self.tables, running.transaction.read_timestamp(), keys, &mut places);
            let outcome = aside_async(run.account.as_deref(), locking).await;
            match outcome {
                Err(_) if statement.can_rewind() => statement.rewind()?,
                outcome => return outcome.map(|()| places),
            }
        }
    }

    /// The rows that the input now has for the keys in the current row.
    async fn requalify(&mut self, keys: &[Bytes], run: &mut Execution<'p>) -> Result<RowBuffer> {
        let mut rel = self.rel.inputs[0].clone();
        restrict(&mut rel, self.tables, &run.row)?;
        let rows = self.current_rows(rel, run).await?;

        self.requalified.insert(&joined(keys), run)?;
        Ok(rows)
    }

    /// Runs a variant of the input at a new snapshot.
    async fn current_rows(&self, rel: PhysicalPlan, run: &mut Execution<'p>) -> Result<RowBuffer> {
        let plan = run.plan.part(rel, Vec::new(), run.plan.traits);

        loop {
            let statement = run.running.transaction.nest_with_snapshot();
            let mut inner = Execution { account: run.account.clone(), ..Execution::new(run.running, &plan) };
            let mut cursor = Cursor::new(&plan.root);
            let mut rows = RowBuffer::default();
            let error = loop {
                let found = cursor.next(&mut inner).await;
                match found {
                    Ok(true) => inner.keep(&self.rel.columns, &mut rows)?,
                    Ok(false) => return Ok(rows),
                    Err(error) => break error,
                }
            };

            // Only the session could undo the effects of routines.
            if !statement.can_rewind() || plan.root.traits().has_side_effects() {
                return Err(error);
            }
            statement.rewind()?;
        }
    }
}

/// One key for the keys of a row's tables.
fn joined(keys: &[Bytes]) -> Vec<u8> {
    keys.iter().flat_map(|key| key.len().to_le_bytes().into_iter().chain(key.iter().copied())).collect()
}

fn contains(rows: &RowBuffer, row: &[Datum]) -> Result<bool> {
    for at in 0..rows.len() {
        if rows.get(at)? == row {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn values_of(keys: &[Bytes], kind: ReadKind, run: &mut Execution<'_>) -> Result<Vec<Option<Bytes>>> {
    let running = run.running;
    let read = running.transaction.get_within(keys, GetOptions { kind, ..GetOptions::default() }, usize::MAX);
    Ok(aside_async(run.account.as_deref(), read).await?)
}

fn drop_effectful_conditions(rel: &mut PhysicalPlan) {
    rel.inputs.iter_mut().for_each(|input| level(|| drop_effectful_conditions(input)));
    if let PhysicalNode::Filter { conditions } = &mut rel.node {
        conditions.retain(|condition| !condition.traits.has_side_effects());
    }
}

/// Makes each scan of a locked table read only the primary key that `row` has.
fn restrict(rel: &mut PhysicalPlan, tables: &[LockedTable], row: &[Datum]) -> Result<()> {
    rel.lookahead_rows = 0;
    rel.inputs.iter_mut().try_for_each(|input| level(|| restrict(input, tables, row)))?;
    let PhysicalNode::Scan(scan) = &mut rel.node else { return Ok(()) };
    let Some(locked) = tables.iter().find(|locked| is_scan_of(scan, locked)) else { return Ok(()) };

    let access = Access { paths: Vec::from_iter(path_to_row(scan, locked, row)?), ..Access::default() };
    let conditions = std::mem::replace(&mut scan.access, access).implied;

    let columns = std::mem::take(&mut rel.columns);
    let tested = conditions.iter().flat_map(Expr::columns).filter(|id| scan.position(*id).is_some());
    rel.columns = Vec::from_iter(Columns::from_iter(tested.chain(columns.iter().copied())));
    *rel = std::mem::take(rel).filter(conditions);
    rel.columns = columns;
    Ok(())
}

/// `None` if the row belongs to another table of the hierarchy.
fn path_to_row(scan: &Scan, locked: &LockedTable, row: &[Datum]) -> Result<Option<Path>> {
    let locator = Vec::from_iter(locked.key.iter().map(|id| row[*id].clone()));
    let (table, key) = match &locked.hierarchy {
        Some(hierarchy) => hierarchy.locate(&locator)?,
        None => (&locked.table, locator),
    };

    let types = table.primary_positions.iter().map(|position| table.columns[*position].ty);
    let equal = key.into_iter().zip(types).map(|(value, ty)| Equal::Value(Expr::constant(value, ty))).collect();
    Ok((table.id == scan.table.id).then_some(Path { equal, ..Path::default() }))
}

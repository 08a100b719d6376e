//! The row executor's groups and aggregates.
//!
//! Groups live in a hash table. Arguments that cannot be accumulated at once are deferred to an external sort, and accumulated when
//! their group is returned. This applies to calls with DISTINCT or ORDER BY and, once the table is too large for memory, to new
//! groups and to calls whose state grows with each row. User-defined aggregates are always deferred, after the other calls, so
//! that only one of their states exists at a time.
//!
//! ```text
//!   sort key                                                    value
//!   set, position in the table,      call, ORDER BY, DISTINCT   arguments
//!   set, NOT_IN_TABLE, grouping key                             values of the grouping columns
//!   set, NOT_IN_TABLE, grouping key, call, ORDER BY, DISTINCT   arguments
//! ```

use std::collections::VecDeque;

use futures::future::BoxFuture;
use sql_bind::tree::{Aggregate, AggregateCall, ColumnId};
use sql_functions::Accumulator;
use sql_plan::physical::PhysicalPlan;
use sql_storage::pack;
use sql_types::{Datum, row_bytes};

use super::buffer::{KeyMap, load, packed, put_key, put_sort_key, unpacked};
use super::cursor::{Cursor, Opened, Operator};
use super::runs::Runs;
use super::sorter::{Entry, Sorted, Sorter};
use super::user_aggregate::UserState;
use super::{Execution, Result};

const NOT_IN_TABLE: u32 = u32::MAX;

/// The memory that a hash table entry takes besides its key and accumulators, including unused capacity.
const ENTRY_BYTES: usize = 160;

struct Group {
    set: usize,
    position: u32,
    /// The values of the set's keys, packed.
    keys: Vec<u8>,
    accumulators: Vec<Accumulator>,
}

pub(super) async fn open<'p>(
    rel: &'p PhysicalPlan,
    aggregate: &'p Aggregate,
    run: &mut Execution<'p>,
) -> Result<Opened<'p>> {
    let sets = sets_of(aggregate);
    let mut table = GroupTable::new(aggregate);

    // A total has its row even if there is no input.
    let totals: Vec<Option<u32>> = (0..sets.len())
        .map(|set| sets[set].is_empty().then(|| table.position(set, run)).transpose())
        .collect::<Result<_>>()?;
    let mut input = Cursor::below(rel);
    let mut args = Vec::new();
    while input.next(run).await? {
        for (set, total) in totals.iter().enumerate() {
            let position = total.map_or_else(|| table.position(set, run), Ok)?;
            table.add_row(set, position, &mut args, run).await?;
        }
        table.is_full = table.is_full || run.overflow(table.bytes).is_some();
    }
    Ok(Box::new(table.finish()?))
}

/// Aggregates input in which the rows of each group are adjacent.
pub(super) fn streaming<'p>(rel: &'p PhysicalPlan, aggregate: &'p Aggregate) -> Opened<'p> {
    Box::new(StreamedGroups { aggregate, input: Runs::below(rel, aggregate.keys.clone()) })
}

struct StreamedGroups<'p> {
    aggregate: &'p Aggregate,
    input: Runs<'p>,
}

impl<'p> Operator<'p> for StreamedGroups<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if !self.input.next_run(run).await? {
                return Ok(false);
            }

            let mut table = GroupTable::new(self.aggregate);
            let position = table.position(0, run)?;
            let mut args = Vec::new();
            loop {
                table.add_row(0, position, &mut args, run).await?;
                if !self.input.next_row(run).await? {
                    return table.finish()?.next(run).await;
                }
            }
        })
    }
}

fn sets_of(aggregate: &Aggregate) -> &[Vec<ColumnId>] {
    aggregate.sets.as_ref().map_or(std::slice::from_ref(&aggregate.keys), |(_, sets)| sets)
}

/// The start of a sort key.
fn prefix(set: usize, position: u32) -> [u8; 8] {
    ((set as u64) << u32::BITS | u64::from(position)).to_be_bytes()
}

/// A call's part of a sort key.
fn call_number(aggregate: &Aggregate, index: usize) -> usize {
    if aggregate.calls[index].1.user.is_some() { aggregate.calls.len() + index } else { index }
}

/// Whether a call's state contains all its arguments.
fn collects(call: &AggregateCall) -> bool {
    call.function.name.ends_with("_agg") || call.function.is_ordered_set()
}

struct GroupTable<'p> {
    aggregate: &'p Aggregate,
    /// For each set, the positions of its groups.
    positions: Vec<KeyMap<u32>>,
    groups: Vec<Group>,
    bytes: usize,
    is_full: bool,
    /// The current row is the first of its group.
    is_new_group: bool,
    deferred: Sorter,
    /// The current row's grouping key.
    key: Vec<u8>,
    /// The sort entry under construction.
    entry: Vec<u8>,
}

impl<'p> GroupTable<'p> {
    fn new(aggregate: &'p Aggregate) -> Self {
        GroupTable {
            aggregate,
            positions: vec![KeyMap::default(); sets_of(aggregate).len()],
            groups: Vec::new(),
            bytes: 0,
            is_full: false,
            is_new_group: false,
            deferred: Sorter::new(None),
            key: Vec::new(),
            entry: Vec::new(),
        }
    }

    /// Finds or creates the current row's group in a set.
    fn position(&mut self, set: usize, run: &Execution<'p>) -> Result<u32> {
        let ids = &sets_of(self.aggregate)[set];
        self.is_new_group = false;
        self.key.clear();
        put_key(&mut self.key, run.values(ids))?;
        if let Some(position) = self.positions[set].get(&self.key) {
            return Ok(*position);
        }
        if self.is_full {
            self.begin_entry(set, NOT_IN_TABLE);
            return self.defer(run.values(ids), run).map(|()| NOT_IN_TABLE);
        }

        let position = self.groups.len() as u32;
        let keys = packed(run.values(ids));
        let accumulators = vec![Accumulator::default(); self.aggregate.calls.len()];
        self.bytes += ENTRY_BYTES + self.key.len() + keys.capacity() + size_of_val(&accumulators[..]);
        self.positions[set].insert(self.key.clone(), position);
        self.groups.push(Group { set, position, keys, accumulators });
        self.is_new_group = !ids.is_empty();
        Ok(position)
    }

    /// Adds the current row to a group. `args` is scratch space.
    async fn add_row(
        &mut self,
        set: usize,
        position: u32,
        args: &mut Vec<Datum>,
        run: &mut Execution<'p>,
    ) -> Result<()> {
        for (index, (_, call)) in self.aggregate.calls.iter().enumerate() {
            if call.filter.is_none() || run.all_hold(call.filter.as_slice()).await? {
                args.clear();
                run.eval_into(&call.args, args).await?;
                self.add(set, position, index, args, run)?;
            }
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Groups<'p>> {
        let aggregate = self.aggregate;
        if self.positions.len() > 1 {
            self.groups.sort_by_key(|group| group.set);
        }

        let mut deferred = self.deferred.finish()?;
        let user_prefix = aggregate.calls.iter().any(|(_, call)| call.user.is_some()).then(Vec::new);
        Ok(Groups { aggregate, groups: self.groups.into(), next_deferred: deferred.pop()?, deferred, user_prefix })
    }

    /// Accumulates or defers the current row's arguments for the call at `index`.
    fn add(
        &mut self,
        set: usize,
        position: u32,
        index: usize,
        args: &mut Vec<Datum>,
        run: &Execution<'p>,
    ) -> Result<()> {
        let call = &self.aggregate.calls[index].1;
        let is_deferred =
            call.user.is_some() || call.is_distinct || !call.order.is_empty() || (self.is_full && collects(call));
        if !is_deferred && position != NOT_IN_TABLE {
            // Deferring cannot shrink the state of a single group. Other calls may keep one value, such as a maximum.
            if !self.aggregate.keys.is_empty() && collects(call) {
                self.bytes += 2 * row_bytes(args);
            } else if self.is_new_group {
                self.bytes += args.first().map_or(0, Datum::heap_bytes);
            }
            let accumulator = &mut self.groups[position as usize].accumulators[index];
            return accumulator.add(&call.function, args, &run.running.view.types);
        }

        self.begin_entry(set, position);
        self.entry.extend((call_number(self.aggregate, index) as u32).to_be_bytes());
        put_sort_key(&mut self.entry, &call.order, args)?;
        if call.is_distinct {
            put_key(&mut self.entry, &*args)?;
            for arg in args.iter_mut() {
                *arg = sql_functions::uncollated(std::mem::take(arg))?;
            }
        }
        self.defer(args[..call.function.arity()].iter(), run)
    }

    fn begin_entry(&mut self, set: usize, position: u32) {
        self.entry.clear();
        self.entry.extend(prefix(set, position));
        if position == NOT_IN_TABLE {
            // With its length, no key is a prefix of another.
            self.entry.extend((self.key.len() as u32).to_be_bytes());
            self.entry.extend_from_slice(&self.key);
        }
    }

    /// Completes the entry with its values, and adds it to the sort.
    fn defer<'v>(&mut self, values: impl Iterator<Item = &'v Datum>, run: &Execution<'p>) -> Result<()> {
        let key_len = self.entry.len();
        values.for_each(|value| pack(&mut self.entry, value));
        self.deferred.push(&self.entry, key_len, run)
    }
}

/// Merges the table's groups with the deferred entries, which are in the same order.
struct Groups<'p> {
    aggregate: &'p Aggregate,
    groups: VecDeque<Group>,
    next_deferred: Option<Entry>,
    deferred: Sorted,
    /// The start of the current group's sort keys, if there are user-defined aggregates.
    user_prefix: Option<Vec<u8>>,
}

impl<'p> Groups<'p> {
    fn next_group(&mut self, run: &mut Execution<'p>) -> Result<Option<Group>> {
        let comes_first = |group: &mut Group| {
            self.next_deferred.as_ref().is_none_or(|entry| prefix(group.set, group.position)[..] <= *entry.key())
        };
        if let Some(mut group) = self.groups.pop_front_if(comes_first) {
            self.add_deferred(&prefix(group.set, group.position), &mut group, run)?;
            return Ok(Some(group));
        }

        let Some(first) = std::mem::replace(&mut self.next_deferred, self.deferred.pop()?) else { return Ok(None) };
        let mut group = Group {
            set: leading_number(first.key()).expect("a sort key starts with its set"),
            position: NOT_IN_TABLE,
            keys: first.value().to_vec(),
            accumulators: vec![Accumulator::default(); self.aggregate.calls.len()],
        };
        self.add_deferred(first.key(), &mut group, run)?;
        Ok(Some(group))
    }

    fn add_deferred(&mut self, prefix: &[u8], group: &mut Group, run: &mut Execution<'p>) -> Result<()> {
        if let Some(kept) = &mut self.user_prefix {
            prefix.clone_into(kept);
        }

        let calls = self.aggregate.calls.len();
        let is_built_in =
            |entry: &mut Entry| entry.key().strip_prefix(prefix).is_some_and(|rest| leading_number(rest) < Some(calls));
        let mut previous: Option<Entry> = None;
        while let Some(entry) = self.next_deferred.take_if(is_built_in) {
            self.next_deferred = self.deferred.pop()?;
            run.spend(entry.value().len())?;

            let Some(index) = leading_number(&entry.key()[prefix.len()..]) else { continue };
            let call = &self.aggregate.calls[index].1;
            if !call.is_distinct || previous.is_none_or(|previous| previous.key() != entry.key()) {
                group.accumulators[index].add(
                    &call.function,
                    &mut unpacked(entry.value())?,
                    &run.running.view.types,
                )?;
            }
            previous = Some(entry);
        }
        Ok(())
    }

    /// Writes the next group's keys and built-in aggregates into their columns.
    fn load_group(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        let Some(group) = self.next_group(run)? else { return Ok(false) };
        if let Some((which, _)) = &self.aggregate.sets {
            run.set_null(&self.aggregate.keys);
            run.row[*which] = Datum::Int4(group.set as i32);
        }
        load(&group.keys, &sets_of(self.aggregate)[group.set], &mut run.row)?;
        for ((id, call), accumulator) in self.aggregate.calls.iter().zip(group.accumulators) {
            run.row[*id] = accumulator.finish(&call.function)?;
        }
        Ok(true)
    }

    async fn compute_user_calls(&mut self, group: Vec<u8>, run: &mut Execution<'p>) -> Result<()> {
        let aggregate = self.aggregate;
        for (index, (id, call)) in aggregate.calls.iter().enumerate() {
            let Some(user) = &call.user else { continue };
            let prefix = [&group[..], &(call_number(aggregate, index) as u32).to_be_bytes()].concat();

            let mut state = UserState::new(user, run).await?;
            let mut previous: Option<Entry> = None;
            while let Some(entry) = self.next_deferred.take_if(|entry| entry.key().starts_with(&prefix)) {
                self.next_deferred = self.deferred.pop()?;
                run.spend(entry.value().len())?;
                if !call.is_distinct || previous.is_none_or(|previous| previous.key() != entry.key()) {
                    state.add(unpacked(entry.value())?, run).await?;
                }
                previous = Some(entry);
            }
            run.row[*id] = state.result(run).await?;
        }
        Ok(())
    }
}

fn leading_number(bytes: &[u8]) -> Option<usize> {
    bytes.first_chunk().map(|number| u32::from_be_bytes(*number) as usize)
}

impl<'p> Operator<'p> for Groups<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let has_group = self.load_group(run)?;
            if has_group && let Some(group) = self.user_prefix.clone() {
                Box::pin(self.compute_user_calls(group, run)).await?;
            }
            Ok(has_group)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        if self.user_prefix.is_some() { Ok(None) } else { self.load_group(run).map(Some) }
    }
}

//! Groups and their aggregates, in a hash table.
//!
//! Once the table has [`STATES_MAX`] states it takes no new groups. The rest of the input is then sorted, on disk if need be, and the
//! groups that are not in the table are finished one after the other.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use sql_bind::tree::{Aggregate, ColumnId, Rel};
use sql_functions::Accumulator;
use sql_storage::pack;
use sql_types::Datum;

use super::buffer::{KeyMap, key_of, load, packed, put_key, sort_key, unpacked};
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result, vectorized};

/// Each group counts as one, and so does each of its aggregates.
const STATES_MAX: usize = 1 << 18;

struct Group {
    set: usize,
    /// The values of the set's keys, packed.
    keys: Vec<u8>,
    states: Vec<State>,
}

#[derive(Default)]
struct State {
    accumulator: Accumulator,
    /// With DISTINCT or ORDER BY: the arguments so far, packed, by their order.
    sorted: BTreeMap<Box<[u8]>, Box<[u8]>>,
}

struct Groups<'p> {
    aggregate: &'p Aggregate,
    sets: &'p [Vec<ColumnId>],
    /// For each set, the places of its groups.
    places: Vec<KeyMap<usize>>,
    groups: std::collections::VecDeque<Group>,
    /// The input that was left when the table was full, sorted; and the group that it has come to, with its key.
    rest: Option<Opened<'p>>,
    current: Option<(Vec<u8>, Group)>,
    /// Room for the key of a row, and for the arguments of a call.
    key: Vec<u8>,
    args: Vec<Datum>,
}

pub(super) async fn open<'p>(rel: &'p Rel, aggregate: &'p Aggregate, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let sets = aggregate.sets.as_ref().map_or(std::slice::from_ref(&aggregate.keys), |(_, sets)| sets);
    let places = vec![KeyMap::default(); sets.len()];
    let (mut groups, mut input) = (
        Groups {
            aggregate,
            sets,
            places,
            groups: [].into(),
            rest: None,
            current: None,
            key: Vec::new(),
            args: Vec::new(),
        },
        Cursor::below(rel),
    );
    // A total has its row even if there is no input.
    let totals: Vec<Option<usize>> = (0..sets.len())
        .map(|set| sets[set].is_empty().then(|| groups.place(set, run)).transpose())
        .collect::<Result<_>>()?;
    while input.next(run).await? {
        for (set, total) in totals.iter().enumerate() {
            let place = total.map_or_else(|| groups.place(set, run), Ok)?;
            groups.groups[place].add(aggregate, &mut groups.args, run).await?;
        }
        if groups.groups.len() * (1 + aggregate.calls.len()) >= STATES_MAX && sets.len() == 1 && run.vectorizes {
            groups.rest = Some(Box::pin(vectorized::stable_sort(input, &aggregate.keys, run)).await?);
            break;
        }
    }
    if sets.len() > 1 {
        groups.groups.make_contiguous().sort_by_key(|group| group.set);
    }
    Ok(Box::new(groups))
}

impl<'p> Groups<'p> {
    fn new_group(&self, set: usize, run: &Execution<'p>) -> Group {
        // Packed values are about as long as their key.
        let mut keys = Vec::with_capacity(self.key.len() + 8);
        run.values(&self.sets[set]).for_each(|value| pack(&mut keys, value));
        Group { set, keys, states: self.aggregate.calls.iter().map(|_| State::default()).collect() }
    }

    /// The place of the group that the row at hand has in a set.
    fn place(&mut self, set: usize, run: &Execution<'p>) -> Result<usize> {
        self.key.clear();
        put_key(&mut self.key, run.values(&self.sets[set]))?;
        if let Some(place) = self.places[set].get(&self.key) {
            return Ok(*place);
        }
        self.places[set].insert(self.key.clone(), self.groups.len());
        self.groups.push_back(self.new_group(set, run));
        Ok(self.groups.len() - 1)
    }

    async fn next_group(&mut self, run: &mut Execution<'p>) -> Result<Option<Group>> {
        while let Some(rest) = &mut self.rest
            && rest.next(run).await?
        {
            let key = key_of(run.values(&self.aggregate.keys))?;
            if let Some(place) = self.places[0].get(&key) {
                self.groups[*place].add(self.aggregate, &mut self.args, run).await?;
                continue;
            }
            let finished = self.current.take_if(|(current, _)| *current != key);
            let current = self.current.take().unwrap_or_else(|| (key, self.new_group(0, run)));
            self.current.insert(current).1.add(self.aggregate, &mut self.args, run).await?;
            if let Some((_, finished)) = finished {
                return Ok(Some(finished));
            }
        }
        self.rest = None;
        Ok(self.current.take().map(|(_, last)| last).or_else(|| self.groups.pop_front()))
    }
}

impl Group {
    /// `args` is room for the arguments of a call.
    async fn add<'p>(
        &mut self,
        aggregate: &'p Aggregate,
        args: &mut Vec<Datum>,
        run: &mut Execution<'p>,
    ) -> Result<()> {
        for ((_, call), state) in aggregate.calls.iter().zip(&mut self.states) {
            if call.filter.is_some() && !run.all_hold(call.filter.as_slice()).await? {
                continue;
            }
            args.clear();
            run.eval_into(&call.args, args).await?;
            if !call.is_distinct && call.order.is_empty() {
                state.accumulator.add(&call.function, args, &run.running.view.types)?;
                continue;
            }
            let mut key = sort_key(&call.order, args)?;
            key.extend(if call.is_distinct { key_of(&*args)? } else { state.sorted.len().to_be_bytes().into() });
            state.sorted.entry(key.into()).or_insert_with(|| packed(&args[..call.function.arity()]).into());
        }
        Ok(())
    }
}

impl<'p> Operator<'p> for Groups<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let group = self.next_group(run).await?;
            self.give(group, run)
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        if self.rest.is_some() {
            return Ok(None);
        }
        let group = self.groups.pop_front();
        self.give(group, run).map(Some)
    }
}

impl<'p> Groups<'p> {
    /// Makes a group the row at hand, if there is one.
    fn give(&self, group: Option<Group>, run: &mut Execution<'p>) -> Result<bool> {
        let Some(group) = group else { return Ok(false) };
        if let Some((which, _)) = &self.aggregate.sets {
            run.set_null(&self.aggregate.keys);
            run.row[*which] = Datum::Int4(group.set as i32);
        }
        load(&group.keys, &self.sets[group.set], &mut run.row)?;
        for ((id, call), State { mut accumulator, sorted }) in self.aggregate.calls.iter().zip(group.states) {
            for args in sorted.into_values() {
                run.spend(args.len())?;
                accumulator.add(&call.function, &mut unpacked(&args)?, &run.running.view.types)?;
            }
            run.row[*id] = accumulator.finish(&call.function)?;
        }
        Ok(true)
    }
}

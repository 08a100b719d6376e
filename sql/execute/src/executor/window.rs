//! Window functions, over one partition at a time.
//!
//! An aggregate goes on from the frame of the row before. Where rows have left the frame it begins anew, unless it can take them back
//! exactly: a sum of floats cannot.

use std::cmp::Ordering;
use std::ops::Range;

use futures::future::BoxFuture;
use sql_bind::tree::{FrameBound, FrameUnits, Rel, SortKey, Window, WindowCall, WindowFunction};
use sql_error::{SqlError, code};
use sql_functions::{Accumulator, AggregateFunction};
use sql_parser::FrameExclusion;
use sql_types::{BinaryOperator, Datum, Interval, TimeZone, arithmetic_in_zone, compare};

use super::buffer::{RowBuffer, key_of, load, packed, sort_key};
use super::cursor::{Cursor, Opened, Operator};
use super::{Execution, Result};

pub(super) async fn open<'p>(rel: &'p Rel, window: &'p Window, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    let mut calls = Vec::new();
    for (_, call) in &window.calls {
        let mut offsets = [Datum::Null, Datum::Null];
        for ((_, offset), value) in call.frame.bounds.iter().zip(&mut offsets) {
            if let Some(offset) = offset {
                *value = checked_offset(run.eval(offset).await?)?;
            }
        }
        calls.push(CallState {
            call,
            offsets,
            args: RowBuffer::default(),
            accumulator: Accumulator::default(),
            added: 0..0,
        });
    }
    let mut input = Cursor::below(rel);
    let ahead = input.next(run).await?.then(|| packed(run.values(&input.rel.columns)));
    Ok(Box::new(Windows { window, input, ahead, partition: Partition::default(), calls }))
}

fn checked_offset(offset: Datum) -> Result<Datum> {
    let zero = if matches!(offset, Datum::Interval(_)) { Datum::Interval(Interval::default()) } else { Datum::Int8(0) };
    match offset {
        Datum::Null => Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "frame offset must not be null")),
        _ if compare(&offset, &zero).is_lt() => {
            Err(SqlError::new(code::INVALID_FRAME_OFFSET, "frame offset must not be negative"))
        }
        _ => Ok(offset),
    }
}

struct Windows<'p> {
    window: &'p Window,
    input: Cursor<'p>,
    /// The first row of the next partition, packed.
    ahead: Option<Vec<u8>>,
    partition: Partition,
    calls: Vec<CallState<'p>>,
}

#[derive(Default)]
struct Partition {
    rows: RowBuffer,
    /// Where each group of peers begins, and its value of the first key.
    groups: Vec<usize>,
    keys: RowBuffer,
    /// The row at hand, and its group.
    at: usize,
    group: usize,
}

struct CallState<'p> {
    call: &'p WindowCall,
    offsets: [Datum; 2],
    /// For each row its arguments, then whether FILTER lets it in.
    args: RowBuffer,
    accumulator: Accumulator,
    /// The rows that the accumulator has.
    added: Range<usize>,
}

impl<'p> Windows<'p> {
    async fn read_partition(&mut self, first: &[u8], run: &mut Execution<'p>) -> Result<()> {
        let (Window { partition: by, order, .. }, ids) = (self.window, &self.input.rel.columns);
        load(first, ids, &mut run.row)?;
        let (key, mut peers, partition) = (key_of(run.values(by))?, None, &mut self.partition);
        *partition = Partition::default();
        self.calls.iter_mut().for_each(|state| (state.args, state.accumulator, state.added) = Default::default());
        while key_of(run.values(by))? == key {
            if peers.replace(sort_key(order, &run.row)?) != peers {
                partition.groups.push(partition.rows.len());
                partition.keys.push(order.first().map(|key| &run.row[key.column]));
            }
            run.keep(ids, &mut partition.rows)?;
            for CallState { call, args, .. } in &mut self.calls {
                let counts = run.all_hold(call.filter.as_slice()).await?;
                let values = if counts { run.eval_all(&call.args).await? } else { Vec::new() };
                args.push(values.iter().chain([&Datum::Bool(counts)]));
            }
            if !self.input.next(run).await? {
                return Ok(());
            }
        }
        self.ahead = Some(packed(run.values(ids)));
        Ok(())
    }
}

impl<'p> Operator<'p> for Windows<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if self.partition.at == self.partition.rows.len() {
                let Some(first) = self.ahead.take() else { return Ok(false) };
                self.read_partition(&first, run).await?;
            }
            let partition = &mut self.partition;
            partition.rows.load(partition.at, &self.input.rel.columns, &mut run.row)?;
            for ((id, _), state) in self.window.calls.iter().zip(&mut self.calls) {
                run.row[*id] = state.value(partition, &self.window.order, run)?;
            }
            partition.at += 1;
            partition.group += usize::from(partition.at == partition.group_start(partition.group + 1));
            Ok(true)
        })
    }
}

impl Partition {
    fn group_start(&self, group: usize) -> usize {
        self.groups.get(group).copied().unwrap_or(self.rows.len())
    }

    /// The rows of a frame but for those that are excluded for the row at hand.
    fn without(
        &self,
        exclusion: FrameExclusion,
        frame: &Range<usize>,
    ) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let (own, peers) = (self.at..self.at + 1, self.group_start(self.group)..self.group_start(self.group + 1));
        let (gap, kept) = match exclusion {
            FrameExclusion::NoOthers => (0..0, 0..0),
            FrameExclusion::CurrentRow => (own, 0..0),
            FrameExclusion::Group => (peers, 0..0),
            FrameExclusion::Ties => (peers, own),
        };
        let within = |rows: Range<usize>| rows.start.max(frame.start)..rows.end.min(frame.end);
        within(0..gap.start).chain(within(kept)).chain(within(gap.end..frame.end))
    }

    /// The first group that does not lie before the key at hand moved by an offset; for the end of a frame, that lies behind it.
    fn group_in_range(
        &self,
        by: SortKey,
        offset: &Datum,
        is_back: bool,
        is_end: bool,
        zone: &TimeZone,
    ) -> Result<usize> {
        let key = |group: usize| -> Result<Datum> {
            Ok(match self.keys.get(group)?.remove(0) {
                // It must not wrap around midnight.
                Datum::Time(micros) => Datum::Interval(Interval::new(0, 0, micros)),
                other => other,
            })
        };
        let own = key(self.group)?;
        if own.is_null() {
            return Ok(self.group + usize::from(is_end));
        }
        let is_lower = is_back != by.descending;
        // What overflows lies beyond every key.
        let edge = arithmetic_in_zone(
            if is_lower { BinaryOperator::Subtract } else { BinaryOperator::Add },
            &own,
            offset,
            zone,
        )
        .ok();
        let mut groups = 0..self.groups.len();
        while !groups.is_empty() {
            let middle = groups.start.midpoint(groups.end);
            let order = match (key(middle)?, &edge) {
                (Datum::Null, _) => {
                    if by.nulls_first {
                        Ordering::Less
                    } else {
                        Ordering::Greater
                    }
                }
                (_, None) => {
                    if is_back {
                        Ordering::Greater
                    } else {
                        Ordering::Less
                    }
                }
                (key, Some(edge)) => {
                    if by.descending {
                        compare(edge, &key)
                    } else {
                        compare(&key, edge)
                    }
                }
            };
            groups =
                if order.is_lt() || (is_end && order.is_eq()) { middle + 1..groups.end } else { groups.start..middle };
        }
        Ok(groups.start)
    }
}

impl CallState<'_> {
    fn value(&mut self, partition: &Partition, order: &[SortKey], run: &mut Execution<'_>) -> Result<Datum> {
        let (at, group, rows) = (partition.at, partition.group, partition.rows.len());
        let zone = &run.running.view.types.timezone;
        let start = self.edge(0, partition, order, zone)?;
        let frame = start..self.edge(1, partition, order, zone)?.max(start);
        let mut framed = partition.without(self.call.frame.exclusion, &frame);
        let of_row = |row: Option<usize>| {
            row.map_or(Ok(Datum::Null), |row| self.args.get(row).map(|mut args| args.swap_remove(0)))
        };
        Ok(match &self.call.function {
            WindowFunction::RowNumber => Datum::Int8(at as i64 + 1),
            WindowFunction::Rank => Datum::Int8(partition.groups[group] as i64 + 1),
            WindowFunction::DenseRank => Datum::Int8(group as i64 + 1),
            WindowFunction::PercentRank => Datum::Float8(partition.groups[group] as f64 / (rows - 1).max(1) as f64),
            WindowFunction::CumeDist => Datum::Float8(partition.group_start(group + 1) as f64 / rows as f64),
            WindowFunction::Ntile => positive(&of_row(Some(0))?, "22014", "ntile")?.map_or(Datum::Null, |buckets| {
                let (size, larger) = (rows / buckets, rows % buckets);
                Datum::Int4(1 + if at < larger * (size + 1) { at / (size + 1) } else { (at - larger) / size } as i32)
            }),
            WindowFunction::FirstValue => of_row(framed.next())?,
            WindowFunction::LastValue => of_row(framed.next_back())?,
            WindowFunction::NthValue => {
                of_row(positive(&self.args.get(at)?[1], "22016", "nth_value")?.and_then(|nth| framed.nth(nth - 1)))?
            }
            shift @ (WindowFunction::Lag | WindowFunction::Lead) => {
                let args = self.arguments(at)?.unwrap_or_default();
                let Some(by) = args.get(1).map_or(Some(1), Datum::as_i64) else { return Ok(Datum::Null) };
                match at.checked_add_signed(if *shift == WindowFunction::Lag { -by } else { by } as isize) {
                    Some(row) if row < rows => of_row(Some(row))?,
                    _ => args.get(2).cloned().unwrap_or_default(),
                }
            }
            WindowFunction::Aggregate(function) if self.call.frame.exclusion == FrameExclusion::NoOthers => {
                self.aggregate(function, frame, run)?
            }
            WindowFunction::Aggregate(function) => self.aggregate_anew(function, framed, run)?,
        })
    }

    /// The arguments of a row, unless FILTER leaves it out.
    fn arguments(&self, row: usize) -> Result<Option<Vec<Datum>>> {
        let mut args = self.args.get(row)?;
        Ok((args.pop() == Some(Datum::Bool(true))).then_some(args))
    }

    /// The first row of the frame (0), or the one behind its last (1).
    fn edge(&self, side: usize, partition: &Partition, order: &[SortKey], zone: &TimeZone) -> Result<usize> {
        let (bound, offset, rows) = (self.call.frame.bounds[side].0, &self.offsets[side], partition.rows.len());
        let (is_back, count) = (bound == FrameBound::Preceding, offset.as_i64().unwrap_or(0) as usize);
        let moved = |from: usize| {
            if is_back { (from + side).saturating_sub(count) } else { (from + side).saturating_add(count) }
        };
        Ok(match (bound, self.call.frame.units) {
            (FrameBound::First, _) => 0,
            (FrameBound::Last, _) => rows,
            (_, FrameUnits::Rows) => moved(partition.at).min(rows),
            (FrameBound::Current, _) | (_, FrameUnits::Groups) => partition.group_start(moved(partition.group)),
            (_, FrameUnits::Range) => {
                partition.group_start(partition.group_in_range(order[0], offset, is_back, side == 1, zone)?)
            }
        })
    }

    fn aggregate(
        &mut self,
        function: &AggregateFunction,
        frame: Range<usize>,
        run: &mut Execution<'_>,
    ) -> Result<Datum> {
        let goes_on = frame.start == self.added.start || (function.can_remove() && self.added.contains(&frame.start));
        if !goes_on || frame.end < self.added.end {
            (self.accumulator, self.added) = (Accumulator::default(), frame.start..frame.start);
        }
        for row in (self.added.start..frame.start).chain(self.added.end..frame.end) {
            run.spend(0)?;
            match self.arguments(row)? {
                Some(args) if row < frame.start => self.accumulator.remove(&args),
                Some(mut args) => self.accumulator.add(function, &mut args, &run.running.view.types)?,
                None => {}
            }
        }
        self.added = frame;
        let value = self.accumulator.clone().finish(function)?;
        run.spend(value.heap_bytes()).map(|()| value)
    }

    /// A frame with a gap in it has nothing to go on from.
    fn aggregate_anew(
        &self,
        function: &AggregateFunction,
        rows: impl Iterator<Item = usize>,
        run: &mut Execution<'_>,
    ) -> Result<Datum> {
        let mut accumulator = Accumulator::default();
        for row in rows {
            run.spend(0)?;
            if let Some(mut args) = self.arguments(row)? {
                accumulator.add(function, &mut args, &run.running.view.types)?;
            }
        }
        let value = accumulator.finish(function)?;
        run.spend(value.heap_bytes()).map(|()| value)
    }
}

fn positive(value: &Datum, code: &'static str, function: &str) -> Result<Option<usize>> {
    match value.as_i64() {
        Some(..=0) => Err(SqlError::new(code, format!("argument of {function} must be greater than zero"))),
        other => Ok(other.map(|value| value as usize)),
    }
}

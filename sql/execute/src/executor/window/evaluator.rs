//! The values of window functions over one partition, for both the row and the vectorized operator.
//!
//! An aggregate goes on from the frame of the row before. Where rows have left the frame it begins anew, unless it can take them back
//! exactly: a sum of floats cannot.

use std::cmp::Ordering;
use std::ops::Range;

use shortcuts::Shortcut;
use sql_bind::tree::{
    Columns, Expr, FrameBound, FrameUnits, SortKey, UserAggregate, Window, WindowCall, WindowFunction,
};
use sql_error::{SqlError, code};
use sql_functions::{Accumulator, AggregateFunction};
use sql_parser::FrameExclusion;
use sql_types::{BinaryOperator, Datum, Interval, Special, TimeZone, arithmetic_in_zone, compare};

use crate::executor::buffer::{NumberList, RowBuffer};
use crate::executor::user_aggregate::UserState;
use crate::executor::{Execution, Result};

/// Takes the rows of a partition, and gives the results for each in turn, once the rows that they depend on are added.
pub(in crate::executor) struct Evaluator<'p> {
    window: &'p Window,
    /// The ordering column, if a RANGE frame has an offset.
    range_key: Option<SortKey>,
    partition: Partition,
    calls: Vec<CallState<'p>>,
    args: Vec<Datum>,
}

impl<'p> Evaluator<'p> {
    pub async fn new(window: &'p Window, run: &mut Execution<'p>) -> Result<Self> {
        let mut calls = Vec::new();
        let mut range_key = None;
        for (_, call) in &window.calls {
            let mut offsets = [Datum::Null, Datum::Null];
            for ((_, offset), value) in call.frame.bounds.iter().zip(&mut offsets) {
                let Some(offset) = offset else { continue };
                *value = checked_offset(run.eval(offset).await?)?;
                if call.frame.units == FrameUnits::Range {
                    range_key = window.order.first().copied();
                }
            }
            let (args, accumulator, added, result) = Default::default();
            calls.push(CallState { call, offsets, args, accumulator, user_state: None, added, result });
        }
        Ok(Evaluator { window, range_key, partition: Partition::default(), calls, args: Vec::new() })
    }

    /// The columns that [`Evaluator::add_row`] reads.
    pub fn input_columns(&self) -> Columns {
        let exprs = self.window.calls.iter().flat_map(|(_, call)| call.args.iter().chain(&call.filter));
        exprs.flat_map(Expr::columns).chain(self.range_key.map(|key| key.column)).collect()
    }

    /// The position in the partition of the row whose results come next. `None` after the last.
    pub fn position(&self) -> Option<usize> {
        Some(self.partition.at).filter(|at| *at < self.partition.rows)
    }

    pub fn begin_partition(&mut self) {
        let partition = &mut self.partition;
        partition.groups.clear();
        partition.keys.clear();
        (partition.rows, partition.at, partition.group, partition.peers) = Default::default();
        for state in &mut self.calls {
            state.args.clear();
            (state.accumulator, state.user_state, state.added, state.result) = Default::default();
        }
    }

    /// Adds the current row. `is_peer` says that it sorts equal to the previous one.
    pub async fn add_row(&mut self, is_peer: bool, run: &mut Execution<'p>) -> Result<()> {
        let partition = &mut self.partition;
        if !is_peer || partition.rows == 0 {
            partition.groups.push(partition.rows, run)?;
            if let Some(key) = self.range_key {
                run.keep(&[key.column], &mut partition.keys)?;
            }
        }
        partition.rows += 1;

        for CallState { call, args, .. } in &mut self.calls {
            if !has_inputs(call) {
                continue;
            }
            self.args.clear();
            let counts = run.all_hold(call.filter.as_slice()).await?;
            if counts {
                run.eval_into(&call.args, &mut self.args).await?;
            }
            args.push(self.args.iter().chain([&Datum::Bool(counts)]));
            args.spill_if_large(run)?;
        }
        Ok(())
    }

    /// Whether [`Evaluator::evaluate_user_calls`] must precede each [`Evaluator::evaluate_row`].
    pub fn has_user_calls(&self) -> bool {
        self.calls.iter().any(|state| matches!(state.call.function, WindowFunction::User(_)))
    }

    /// Computes the user-defined aggregates for the next row.
    pub async fn evaluate_user_calls(&mut self, run: &mut Execution<'p>) -> Result<()> {
        self.partition.find_peers()?;
        for state in &mut self.calls {
            let call = state.call;
            let WindowFunction::User(aggregate) = &call.function else { continue };
            let frame = state.frame(&self.partition, &self.window.order, &run.running.view.types.timezone)?;

            let first_new = state.shrink_to(&frame, run).await?;
            let rows = self.partition.without(call.frame.exclusion, &(first_new..frame.end));
            if state.user_state.is_none() || frame != state.added {
                state.extend(aggregate, rows, run).await?;
            }
            state.added = frame;
        }
        Ok(())
    }

    /// Writes the next row's results into their columns. REQUIRES: [`Evaluator::position`] is not `None`.
    pub fn evaluate_row(&mut self, run: &mut Execution<'p>) -> Result<()> {
        let partition = &mut self.partition;
        partition.find_peers()?;
        for ((id, _), state) in self.window.calls.iter().zip(&mut self.calls) {
            run.row[*id] = state.value(partition, &self.window.order, run)?;
        }
        partition.at += 1;
        Ok(())
    }
}

fn has_inputs(call: &WindowCall) -> bool {
    !call.args.is_empty() || call.filter.is_some()
}

fn is_nan(value: &Datum) -> bool {
    match value {
        Datum::Float4(number) => number.is_nan(),
        Datum::Float8(number) => number.is_nan(),
        Datum::Numeric(sql_types::Numeric::NaN) => true,
        _ => false,
    }
}

fn checked_offset(offset: Datum) -> Result<Datum> {
    let zero = if matches!(offset, Datum::Interval(_)) { Datum::Interval(Interval::default()) } else { Datum::Int8(0) };
    match offset {
        Datum::Null => Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "frame offset must not be null")),
        _ if compare(&offset, &zero).is_lt() => {
            Err(SqlError::new(code::INVALID_FRAME_OFFSET, "frame offset must not be negative"))
        }
        _ if is_nan(&offset) => Err(SqlError::new(code::INVALID_FRAME_OFFSET, "frame offset must not be NaN")),
        _ => Ok(offset),
    }
}

#[derive(Default)]
struct Partition {
    rows: usize,
    /// Where each group of peers begins, and its value of the first key.
    groups: NumberList,
    keys: RowBuffer,
    /// The row at hand, its group, and the rows of that group.
    at: usize,
    group: usize,
    peers: Range<usize>,
}

struct CallState<'p> {
    call: &'p WindowCall,
    offsets: [Datum; 2],
    /// For each row its arguments, then whether FILTER lets it in.
    args: RowBuffer,
    accumulator: Accumulator,
    /// Replaces the accumulator for a user-defined aggregate.
    user_state: Option<UserState<'p>>,
    /// The rows that the accumulator has.
    added: Range<usize>,
    /// The aggregate of those rows.
    result: Option<Datum>,
}

impl Partition {
    fn find_peers(&mut self) -> Result<()> {
        if self.at == self.peers.end {
            // Peers may have been added since the group was entered.
            self.peers.end = self.group_start(self.group + 1)?;
        }
        if self.at == self.peers.end {
            self.group += 1;
            self.peers = self.at..self.group_start(self.group + 1)?;
        }
        Ok(())
    }

    fn group_start(&self, group: usize) -> Result<usize> {
        if group < self.groups.len() { self.groups.get(group) } else { Ok(self.rows) }
    }

    /// The rows of a frame but for those that are excluded for the row at hand.
    fn without(
        &self,
        exclusion: FrameExclusion,
        frame: &Range<usize>,
    ) -> impl DoubleEndedIterator<Item = usize> + use<> {
        let (own, peers) = (self.at..self.at + 1, self.peers.clone());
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
        let own = self.key(self.group)?;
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
        // An infinite offset from the opposite infinity reaches every number, whichever end of the frame it bounds.
        let edge = match edge {
            Some(edge) if is_nan(&edge) && !is_nan(&own) && is_end != by.descending => Some(offset.clone()),
            Some(edge) if is_nan(&edge) && !is_nan(&own) => {
                Some(arithmetic_in_zone(BinaryOperator::Subtract, &Datum::Int4(0), offset, zone)?)
            }
            None if matches!(offset, Datum::Interval(length) if !length.is_finite()) => {
                let extreme = if is_end != by.descending { i64::MAX } else { i64::MIN };
                Some(match own {
                    Datum::Interval(_) => Datum::Interval(Interval::infinite(extreme > 0)),
                    Datum::TimestampTz(_) => Datum::TimestampTz(extreme),
                    _ => Datum::Timestamp(extreme),
                })
            }
            edge => edge,
        };
        self.search_groups(by, edge, is_back, is_end)
    }

    fn key(&self, group: usize) -> Result<Datum> {
        Ok(match self.keys.get(group)?.remove(0) {
            // It must not wrap around midnight.
            Datum::Time(micros) => Datum::Interval(Interval::new(0, 0, micros)),
            Datum::Special(ref special) if let Special::TimeTz(time) = &**special => {
                Datum::Interval(Interval::new(0, 0, time.micros - i64::from(time.east_seconds) * 1_000_000))
            }
            other => other,
        })
    }

    fn search_groups(&self, by: SortKey, edge: Option<Datum>, is_back: bool, is_end: bool) -> Result<usize> {
        let mut groups = 0..self.groups.len();
        while !groups.is_empty() {
            let middle = groups.start.midpoint(groups.end);
            let order = match (self.key(middle)?, &edge) {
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

impl<'p> CallState<'p> {
    /// Removes the rows that have left the frame from a user-defined aggregate, or else discards its state. Returns the
    /// first row that must be added.
    async fn shrink_to(&mut self, frame: &Range<usize>, run: &mut Execution<'p>) -> Result<usize> {
        let overlaps = self.added.contains(&frame.start) && frame.end >= self.added.end;
        let is_reusable = overlaps && self.call.frame.exclusion == FrameExclusion::NoOthers;
        let Some(mut state) = self.user_state.take().filter(|_| is_reusable) else { return Ok(frame.start) };

        for row in self.added.start..frame.start {
            let Some(args) = self.arguments(row)? else { continue };
            if !state.remove(args, run).await? {
                return Ok(frame.start);
            }
        }
        self.user_state = Some(state);
        Ok(self.added.end)
    }

    /// Adds rows to a user-defined aggregate, and computes its result.
    async fn extend(
        &mut self,
        aggregate: &'p UserAggregate,
        rows: impl Iterator<Item = usize>,
        run: &mut Execution<'p>,
    ) -> Result<()> {
        let mut state = match self.user_state.take() {
            Some(state) => state,
            None => UserState::new(aggregate, run).await?,
        };
        for row in rows {
            let Some(args) = self.aggregate_input(row, run)? else { continue };
            state.add(args, run).await?;
        }

        self.result = Some(state.result(run).await?);
        self.user_state = Some(state);
        Ok(())
    }

    fn frame(&self, partition: &Partition, order: &[SortKey], zone: &TimeZone) -> Result<Range<usize>> {
        let start = self.edge(0, partition, order, zone)?;
        Ok(start..self.edge(1, partition, order, zone)?.max(start))
    }

    fn value(&mut self, partition: &Partition, order: &[SortKey], run: &mut Execution<'_>) -> Result<Datum> {
        let (at, group, rows) = (partition.at, partition.group, partition.rows);
        let zone = &run.running.view.types.timezone;
        let frame = || self.frame(partition, order, zone);
        let framed = || frame().map(|frame| partition.without(self.call.frame.exclusion, &frame));
        let of_row = |row: Option<usize>| {
            row.map_or(Ok(Datum::Null), |row| self.args.get(row).map(|mut args| args.swap_remove(0)))
        };
        Ok(match &self.call.function {
            WindowFunction::User(_) => self.result.clone().unwrap_or_default(),
            WindowFunction::RowNumber => Datum::Int8(at as i64 + 1),
            WindowFunction::Rank => Datum::Int8(partition.peers.start as i64 + 1),
            WindowFunction::DenseRank => Datum::Int8(group as i64 + 1),
            WindowFunction::PercentRank => Datum::Float8(partition.peers.start as f64 / (rows - 1).max(1) as f64),
            WindowFunction::CumeDist => Datum::Float8(partition.peers.end as f64 / rows as f64),
            WindowFunction::Ntile => positive(&of_row(Some(0))?, "22014", "ntile")?.map_or(Datum::Null, |buckets| {
                let (size, larger) = (rows / buckets, rows % buckets);
                Datum::Int4(1 + if at < larger * (size + 1) { at / (size + 1) } else { (at - larger) / size } as i32)
            }),
            WindowFunction::FirstValue => of_row(framed()?.next())?,
            WindowFunction::LastValue => of_row(framed()?.next_back())?,
            WindowFunction::NthValue => {
                let mut framed = framed()?;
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
                let frame = frame()?;
                self.aggregate(function, frame, run)?
            }
            WindowFunction::Aggregate(function) => self.aggregate_anew(function, framed()?, run)?,
        })
    }

    /// The arguments of a row, unless FILTER leaves it out.
    fn arguments(&self, row: usize) -> Result<Option<Vec<Datum>>> {
        if !has_inputs(self.call) {
            return Ok(Some(Vec::new()));
        }
        let mut args = self.args.get(row)?;
        Ok((args.pop() == Some(Datum::Bool(true))).then_some(args))
    }

    /// [`Self::arguments`], counted by their size: an aggregate may keep them, even though they had spilled.
    fn aggregate_input(&self, row: usize, run: &mut Execution<'_>) -> Result<Option<Vec<Datum>>> {
        let args = self.arguments(row)?;
        run.spend(args.iter().flatten().map(Datum::heap_bytes).sum())?;
        Ok(args)
    }

    /// The first row of the frame (0), or the one behind its last (1).
    fn edge(&self, side: usize, partition: &Partition, order: &[SortKey], zone: &TimeZone) -> Result<usize> {
        let (bound, offset, rows) = (self.call.frame.bounds[side].0, &self.offsets[side], partition.rows);
        let (is_back, count) = (bound == FrameBound::Preceding, offset.as_i64().unwrap_or(0) as usize);
        let moved = |from: usize| {
            if is_back { (from + side).saturating_sub(count) } else { (from + side).saturating_add(count) }
        };
        Ok(match (bound, self.call.frame.units) {
            (FrameBound::First, _) => 0,
            (FrameBound::Last, _) => rows,
            (_, FrameUnits::Rows) => moved(partition.at).min(rows),
            (FrameBound::Current, _) | (_, FrameUnits::Groups) => partition.group_start(moved(partition.group))?,
            (_, FrameUnits::Range) => {
                partition.group_start(partition.group_in_range(order[0], offset, is_back, side == 1, zone)?)?
            }
        })
    }

    fn aggregate(
        &mut self,
        function: &AggregateFunction,
        frame: Range<usize>,
        run: &mut Execution<'_>,
    ) -> Result<Datum> {
        if let Some(result) = self.result.as_ref().filter(|_| frame == self.added) {
            return run.spend(result.heap_bytes()).map(|()| result.clone());
        }

        let mut departed = self.added.start..frame.start;
        let mut goes_on = self.added.contains(&frame.start)
            && frame.end >= self.added.end
            && (departed.is_empty() || Shortcut::SlidingFrames.is_taken());
        while goes_on && let Some(row) = departed.next() {
            goes_on = self.aggregate_input(row, run)?.is_none_or(|args| self.accumulator.remove(function, &args));
        }
        if !goes_on {
            (self.accumulator, self.added) = (Accumulator::default(), frame.start..frame.start);
        }

        for row in self.added.end..frame.end {
            if let Some(mut args) = self.aggregate_input(row, run)? {
                self.accumulator.add(function, &mut args, &run.running.view.types)?;
            }
        }
        self.added = frame;
        let value = self.result.insert(self.accumulator.clone().finish(function)?).clone();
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
            if let Some(mut args) = self.aggregate_input(row, run)? {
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

//! Window functions, their windows and their frames.

use sql_catalog::definition::{self as def, Call};
use sql_error::{SqlError, code};
use sql_functions::no_function;
use sql_parser::FrameExclusion;
use sql_types::{CastContext, PgType, Type, cast_context};

use super::ExprBuilder;
use super::aggregate::{CallKind, CallOperands, sort_key};
use super::coerce::check_comparable;
use super::overloads::positional_arguments;
use crate::errors::{Result, fail};
use crate::tree::{Expr, Frame, FrameBound, FrameUnits, SortKey, WindowCall, WindowFunction};

/// A call with its window.
#[derive(PartialEq)]
pub(crate) struct BoundWindow {
    pub call: WindowCall,
    pub partition: Vec<Expr>,
    /// The keys have no columns yet.
    pub order: Vec<(Expr, SortKey)>,
}

impl BoundWindow {
    pub fn exprs(&mut self) -> impl Iterator<Item = &mut Expr> {
        let keys = self.order.iter_mut().map(|(expr, _)| expr).chain(&mut self.partition);
        keys.chain(&mut self.call.args).chain(&mut self.call.filter)
    }
}

fn by_name(name: &str) -> Option<WindowFunction> {
    Some(match name {
        "row_number" => WindowFunction::RowNumber,
        "rank" => WindowFunction::Rank,
        "dense_rank" => WindowFunction::DenseRank,
        "percent_rank" => WindowFunction::PercentRank,
        "cume_dist" => WindowFunction::CumeDist,
        "ntile" => WindowFunction::Ntile,
        "lag" => WindowFunction::Lag,
        "lead" => WindowFunction::Lead,
        "first_value" => WindowFunction::FirstValue,
        "last_value" => WindowFunction::LastValue,
        "nth_value" => WindowFunction::NthValue,
        _ => return None,
    })
}

pub(crate) fn is_window_function(name: &str) -> bool {
    by_name(name).is_some()
}

/// The values of the expressions in a window.
#[derive(Clone, Default)]
pub(crate) struct WindowOperands {
    pub partition: Vec<Expr>,
    pub order: Vec<Expr>,
    /// Those of the frame's start and end.
    pub offsets: [Option<Expr>; 2],
}

impl ExprBuilder<'_> {
    /// A call with OVER, the type that its operator computes, and its own type.
    pub(crate) fn typed_window(
        &mut self,
        written: &Call,
        operands: CallOperands,
        window: &def::Window,
        keys: WindowOperands,
    ) -> Result<(BoundWindow, Type, Type)> {
        let mut key = |key: Expr| {
            let key = self.resolve_unknown(key)?;
            check_comparable(&key.ty, "ordering")?;
            self.sortable(key)
        };
        let partition = keys.partition.into_iter().map(&mut key).collect::<Result<_>>()?;
        let order = keys.order.into_iter().zip(&window.order_by).map(|(value, by)| Ok((key(value)?, sort_key(0, by))));
        let order = order.collect::<Result<Vec<_>>>()?;

        let frame = self.frame(window.frame, keys.offsets, &order)?;
        let (mut call, ty) = self.window_function(written, operands, frame)?;
        let ty = ty.collated_like(call.args.iter().map(|arg| &arg.ty));

        let mut computed = ty.clone();
        if let WindowFunction::Aggregate(function) = &mut call.function
            && self.collate_extreme(function, &mut call.args)?
        {
            computed = function.result.clone();
        }
        Ok((BoundWindow { call, partition, order }, computed, ty))
    }

    fn window_function(&mut self, written: &Call, operands: CallOperands, frame: Frame) -> Result<(WindowCall, Type)> {
        use crate::tree::WindowFunction::*;
        let name = self.callee_name(written)?;
        if self.call_kind(written) == CallKind::Aggregate {
            let (call, _) = self.aggregate_parts(written, operands, Some(frame.bounds[0].0))?;
            let ty = call.function.result.clone();
            let function = call.user.map_or(Aggregate(call.function), User);
            return Ok((WindowCall { function, args: call.args, filter: call.filter, frame }, ty));
        }
        let args = positional_arguments(name, written, operands.args)?;
        let Some(function) = by_name(name) else {
            self.call(name, args)?;
            return fail(
                code::WRONG_OBJECT_TYPE,
                format!("OVER specified, but {name} is not a window function nor an aggregate function"),
            );
        };
        self.require_execute(name, &args)?;
        let given: Vec<PgType> = args.iter().map(|arg| arg.ty.base).collect();
        let missing = || no_function(name, &given);
        let ty: Type = match (&function, args.len()) {
            (RowNumber | Rank | DenseRank, 0) => PgType::Int8.into(),
            (PercentRank | CumeDist, 0) => PgType::Float8.into(),
            (Ntile, 1) => PgType::Int4.into(),
            (FirstValue | LastValue, 1) | (NthValue, 2) | (Lag | Lead, 1..=3) => {
                sql_types::common_type(given.iter().copied().step_by(2)).map_err(|_| missing())?;
                self.unify(args.iter().step_by(2).cloned().collect(), name)?.1
            }
            _ => return Err(missing()),
        };
        let wanted = [ty.base, PgType::Int4, ty.base];
        if given.iter().zip(wanted).any(|(from, to)| cast_context(*from, to) != Some(CastContext::Implicit)) {
            return Err(missing());
        }
        Ok((WindowCall { function, args: self.coerce_all(args, &wanted)?, filter: None, frame }, ty))
    }

    fn frame(
        &mut self,
        frame: Option<def::Frame>,
        offsets: [Option<Expr>; 2],
        order: &[(Expr, SortKey)],
    ) -> Result<Frame> {
        let start = def::FrameBound::Preceding(None);
        let frame = frame.unwrap_or(def::Frame { units: def::FrameUnits::Range, start, end: None, exclusion: None });
        let units = match frame.units {
            def::FrameUnits::Rows => FrameUnits::Rows,
            def::FrameUnits::Range => FrameUnits::Range,
            def::FrameUnits::Groups if order.is_empty() => {
                return fail(code::WINDOWING_ERROR, "GROUPS mode requires an ORDER BY clause");
            }
            def::FrameUnits::Groups => FrameUnits::Groups,
        };
        let exclusion = match frame.exclusion {
            None => FrameExclusion::NoOthers,
            Some(def::FrameExclusion::CurrentRow) => FrameExclusion::CurrentRow,
            Some(def::FrameExclusion::Group) => FrameExclusion::Group,
            Some(def::FrameExclusion::Ties) => FrameExclusion::Ties,
        };

        let mut bound = |bound: def::FrameBound, offset: Option<Expr>| -> Result<_> {
            let kind = match bound {
                def::FrameBound::Preceding(None) => FrameBound::First,
                def::FrameBound::Preceding(Some(_)) => FrameBound::Preceding,
                def::FrameBound::CurrentRow => FrameBound::Current,
                def::FrameBound::Following(Some(_)) => FrameBound::Following,
                def::FrameBound::Following(None) => FrameBound::Last,
            };
            Ok((kind, offset.map(|offset| self.frame_offset(offset, frame.units, order)).transpose()?))
        };
        let [start, end] = offsets;
        let bounds = [bound(frame.start, start)?, bound(frame.end.unwrap_or(def::FrameBound::CurrentRow), end)?];

        match (bounds[0].0, bounds[1].0) {
            (FrameBound::Last, _) => fail(code::WINDOWING_ERROR, "frame start cannot be UNBOUNDED FOLLOWING"),
            (_, FrameBound::First) => fail(code::WINDOWING_ERROR, "frame end cannot be UNBOUNDED PRECEDING"),
            (start, end) if start > end => fail(code::WINDOWING_ERROR, "frame cannot end before it starts"),
            _ => Ok(Frame { units, bounds, exclusion }),
        }
    }

    fn frame_offset(&mut self, offset: Expr, units: def::FrameUnits, order: &[(Expr, SortKey)]) -> Result<Expr> {
        if units != def::FrameUnits::Range {
            return self.row_count(offset, frame_clause(units));
        }
        let [(key, _)] = order else {
            return fail(
                code::WINDOWING_ERROR,
                "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column",
            );
        };

        let wanted = match key.ty.base {
            ty if ty.is_integer() => Some(PgType::Int8),
            PgType::Numeric => Some(PgType::Numeric),
            ty if ty.is_number() => Some(PgType::Float8),
            ty => matches!(ty.category(), 'D' | 'T').then_some(PgType::Interval),
        };
        let Some(wanted) = wanted.filter(|wanted| cast_context(offset.ty.base, *wanted) == Some(CastContext::Implicit))
        else {
            return Err(SqlError::unsupported(format!(
                "RANGE over type {} with an offset of type {}",
                key.ty.base, offset.ty.base
            )));
        };
        let offset = self.coerce(offset, wanted)?;
        self.without_variables(offset, "RANGE")
    }

    /// A number of rows, which is the same for all of them.
    pub(crate) fn row_count(&mut self, value: Expr, clause: &str) -> Result<Expr> {
        let count = self.construct_argument(value, PgType::Int8, clause)?;
        self.without_variables(count, clause)
    }

    fn without_variables(&self, expr: Expr, clause: &str) -> Result<Expr> {
        if self.uses_own_columns(&expr) {
            return fail(code::INVALID_COLUMN_REFERENCE, format!("argument of {clause} must not contain variables"));
        }
        Ok(expr)
    }
}

/// The clause that the offsets of a frame are in.
pub(crate) fn frame_clause(units: def::FrameUnits) -> &'static str {
    match units {
        def::FrameUnits::Rows => "ROWS",
        def::FrameUnits::Range => "RANGE",
        def::FrameUnits::Groups => "GROUPS",
    }
}

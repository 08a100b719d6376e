//! Window functions, their windows and their frames.

use sql_error::{SqlError, code};
use sql_functions::no_function;
use sql_parser::FrameExclusion;
use sql_types::{CastContext, PgType, Type, cast_context};
use sqlparser::ast::{self, WindowFrameBound, WindowFrameUnits};

use super::call::CallSyntax;
use super::coerce::check_comparable;
use super::order::{Computed, sort_key};
use super::{Binder, Clause, Result, fail, normalize, refuse_any};
use crate::tree::{
    ColumnId, Expr, Frame, FrameBound, FrameUnits, Node, Rel, SortKey, Window, WindowCall, WindowFunction,
};

/// A call with its window.
#[derive(PartialEq)]
pub(super) struct BoundWindow {
    call: WindowCall,
    partition: Vec<Expr>,
    /// The keys have no columns yet.
    order: Vec<(Expr, SortKey)>,
}

impl BoundWindow {
    pub fn exprs(&mut self) -> impl Iterator<Item = &mut Expr> {
        let keys = self.order.iter_mut().map(|(expr, _)| expr).chain(&mut self.partition);
        keys.chain(&mut self.call.args).chain(&mut self.call.filter)
    }
}

pub(super) fn by_name(name: &str) -> Option<WindowFunction> {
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

impl Binder<'_> {
    /// The WINDOW clause.
    pub(super) fn name_windows(&mut self, definitions: &[ast::NamedWindowDefinition]) -> Result<()> {
        for ast::NamedWindowDefinition(name, window) in definitions {
            let ast::NamedWindowExpr::WindowSpec(spec) = window else { return Err(SqlError::unsupported(window)) };
            if self.window_named(name).is_ok() {
                return fail(code::WINDOWING_ERROR, format!("window \"{}\" is already defined", normalize(name)));
            }
            let window = (self.completed(spec)?, self.annotations.frame_exclusion(name));
            self.scope().named_windows.push((normalize(name), window));
        }
        Ok(())
    }

    fn window_named(&mut self, name: &ast::Ident) -> Result<(ast::WindowSpec, FrameExclusion)> {
        let name = normalize(name);
        match self.scope().named_windows.iter().find(|(known, _)| *known == name) {
            Some((_, window)) => Ok(window.clone()),
            None => fail(code::UNDEFINED_OBJECT, format!("window \"{name}\" does not exist")),
        }
    }

    /// A window with what it takes from the one that it names.
    fn completed(&mut self, spec: &ast::WindowSpec) -> Result<ast::WindowSpec> {
        let Some(name) = &spec.window_name else { return Ok(spec.clone()) };
        let (mut base, name) = (self.window_named(name)?.0, normalize(name));
        if !spec.partition_by.is_empty() {
            return fail(code::WINDOWING_ERROR, format!("cannot override PARTITION BY clause of window \"{name}\""));
        }
        if !spec.order_by.is_empty() && !base.order_by.is_empty() {
            return fail(code::WINDOWING_ERROR, format!("cannot override ORDER BY clause of window \"{name}\""));
        }
        if base.window_frame.is_some() {
            return fail(code::WINDOWING_ERROR, format!("cannot copy window \"{name}\" because it has a frame clause"));
        }
        base.order_by.extend_from_slice(&spec.order_by);
        Ok(ast::WindowSpec { window_frame: spec.window_frame.clone(), ..base })
    }

    pub(super) fn window_call(
        &mut self,
        syntax: &CallSyntax<'_>,
        name: &ast::ObjectName,
        over: &ast::WindowType,
    ) -> Result<Expr> {
        let clause = self.scope().clause;
        if clause != Clause::Output {
            return fail(code::WINDOWING_ERROR, format!("window functions are not allowed in {}", clause.name()));
        }
        refuse_any(&[
            (syntax.is_distinct, "DISTINCT in a window function"),
            (
                !syntax.order.is_empty() || !syntax.within_group.is_empty(),
                "ORDER BY among the arguments of a window function",
            ),
        ])?;
        let (spec, exclusion) = match over {
            ast::WindowType::WindowSpec(spec) => {
                let exclusion = name.0[0].as_ident().map(|first| self.annotations.frame_exclusion(first));
                (self.completed(spec)?, exclusion.unwrap_or_default())
            }
            ast::WindowType::NamedWindow(name) => self.window_named(name)?,
        };
        let call = self.in_clause(Clause::Grouped("window function calls"), |binder| {
            let mut key = |expr| {
                let key = binder.bind_resolved(expr)?;
                check_comparable(&key.ty, "ordering")?;
                binder.sortable(key)
            };
            let partition = spec.partition_by.iter().map(&mut key).collect::<Result<_>>()?;
            let order: Vec<_> =
                spec.order_by.iter().map(|by| Ok((key(&by.expr)?, sort_key(0, by)))).collect::<Result<_>>()?;
            let frame = binder.frame(spec.window_frame.as_ref(), exclusion, &order)?;
            let (mut call, ty) = binder.window_function(syntax, frame)?;
            let ty = ty.collated_like(call.args.iter().map(|arg| &arg.ty));
            let is_volatile = call.args.iter().any(Expr::is_volatile);
            let mut computed = ty.clone();
            if let WindowFunction::Aggregate(function) = &mut call.function
                && binder.collate_extreme(function, &mut call.args)?
            {
                computed = function.result.clone();
            }
            let window = BoundWindow { call, partition, order };
            let value = binder.intern(binder.depth(), |scope| &mut scope.windows, window, computed, is_volatile);
            binder.uncollated(value, &ty)
        });

        if let Some(mut recording) = self.recorder() {
            recording.windows.insert(over, (spec, exclusion));
        }
        call
    }

    fn window_function(&mut self, syntax: &CallSyntax<'_>, frame: Frame) -> Result<(WindowCall, Type)> {
        use WindowFunction::*;
        let name = &syntax.name;
        if syntax.is_aggregate() {
            let (call, _) = self.aggregate_parts(syntax, Some(frame.bounds[0].0))?;
            let ty = call.function.result.clone();
            let function = call.user.map_or(Aggregate(call.function), User);
            return Ok((WindowCall { function, args: call.args, filter: call.filter, frame }, ty));
        }
        syntax.check_not_aggregate()?;
        let args = self.arguments(name, syntax.args)?;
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
        frame: Option<&ast::WindowFrame>,
        exclusion: FrameExclusion,
        order: &[(Expr, SortKey)],
    ) -> Result<Frame> {
        let default = ast::WindowFrame::default();
        let frame = frame.unwrap_or(&default);
        let units = match frame.units {
            WindowFrameUnits::Rows => FrameUnits::Rows,
            WindowFrameUnits::Range => FrameUnits::Range,
            WindowFrameUnits::Groups if order.is_empty() => {
                return fail(code::WINDOWING_ERROR, "GROUPS mode requires an ORDER BY clause");
            }
            WindowFrameUnits::Groups => FrameUnits::Groups,
        };
        let mut bound = |bound: &WindowFrameBound| -> Result<_> {
            Ok(match bound {
                WindowFrameBound::Preceding(None) => (FrameBound::First, None),
                WindowFrameBound::Preceding(Some(by)) => {
                    (FrameBound::Preceding, Some(self.frame_offset(by, frame.units, order)?))
                }
                WindowFrameBound::CurrentRow => (FrameBound::Current, None),
                WindowFrameBound::Following(Some(by)) => {
                    (FrameBound::Following, Some(self.frame_offset(by, frame.units, order)?))
                }
                WindowFrameBound::Following(None) => (FrameBound::Last, None),
            })
        };
        let bounds =
            [bound(&frame.start_bound)?, bound(frame.end_bound.as_ref().unwrap_or(&WindowFrameBound::CurrentRow))?];
        match (bounds[0].0, bounds[1].0) {
            (FrameBound::Last, _) => fail(code::WINDOWING_ERROR, "frame start cannot be UNBOUNDED FOLLOWING"),
            (_, FrameBound::First) => fail(code::WINDOWING_ERROR, "frame end cannot be UNBOUNDED PRECEDING"),
            (start, end) if start > end => fail(code::WINDOWING_ERROR, "frame cannot end before it starts"),
            _ => Ok(Frame { units, bounds, exclusion }),
        }
    }

    fn frame_offset(&mut self, offset: &ast::Expr, units: WindowFrameUnits, order: &[(Expr, SortKey)]) -> Result<Expr> {
        if units != WindowFrameUnits::Range {
            return self.row_count(offset, if units == WindowFrameUnits::Rows { "ROWS" } else { "GROUPS" });
        }
        let [(key, _)] = order else {
            return fail(
                code::WINDOWING_ERROR,
                "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column",
            );
        };
        let offset = self.in_clause(Clause::Row("RANGE"), |binder| binder.bind(offset))?;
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

    /// The operators that compute window functions: one for each window.
    pub(super) fn windows(&mut self, rel: Rel, calls: Vec<(ColumnId, BoundWindow)>) -> Rel {
        let (mut keys, mut windows) = (Computed::default(), Vec::<Window>::new());
        for (id, BoundWindow { call, partition, order }) in calls {
            let partition: Vec<_> = partition.into_iter().map(|expr| self.compute(&mut keys, expr)).collect();
            let order: Vec<_> =
                order.into_iter().map(|(expr, key)| SortKey { column: self.compute(&mut keys, expr), ..key }).collect();
            match windows.iter_mut().find(|window| window.partition == partition && window.order == order) {
                Some(window) => window.calls.push((id, call)),
                None => windows.push(Window { partition, order, calls: vec![(id, call)] }),
            }
        }
        // One without an order comes last, and sees the rows in the order of the others.
        windows.sort_by_key(|window| window.partition.is_empty() && window.order.is_empty());
        windows.into_iter().fold(keys.over(rel), |rel, window| {
            let keys = window.partition.iter().copied().map(SortKey::ascending).chain(window.order.iter().copied());
            rel.sort(keys.collect()).then(Node::Window(Box::new(window)))
        })
    }
}

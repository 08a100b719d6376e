//! Windows, and the WINDOW clause.

mod unused;

use sql_catalog::definition::{Frame, FrameBound, FrameExclusion, FrameUnits, Window, WindowId};
use sql_error::{SqlError, code};
use sql_types::PgType;
use sqlparser::ast::{self, Expr as Ast};

use super::Resolver;
use super::subquery::Annotated;
use crate::errors::{Result, fail};
use crate::expressions::window::WindowOperands;
use crate::names::normalize;
use crate::tree::Expr;

/// An entry of the WINDOW clause.
pub(super) struct NamedWindow<'a> {
    name: String,
    syntax: WindowSyntax<'a>,
    /// Set by the first call that names it.
    pub resolved: Option<(WindowId, WindowOperands)>,
}

/// A window with the clauses that it inherits from another.
#[derive(Clone, Copy)]
struct WindowSyntax<'a> {
    partition: &'a [Ast],
    order: &'a [ast::OrderByExpr],
    frame: Option<&'a ast::WindowFrame>,
    exclusion: sql_parser::FrameExclusion,
}

impl<'a> Resolver<'a> {
    pub(super) fn name_windows(&mut self, definitions: &'a [ast::NamedWindowDefinition]) -> Result<()> {
        for ast::NamedWindowDefinition(name, window) in definitions {
            let ast::NamedWindowExpr::WindowSpec(spec) = window else { return Err(SqlError::unsupported(window)) };
            if self.window_named(name).is_ok() {
                return fail(code::WINDOWING_ERROR, format!("window \"{}\" is already defined", normalize(name)));
            }

            let syntax = self.completed(spec, Some(name))?;
            self.scope().windows.push(NamedWindow { name: normalize(name), syntax, resolved: None });
        }
        Ok(())
    }

    /// The window after a call of this function.
    pub(super) fn window(
        &mut self,
        function: &ast::ObjectName,
        over: &'a ast::WindowType,
    ) -> Result<(WindowId, WindowOperands)> {
        let name = match over {
            ast::WindowType::NamedWindow(name) => name,
            ast::WindowType::WindowSpec(spec) => {
                let syntax = self.completed(spec, function.0[0].as_ident())?;
                return self.add_window(None, syntax);
            }
        };

        let named = self.window_named(name)?;
        if let Some(resolved) = &named.resolved {
            return Ok(resolved.clone());
        }
        let syntax = named.syntax;
        let resolved = self.add_window(Some(normalize(name)), syntax)?;
        self.window_named(name)?.resolved = Some(resolved.clone());
        Ok(resolved)
    }

    fn window_named(&mut self, name: &ast::Ident) -> Result<&mut NamedWindow<'a>> {
        let name = normalize(name);
        let found = self.scope().windows.iter_mut().find(|known| known.name == name);
        found.ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("window \"{name}\" does not exist")))
    }

    /// `annotated` is the name under which the parser keeps EXCLUDE.
    fn completed(&mut self, spec: &'a ast::WindowSpec, annotated: Option<&ast::Ident>) -> Result<WindowSyntax<'a>> {
        let exclusion = annotated.map(|name| self.input.annotations.frame_exclusion(name)).unwrap_or_default();
        self.annotated.push(Annotated::Exclusion(exclusion));

        let own = WindowSyntax {
            partition: &spec.partition_by,
            order: &spec.order_by,
            frame: spec.window_frame.as_ref(),
            exclusion,
        };
        let Some(name) = &spec.window_name else { return Ok(own) };
        let (base, name) = (self.window_named(name)?.syntax, normalize(name));

        if !own.partition.is_empty() {
            return fail(code::WINDOWING_ERROR, format!("cannot override PARTITION BY clause of window \"{name}\""));
        }
        if !own.order.is_empty() && !base.order.is_empty() {
            return fail(code::WINDOWING_ERROR, format!("cannot override ORDER BY clause of window \"{name}\""));
        }
        if base.frame.is_some() {
            return fail(code::WINDOWING_ERROR, format!("cannot copy window \"{name}\" because it has a frame clause"));
        }
        Ok(WindowSyntax {
            partition: base.partition,
            order: if own.order.is_empty() { base.order } else { own.order },
            ..own
        })
    }

    fn add_window(&mut self, name: Option<String>, syntax: WindowSyntax<'a>) -> Result<(WindowId, WindowOperands)> {
        // A named window could otherwise refer to itself.
        if std::mem::replace(&mut self.scope().is_in_window, true) {
            return fail(code::WINDOWING_ERROR, "window functions are not allowed in window definitions");
        }

        let (partition_by, partition) =
            self.expressions(syntax.partition)?.into_iter().map(|key| (key.node, key.expr)).unzip();
        let (order_by, order) = self.sort_values(syntax.order)?;
        let mut offsets = [None, None];
        let frame = syntax.frame.map(|frame| self.frame(frame, syntax.exclusion, &mut offsets)).transpose()?;
        self.scope().is_in_window = false;

        self.tree.windows.push(Window { name, partition_by, order_by, frame });
        Ok((WindowId(self.tree.windows.len() - 1), WindowOperands { partition, order, offsets }))
    }

    fn frame(
        &mut self,
        syntax: &'a ast::WindowFrame,
        exclusion: sql_parser::FrameExclusion,
        [start, end]: &mut [Option<Expr>; 2],
    ) -> Result<Frame> {
        let ty = (syntax.units != ast::WindowFrameUnits::Range).then_some(PgType::Int8);
        let mut bound = |bound: &'a ast::WindowFrameBound, value: &mut Option<Expr>| -> Result<FrameBound> {
            let (kind, offset): (fn(_) -> _, _) = match bound {
                ast::WindowFrameBound::Preceding(offset) => (FrameBound::Preceding, offset),
                ast::WindowFrameBound::CurrentRow => return Ok(FrameBound::CurrentRow),
                ast::WindowFrameBound::Following(offset) => (FrameBound::Following, offset),
            };
            let (node, expr) =
                self.settled(offset.as_deref(), ty)?.pop().map(|offset| (offset.node, offset.expr)).unzip();
            *value = expr;
            Ok(kind(node))
        };

        Ok(Frame {
            units: match syntax.units {
                ast::WindowFrameUnits::Rows => FrameUnits::Rows,
                ast::WindowFrameUnits::Range => FrameUnits::Range,
                ast::WindowFrameUnits::Groups => FrameUnits::Groups,
            },
            start: bound(&syntax.start_bound, start)?,
            end: syntax.end_bound.as_ref().map(|syntax| bound(syntax, end)).transpose()?,
            exclusion: match exclusion {
                sql_parser::FrameExclusion::NoOthers => None,
                sql_parser::FrameExclusion::CurrentRow => Some(FrameExclusion::CurrentRow),
                sql_parser::FrameExclusion::Group => Some(FrameExclusion::Group),
                sql_parser::FrameExclusion::Ties => Some(FrameExclusion::Ties),
            },
        })
    }
}

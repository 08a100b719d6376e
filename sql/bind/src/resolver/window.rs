//! Windows, and the WINDOW clause.

use std::collections::BTreeSet;

use sql_catalog::definition::{
    Frame, FrameBound, FrameExclusion, FrameUnits, NodeId, NodeKind, Part, RangeId, Select, Window, WindowId,
};
use sql_error::{SqlError, code};
use sql_types::PgType;
use sqlparser::ast::{self, Expr as Ast};

use super::Resolver;
use super::subquery::Annotated;
use crate::errors::{Result, fail};
use crate::expressions::aggregate::CallKind;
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

    /// Whether a SELECT is an aggregate query only because of a window that no call uses. Such a window is not kept in
    /// the tree. The SELECT's own range entries start at `first_range`.
    pub(super) fn is_aggregated_by_unused_window(&mut self, select: &Select, first_range: RangeId) -> Result<bool> {
        let unused = self.scope().windows.iter().filter(|named| named.resolved.is_none());
        let unused = Vec::from_iter(unused.map(|named| named.syntax));
        if unused.is_empty() || self.exprs.is_stored_text || !select.group_by.is_empty() || select.having.is_some() {
            return Ok(false);
        }

        // PostgreSQL refuses an ungrouped column here, but earlier releases accepted it.
        let targets = Vec::from_iter(select.targets.iter().map(|target| target.value));
        if self.has_aggregate(targets.iter().copied(), first_range)
            || self.reads_own(targets, first_range) == Some(true)
        {
            return Ok(false);
        }

        let (size, scopes, with_items) = (self.tree_size(), self.scopes.len(), self.with_items.len());
        let subqueries = self.scope().subqueries.take();
        let mut is_aggregated = false;
        for syntax in unused {
            match self.add_window(None, syntax) {
                Ok((id, _)) => {
                    let Window { partition_by, order_by, .. } = &self.tree[id];
                    let keys = partition_by.iter().copied().chain(order_by.iter().map(|key| key.key));
                    is_aggregated |= self.has_aggregate(keys, first_range);
                }
                // Earlier releases accepted an invalid window if it was unused.
                Err(_) => {
                    self.require_types()?;
                    self.scopes.truncate(scopes);
                    self.with_items.truncate(with_items);
                    self.scope().is_in_window = false;
                }
            }
        }

        self.truncate_tree(size);
        self.scope().subqueries = subqueries;
        Ok(is_aggregated)
    }

    /// Whether these expressions call an aggregate of the current query. One that reads only outer columns is not.
    fn has_aggregate(&self, roots: impl Iterator<Item = NodeId>, first_range: RangeId) -> bool {
        self.nodes_within(roots.collect()).into_iter().any(|id| {
            let NodeKind::Call(call) = &self.tree[id].kind else { return false };
            call.over.is_none()
                && matches!(self.exprs.call_kind(call), CallKind::Aggregate | CallKind::Hypothetical)
                && self.reads_own(vec![id], first_range).unwrap_or(true)
        })
    }

    /// Whether these expressions read a column of the current query. `None` if they read no column at all.
    fn reads_own(&self, roots: Vec<NodeId>, first_range: RangeId) -> Option<bool> {
        let is_own_column = |id: NodeId| match &self.tree[id].kind {
            NodeKind::Column(column) => Some(column.range.0 >= first_range.0),
            NodeKind::WholeRow(range) | NodeKind::SystemColumn(range, _) => Some(range.0 >= first_range.0),
            _ => None,
        };
        self.nodes_within(roots).into_iter().filter_map(is_own_column).max()
    }

    /// All nodes of these expressions, except those of their subqueries. A shared node is listed once.
    fn nodes_within(&self, mut pending: Vec<NodeId>) -> Vec<NodeId> {
        let mut found = BTreeSet::new();
        while let Some(id) = pending.pop() {
            if found.insert(id) {
                let parts = self.tree.parts_of(Part::Node(id)).into_iter();
                pending.extend(parts.filter_map(|part| if let Part::Node(id) = part { Some(id) } else { None }));
            }
        }
        Vec::from_iter(found)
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

//! Function calls and their windows.

use sql_catalog::definition::{
    Call, CallSyntax, Callee, Frame, FrameBound, FrameExclusion, FrameUnits, NodeId, NodeKind, SortKey, SubqueryKind,
    Window, WindowId,
};
use sql_types::{Datum, PgType, Type};
use sqlparser::ast::{self, Expr as Ast, FunctionArg, FunctionArgExpr, FunctionArguments};

use super::Builder;
use crate::binder::call::{function_name, positional, spread_array, trim_function};
use crate::binder::order::sort_key;
use crate::binder::recording::{CallTarget, Value, unrecorded};
use crate::binder::{Result, name_parts, normalize};

impl<'a> Builder<'a> {
    pub(super) fn function(&mut self, syntax: &'a ast::Function, ty: &Type) -> Result<NodeId> {
        let list = match &syntax.args {
            FunctionArguments::List(list) => list,
            FunctionArguments::Subquery(query) => return self.subquery(SubqueryKind::Array, None, query, ty),
            FunctionArguments::None => {
                return Ok(self.built_in(&function_name(&syntax.name)?, CallSyntax::Keyword, Vec::new(), ty));
            }
        };

        let name = match self.recording.extension_aggregates.find(syntax) {
            Some(name) => name.clone(),
            None => function_name(&syntax.name)?,
        };
        let user_aggregate = self.recording.routines.find(syntax).copied().map(Callee::Routine);
        let is_aggregate =
            user_aggregate.is_some() || sql_functions::is_aggregate(&name) || !syntax.within_group.is_empty();
        // Only plain calls are recorded under their first argument.
        let is_plain = list.args.first().is_some_and(|first| self.recording.value(first).is_ok());
        if syntax.over.is_none() && (is_plain || !is_aggregate) {
            return self.plain_call(&syntax.name, &list.args).map(|(call, _)| call);
        }

        let is_star = matches!(list.args[..], [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)]);
        let callee = user_aggregate.unwrap_or(Callee::BuiltIn(name));
        let mut call = Call::new(callee, if is_star { CallSyntax::Star } else { CallSyntax::Plain });
        let args = if is_star { Vec::new() } else { self.arguments(&list.args, &mut call)? };

        call.is_distinct = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct);
        if let Some(ast::FunctionArgumentClause::OrderBy(keys)) = list.clauses.last() {
            call.order_by = self.sort_keys(keys, Self::expression)?;
        }
        call.within_group = self.sort_keys(&syntax.within_group, Self::operand)?;
        call.filter = self.optional(syntax.filter.as_deref())?;
        call.over = syntax.over.as_ref().map(|over| self.window(over)).transpose()?;

        Ok(self.tree.add(NodeKind::Call(Box::new(call)), args, ty.clone()))
    }

    /// A call that is neither an aggregate nor a window function.
    pub(super) fn plain_call(
        &mut self,
        name: &ast::ObjectName,
        args: &'a [FunctionArg],
    ) -> Result<(NodeId, &'a Value)> {
        let recording = self.recording;
        let value = args.first().map_or_else(|| recording.value(name), |first| recording.value(first))?;

        let callee = match value.target {
            CallTarget::Cast
                if let Ok(only) = positional(&args[0])
                    && spread_array(&args[0]).is_none() =>
            {
                let operand = self.expression(only)?;
                return Ok((self.cast(operand, recording.value(only)?, &value.ty), value));
            }
            CallTarget::BuiltIn | CallTarget::Cast => match function_name(name)? {
                name if name == "row" => return Ok((self.row(args)?, value)),
                name => Callee::BuiltIn(name),
            },
            CallTarget::Object(id) if self.context.catalog.routine(id).is_some() => Callee::Routine(id),
            CallTarget::Object(id) if self.context.catalog.type_by_id(id).is_some() => Callee::Constructor(id),
            CallTarget::Object(id) => Callee::Extension(id, name_parts(name)?.pop().unwrap_or_default()),
        };

        let mut call = Call::new(callee, CallSyntax::Plain);
        let args = self.arguments(args, &mut call)?;
        Ok((self.tree.add(NodeKind::Call(Box::new(call)), args, value.ty.clone()), value))
    }

    pub(super) fn built_in(&mut self, name: &str, syntax: CallSyntax, args: Vec<NodeId>, ty: &Type) -> NodeId {
        let call = Call::new(Callee::BuiltIn(name.to_owned()), syntax);
        self.tree.add(NodeKind::Call(Box::new(call)), args, ty.clone())
    }

    /// A function that has its own notation in the SQL standard.
    pub(super) fn standard_call(&mut self, syntax: &'a Ast, ty: &Type) -> Result<NodeId> {
        let (name, args) = match syntax {
            Ast::AtTimeZone { timestamp, time_zone } => ("timezone", self.operands([&**time_zone, timestamp])?),
            Ast::Extract { field, expr, .. } => {
                let field = Datum::Text(field.to_string().trim_matches('\'').to_lowercase());
                ("extract", vec![self.constant(&field, PgType::Text)?, self.operand(expr)?])
            }
            Ast::Position { expr, r#in } => ("position", self.operands([&**r#in, expr])?),
            Ast::Substring { expr, substring_from: from, substring_for: count, .. } => {
                let mut args = self.operands([&**expr].into_iter().chain(from.as_deref()))?;
                if from.is_none() && count.is_some() {
                    args.push(self.constant(&Datum::Int4(1), PgType::Int4)?);
                }
                args.extend(self.operands(count.as_deref())?);
                ("substring", args)
            }
            Ast::Trim { trim_where, trim_what, expr, trim_characters } => {
                let args = [&**expr].into_iter().chain(trim_what.as_deref()).chain(trim_characters.iter().flatten());
                (trim_function(*trim_where), self.operands(args)?)
            }
            Ast::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let args = [&**expr, overlay_what, overlay_from].into_iter().chain(overlay_for.as_deref());
                ("overlay", self.operands(args)?)
            }
            _ => return Err(unrecorded()),
        };
        Ok(self.built_in(name, CallSyntax::Standard, args, ty))
    }

    pub(super) fn sort_keys<T>(
        &mut self,
        keys: &'a [ast::OrderByExpr],
        build: fn(&mut Self, &'a Ast) -> Result<T>,
    ) -> Result<Vec<SortKey<T>>> {
        let stored = |key: &'a ast::OrderByExpr| {
            let order = sort_key(0, key);
            Ok(SortKey {
                key: build(self, &key.expr)?,
                is_descending: order.descending,
                nulls_first: order.nulls_first,
            })
        };
        keys.iter().map(stored).collect()
    }

    fn arguments(&mut self, syntax: &'a [FunctionArg], call: &mut Call) -> Result<Vec<NodeId>> {
        call.is_variadic = syntax.last().and_then(spread_array).is_some();

        let mut args = Vec::new();
        for (index, arg) in syntax.iter().enumerate() {
            args.push(match arg {
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => {
                    call.argument_names.resize(syntax.len(), None);
                    call.argument_names[index] = Some(normalize(name));
                    call.is_variadic = matches!(value, Ast::Prefixed { .. });
                    self.operand(if let Ast::Prefixed { value, .. } = value { value } else { value })?
                }
                FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) => {
                    let row = self.recording.value(name)?;
                    self.reference(row.reference.as_ref(), &row.ty)?
                }
                other => self.operand(spread_array(other).map_or_else(|| positional(other), Ok)?)?,
            });
        }
        Ok(args)
    }

    fn row(&mut self, syntax: &'a [FunctionArg]) -> Result<NodeId> {
        let mut fields = Vec::new();
        for field in syntax {
            if let FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) = field {
                for column in self.recording.stars.get(name)? {
                    fields.push(self.star_column(column)?);
                }
            } else {
                fields.push(self.operand(positional(field)?)?);
            }
        }
        Ok(self.tree.add(NodeKind::Row, fields, PgType::Record))
    }

    fn window(&mut self, over: &ast::WindowType) -> Result<WindowId> {
        let name = if let ast::WindowType::NamedWindow(name) = over { Some(normalize(name)) } else { None };
        if let Some(known) = self.scope.named_windows.iter().find(|known| self.tree[**known].name == name) {
            return Ok(*known);
        }

        let (spec, exclusion) = self.recording.windows.get(over)?;
        let window = Window {
            name,
            partition_by: spec.partition_by.iter().map(|key| self.expression(key)).collect::<Result<_>>()?,
            order_by: self.sort_keys(&spec.order_by, Self::expression)?,
            frame: spec.window_frame.as_ref().map(|frame| self.frame(frame, *exclusion)).transpose()?,
        };

        let id = WindowId(self.tree.windows.len());
        self.scope.named_windows.extend(window.name.is_some().then_some(id));
        self.tree.windows.push(window);
        Ok(id)
    }

    fn frame(&mut self, syntax: &'a ast::WindowFrame, exclusion: sql_parser::FrameExclusion) -> Result<Frame> {
        let mut bound = |bound: &'a ast::WindowFrameBound| match bound {
            ast::WindowFrameBound::Preceding(offset) => self.optional(offset.as_deref()).map(FrameBound::Preceding),
            ast::WindowFrameBound::CurrentRow => Ok(FrameBound::CurrentRow),
            ast::WindowFrameBound::Following(offset) => self.optional(offset.as_deref()).map(FrameBound::Following),
        };

        Ok(Frame {
            units: match syntax.units {
                ast::WindowFrameUnits::Rows => FrameUnits::Rows,
                ast::WindowFrameUnits::Range => FrameUnits::Range,
                ast::WindowFrameUnits::Groups => FrameUnits::Groups,
            },
            start: bound(&syntax.start_bound)?,
            end: syntax.end_bound.as_ref().map(bound).transpose()?,
            exclusion: match exclusion {
                sql_parser::FrameExclusion::NoOthers => None,
                sql_parser::FrameExclusion::CurrentRow => Some(FrameExclusion::CurrentRow),
                sql_parser::FrameExclusion::Group => Some(FrameExclusion::Group),
                sql_parser::FrameExclusion::Ties => Some(FrameExclusion::Ties),
            },
        })
    }
}

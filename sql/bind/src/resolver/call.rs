//! Calls of functions, and the syntax that stands for calls.

use crate::names::MERGE_ACTION;
use sql_catalog::definition::{Call, CallSyntax, Callee, NodeId, NodeKind, SubqueryKind, WindowId};
use sql_error::{SqlError, code};
use sql_types::{Datum, PgType, Type};
use sqlparser::ast::{self, Expr as Ast, FunctionArg, FunctionArgExpr, FunctionArguments, TrimWhereField};
use sqlparser::tokenizer::Location;

use super::callee::{Target, check_not_aggregate};
use super::sql_json::is_aggregate;
use super::{Resolver, Value};
use crate::errors::{Result, fail, placed};
use crate::expressions::aggregate::{CallKind, CallOperands, TypedAggregate};
use crate::expressions::json_record::query_arguments;
use crate::expressions::literal::{integer, null, string};
use crate::expressions::window::{BoundWindow, WindowOperands};
use crate::names::{name_parts, normalize};
use crate::tree::{AggregateCall, Expr};

/// A call that an operator computes.
#[derive(PartialEq)]
pub(super) enum Computed {
    Aggregate(Box<AggregateCall>),
    Window(Box<BoundWindow>),
    /// GROUPING or a hypothetical-set aggregate, by its operands.
    Other(Vec<Expr>),
}

impl<'a> Resolver<'a> {
    pub(super) fn function(&mut self, syntax: &'a ast::Function) -> Result<Value> {
        let location = syntax.name.0[0].as_ident().map_or(Location::empty(), |first| first.span.start);
        let call = self.call_with_clauses(syntax).map_err(|error| match error.code {
            code::UNDEFINED_FUNCTION => placed(error, self.input.text, location),
            _ => error,
        })?;

        self.positions.push((call.node, location));
        Ok(call)
    }

    fn call_with_clauses(&mut self, syntax: &'a ast::Function) -> Result<Value> {
        let name = function_name(&syntax.name)?;
        let (notation, args, order, is_distinct) = match &syntax.args {
            FunctionArguments::None => (CallSyntax::Keyword, &[][..], &[][..], false),
            FunctionArguments::Subquery(query) if name == "array" => return self.subquery(SubqueryKind::Array, query),
            FunctionArguments::Subquery(_) => return fail(code::SYNTAX_ERROR, "syntax error at or near \"SELECT\""),
            FunctionArguments::List(list) => {
                let order = match &list.clauses[..] {
                    [] => &[][..],
                    [ast::FunctionArgumentClause::OrderBy(order)] => order,
                    [.., clause] => {
                        return Err(SqlError::unsupported(format!("{clause} among the arguments of a function")));
                    }
                };
                let is_distinct = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct);
                match list.args[..] {
                    [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] => {
                        (CallSyntax::Star, &[][..], order, is_distinct)
                    }
                    _ => (CallSyntax::Plain, &list.args[..], order, is_distinct),
                }
            }
        };
        if name == "row" && plain_arguments(syntax).is_some() {
            return self.row(args);
        }

        if name == MERGE_ACTION
            && plain_arguments(syntax).is_some_and(|(_, args)| args.is_empty())
            && let Some(action) = self.merge_action()
        {
            return Ok(action);
        }

        let mut call = Call { is_distinct, ..Call::new(Callee::BuiltIn(name), notation) };
        let window = syntax.over.as_ref().map(|over| self.window(&syntax.name, over)).transpose()?;
        let mut values = self.arguments(args, &mut call)?;

        let mut operands = CallOperands::default();
        (call.order_by, operands.order) = self.sort_values(order)?;
        (call.within_group, operands.within_group) = self.sort_values(&syntax.within_group)?;
        if let Some(filter) = &syntax.filter {
            let Value { node, expr } = self.expression(filter)?;
            (call.filter, operands.filter) = (Some(node), Some(expr));
        }

        match self.json_construct(&syntax.name, &call, &values)? {
            Some(construct) if is_aggregate(&construct) => {
                let returning = self.json_aggregate(&construct, &mut call, &mut values)?;
                let value = self.chosen_call(window, call, Target::Function, values, operands)?;
                self.json_aggregate_value(value, returning)
            }
            Some(construct) if syntax.over.is_none() => {
                check_not_aggregate(construct.form.name(), &call)?;
                self.json_operation(construct, values)
            }
            _ => {
                let row = values.first().filter(|_| is_like_field(syntax)).cloned();
                let first_node = self.tree.nodes.len();
                let target = self.choose_callee(&syntax.name, &mut call, &values, syntax.over.is_some());
                let value = target.and_then(|target| self.chosen_call(window, call, target, values, operands));

                match (value, row) {
                    (Err(error), Some(row)) if error.code == code::UNDEFINED_FUNCTION && self.infers_types => {
                        self.tree.nodes.truncate(first_node);
                        self.field(&row, &function_name(&syntax.name)?).or(Err(error))
                    }
                    (value, _) => value,
                }
            }
        }
    }

    /// A call whose callee is chosen.
    fn chosen_call(
        &mut self,
        window: Option<(WindowId, WindowOperands)>,
        call: Call,
        target: Target,
        values: Vec<Value>,
        operands: CallOperands,
    ) -> Result<Value> {
        match window {
            Some((window, keys)) => self.computed_call(Call { over: Some(window), ..call }, values, operands, keys),
            None if self.exprs.call_kind(&call) == CallKind::Plain => self.plain_call(call, target, values),
            None => self.computed_call(call, values, operands, WindowOperands::default()),
        }
    }

    /// A call without further clauses, as in FROM.
    pub(super) fn named_call(&mut self, name: &ast::ObjectName, args: &'a [FunctionArg]) -> Result<Value> {
        let mut call = Call::new(Callee::BuiltIn(function_name(name)?), CallSyntax::Plain);
        let values = self.arguments(args, &mut call)?;

        match self.json_construct(name, &call, &values)? {
            Some(construct) if is_aggregate(&construct) => {}
            Some(construct) => return self.json_operation(construct, values),
            None => {
                let target = self.choose_callee(name, &mut call, &values, false)?;
                if self.exprs.call_kind(&call) == CallKind::Plain {
                    return self.plain_call(call, target, values);
                }
            }
        }
        fail(code::GROUPING_ERROR, "aggregate functions are not allowed in functions in FROM")
    }

    /// The call of a CALL statement.
    pub fn procedure_call(&mut self, syntax: &'a ast::Function) -> Result<NodeId> {
        let (name, args) = plain_arguments(syntax).ok_or_else(|| SqlError::internal("CALL has no arguments"))?;
        let mut call = Call::new(Callee::BuiltIn(String::new()), CallSyntax::Plain);
        let values = self.arguments(args, &mut call)?;

        call.callee = Callee::Routine(self.choose_procedure(&name_parts(name)?, &call, &values)?);
        let args = values.iter().map(|value| value.node).collect();
        Ok(self.tree.add(NodeKind::Call(Box::new(call)), args, PgType::Void))
    }

    pub(super) fn built_in(&mut self, name: &str, syntax: CallSyntax, args: Vec<Value>) -> Result<Value> {
        self.plain_call(Call::new(Callee::BuiltIn(name.to_owned()), syntax), Target::Function, args)
    }

    /// A call of the user-defined function or operator with this OID.
    pub(super) fn routine_call(&mut self, id: u32, syntax: CallSyntax, args: Vec<Value>) -> Result<Value> {
        self.require_open_schema(id)?;
        self.plain_call(Call::new(Callee::Routine(id), syntax), Target::Function, args)
    }

    fn plain_call(&mut self, mut call: Call, target: Target, mut args: Vec<Value>) -> Result<Value> {
        // Since PostgreSQL 16 this function is variadic and has other columns. The tree records which form is meant.
        if matches!(&call.callee, Callee::BuiltIn(name) if name == sql_functions::PUBLICATION_TABLES)
            && self.context.session.settings.postgres_version() >= sql_context::PostgresVersion::V18
            && !(call.is_variadic || args.is_empty())
        {
            args =
                vec![self.add(NodeKind::Array, args, PgType::Unknown, |exprs, _, _, names| exprs.array(names, None))?];
            call.is_variadic = true;
        }

        let ty = match target {
            Target::Cast(ty) => return self.cast(args.remove(0), ty.into()),
            Target::Constructor(ty) => ty,
            Target::Function => PgType::Unknown,
        };
        let is_null_if = matches!(&call.callee, Callee::BuiltIn(name) if name == "nullif");

        if let ([value, other], true) = (&args[..], is_null_if)
            && let Some(result) = self.user_null_if(value, other)?
        {
            return Ok(result);
        }

        let value = self.add(NodeKind::Call(Box::new(call)), args, ty, |exprs, _, node, mut args| {
            let NodeKind::Call(call) = &node.kind else { unreachable!("a call was added") };
            if let Callee::BuiltIn(name) | Callee::Extension(_, name) = &call.callee
                && let Some((queries, ty)) = query_arguments(name, &args)
            {
                args[queries].fill(Expr::constant(Datum::Null, ty));
                return exprs.call_with_rows(name, args);
            }
            exprs.function_call(call, &node.ty, args)
        });

        // Other functions, such as `int4eq`, name their built-in operator.
        if !is_null_if {
            self.exprs.observed.iter_mut().for_each(|observed| observed.comparisons.clear());
        }
        self.refuse_user_comparisons(&[]).and(value)
    }

    /// A call of an aggregate or a window function.
    fn computed_call(
        &mut self,
        call: Call,
        args: Vec<Value>,
        operands: CallOperands,
        keys: WindowOperands,
    ) -> Result<Value> {
        let nodes = args.iter().map(|arg| arg.node).collect();
        let operands = CallOperands { args: args.into_iter().map(|arg| arg.expr).collect(), ..operands };

        let expr = match (call.over, self.exprs.call_kind(&call)) {
            _ if !self.infers_types => null(),
            (Some(window), _) => {
                let (window, _, ty) = self.exprs.typed_window(&call, operands, &self.tree[window], keys)?;
                self.computed_column_of(Computed::Window(Box::new(window)), ty)
            }
            (None, CallKind::Aggregate) => {
                let TypedAggregate { call, computed, result } = self.exprs.typed_aggregate(&call, operands)?;
                let column = self.computed_column_of(Computed::Aggregate(Box::new(call)), computed);
                self.exprs.aggregate_value(result, column)?
            }
            (None, CallKind::Hypothetical) => {
                let mut inputs = Vec::new();
                for (key, value) in operands.within_group.into_iter().zip(operands.args) {
                    inputs.extend(self.exprs.unify(vec![key, value], "WITHIN GROUP")?.0);
                }
                inputs.extend(operands.filter.clone());
                operands.filter.into_iter().try_for_each(|filter| self.read_as(filter, &PgType::Bool.into()))?;

                // Calls are equal only if they also agree in these.
                inputs.push(Expr::constant(Datum::Text(self.exprs.callee_name(&call)?.into()), PgType::Text));
                inputs.extend(
                    call.within_group.iter().flat_map(|key| [key.is_descending, key.nulls_first]).map(Expr::boolean),
                );

                let operators = call.within_group.iter().filter_map(|key| Some(key.family?.operator(false)));
                inputs.extend(operators.map(string));
                let is_rank = matches!(self.exprs.callee_name(&call)?, "rank" | "dense_rank");
                self.computed_column_of(
                    Computed::Other(inputs),
                    if is_rank { PgType::Int8 } else { PgType::Float8 }.into(),
                )
            }
            (None, _) => self.computed_column_of(Computed::Other(operands.args), PgType::Int4.into()),
        };
        Ok(self.add_built(NodeKind::Call(Box::new(call)), nodes, expr))
    }

    /// Equal calls get the same column.
    fn computed_column_of(&mut self, call: Computed, ty: Type) -> Expr {
        let known = self.computed.iter().find(|(known, _)| *known == call).map(|(_, id)| *id);
        let id = known.unwrap_or_else(|| self.exprs.new_column(ty.clone()));
        self.computed.extend(known.is_none().then_some((call, id)));
        Expr::column(id, ty)
    }

    /// Resolves the arguments, and notes their names and VARIADIC in the call.
    pub(super) fn arguments(&mut self, syntax: &'a [FunctionArg], call: &mut Call) -> Result<Vec<Value>> {
        let mut values = Vec::with_capacity(syntax.len());
        for (index, arg) in syntax.iter().enumerate() {
            let (FunctionArg::Named { arg: value, .. } | FunctionArg::Unnamed(value)) = arg else {
                return Err(SqlError::unsupported("this form of an argument by name"));
            };
            if let FunctionArg::Named { name, .. } = arg {
                call.argument_names.resize(syntax.len(), None);
                call.argument_names[index] = Some(normalize(name));
            }

            values.push(match value {
                FunctionArgExpr::Expr(Ast::Prefixed { value, .. }) if index + 1 == syntax.len() => {
                    call.is_variadic = true;
                    self.expression(value)?
                }
                FunctionArgExpr::Expr(value) => self.expression(value)?,
                FunctionArgExpr::QualifiedWildcard(name) => self.row_named(&name_parts(name)?)?,
                _ => return fail(code::SYNTAX_ERROR, "syntax error at or near \"*\""),
            });
        }
        Ok(values)
    }

    /// `ROW(…)`.
    fn row(&mut self, args: &'a [FunctionArg]) -> Result<Value> {
        let mut fields = Vec::new();
        for arg in args {
            match arg {
                FunctionArg::Unnamed(FunctionArgExpr::QualifiedWildcard(name)) => {
                    fields.extend(self.qualified_star(name)?.into_iter().map(|(_, value)| value));
                }
                other => fields.extend(self.value_list([positional(other)?])?),
            }
        }
        self.operation(NodeKind::Row, fields)
    }

    /// A function that has its own notation in the SQL standard.
    pub(super) fn standard_call(&mut self, syntax: &'a Ast) -> Result<Value> {
        let (name, args) = match syntax {
            Ast::AtTimeZone { timestamp, time_zone } => ("timezone", self.expressions([&**time_zone, timestamp])?),
            Ast::Extract { field, expr, .. } => {
                let field = self.constant(string(&field.to_string().trim_matches('\'').to_lowercase()))?;
                ("extract", vec![field, self.expression(expr)?])
            }
            Ast::Position { expr, r#in } => ("position", self.expressions([&**r#in, expr])?),
            Ast::Substring { expr, substring_from: from, substring_for: count, .. } => {
                let mut args = self.expressions([&**expr].into_iter().chain(from.as_deref()))?;
                if from.is_none() && count.is_some() {
                    args.push(self.constant(integer(1))?);
                }
                args.extend(self.expressions(count.as_deref())?);
                ("substring", args)
            }
            Ast::Trim { trim_where, trim_what, expr, trim_characters } => {
                let args = [&**expr].into_iter().chain(trim_what.as_deref()).chain(trim_characters.iter().flatten());
                (trim_function(*trim_where), self.expressions(args)?)
            }
            Ast::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
                let args = [&**expr, overlay_what, overlay_from].into_iter().chain(overlay_for.as_deref());
                ("overlay", self.expressions(args)?)
            }
            other => return Err(SqlError::unsupported(format!("the expression {other}"))),
        };
        self.built_in(name, CallSyntax::Standard, args)
    }
}

/// The name and arguments of a call that has no further clauses.
pub(super) fn plain_arguments(call: &ast::Function) -> Option<(&ast::ObjectName, &[FunctionArg])> {
    let ast::Function { args: FunctionArguments::List(list), filter: None, over: None, .. } = call else { return None };
    let is_plain = call.within_group.is_empty() && list.clauses.is_empty() && list.duplicate_treatment.is_none();
    is_plain.then_some((&call.name, &list.args[..]))
}

/// Whether a call is `name(value)`, which selects a field of the value if no function takes that.
fn is_like_field(call: &ast::Function) -> bool {
    matches!(plain_arguments(call), Some((name, [FunctionArg::Unnamed(_)])) if name.0.len() == 1)
}

pub(super) fn trim_function(side: Option<TrimWhereField>) -> &'static str {
    match side {
        Some(TrimWhereField::Leading) => "ltrim",
        Some(TrimWhereField::Trailing) => "rtrim",
        _ => "btrim",
    }
}

/// The name by which the registry knows a function: with its schema, unless that is `pg_catalog`.
pub(super) fn function_name(name: &ast::ObjectName) -> Result<String> {
    let parts = name_parts(name)?;
    let parts = &parts[usize::from(parts.len() > 1 && parts[0] == "pg_catalog")..];
    let unambiguous =
        |part: &String| if part.contains('.') { sql_context::names::quote_identifier(part) } else { part.clone() };
    Ok(parts.iter().map(unambiguous).collect::<Vec<_>>().join("."))
}

/// The value of an argument that has no name.
pub(super) fn positional(arg: &FunctionArg) -> Result<&Ast> {
    match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        FunctionArg::Unnamed(_) => fail(code::SYNTAX_ERROR, "syntax error at or near \"*\""),
        _ => Err(SqlError::unsupported("an argument by name")),
    }
}

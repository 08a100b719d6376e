//! Lowers calls of functions and procedures.

use crate::names::MERGE_ACTION;
use sql_catalog::definition::{self as def, Call, CallSyntax, Callee, NodeId, NodeKind, Tree};
use sql_error::{SqlError, code};
use sql_functions::no_function;
use sql_types::PgType;

use super::Binder;
use super::query::Query;
use crate::errors::{Result, fail, placed};
use crate::expressions::aggregate::{CallKind, CallOperands};
use crate::expressions::columns::Clause;
use crate::expressions::json_record::query_arguments;
use crate::expressions::overloads::{choose, given, named_arguments};
use crate::expressions::routine::with_collation_of;
use crate::tree::{Expr, Op, Rel};

/// CALL, bound.
pub struct ProcedureCall {
    /// Gives one row of the procedure's outputs.
    pub query: Query,
    /// The call itself, which has to be computed though there are none.
    pub value: Expr,
    /// For each of those, the parameter of the statement that its argument is, if it is one.
    pub targets: Vec<Option<usize>>,
}

impl Binder<'_> {
    pub(super) fn lower_call(&mut self, tree: &Tree, id: NodeId, call: &Call) -> Result<Expr> {
        let node = &tree[id];
        let value = match (call.over, self.exprs.call_kind(call)) {
            (Some(window), _) => self.window_call(tree, node, call, &tree[window]),
            (None, CallKind::Hypothetical) => self.hypothetical_call(tree, node, call),
            (None, CallKind::Aggregate) => self.aggregate_call(tree, node, call),
            (None, CallKind::Grouping) => self.grouping_call(tree, &node.args),
            (None, CallKind::Plain) => self.plain_call(tree, node, call),
        };

        let value =
            value.map_err(|error| match (error.code, self.tree.positions.iter().find(|(own, _)| *own == id)) {
                (code::UNDEFINED_FUNCTION | code::GROUPING_ERROR, Some((_, location))) => {
                    placed(error, self.text, *location)
                }
                _ => error,
            })?;
        self.place_set_function(value)
    }

    /// A call that is neither an aggregate nor a window function.
    pub(super) fn plain_call(&mut self, tree: &Tree, node: &def::Node, call: &Call) -> Result<Expr> {
        match (&call.callee, call.syntax, &node.args[..]) {
            (Callee::BuiltIn(name), _, [])
                if name == MERGE_ACTION
                    && let Some(action) = self.merge_action() =>
            {
                return Ok(action);
            }
            (Callee::BuiltIn(name), _, [_, ..]) if name == "coalesce" && call.argument_names.is_empty() => {
                return self.coalesce(tree, &node.args);
            }
            (Callee::Routine(operator), CallSyntax::Any | CallSyntax::All, &[left, right])
                if let NodeKind::Subquery(def::SubqueryKind::Array, query) = tree[right].kind
                    && tree[right].ty.base == PgType::AnyArray =>
            {
                return self.quantified_by(tree, *operator, left, query, call.syntax == CallSyntax::All);
            }
            _ => {}
        }

        let args = self.arguments(tree, &node.args)?;
        if let Callee::BuiltIn(name) | Callee::Extension(_, name) = &call.callee
            && let Some((queries, ty)) = query_arguments(name, &args)
        {
            return self.call_with_queries(name, args, queries, ty);
        }

        let called_routines = self.exprs.calls_routines;
        let row = if let [only] = &args[..] { only.ty.base.is_row().then(|| only.clone()) } else { None };
        let value = match (self.exprs.function_call(call, &node.ty, args), &call.callee, row) {
            // Without types, the resolver cannot tell that `name(row)` selects a field.
            (Err(error), Callee::BuiltIn(name), Some(row)) if error.code == code::UNDEFINED_FUNCTION => {
                self.exprs.field(row, &def::FieldRef::Anonymous(0, name.clone())).or(Err(error))?
            }
            (value, ..) => value?,
        };
        let Op::Routine(callee) = &value.op else { return Ok(value) };
        let Some(body) = self.inlined_subquery(callee, &value.args) else { return Ok(value) };

        self.exprs.calls_routines = called_routines;
        Ok(with_collation_of(body, callee, &value.args))
    }

    /// The expressions in the call of an aggregate or a window function.
    pub(super) fn call_operands(&mut self, tree: &Tree, node: &def::Node, call: &Call) -> Result<CallOperands> {
        // An aggregate's sort keys are matched with its arguments as written.
        let args = if call.order_by.is_empty() {
            self.arguments(tree, &node.args)
        } else {
            self.expressions(tree, &node.args)
        };

        Ok(CallOperands {
            args: args?,
            within_group: call.within_group.iter().map(|key| self.expression(tree, key.key)).collect::<Result<_>>()?,
            order: self.sort_values(tree, &call.order_by)?,
            filter: call.filter.map(|filter| self.expression(tree, filter)).transpose()?,
        })
    }

    pub(super) fn sort_values(&mut self, tree: &Tree, keys: &[def::SortKey<NodeId>]) -> Result<Vec<Expr>> {
        let lower = |key: &def::SortKey<NodeId>| {
            let value = self.expression(tree, key.key)?;
            self.exprs.in_family(value, key.family)
        };
        keys.iter().map(lower).collect()
    }

    /// Replaces a call that returns a set by the column of its values.
    fn place_set_function(&mut self, bound: Expr) -> Result<Expr> {
        if !bound.returns_set() {
            return Ok(bound);
        }
        match self.exprs.clause() {
            Clause::Output | Clause::Sets(_) => {
                let (ty, is_volatile) = (bound.ty.clone(), bound.is_volatile());
                Ok(self.intern(self.depth(), |scope| &mut scope.set_functions, bound, ty, is_volatile))
            }
            other => fail(
                code::FEATURE_NOT_SUPPORTED,
                format!("set-returning functions are not allowed in {}", other.name()),
            ),
        }
    }

    pub(super) fn lower_procedure_call(&mut self, tree: &Tree, id: NodeId) -> Result<ProcedureCall> {
        let (call, routine) = match &tree[id].kind {
            NodeKind::Call(call) if let Callee::Routine(routine) = call.callee => (call, self.exprs.routine(routine)?),
            _ => return Err(SqlError::internal("CALL names no procedure")),
        };

        // The arguments of OUT parameters are never evaluated, so an error in a constant must wait for the execution.
        let args = self.in_clause(Clause::Plain("CALL arguments"), |binder| {
            binder.where_reached(false, |binder| binder.arguments(tree, &tree[id].args))
        })?;
        let args = named_arguments(call, args);

        let chosen = choose(&routine.name, vec![routine.clone()], &args, false, self.context)?;
        let (routine, places) = chosen.ok_or_else(|| no_function(&routine.name, &given(&args)))?;

        let target = |place: usize| match args[places.iter().position(|own| *own == place)?].1.op {
            Op::Param(number) => Some(number),
            _ => None,
        };
        let targets: Vec<_> =
            (0..routine.parameters.len()).filter(|at| routine.parameters[*at].mode.is_output()).map(target).collect();
        let call = self.exprs.routine_call((routine, places), args)?;
        let (rel, value) = self.add_column(Rel::default(), call);
        let outputs = if targets.is_empty() { Vec::new() } else { self.exprs.fields_of(&value)? };
        Ok(ProcedureCall { query: Query { rel, outputs }, value, targets })
    }
}

//! SQL/JSON constructs. An aggregate becomes a call of `json_agg`, `json_object_agg` or one of their variants.

use sql_catalog::definition::{Call, CallSyntax, Callee, NodeKind};
use sql_catalog::pg_catalog::Precedence;
use sql_error::code;
use sql_parser::syntax::json_construct;
use sql_types::sql_json::{Construct, Form, Operand};
use sql_types::{PgType, Type};
use sqlparser::ast;

use super::{Resolver, Value};
use crate::errors::{Result, fail};
use crate::expressions::overloads::{choose, given};
use crate::expressions::sql_json::{accepts, check_constructed, is_textual, returned_type};
use crate::names::normalize;

/// How the value of an ordinary aggregate becomes that of an SQL/JSON one: RETURNING, and the NULL of its type.
pub(super) struct Returning(Option<(Operand, Value)>);

impl Resolver<'_> {
    /// The construct that a call is. One without clauses goes to a user's function that accepts it.
    pub(super) fn json_construct(
        &self,
        name: &ast::ObjectName,
        call: &Call,
        values: &[Value],
    ) -> Result<Option<Construct>> {
        if let Some(construct) = json_construct(name)? {
            return self.require_types().map(|()| Some(construct));
        }
        let [only] = &name.0[..] else { return Ok(None) };
        let Some(word) = only.as_ident().filter(|word| word.quote_style.is_none()) else { return Ok(None) };
        let is_plain = call.syntax == CallSyntax::Plain
            && !call.is_variadic
            && !call.is_distinct
            && call.argument_names.is_empty()
            && call.within_group.is_empty();
        let Callee::BuiltIn(own) = &call.callee else { return Ok(None) };
        let Some(form) = Form::of_plain_call(own, values.len()).filter(|_| is_plain) else { return Ok(None) };

        // For other types, `json(x)` is a cast.
        self.require_types()?;
        if form == Form::Parse && values[0].expr.ty.base != PgType::Bytea {
            return Ok(None);
        }

        // As with other newer built-in functions, a function that yields gets only the calls that the construct refuses.
        let (mut routines, args) = (self.routines_of(&[normalize(word)])?, self.typed_arguments(call, values)?);
        let types = Vec::from_iter(values.iter().map(|value| value.expr.ty.clone()));
        if accepts(&form, &types) {
            let (rules, body) = (self.exprs.name_rules(), self.exprs.variables.routine_id());
            routines.retain(|routine| {
                rules.may_take_call(routine.id, types.iter().map(Type::declared))
                    && self.context.to_owned().precedence(routine, &given(&args), body) != Precedence::Later
            });
        }
        let is_taken = choose(own, routines, &args, false, self.context)?.is_some();
        Ok((!is_taken).then(|| Construct::new(form, values.len())))
    }

    /// A construct other than an aggregate.
    pub(super) fn json_operation(&mut self, construct: Construct, operands: Vec<Value>) -> Result<Value> {
        self.operation(NodeKind::SqlJson(Box::new(construct)), operands)
    }

    /// Replaces the callee and the arguments of an aggregate construct by those of the ordinary aggregate.
    pub(super) fn json_aggregate(
        &mut self,
        construct: &Construct,
        call: &mut Call,
        values: &mut Vec<Value>,
    ) -> Result<Returning> {
        if construct.form == Form::ArrayOfQuery && self.scope().items.iter().any(|item| item.columns.len() != 1) {
            return fail(code::SYNTAX_ERROR, "subquery must return only one column");
        }
        let ty = returned_type(&construct.output, &Vec::from_iter(values.iter().map(|value| value.expr.clone())))?;
        ty.iter().try_for_each(check_constructed)?;
        let returning = construct.output.returning.zip(values.split_off(construct.inputs.len()).pop());

        for (input, value) in construct.inputs.iter().zip(values.iter_mut()) {
            if input.is_json {
                let inputs = vec![Operand { index: 0, ..*input }];
                *value =
                    self.json_operation(Construct { inputs, ..Construct::new(Form::Parse, 0) }, vec![value.clone()])?;
            } else if value.expr.ty.base == PgType::Unknown {
                *value = self.cast(value.clone(), PgType::Text.into())?;
            }
        }

        let is_binary = match ty {
            Some(ty) => ty.declared() == PgType::Jsonb,
            None => values.iter().any(|value| value.expr.ty.base == PgType::Jsonb),
        };
        let parts = [
            (true, if is_binary { "jsonb" } else { "json" }),
            (construct.form == Form::ObjectAggregate, "_object"),
            (true, "_agg"),
            (construct.has_unique_keys, "_unique"),
            (construct.skips_nulls, "_strict"),
        ];
        call.callee = Callee::BuiltIn(parts.iter().filter(|(is_there, _)| *is_there).map(|(_, part)| *part).collect());
        call.syntax = CallSyntax::Standard;
        Ok(Returning(returning))
    }

    pub(super) fn json_aggregate_value(&mut self, value: Value, Returning(returning): Returning) -> Result<Value> {
        let Some((operand, null)) = returning else { return Ok(value) };
        let ty: Type = null.expr.ty.clone();
        if !is_textual(ty.base) {
            return if ty.declared() == value.expr.ty.base { Ok(value) } else { self.cast(value, ty) };
        }

        let mut construct = Construct::new(Form::Serialize, 1);
        construct.output.returning = Some(Operand { index: 1, ..operand });
        self.json_operation(construct, vec![value, null])
    }
}

pub(super) fn is_aggregate(construct: &Construct) -> bool {
    matches!(construct.form, Form::ObjectAggregate | Form::ArrayAggregate | Form::ArrayOfQuery)
}

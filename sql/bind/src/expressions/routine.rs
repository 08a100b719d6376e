//! Calls of the functions and procedures that users have made.
//!
//! A function in SQL that is only an expression is put in the place of its call. Any other is left to the session that executes the
//! statement.
//!
//! Source: PostgreSQL 15 manual, 38.5 (query language functions).

use std::sync::Arc;

use sql_catalog::pg_catalog::FunctionEntry;
use sql_catalog::{Parameter, ParameterMode, RoutineDescriptor, RoutineType};
use sql_error::{SqlError, code};
use sql_functions::{FunctionContext, Polymorphism, no_function};
use sql_types::{CastContext, Datum, Field, PgType, Type};

use super::ExprBuilder;
use super::overloads::{Argument, Candidate, SPREAD, argument_type, choose, gathers, given, spreads, with_types};
use crate::errors::{Result, fail};
use crate::tree::{Expr, Op, RoutineCall};

impl<'a> ExprBuilder<'a> {
    /// The routine that a tree refers to.
    pub(crate) fn routine(&self, id: u32) -> Result<&'a Arc<RoutineDescriptor>> {
        let missing = || SqlError::new(code::UNDEFINED_FUNCTION, format!("function with OID {id} does not exist"));
        self.context.catalog.routine(id).ok_or_else(missing)
    }

    pub(crate) fn call_of_routine(
        &mut self,
        routine: &Arc<RoutineDescriptor>,
        mut args: Vec<Argument>,
    ) -> Result<Expr> {
        self.declare_row_arguments(std::slice::from_ref(routine), &mut args)?;

        let context = self.context;
        let fitted = |args: &[Argument]| choose(&routine.name, vec![routine.clone()], args, false, context);
        let names = Vec::from_iter(args.iter().map(|(name, _)| name.clone()));
        let accepts = |types: &[Type]| matches!(fitted(&with_types(&names, types)), Ok(Some(_)));
        self.apply_implicit_casts(args.iter_mut().map(|(_, value)| value), accepts)?;

        let candidate = fitted(&args)?.ok_or_else(|| no_function(&routine.name, &given(&args)))?;
        self.routine_call(candidate, args)
    }

    pub(crate) fn operator_call(&mut self, operator: &Arc<RoutineDescriptor>, operands: Vec<Expr>) -> Result<Expr> {
        let places = (0..operands.len()).collect();
        self.routine_call((operator.clone(), places), operands.into_iter().map(|operand| (None, operand)).collect())
    }

    /// Calls the built-in or user-defined function that defines an aggregate or an operator, with one value per input.
    pub(crate) fn support_call(&mut self, id: u32, values: Vec<Expr>) -> Result<Expr> {
        if let Some(routine) = self.context.catalog.routine(id) {
            let inputs = routine.parameters.iter().enumerate().filter(|(_, parameter)| parameter.mode.is_input());
            let name = |input: &Parameter| (input.mode == ParameterMode::Variadic).then(|| SPREAD.to_owned());
            let args = routine.inputs().map(name).zip(values).collect();
            return self.routine_call((routine.clone(), inputs.map(|(place, _)| place).collect()), args);
        }

        let function = self.function_entry(id)?;
        let typed = |(value, ty): (Expr, &PgType)| if ty.has_no_values() { Ok(value) } else { self.coerce(value, *ty) };
        let values = values.into_iter().zip(&function.inputs).map(typed).collect::<Result<_>>()?;
        self.built_in_call(&function.name, values)
    }

    pub(crate) fn function_entry(&self, id: u32) -> Result<FunctionEntry> {
        FunctionEntry::by_oid(self.context.catalog, id)
            .ok_or_else(|| SqlError::new(code::UNDEFINED_FUNCTION, format!("function with OID {id} does not exist")))
    }

    /// Whether a built-in function that `pg_proc` lists can be called.
    pub fn can_call(function: &FunctionEntry) -> bool {
        let mut operators = sql_catalog::pg_catalog::operators().iter();
        super::call::is_implemented(&function.name)
            || operators.any(|operator| operator.function == function.name && operator.sides[0] != 0)
    }

    /// The types of a call, and the value of each input.
    pub(crate) fn routine_inputs(
        &mut self,
        (routine, places): Candidate,
        args: Vec<Argument>,
    ) -> Result<(RoutineCall, Polymorphism, Vec<Expr>)> {
        let spreads = spreads(&args);
        let parameters = places.iter().map(|place| &routine.parameters[*place]);
        let declared =
            Vec::from_iter(parameters.map(|parameter| argument_type(parameter, parameter.ty.pg_type(), spreads)));
        let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
        let polymorphism = self.infer_with_defaults(&routine, &places, &declared, &types)?;
        let polymorphism = polymorphism.ok_or_else(|| no_function(&routine.name, &given(&args)))?;

        let mut call = RoutineCall::new(self.context, routine, Some(&polymorphism))?;
        call.is_rechecked = self.rights.is_rechecked;
        // Immutable calls must stay equal to those in index expressions.
        if call.routine.volatility != sql_catalog::RoutineVolatility::Immutable {
            call.definition_of = self.views.open.last().copied();
        }
        // The collations in a standard body were fixed when it was created.
        for ty in call.types.iter_mut().filter(|_| call.routine.standard_body.is_none()) {
            ty.collation = ty.clone().collated_like(args.iter().map(|(_, value)| &value.ty)).collation;
        }
        let (mut args, mut values): (Vec<_>, _) = (places.into_iter().zip(args).collect(), Vec::new());
        for (place, (parameter, ty)) in call.routine.parameters.iter().zip(&call.types).enumerate() {
            let own: Vec<Expr> = args.extract_if(.., |(own, _)| *own == place).map(|(_, (_, value))| value).collect();
            if parameter.mode.is_input() {
                values.push(self.argument_for(parameter, ty, own, spreads)?);
            } else {
                // Only there to say what the parameters of the statement are.
                own.into_iter().try_for_each(|value| self.coerce(value, ty.base).map(drop))?;
            }
        }

        Ok((call, polymorphism, values))
    }

    /// Binds the polymorphic types of a call whose arguments are for the parameters at `places`. The defaults of the
    /// others count too, unless they contradict the arguments: then they are converted.
    ///
    /// In a stored definition the arguments have precedence. A new one has stored their casts, and one from an earlier
    /// release must keep its types, because indexes and views depend on them.
    fn infer_with_defaults(
        &mut self,
        routine: &RoutineDescriptor,
        places: &[usize],
        declared: &[PgType],
        types: &[Type],
    ) -> Result<Option<Polymorphism>> {
        let of_arguments = Polymorphism::infer(declared, types);
        let fixed = of_arguments.as_ref().filter(|_| self.is_stored || self.is_stored_text);
        let is_open = |ty: PgType| ty.is_polymorphic() && fixed.is_none_or(|fixed| fixed.resolve(ty).is_err());

        let (mut all_declared, mut all_types) = (declared.to_vec(), types.to_vec());
        for (place, parameter) in routine.parameters.iter().enumerate() {
            let ty = parameter.ty.pg_type();
            if let Some(default) = parameter.default.as_ref().filter(|_| is_open(ty) && !places.contains(&place)) {
                all_declared.push(ty);
                all_types.push(self.parameter_default(default, &ty.into())?.ty);
            }
        }
        Ok(Polymorphism::infer(&all_declared, &all_types).or(of_arguments))
    }

    pub(crate) fn routine_call(&mut self, candidate: Candidate, args: Vec<Argument>) -> Result<Expr> {
        if candidate.0.is_trigger() || candidate.0.result.pg_type() == PgType::EventTrigger {
            return fail(code::FEATURE_NOT_SUPPORTED, "trigger functions can only be called as triggers");
        }
        if candidate.0.aggregate.is_some() {
            return fail(
                code::GROUPING_ERROR,
                format!("aggregate functions are not allowed in {}", self.clause().name()),
            );
        }
        let (call, _, values) = self.routine_inputs(candidate, args)?;
        if let Some(operator) = &call.routine.operator {
            return self.support_call(operator.function, values);
        }

        // In FROM, the call gives its column the name of its OUT parameter.
        let names_column = call.column_name().is_some() && self.clause().name() == "FROM";
        if !names_column && let Some(body) = self.inlined(&call, &values) {
            return Ok(with_collation_of(body, &call, &values));
        }
        self.calls_routines = true;
        let ty = call.result.clone();
        Ok(Expr::new(Op::Routine(Arc::new(call)), values, ty))
    }

    /// The value of a parameter for which these arguments are given.
    fn argument_for(&mut self, parameter: &Parameter, ty: &Type, mut given: Vec<Expr>, spreads: bool) -> Result<Expr> {
        let value = match (&parameter.default, ty.base.element()) {
            (Some(default), _) if given.is_empty() => self.parameter_default(default, ty)?,
            (_, Some(element)) if gathers(parameter, spreads) => {
                let elements = given.into_iter().map(|value| self.coerce(value, element)).collect::<Result<_>>()?;
                self.make(Op::Array, elements, ty.base)?
            }
            _ => given.pop().ok_or_else(|| SqlError::internal("a parameter has no argument"))?,
        };
        match ty.fields.as_deref().filter(|_| matches!(parameter.ty, RoutineType::Row(_))) {
            Some(fields) => self.row_of_table(value, fields, ty),
            None if ty.base == PgType::AnyType => self.resolve_unknown(value),
            None => self.cast(value, ty, CastContext::Explicit),
        }
    }

    /// An argument for a parameter that is a row of a table: such a row, one that is written field by field, or NULL.
    fn row_of_table(&mut self, value: Expr, fields: &[Field], ty: &Type) -> Result<Expr> {
        let has_same_fields = self.with_fields(&value.ty).fields.as_deref() == Some(fields);
        if has_same_fields
            || self.context.catalog.is_derived_row_type(value.ty.base, ty.base)
            || value.ty.base == PgType::Unknown
            || value.as_const() == Some(&Datum::Null)
        {
            return self.cast(value, ty, CastContext::Explicit);
        }
        let is_written =
            value.op == Op::Row && value.ty.fields.iter().all(|own| own.first().is_none_or(|first| first.name == "f1"));
        if !is_written || value.args.len() != fields.len() {
            return fail(
                code::UNDEFINED_FUNCTION,
                "the argument of a function is no row of the table that it takes rows of",
            );
        }
        self.cast(value, ty, CastContext::Assignment)
    }
}

impl RoutineCall {
    /// A call with these bindings of the polymorphic types.
    ///
    /// # Errors
    /// 42804 for a polymorphic routine without them.
    pub fn new(
        context: FunctionContext<'_>,
        routine: Arc<RoutineDescriptor>,
        polymorphism: Option<&Polymorphism>,
    ) -> Result<Self> {
        let resolved = |ty: RoutineType| match ty.is_polymorphic() {
            true => polymorphism.unwrap_or(&Polymorphism::default()).resolve(ty.pg_type()),
            false => context.catalog.type_of(ty),
        };
        let types = routine.parameters.iter().map(|parameter| resolved(parameter.ty)).collect::<Result<Vec<_>>>()?;
        let outputs = routine.parameters.iter().zip(&types).filter(|(parameter, _)| parameter.mode.is_output());
        let fields: Vec<Field> = (1..)
            .zip(outputs)
            .map(|(number, (output, ty))| Field {
                name: if output.name.is_empty() { format!("column{number}") } else { output.name.clone() },
                ty: ty.clone(),
            })
            .collect();
        let is_row = fields.len() > usize::from(!routine.is_procedure);
        let result = if is_row { Type::record(fields.into()) } else { resolved(routine.result)? };
        Ok(RoutineCall {
            routine,
            types,
            result,
            is_for_index: false,
            is_rechecked: false,
            definition_of: None,
            is_in_select_list: false,
            is_authorized: false,
        })
    }
}

/// Gives an inlined body the collation that the call would have had.
pub(crate) fn with_collation_of(mut body: Expr, call: &RoutineCall, args: &[Expr]) -> Expr {
    let result = call.result.clone().collated_like(args.iter().map(|value| &value.ty));
    (body.ty.collation, body.ty.has_explicit_collation) = (result.collation, result.has_explicit_collation);
    body
}

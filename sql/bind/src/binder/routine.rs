//! Calls of the functions and procedures that users have made, and of the functions of extensions.
//!
//! A function in SQL that is only an expression is put in the place of its call. Any other is left to the session that executes the
//! statement.
//!
//! Source: PostgreSQL 15 manual, 4.3 (calling functions), 10.3 (functions) and 38.5 (query language functions).

use std::sync::Arc;

use sql_catalog::definition::StoredDefinition;
use sql_catalog::pg_catalog::{FunctionEntry, Precedence, SizeFunction};
use sql_catalog::{Extension, Parameter, ParameterMode, RoutineDescriptor, RoutineType};
use sql_context::names::unaliased_schema;
use sql_error::{SqlError, code};
use sql_functions::{FunctionContext, Polymorphism, choose_routine, no_function};
use sql_types::{CastContext, Datum, Field, PgType, Type};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr};

use super::call::{is_built_in, spread_array};
use super::expression::fields_of;
use super::variable::VariableName;
use super::{Binder, Clause, Query, Result, fail, name_parts, normalize};
use crate::tree::{Expr, Op, Rel, RoutineCall};

/// Marks the argument after VARIADIC, as a prefix of its possibly empty name. No identifier contains it.
const SPREAD: &str = "\0";

/// Limit on defaults that call functions with defaults. CREATE OR REPLACE can close a cycle of them.
const DEFAULT_DEPTH_MAX: usize = 4;

/// An argument, with its name if it has one.
pub(super) type Argument = (Option<String>, Expr);

/// A routine that takes the arguments of a call, and the place of the parameter that each is for.
pub(super) type Candidate = (Arc<RoutineDescriptor>, Vec<usize>);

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
    /// Binds CALL.
    pub fn procedure_call(&mut self, call: &ast::Function) -> Result<ProcedureCall> {
        let ast::FunctionArguments::List(list) = &call.args else {
            return Err(SqlError::internal("CALL has no arguments"));
        };
        let (parts, args) = (
            name_parts(&call.name)?,
            self.in_clause(Clause::Plain("CALL arguments"), |binder| binder.named_arguments(&list.args))?,
        );
        let found = self.routines_of(&parts)?;
        let Some((routine, places)) = choose(&parts.join("."), found, &args, false, self.context)? else {
            return Err(
                no_function(&parts.join("."), &given(&args)).reworded(|text| text.replacen("function", "procedure", 1))
            );
        };
        self.require_open_schema(routine.id)?;
        if !routine.is_procedure {
            return Err(SqlError::new(
                code::WRONG_OBJECT_TYPE,
                format!("{} is not a procedure", written(&parts, &args)),
            )
            .hint("To call a function, use SELECT."));
        }
        let target = |place: usize| match args[places.iter().position(|own| *own == place)?].1.op {
            Op::Param(number) => Some(number),
            _ => None,
        };
        let targets: Vec<_> =
            (0..routine.parameters.len()).filter(|at| routine.parameters[*at].mode.is_output()).map(target).collect();
        let call = self.routine_call((routine, places), args)?;
        let (rel, value) = self.add_column(Rel::default(), call);
        let outputs = if targets.is_empty() { Vec::new() } else { fields_of(self, &value)? };
        Ok(ProcedureCall { query: Query { rel, outputs }, value, targets })
    }

    /// The call of a function by its name, if a user or an extension has made one of that name.
    pub(super) fn made_function(&mut self, name: &ast::ObjectName, args: &[FunctionArg]) -> Result<Option<Expr>> {
        if self.pinned.is_some() {
            return self.pinned_routine(name)?.map(|routine| self.call_of_routine(&routine, args)).transpose();
        }

        let parts = name_parts(name)?;
        if self.rights.checks_names {
            self.context.catalog.require_qualifier_usage(self.context.session, &parts)?;
        }
        let Some(own) = parts.last().filter(|own| self.context.catalog.may_have_function(own)) else { return Ok(None) };
        let extension =
            self.context.catalog.extension_with(&self.function_schemas(&parts)?, own).map(|extension| extension.id);
        let extension = extension.filter(|id| is_built_in(own) || self.name_rules().sees(*id));
        let is_built_in = is_built_in(own) && parts[..parts.len() - 1].iter().all(|schema| schema == "pg_catalog");
        let mut found = self.routines_of(&parts)?;
        if is_built_in && !found.is_empty() && !self.has_user_overloads(own) {
            let (context, untyped) = (self.context.to_owned(), vec![PgType::Unknown; args.len()]);
            found.retain(|routine| context.precedence(routine, &untyped, self.routine_id()) == Precedence::Overrides);
        }
        if found.is_empty() && (is_built_in || Extension::of_function(own).is_none()) {
            return Ok(None);
        }
        let syntax = args;
        let mut args = self.named_arguments(syntax)?;
        // JDBC sends a parameter of type void in the place of each output, and PostgreSQL passes over those.
        args.retain(|(_, value)| !(matches!(value.op, Op::Param(_)) && value.ty.base == PgType::Void));
        self.declare_row_arguments(&found, &mut args)?;

        let candidates = found.len();
        self.remove_yielding(&parts, &mut found, &args);
        let has_yielded = found.len() < candidates;
        let chosen = match is_built_in || extension.is_some() {
            true => self.choose_beside_built_in(own, found, &args)?,
            false => {
                self.cast_arguments_for(own, &found, &mut args)?;
                choose(own, found, &args, false, self.context)?
            }
        };
        if let Some(id) = chosen.as_ref().map(|(routine, _)| routine.id).or(extension.filter(|_| !is_built_in)) {
            self.require_open_schema(id)?;
        }

        match (chosen, extension) {
            (Some((routine, _)), _) if routine.is_procedure => {
                Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{} is a procedure", written(&parts, &args)))
                    .hint("To call a procedure, use CALL."))
            }
            (Some(candidate), _) => {
                self.record_callee(candidate.0.id);
                self.routine_call(candidate, args).map(Some)
            }
            (None, _) if has_yielded && args.iter().any(|(name, _)| name.is_some()) => {
                self.built_in_function(name, syntax).map(Some)
            }
            (None, Some(_)) if !super::call::is_implemented(own) => {
                Err(SqlError::unsupported(format!("the function {own}")))
            }
            (None, _)
                if (is_built_in || has_yielded || extension.is_some())
                    && args.iter().all(|(name, _)| name.is_none()) =>
            {
                extension.filter(|_| !is_built_in).into_iter().for_each(|id| self.record_callee(id));
                self.built_in_call(own, args.into_iter().map(|(_, value)| value).collect()).map(Some)
            }
            (None, _) if is_built_in && args.iter().filter_map(|(name, _)| name.as_deref()).eq([SPREAD]) => {
                self.spread_call(own, args.into_iter().map(|(_, value)| value).collect()).map(Some)
            }
            (None, _)
                if let Some(ty) = self.constructed_type(name)
                    && args.iter().all(|(name, _)| name.is_none()) =>
            {
                self.construct_range(name, ty, args.into_iter().map(|(_, value)| value).collect(), false).map(Some)
            }
            (None, _) => Err(no_function(&parts.join("."), &given(&args))),
        }
    }

    /// Whether users' functions compete with the built-in ones of this name.
    fn has_user_overloads(&self, name: &str) -> bool {
        // A table's stored text means the same under every search path: there, a routine's name has its schema.
        let follows_path = self.rights.checks_names || self.is_defining_view() || self.is_within_view();
        follows_path && (sql_functions::exists(name) || !FunctionEntry::built_in(name).is_empty())
    }

    /// Like [`choose`], where built-in functions or those of an extension have the same name.
    fn choose_beside_built_in(
        &self,
        name: &str,
        routines: Vec<Arc<RoutineDescriptor>>,
        args: &[Argument],
    ) -> Result<Option<Candidate>> {
        let best = choose(name, routines.clone(), args, false, self.context).ok().flatten();
        let Some((routine, _)) = best.as_ref() else { return choose(name, routines, args, true, self.context) };
        let inputs = FunctionEntry::of_routine(routine).inputs;

        let precedence = self.context.to_owned().precedence(routine, &given(args), self.routine_id());
        if precedence == Precedence::Overrides {
            return Ok(best);
        }
        if sql_functions::exists(name) {
            let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
            let hides = precedence == Precedence::Earlier
                && sql_functions::resolve(name, &types).is_ok_and(|built_in| built_in.argument_types() == inputs);
            return if hides { Ok(best) } else { choose(name, routines, args, true, self.context) };
        }

        // The executor computes this function, so only `pg_proc` has its signatures.
        let given = given(args);
        let mut rivals = FunctionEntry::built_in(name);
        rivals.retain(|rival| Polymorphism::fits(&rival.inputs, &given));
        let wins = match rivals.iter().any(|rival| rival.inputs == inputs) {
            true => precedence == Precedence::Earlier,
            // Version 4 had the size functions in the registry, and never called a user's overload of the others.
            false if routine.named_at_version.is_none() && SizeFunction::named(name).is_none() => rivals.is_empty(),
            false => {
                let all = Vec::from_iter([inputs].into_iter().chain(rivals.into_iter().map(|rival| rival.inputs)));
                all.len() == 1 || choose_routine(name, &given, &all, false)? == Some(0)
            }
        };
        Ok(best.filter(|_| wins))
    }

    /// Applies the user-defined implicit casts that a call of one of these routines needs.
    fn cast_arguments_for(
        &mut self,
        name: &str,
        routines: &[Arc<RoutineDescriptor>],
        args: &mut [Argument],
    ) -> Result<()> {
        let context = self.context;
        let (names, values): (Vec<_>, Vec<_>) = args.iter_mut().map(|(name, value)| (name.clone(), value)).unzip();
        self.apply_implicit_casts(values, |types| {
            let values = types.iter().map(|ty| Expr::constant(sql_types::Datum::Null, ty.clone()));
            let args = Vec::from_iter(names.iter().cloned().zip(values));
            matches!(choose(name, routines.to_vec(), &args, false, context), Ok(Some(_)))
        })
    }

    /// A call whose routine is known already.
    fn call_of_routine(&mut self, routine: &Arc<RoutineDescriptor>, args: &[FunctionArg]) -> Result<Expr> {
        let mut args = self.named_arguments(args)?;
        self.declare_row_arguments(std::slice::from_ref(routine), &mut args)?;
        let chosen = choose(&routine.name, vec![routine.clone()], &args, false, self.context)?;

        let candidate = chosen.ok_or_else(|| no_function(&routine.name, &given(&args)))?;
        self.routine_call(candidate, args)
    }

    /// The schemas in which a function of a possibly qualified name is looked for. The temporary one is only where it is named.
    pub(super) fn function_schemas(&self, parts: &[String]) -> Result<Vec<u32>> {
        let FunctionContext { catalog, session } = self.context;
        if self.rights.checks_names {
            catalog.check_database_qualifier(session.database_id, parts)?;
        }

        let id_of = |name: &String| {
            catalog.schema(session.database_id, unaliased_schema(name, &session.search_path)).map(|schema| schema.id)
        };
        match parts {
            [.., schema, _] => id_of(schema).into_iter().map(|id| self.require_schema_usage(id).map(|()| id)).collect(),
            _ => Ok(session
                .search_path
                .iter()
                .filter_map(id_of)
                .filter(|id| !catalog.is_temporary(*id) && (self.may_use_schema(*id) || self.searches_closed_schemas()))
                .collect()),
        }
    }

    /// The routines of a name. In a legacy view, those that it does not depend on are passed over.
    pub(super) fn routines_of(&self, parts: &[String]) -> Result<Vec<Arc<RoutineDescriptor>>> {
        let (catalog, name) = (self.context.catalog, parts.last().map_or("", String::as_str));
        Ok(match self.legacy_routines() {
            Some(ids) => ids
                .iter()
                .filter_map(|id| catalog.routine(*id))
                .filter(|routine| routine.name == name)
                .cloned()
                .collect(),
            None => {
                let rules = self.name_rules();
                catalog
                    .overloads(&self.function_schemas(parts)?, name, false, |id| rules.sees(id))
                    .into_iter()
                    .cloned()
                    .collect()
            }
        })
    }

    pub(super) fn named_arguments(&mut self, args: &[FunctionArg]) -> Result<Vec<Argument>> {
        let mut bound: Vec<Argument> = Vec::with_capacity(args.len());
        for arg in args {
            bound.push(match arg {
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(ast::Expr::Prefixed { value, .. }), .. } => {
                    (Some(format!("{SPREAD}{}", normalize(name))), self.bind(value)?)
                }
                FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => {
                    (Some(normalize(name)), self.bind(value)?)
                }
                _ if bound.last().is_some_and(|(name, _)| name.is_some()) => {
                    return fail(code::SYNTAX_ERROR, "positional argument cannot follow named argument");
                }
                _ if let Some(array) = spread_array(arg) => (Some(SPREAD.to_owned()), self.bind(array)?),
                other => (None, self.arguments("", std::slice::from_ref(other))?.remove(0)),
            });
        }
        Ok(bound)
    }

    /// Calls the built-in or user-defined function that defines an aggregate or an operator, with one value per input.
    pub(super) fn support_call(&mut self, id: u32, values: Vec<Expr>) -> Result<Expr> {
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

    pub(super) fn function_entry(&self, id: u32) -> Result<FunctionEntry> {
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
    pub(super) fn routine_inputs(
        &mut self,
        (routine, places): Candidate,
        args: Vec<Argument>,
    ) -> Result<(RoutineCall, Polymorphism, Vec<Expr>)> {
        let spreads = spreads(&args);
        let parameters = places.iter().map(|place| &routine.parameters[*place]);
        let declared =
            Vec::from_iter(parameters.map(|parameter| argument_type(parameter, parameter.ty.pg_type(), spreads)));
        let types = Vec::from_iter(args.iter().map(|(_, value)| value.ty.clone()));
        let polymorphism =
            Polymorphism::infer(&declared, &types).ok_or_else(|| no_function(&routine.name, &given(&args)))?;

        let mut call = RoutineCall::new(self.context, routine, Some(&polymorphism))?;
        call.is_rechecked = self.rights.is_rechecked;
        // Immutable calls must stay equal to those in index expressions.
        if call.routine.volatility != sql_catalog::RoutineVolatility::Immutable {
            call.definition_of = self.innermost_definition();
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
        self.routines.insert(call.routine.id);
        Ok((call, polymorphism, values))
    }

    pub(super) fn routine_call(&mut self, candidate: Candidate, args: Vec<Argument>) -> Result<Expr> {
        if candidate.0.is_trigger() || candidate.0.result.pg_type() == PgType::EventTrigger {
            return fail(code::FEATURE_NOT_SUPPORTED, "trigger functions can only be called as triggers");
        }
        if candidate.0.aggregate.is_some() {
            return fail(
                code::GROUPING_ERROR,
                format!("aggregate functions are not allowed in {}", self.scope().clause.name()),
            );
        }
        let (call, _, values) = self.routine_inputs(candidate, args)?;
        if let Some(operator) = &call.routine.operator {
            return self.support_call(operator.function, values);
        }

        // In FROM, the call gives its column the name of its OUT parameter.
        let names_column = call.column_name().is_some() && self.scope().clause.name() == "FROM";
        if !names_column
            && let Some(mut body) = self.inlined(&call, &values).or_else(|| self.inlined_subquery(&call, &values))
        {
            let result = call.result.clone().collated_like(values.iter().map(|value| &value.ty));
            (body.ty.collation, body.ty.has_explicit_collation) = (result.collation, result.has_explicit_collation);
            return Ok(body);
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

    /// The default of a parameter of this type.
    pub fn parameter_default(&mut self, default: &StoredDefinition, ty: &Type) -> Result<Expr> {
        let session = &*self.context.session.in_default_style();
        let mut binder = Binder::new(FunctionContext { session, ..self.context }, "", &[]);
        binder.inlines = false;
        binder.default_depth = self.default_depth + 1;
        if binder.default_depth > DEFAULT_DEPTH_MAX {
            return Err(sql_error::stack::too_deep());
        }

        let value = binder.in_clause(Clause::Plain("DEFAULT expressions"), |binder| binder.stored(default))?;
        if !binder.params.is_empty() {
            return Err(SqlError::unsupported("a parameter in the default of a parameter"));
        }
        self.calls_routines |= binder.calls_routines;
        self.measures_relations |= binder.measures_relations;
        if ty.base.has_no_values() {
            Ok(value)
        } else {
            binder.assign_to(value, ty, || "argument of DEFAULT".to_owned())
        }
    }
}

impl VariableName {
    /// The names of the inputs of a routine in SQL, which are its only variables.
    pub(super) fn of_inputs(routine: &RoutineDescriptor) -> Vec<VariableName> {
        let names = routine
            .inputs()
            .enumerate()
            .flat_map(|(at, input)| [(at, format!("${}", at + 1)), (at, input.name.clone())]);
        names.map(|(variable, name)| VariableName { label: Some(routine.name.clone()), name, variable }).collect()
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

/// Whether the last argument stands behind VARIADIC.
fn spreads(args: &[Argument]) -> bool {
    args.last().is_some_and(|(name, _)| name.as_ref().is_some_and(|name| name.starts_with(SPREAD)))
}

/// The declared type of one argument for a parameter of type `ty`.
fn argument_type(parameter: &Parameter, ty: PgType, spreads: bool) -> PgType {
    Polymorphism::variadic_element(ty).filter(|_| gathers(parameter, spreads)).unwrap_or(ty)
}

/// Whether a parameter makes an array of its arguments.
fn gathers(parameter: &Parameter, spreads: bool) -> bool {
    parameter.mode == ParameterMode::Variadic && !spreads
}

pub(super) fn given(args: &[Argument]) -> Vec<PgType> {
    args.iter().map(|(_, value)| value.ty.base).collect()
}

fn written(parts: &[String], args: &[Argument]) -> String {
    format!("{}({})", parts.join("."), given(args).iter().map(PgType::to_string).collect::<Vec<_>>().join(", "))
}

/// The routine that fits these arguments best; none if that is a built-in one.
pub(super) fn choose(
    name: &str,
    routines: Vec<Arc<RoutineDescriptor>>,
    args: &[Argument],
    with_built_in: bool,
    context: FunctionContext<'_>,
) -> Result<Option<Candidate>> {
    let mut candidates: Vec<Candidate> =
        routines.into_iter().filter_map(|routine| places(&routine, args).map(|places| (routine, places))).collect();
    let taken = |parameter: &Parameter, given: PgType| {
        let ty = context.catalog.type_of(parameter.ty)?.base;
        if (ty.relation().is_some() && given.is_row() && given != ty) || context.catalog.is_derived_row_type(given, ty)
        {
            // Other rows may fit too: `row_of_table` checks their fields.
            return Ok(PgType::Record);
        }
        Ok(argument_type(parameter, ty, spreads(args)))
    };
    let types = candidates.iter().map(|(routine, places)| {
        places.iter().zip(args).map(|(at, (_, value))| taken(&routine.parameters[*at], value.ty.base)).collect()
    });
    let types: Vec<Vec<PgType>> = types.collect::<Result<_>>()?;

    let is_hidden = |own: usize| {
        let mut rivals = (0..types.len()).filter(|rival| *rival != own && types[*rival] == types[own]);
        rivals.any(|rival| hides(&candidates[rival], &candidates[own], rival < own, args))
    };
    let (indexes, types): (Vec<_>, Vec<_>) =
        types.iter().cloned().enumerate().filter(|(own, _)| !is_hidden(*own)).unzip();
    let chosen = choose_routine(name, &given(args), &types, with_built_in)?;
    Ok(chosen.map(|place| candidates.swap_remove(indexes[place])))
}

/// Breaks a tie between two routines that take the same base types: by their domains, then by the search path, and then
/// against the variadic one.
fn hides(one: &Candidate, other: &Candidate, is_earlier: bool, args: &[Argument]) -> bool {
    let spreads = spreads(args);
    let [own_types, other_types] = [one, other].map(|(routine, places)| {
        let parameters = places.iter().map(|place| &routine.parameters[*place]);
        Vec::from_iter(parameters.map(|parameter| argument_type(parameter, parameter.ty.pg_type(), spreads)))
    });
    let score = |types: &[PgType]| {
        let is_exact = types.iter().zip(args).all(|(ty, (_, value))| *ty == value.ty.declared());
        let matches = types.iter().zip(args).filter(|(ty, (_, value))| **ty == value.ty.base).count();
        (is_exact, matches, types.iter().filter(|ty| ty.is_preferred()).count())
    };
    let is_variadic = |(routine, _): &Candidate| routine.parameters.iter().any(|parameter| gathers(parameter, spreads));

    if own_types != other_types {
        score(&own_types) > score(&other_types)
    } else if one.0.schema_id != other.0.schema_id {
        is_earlier
    } else {
        !is_variadic(one) && is_variadic(other)
    }
}

/// The place of the parameter that each argument is for, if all are for one and no parameter is left without a value.
fn places(routine: &RoutineDescriptor, args: &[Argument]) -> Option<Vec<usize>> {
    let all = &routine.parameters;
    let taking: Vec<usize> = (0..all.len()).filter(|at| routine.is_procedure || all[*at].mode.is_input()).collect();
    let (variadic, mut places) = (taking.last().filter(|at| all[**at].mode == ParameterMode::Variadic), Vec::new());
    for (name, _) in args {
        places.push(*match name {
            Some(name) if name == SPREAD => taking.get(places.len())?,
            Some(name) if let Some(name) = name.strip_prefix(SPREAD) => {
                taking.get(places.len()).filter(|at| all[**at].name == name && !places.contains(*at))?
            }
            Some(name) => {
                taking.iter().find(|at| all[**at].name == *name && !places.contains(*at) && Some(*at) != variadic)?
            }
            None => taking.get(places.len()).or(variadic)?,
        });
    }
    taking.iter().all(|at| places.contains(at) || all[*at].default.is_some()).then_some(places)
}

//! Matches the arguments of a call with the parameters of user-defined routines.
//!
//! Source: PostgreSQL 15 manual, 4.3 (calling functions) and 10.3 (functions).

use std::sync::Arc;

use sql_catalog::definition::Call;
use sql_catalog::{Parameter, ParameterMode, RoutineDescriptor};
use sql_error::{SqlError, code};
use sql_functions::{FunctionContext, Polymorphism, choose_routine};
use sql_types::{Datum, PgType, Type};

use super::literal::string;
use crate::errors::Result;
use crate::tree::Expr;

/// Marks the argument after VARIADIC, as a prefix of its possibly empty name. No identifier contains it.
pub(crate) const SPREAD: &str = "\0";

/// An argument, with its name if it has one.
pub(crate) type Argument = (Option<String>, Expr);

/// A routine that takes the arguments of a call, and the place of the parameter that each is for.
pub(crate) type Candidate = (Arc<RoutineDescriptor>, Vec<usize>);

/// Pairs the values of a call's arguments with their names.
pub(crate) fn named_arguments(call: &Call, values: Vec<Expr>) -> Vec<Argument> {
    let count = values.len();
    let named = |(index, value): (usize, Expr)| {
        let name = call.argument_names.get(index).cloned().flatten();
        match call.is_variadic && index + 1 == count {
            true => (Some(format!("{SPREAD}{}", name.unwrap_or_default())), value),
            false => (name, value),
        }
    };
    values.into_iter().enumerate().map(named).collect()
}

/// Arguments with the same names, of these types.
pub(crate) fn with_types(names: &[Option<String>], types: &[Type]) -> Vec<Argument> {
    names.iter().cloned().zip(types.iter().map(|ty| Expr::constant(Datum::Null, ty.clone()))).collect()
}

/// Whether the last argument stands behind VARIADIC.
pub(crate) fn spreads(args: &[Argument]) -> bool {
    args.last().is_some_and(|(name, _)| name.as_ref().is_some_and(|name| name.starts_with(SPREAD)))
}

/// The declared type of one argument for a parameter of type `ty`.
pub(crate) fn argument_type(parameter: &Parameter, ty: PgType, spreads: bool) -> PgType {
    Polymorphism::variadic_element(ty).filter(|_| gathers(parameter, spreads)).unwrap_or(ty)
}

/// Whether a parameter makes an array of its arguments.
pub(crate) fn gathers(parameter: &Parameter, spreads: bool) -> bool {
    parameter.mode == ParameterMode::Variadic && !spreads
}

pub(crate) fn given(args: &[Argument]) -> Vec<PgType> {
    args.iter().map(|(_, value)| value.ty.base).collect()
}

pub(crate) fn written(parts: &[String], args: &[Argument]) -> String {
    format!("{}({})", parts.join("."), given(args).iter().map(PgType::to_string).collect::<Vec<_>>().join(", "))
}

/// The routine that fits these arguments best; none if that is a built-in one.
pub(crate) fn choose(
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

pub(crate) fn types_of(args: &[Expr]) -> Vec<Type> {
    args.iter().map(|arg| arg.ty.clone()).collect()
}

/// The arguments of a built-in function in their order. Some functions take them by name too.
pub(crate) fn positional_arguments(function: &str, call: &Call, values: Vec<Expr>) -> Result<Vec<Expr>> {
    if call.argument_names.is_empty() {
        return Ok(values);
    }
    let names = Vec::from_iter(call.argument_names.iter().flatten());
    let count_known = |list: &Vec<sql_functions::Parameter>| {
        list.iter().skip(values.len() - names.len()).filter(|(own, _)| names.iter().any(|name| name == own)).count()
    };
    let Some(parameters) = sql_functions::parameter_lists(function).min_by_key(|list| names.len() - count_known(list))
    else {
        return Err(SqlError::unsupported("an argument by name"));
    };

    let unfit = || SqlError::new(code::UNDEFINED_FUNCTION, format!("function {function} does not take such arguments"));
    let mut ordered = Vec::<Option<Expr>>::new();
    for (name, value) in call.argument_names.iter().zip(values) {
        let place = match name {
            Some(name) => parameters.iter().position(|(own, _)| own == name).ok_or_else(unfit)?,
            None => ordered.len(),
        };
        ordered.resize(ordered.len().max(place + 1), None);
        ordered[place].replace(value).map_or(Ok(()), |_| Err(unfit()))?;
    }

    let or_default = |(place, value): (usize, Option<Expr>)| value.or_else(|| parameters[place].1.map(string));
    ordered.into_iter().enumerate().map(or_default).collect::<Option<_>>().ok_or_else(unfit)
}

//! CREATE AGGREGATE. The other statements treat an aggregate as a routine.
//!
//! Source: PostgreSQL 15 manual, CREATE AGGREGATE.

mod support;

use kv_types::version::Feature;
use sql_bind::{Binder, name_parts};
use sql_catalog::pg_catalog::operators;
use sql_catalog::{AggregateDefinition, AggregateMode, Parameter, RoutineType};
use sql_error::{SqlError, code};
use sql_functions::{Polymorphism, no_function};
use sql_parser::{Attribute, ParameterSyntax, RoutineOption};
use sql_types::PgType;
use sqlparser::ast::ObjectName;

use crate::context::{CommandTag, Ddl, done};
use crate::definitions::functions;
use crate::routines::attributes::Attributes;
use crate::routines::routine::{
    apply_options, invalid, new_internal_routine, parameters_of, routine_schemas, store_routine, unnamed_input,
};

const AGGREGATES: Feature = Feature::catalog_v5("CREATE AGGREGATE");

pub(crate) async fn create_aggregate(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    parameters: Option<&[ParameterSyntax]>,
    written: &[Attribute],
    or_replace: bool,
) -> Result<CommandTag, SqlError> {
    ddl.node.cluster.require(AGGREGATES)?;
    let mut routine = new_internal_routine(ddl, name).await?;
    let mut attributes = Attributes::new(written);
    if attributes.take_flag("hypothetical")? {
        return Err(invalid("only ordered-set aggregates can be hypothetical"));
    }
    if attributes.has("serialfunc") || attributes.has("deserialfunc") {
        return Err(invalid(
            "serialization functions may be specified only when the aggregate transition data type is internal",
        ));
    }
    if let Some(safety) = attributes.take_text("parallel")? {
        apply_options(ddl, &mut routine, &[RoutineOption::Parallel(safety.to_owned())])?;
    }

    routine.parameters = aggregate_parameters(ddl, parameters, &mut attributes)?;
    let inputs = Vec::from_iter(routine.inputs().map(|input| input.ty.pg_type()));
    let (plain, result) = read_mode(ddl, &mut attributes, "", &inputs)?;

    let has_moving =
        ["mstype", "msfunc", "minvfunc", "mfinalfunc", "msspace", "minitcond"].iter().any(|key| attributes.has(key));
    let moving = has_moving.then(|| read_mode(ddl, &mut attributes, "m", &inputs)).transpose()?;
    if moving.as_ref().is_some_and(|(_, own)| *own != result) {
        return Err(invalid("the moving-aggregate implementation returns another type than the plain implementation"));
    }

    let combine = attributes.take_name("combinefunc").map(|name| support::state_function(ddl, name, &[plain.state; 2]));
    let combine = combine.transpose()?.map(|function| function.id);
    let sort_operator = attributes.take_name("sortop").map(|name| sort_operator(ddl, name, &inputs)).transpose()?;
    attributes.unrecognized("aggregate").into_iter().for_each(|warning| ddl.warning(warning));

    routine.result = RoutineType::of(result);
    routine.aggregate =
        Some(Box::new(AggregateDefinition { plain, moving: moving.map(|(mode, _)| mode), combine, sort_operator }));
    store_routine(ddl, &mut routine, or_replace).await.and(done("CREATE AGGREGATE"))
}

fn aggregate_parameters(
    ddl: &Ddl<'_>,
    written: Option<&[ParameterSyntax]>,
    attributes: &mut Attributes<'_>,
) -> Result<Vec<Parameter>, SqlError> {
    match (written, attributes.take_type(ddl, "basetype")?) {
        (Some(written), None) => parameters_of(&ddl.context(), written),
        (Some(_), Some(_)) => Err(invalid("basetype is redundant with aggregate input type specification")),
        (None, Some(PgType::AnyType)) => Ok(Vec::new()),
        (None, Some(ty)) => Ok(vec![unnamed_input(ty)]),
        (None, None) => Err(invalid("aggregate input type must be specified")),
    }
}

/// Reads the plain mode, or with the prefix `m` the moving one. Also returns the type of its result.
fn read_mode(
    ddl: &mut Ddl<'_>,
    attributes: &mut Attributes<'_>,
    prefix: &str,
    inputs: &[PgType],
) -> Result<(AggregateMode, PgType), SqlError> {
    let key = |name: &str| format!("{prefix}{name}");
    let missing = |name: &str| invalid(format!("aggregate {prefix}{name} must be specified"));
    let state = attributes.take_type(ddl, &key("stype"))?.ok_or_else(|| missing("stype"))?;
    let transition = attributes.take_name(&key("sfunc")).ok_or_else(|| missing("sfunc"))?;
    let initial = attributes.take_text(&key("initcond"))?;
    check_state(ddl, state, initial, inputs)?;

    let state_and_inputs = [&[state], inputs].concat();
    let transition = support::state_function(ddl, transition, &state_and_inputs)?;
    if transition.is_strict
        && initial.is_none()
        && !inputs.first().is_some_and(|first| support::needs_no_cast(ddl, *first, state))
    {
        return Err(invalid(
            "must not omit initial value when transition function is strict and transition type is not compatible with input type",
        ));
    }

    let inverse = (!prefix.is_empty()).then(|| attributes.take_name("minvfunc").ok_or_else(|| missing("invfunc")));
    let inverse = inverse.map(|name| support::state_function(ddl, name?, &state_and_inputs)).transpose()?;
    if inverse.as_ref().is_some_and(|inverse| inverse.is_strict != transition.is_strict) {
        return Err(invalid("strictness of aggregate's forward and inverse transition functions must match"));
    }

    let final_extra = attributes.take_flag(&key("finalfunc_extra"))?;
    let final_inputs = if final_extra { &state_and_inputs[..] } else { &state_and_inputs[..1] };
    let final_function =
        attributes.take_name(&key("finalfunc")).map(|name| support::find(ddl, name, final_inputs)).transpose()?;
    if final_extra && final_function.as_ref().is_some_and(|function| function.is_strict) {
        return Err(invalid("final function with extra arguments must not be declared STRICT"));
    }

    let state_bytes = attributes.take_text(&key("sspace"))?.map_or(Ok(0), str::parse);
    let mode = AggregateMode {
        state,
        initial: initial.map(str::to_owned),
        transition: transition.id,
        inverse: inverse.map(|function| function.id),
        final_function: final_function.as_ref().map(|function| function.id),
        final_extra,
        final_modify: final_modify(attributes.take_text(&key("finalfunc_modify"))?)?,
        state_bytes: state_bytes.map_err(|_| SqlError::syntax(format!("{prefix}sspace requires an integer value")))?,
    };
    Ok((mode, final_function.map_or(state, |function| function.result)))
}

fn check_state(ddl: &Ddl<'_>, state: PgType, initial: Option<&str>, inputs: &[PgType]) -> Result<(), SqlError> {
    if state.is_polymorphic() {
        return match Polymorphism::determines(inputs, state) {
            true => Ok(()),
            false => Err(invalid("cannot determine transition data type")
                .detail(format!("No input determines the type {state}."))),
        };
    }
    if crate::types::user_type::is_pseudo_type(state) {
        return Err(invalid(format!("aggregate transition data type cannot be {state}")));
    }

    let context = ddl.context();
    let ty = context.catalog.type_of(RoutineType::of(state))?;
    Binder::new(functions(&context), "", &[]).exprs.initial_state(initial, &ty).map(drop)
}

fn final_modify(word: Option<&str>) -> Result<char, SqlError> {
    match word.map(str::to_lowercase).as_deref() {
        None | Some("read_only") => Ok('r'),
        Some("shareable") => Ok('s'),
        Some("read_write") => Ok('w'),
        Some(_) => {
            Err(SqlError::new(code::SYNTAX_ERROR, "FINALFUNC_MODIFY must be READ_ONLY, SHAREABLE, or READ_WRITE"))
        }
    }
}

fn sort_operator(ddl: &mut Ddl<'_>, name: &ObjectName, inputs: &[PgType]) -> Result<u32, SqlError> {
    let [input] = inputs else {
        return Err(invalid("sort operator can only be specified for single-argument aggregates"));
    };
    let mut qualifier = name_parts(name)?;
    let symbol = qualifier.pop().unwrap_or_default();
    let sides = [input.oid(); 2];

    let is_in_catalog = qualifier.last().is_none_or(|schema| schema == "pg_catalog");
    if let Some(built_in) =
        operators().iter().find(|operator| is_in_catalog && operator.symbol == symbol && operator.sides == sides)
    {
        return Ok(built_in.id);
    }

    let catalog = ddl.catalog();
    let mut named = catalog.operators_named(&routine_schemas(ddl, qualifier.pop())?, &symbol).into_iter();
    named
        .find(|operator| operator.operand_oids() == sides)
        .map(|operator| operator.id)
        .ok_or_else(|| no_function(&symbol, &[*input; 2]))
}

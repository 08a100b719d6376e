//! CREATE OPERATOR and ALTER OPERATOR … SET. The other statements treat an operator as a routine.

use kv_types::version::Feature;
use sql_bind::name_parts;
use sql_catalog::pg_catalog::operators;
use sql_catalog::{Descriptor, FIRST_USER_ID, OperatorDefinition, RoutineDescriptor};
use sql_error::SqlError;
use sql_parser::{Attribute, RoutineName};
use sql_types::PgType;
use sqlparser::ast::ObjectName;

use crate::context::{CommandTag, Ddl, done};
use crate::names::place;
use crate::routines::attributes::{Attributes, functions_named, missing_function, require_callable, require_execute};
use crate::routines::routine::{
    invalid, new_internal_routine, routine_schemas, routine_to_change, store_routine, unnamed_input,
};

const OPERATORS: Feature = Feature::catalog_v5("CREATE OPERATOR");

pub(crate) async fn create_operator(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    written: &[Attribute],
) -> Result<CommandTag, SqlError> {
    ddl.node.cluster.require(OPERATORS)?;
    let mut routine = new_internal_routine(ddl, name).await?;
    let mut attributes = Attributes::new(written);

    let function_name =
        attributes.take_name("function").ok_or_else(|| invalid("operator function must be specified"))?;
    let left = attributes.take_type(ddl, "leftarg")?;
    let right = attributes.take_type(ddl, "rightarg")?.ok_or_else(|| {
        invalid("operator right argument type must be specified").detail("Postfix operators are not supported.")
    })?;
    let inputs = Vec::from_iter(left.into_iter().chain([right]));

    let function = functions_named(ddl, function_name)?.into_iter().find(|function| function.inputs == inputs);
    let function = function.ok_or_else(|| missing_function(ddl, function_name, &inputs))?;
    require_callable(ddl, &function)?;
    routine.parameters = inputs.into_iter().map(unnamed_input).collect();
    routine.result = sql_catalog::RoutineType::of(function.result);
    routine.returns_set = function.returns_set;

    let implies_merges =
        ["sort1", "sort2", "ltcmp", "gtcmp"].map(|obsolete| attributes.take_any(obsolete)).contains(&true);
    let mut partner = |key: &str, sides: [Option<PgType>; 2]| {
        attributes.take_name(key).map(|name| partner_symbol(ddl, &routine, name, sides)).transpose()
    };
    let operator = OperatorDefinition {
        function: function.id,
        commutator: partner("commutator", [Some(right), left])?,
        negator: partner("negator", [left, Some(right)])?,
        hashes: attributes.take_flag("hashes")?,
        merges: attributes.take_flag("merges")? || implies_merges,
        ..OperatorDefinition::default()
    };
    set_hints(ddl, &mut routine, operator, &mut attributes)?;
    attributes.unrecognized("operator").into_iter().for_each(|warning| ddl.warning(warning));

    store_routine(ddl, &mut routine, false).await.and(done("CREATE OPERATOR"))
}

pub(crate) async fn alter_operator(
    ddl: &mut Ddl<'_>,
    name: &RoutineName,
    written: &[Attribute],
) -> Result<CommandTag, SqlError> {
    if let Some((key, _)) = written.iter().find(|(key, _)| key != "restrict" && key != "join") {
        return Err(SqlError::syntax(format!("operator attribute \"{key}\" cannot be changed")));
    }

    let mut routine = routine_to_change(ddl, name).await?;
    let operator = routine.operator.take().expect("the name of an operator finds only operators");
    set_hints(ddl, &mut routine, *operator, &mut Attributes::new(written))?;
    ddl.put_descriptor(Descriptor::Routine(routine)).await.and(done("ALTER OPERATOR"))
}

/// The symbol of a commutator or negator with these operand types. The link shows on both operators, so the user must
/// own the other one. Built-in and missing operators are unaffected, so only `strict_privileges` checks those.
fn partner_symbol(
    ddl: &Ddl<'_>,
    new: &RoutineDescriptor,
    name: &ObjectName,
    sides: [Option<PgType>; 2],
) -> Result<String, SqlError> {
    let (context, roles) = (ddl.context(), ddl.roles());
    let mut parts = name_parts(name)?;
    let symbol = parts.pop().unwrap_or_default();
    if roles.is_superuser {
        return Ok(symbol);
    }

    let oids = sides.map(|side| side.map_or(0, PgType::oid));
    let is_strict = context.session.settings.has_strict_privileges();
    if is_strict
        && parts.last().is_none_or(|schema| schema == "pg_catalog")
        && operators().iter().any(|built_in| built_in.symbol == symbol && built_in.sides == oids)
    {
        return Err(SqlError::denied(format!("must be owner of operator {symbol}")));
    }

    let fits = |operator: &RoutineDescriptor| {
        operator.inputs().map(|input| input.ty.pg_type()).eq(sides.into_iter().flatten())
    };
    let schemas = routine_schemas(ddl, parts.pop())?;
    match context.catalog.operators_named(&schemas, &symbol).into_iter().find(|other| fits(other)) {
        Some(other) => roles.require_ownership(other.securable())?,
        None if !is_strict || (symbol == new.name && fits(new)) => {}
        None => _ = place(&context.catalog, &context.session, name)?,
    }
    Ok(symbol)
}

/// Reads the estimators, checks all hints, and stores the definition in the routine.
fn set_hints(
    ddl: &mut Ddl<'_>,
    routine: &mut RoutineDescriptor,
    mut operator: OperatorDefinition,
    attributes: &mut Attributes<'_>,
) -> Result<(), SqlError> {
    for (key, arity, estimator) in [("restrict", 4, &mut operator.restrict), ("join", 5, &mut operator.join)] {
        if attributes.has(key) {
            *estimator = attributes.take_name(key).map(|name| find_estimator(ddl, name, arity)).transpose()?;
        }
    }

    let joins = operator.join.is_some() || operator.hashes || operator.merges;
    if routine.parameters.len() != 2 && (joins || operator.commutator.is_some()) {
        return Err(invalid("only binary operators can have COMMUTATOR, JOIN, HASHES or MERGES"));
    }
    if routine.result.pg_type() != PgType::Bool && (joins || operator.negator.is_some() || operator.restrict.is_some())
    {
        return Err(invalid("only boolean operators can have NEGATOR, RESTRICT, JOIN, HASHES or MERGES"));
    }
    if operator.negator.as_ref() == Some(&routine.name) {
        return Err(invalid("operator cannot be its own negator"));
    }

    routine.operator = Some(Box::new(operator));
    Ok(())
}

fn find_estimator(ddl: &mut Ddl<'_>, name: &ObjectName, arity: usize) -> Result<u32, SqlError> {
    let mut functions = functions_named(ddl, name)?.into_iter();
    let found = functions.find(|function| {
        function.id < FIRST_USER_ID && function.inputs.len() == arity && function.result == PgType::Float8
    });
    let missing =
        || SqlError::new(sql_error::code::UNDEFINED_FUNCTION, format!("estimator function {name} does not exist"));
    let id = found.ok_or_else(missing)?.id;
    require_execute(ddl, id).map(|()| id)
}

//! Resolves the BEGIN ATOMIC or RETURN body of a new routine.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_bind::dml::resolve_statement;
use sql_bind::tree::RoutineCall;
use sql_catalog::{Descriptor, Language, RoutineDescriptor, RoutineType, StandardBody};
use sql_context::interrupt::guarded;
use sql_error::{SqlError, code};
use sql_parser::{RoutineOption, parse_view};

use crate::context::Ddl;
use crate::definitions::functions;

const STANDARD_BODIES: Feature = Feature::catalog_v5("a routine with a BEGIN ATOMIC or RETURN body");

/// Gives a routine its standard body, if one is among its options.
pub(crate) fn resolve(
    ddl: &Ddl<'_>,
    routine: &mut RoutineDescriptor,
    options: &[RoutineOption],
) -> Result<(), SqlError> {
    let Some(RoutineOption::StandardBody { is_atomic, statements: texts, returns }) = options.last() else {
        return Ok(());
    };
    let invalid = |message| Err(SqlError::new(code::INVALID_FUNCTION_DEFINITION, message));
    if options.iter().any(|option| matches!(option, RoutineOption::Body(_))) {
        return invalid("duplicate function body specified");
    }
    if routine.language != Language::Sql {
        return invalid("inline SQL function body only valid for language SQL");
    }
    if routine.types().any(RoutineType::is_polymorphic) {
        return invalid("SQL function with unquoted function body cannot have polymorphic arguments");
    }
    ddl.node.cluster.require(STANDARD_BODIES)?;

    let context = ddl.context();
    let call = RoutineCall::new(functions(&context), Arc::new(routine.clone()), None)?;
    let mut statements = Vec::new();
    for text in texts {
        statements.push(guarded(|| resolve_statement(functions(&context), &call, &parse_view(text)?))?.into());
    }
    routine.body = texts.join(";\n");
    routine.standard_body = Some(StandardBody { is_atomic: *is_atomic, statements, returns: returns.clone() });

    let catalog = &context.catalog;
    let edges = Descriptor::Routine(routine.clone()).edges();
    let mut schemas = edges.iter().filter_map(|edge| catalog.descriptor(edge.referenced.descriptor)?.schema_id());
    if !catalog.is_temporary(routine.schema_id) && schemas.any(|id| catalog.is_temporary(id)) {
        return Err(SqlError::unsupported("a temporary object in the unquoted body of a permanent routine"));
    }
    Ok(())
}

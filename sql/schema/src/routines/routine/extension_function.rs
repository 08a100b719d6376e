//! ALTER FUNCTION of an extension's function. A stable one may be declared immutable, so that indexes can use it.

use sql_bind::name_parts;
use sql_catalog::{CatalogObject, ExtensionDescriptor};
use sql_error::{SqlError, code};
use sql_functions::Volatility;
use sql_parser::{ObjectClass, RoutineName, RoutineOption};

use super::{parameters_of, routine_named, routine_schemas};
use crate::context::Ddl;

/// The extension after the change; `None` unless the statement makes such a change.
pub(super) fn altered_extension(
    ddl: &mut Ddl<'_>,
    named: &RoutineName,
    options: &[RoutineOption],
) -> Result<Option<ExtensionDescriptor>, SqlError> {
    let ([RoutineOption::Volatility(wanted)], Some(parameters)) = (options, &named.parameters) else { return Ok(None) };
    // Only the functions of extensions that need cluster version 5 are refused like this, so no other gate is needed.
    let is_refused = routine_named(ddl, named).is_err_and(|error| error.code == code::FEATURE_NOT_SUPPORTED);
    if !is_refused || !matches!(named.class, ObjectClass::Function | ObjectClass::Routine) {
        return Ok(None);
    }

    let (context, mut parts) = (ddl.context(), name_parts(&named.name)?);
    context.catalog.check_database_qualifier(context.session.database_id, &parts)?;
    let name = parts.pop().unwrap_or_default();
    let schemas = routine_schemas(ddl, parts.pop())?;
    let inputs = Vec::from_iter(parameters_of(&context, parameters)?.iter().map(|input| input.ty.pg_type()));
    let found =
        context.extension_function(&name, &inputs).filter(|(extension, _)| schemas.contains(&extension.schema_id));
    let Some((extension, member)) = found else { return Ok(None) };
    ddl.roles().require_owner(extension.header())?;
    ddl.strict_roles().require_superuser("alter an extension's function")?;

    let mut extension = extension.clone();
    extension.immutable_functions.retain(|id| *id != member.oid);
    match (member.function.map(|function| function.volatility), *wanted) {
        (Some(Volatility::Stable), "immutable") => extension.immutable_functions.push(member.oid),
        (Some(Volatility::Stable), "stable") | (Some(Volatility::Immutable), "immutable") => {}
        _ => return Ok(None),
    }
    Ok(Some(extension))
}

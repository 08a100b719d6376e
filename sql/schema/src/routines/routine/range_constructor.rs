//! DDL and GRANT that name a constructor of a range type.
//!
//! A constructor is derived from its type, so it has nothing to change. Scripts that loop over `pg_proc` reach it, and
//! worked when it was not listed. Such a statement therefore skips it with a warning.

use sql_bind::name_parts;
use sql_catalog::{Parameter, RoutineDescriptor};
use sql_error::{SqlError, code};
use sql_parser::{ObjectClass, RoutineName};

use super::{parameters_of, routine_named, routine_schemas};
use crate::context::Ddl;

/// Whether a name refers to a constructor, and to no stored routine. If so, warns that it is skipped.
pub(crate) fn skips_constructor(ddl: &mut Ddl<'_>, named: &RoutineName) -> bool {
    let is_function = matches!(named.class, ObjectClass::Function | ObjectClass::Routine);
    if !is_function || !routine_named(ddl, named).is_err_and(|error| error.code == code::UNDEFINED_FUNCTION) {
        return false;
    }
    let Ok(Some(name)) = constructor_name(ddl, named) else { return false };

    let warning = SqlError::new(code::WARNING, format!("function {name} is a constructor of a range type, skipping"));
    ddl.warning(warning.detail("It follows the name, schema and owner of its type, and all roles may execute it."));
    true
}

fn constructor_name(ddl: &mut Ddl<'_>, named: &RoutineName) -> Result<Option<String>, SqlError> {
    let (context, mut parts) = (ddl.context(), name_parts(&named.name)?);
    let name = parts.pop().unwrap_or_default();
    let schemas = routine_schemas(ddl, parts.pop())?;
    let written = named.parameters.as_ref().map(|parameters| parameters_of(&context, parameters)).transpose()?;

    let types = |all: &[Parameter]| Vec::from_iter(all.iter().map(|parameter| parameter.ty.pg_type()));
    let is_named = |own: &RoutineDescriptor| {
        own.name == name
            && schemas.contains(&own.schema_id)
            && written.as_ref().is_none_or(|written| types(written) == types(&own.parameters))
    };
    let exists = context.range_constructors().any(|own| is_named(&own));
    Ok(exists.then_some(name))
}

//! CREATE CAST, and the lookup of casts.

use kv_types::version::Feature;
use sql_bind::routine_type;
use sql_catalog::{CastDescriptor, Catalog, Descriptor, RoutineTimes, RoutineType};
use sql_error::{SqlError, code};
use sql_parser::{RoutineName, TypeSyntax};
use sql_types::{CastContext, PgType, cast_context};

use crate::context::{CommandTag, Ddl, done};
use crate::routines::attributes::{check_implemented, functions_named, missing_function};
use crate::routines::routine::{parameters_of, routine_named};
use crate::types::user_type::require_usage;

const CASTS: Feature = Feature::catalog_v5("CREATE CAST");

pub(crate) async fn create_cast(
    ddl: &mut Ddl<'_>,
    written: &[TypeSyntax; 2],
    function: Option<&RoutineName>,
    context: Option<&str>,
) -> Result<CommandTag, SqlError> {
    ddl.node.cluster.require(CASTS)?;
    ddl.begin_ddl().await?;
    let types = find_types(ddl, written)?;
    if let Some(ty) = types.into_iter().find(|ty| matches!(ty.category(), 'P' | 'X')) {
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("data type {ty} is a pseudo-type")));
    }
    require_ownership(ddl, types)?;
    let function = function.map(|name| find_function(ddl, name, types)).transpose()?;
    check_new_cast(ddl, types, function.is_some())?;

    let context = match context {
        Some("implicit") => CastContext::Implicit,
        Some(_) => CastContext::Assignment,
        None => CastContext::Explicit,
    };
    let schema_id = storing_schema(ddl, types, function)?;
    let session = ddl.context();
    types.into_iter().try_for_each(|ty| require_usage(&session.catalog, &session.session, &ty.into()))?;

    let cast = CastDescriptor {
        id: ddl.node.manager.allocate_id().await?,
        schema_id,
        owner: ddl.view().user().id,
        source: types[0],
        target: types[1],
        function,
        context,
        named_at_version: ddl.naming_version(),
        times: ddl.naming_time_ns()?.map(|defined_ns| RoutineTimes { defined_ns, ..RoutineTimes::default() }),
        comment: None,
    };
    ddl.put_descriptor(Descriptor::Cast(cast)).await.and(done("CREATE CAST"))
}

/// The OID of a user-defined cast.
pub(crate) async fn cast_named(ddl: &mut Ddl<'_>, written: &[TypeSyntax; 2]) -> Result<u32, SqlError> {
    ddl.begin_ddl().await?;
    let types @ [source, target] = find_types(ddl, written)?;
    let catalog = ddl.catalog();
    match catalog.user_cast(ddl.view().database_id, source, target) {
        Some(cast) => Ok(cast.id),
        None if is_built_in(source, target) => Err(SqlError::unsupported("changing a built-in cast")),
        None => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("{} does not exist", describe(ddl, types)))),
    }
}

fn find_types(ddl: &Ddl<'_>, [source, target]: &[TypeSyntax; 2]) -> Result<[PgType; 2], SqlError> {
    let context = ddl.context();
    Ok([routine_type(&context, source)?.0.pg_type(), routine_type(&context, target)?.0.pg_type()])
}

/// The type or table that defines a user's type.
fn definer(catalog: &Catalog, ty: PgType) -> Option<Descriptor> {
    catalog.descriptor(ty.element().unwrap_or(ty).relation().or(ty.user_oid())?)
}

/// Requires the ownership of one of the types.
pub(crate) fn require_ownership(ddl: &Ddl<'_>, types: [PgType; 2]) -> Result<(), SqlError> {
    let roles = ddl.roles();
    let is_owned = |object: Descriptor| roles.require_owner(object.header()).is_ok();
    if types.into_iter().filter_map(|ty| definer(&ddl.catalog(), ty)).any(is_owned) {
        return Ok(());
    }
    roles.require_superuser("change a cast between the types of other roles")
}

fn find_function(ddl: &mut Ddl<'_>, named: &RoutineName, [source, target]: [PgType; 2]) -> Result<u32, SqlError> {
    let parameters = match &named.parameters {
        Some(written) => parameters_of(&ddl.context(), written)?,
        None => routine_named(ddl, named)?.parameters.clone(),
    };
    let inputs = Vec::from_iter(parameters.iter().filter(|one| one.mode.is_input()).map(|one| one.ty.pg_type()));
    let function = functions_named(ddl, &named.name)?.into_iter().find(|function| function.inputs == inputs);
    let function = function.ok_or_else(|| missing_function(ddl, &named.name, &inputs))?;
    check_implemented(&function)?;

    let fits = |from: PgType, to: PgType| {
        let base = base_type(ddl, from);
        from == to || base == to || [base, to].iter().all(|ty| matches!(ty, PgType::Text | PgType::Varchar))
    };
    let problem = match inputs[..] {
        [_, PgType::Int4] | [_, PgType::Int4, PgType::Bool] => {
            return Err(SqlError::unsupported("a cast function that takes a type modifier"));
        }
        _ if function.returns_set => "cast function must not return a set",
        _ if !fits(function.result, target) => "cast function must return the target type",
        [input] if fits(source, input) => return Ok(function.id),
        _ => "cast function must take the source type",
    };
    Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, problem))
}

fn check_new_cast(ddl: &mut Ddl<'_>, types: [PgType; 2], has_function: bool) -> Result<(), SqlError> {
    let [source, target] = types;
    if source == target {
        return Err(SqlError::new(
            code::INVALID_OBJECT_DEFINITION,
            "source data type and target data type are the same",
        ));
    }
    if is_built_in(source, target) || ddl.catalog().user_cast(ddl.view().database_id, source, target).is_some() {
        return Err(SqlError::new(code::DUPLICATE_OBJECT, format!("{} already exists", describe(ddl, types))));
    }

    // PostgREST reads such casts from pg_cast, and calls their functions itself.
    if types.into_iter().any(|ty| base_type(ddl, ty) != ty) {
        ddl.warning(SqlError::new(
            code::WRONG_OBJECT_TYPE,
            "cast will be ignored because one of its types is a domain",
        ));
        return Ok(());
    }

    let is_added_scalar =
        (source.user_oid().is_some() || source.is_from_extension()) && !source.is_row() && !source.is_array();
    let reason = match has_function {
        true if is_added_scalar && target == PgType::Json => "The JSON functions would not apply it.",
        false if matches!(source, PgType::Bool | PgType::Inet) => "Use WITH FUNCTION.",
        _ => return Ok(()),
    };
    Err(SqlError::unsupported(format!("this {}", describe(ddl, types))).detail(reason))
}

/// Whether a cast exists, other than the generic ones through text and of arrays.
fn is_built_in(source: PgType, target: PgType) -> bool {
    use PgType::{Bool, Cidr, Citext, Inet, QChar, Regclass, Xml};
    let is_through_text = source.is_string() != target.is_string()
        && !matches!(source, Bool | Cidr | Citext | Inet | QChar | Xml)
        && !matches!(target, Citext | QChar | Regclass | Xml);
    let has_user_type = source.user_oid().or(target.user_oid()).is_some();
    // Programs for PostgreSQL 15 define their own casts between integers and bytea.
    let is_newer = [(source, target), (target, source)].iter().any(|(a, b)| a.is_integer() && *b == PgType::Bytea);
    !(is_through_text || has_user_type || is_newer || source.is_array()) && cast_context(source, target).is_some()
}

fn base_type(ddl: &Ddl<'_>, declared: PgType) -> PgType {
    ddl.catalog().type_of(RoutineType::of(declared)).map_or(declared, |ty| ty.base)
}

/// A cast has no name, so it needs no privilege on this schema.
fn storing_schema(ddl: &Ddl<'_>, types: [PgType; 2], function: Option<u32>) -> Result<u32, SqlError> {
    let catalog = ddl.catalog();
    let neighbor = types.into_iter().find_map(|ty| definer(&catalog, ty)).or_else(|| catalog.descriptor(function?));
    match neighbor.and_then(|object| object.schema_id()) {
        Some(id)
            if catalog.is_temporary(id)
                && catalog.schema_by_id(id).is_some_and(|schema| schema.name != ddl.view().temporary_schema) =>
        {
            Err(SqlError::unsupported("a cast on a temporary object of another session"))
        }
        Some(id) => Ok(id),
        None => Ok(crate::objects::schema::schema_named(ddl, "public")?.id),
    }
}

fn describe(ddl: &Ddl<'_>, types: [PgType; 2]) -> String {
    let [source, target] = types.map(|ty| ddl.context().type_name(ty, -1));
    format!("cast from type {source} to type {target}")
}

//! Finds the objects of GRANT and REVOKE.

use sql_bind::{find_type_named, is_built_in, name_parts, normalize, routine_type};
use sql_catalog::pg_catalog::builtin::built_in_type_id;
use sql_catalog::pg_catalog::{BuiltInFunction, Context, tables};
use sql_catalog::{BuiltIn, Extension, RelationRef, RoutineDescriptor};
use sql_context::settings::definition;
use sql_error::{SqlError, code};
use sql_parser::{GrantObjects, ObjectClass, ParameterSyntax, RoutineName, TypeSyntax};
use sql_types::PgType;
use sqlparser::ast::ObjectName;

use super::BUILT_IN_ACLS;
use crate::context::Ddl;
use crate::names::resolve;
use crate::objects::schema::{database_named, schema_named};
use crate::routines::routine::{routine_named, routine_schemas, skips_constructor};
use crate::setting_value::dotted_name;

const INVALID_NAME: &str = "42602";

/// An object that has an ACL.
pub(super) enum Target {
    Descriptor(u32),
    BuiltIn(BuiltIn),
    LargeObject(u32),
}

pub(super) fn find_targets(
    ddl: &mut Ddl<'_>,
    class: ObjectClass,
    objects: &GrantObjects,
    is_grant: bool,
) -> Result<Vec<Target>, SqlError> {
    match objects {
        GrantObjects::Named(names) if class == ObjectClass::Parameter => {
            names.iter().map(|name| parameter(&dotted_name(name), is_grant)).collect()
        }
        GrantObjects::Named(names) => names.iter().map(|name| named_object(ddl, class, name)).collect(),
        GrantObjects::Routines(names) => names.iter().filter_map(|name| routine(ddl, name).transpose()).collect(),
        GrantObjects::LargeObjects(ids) => Ok(ids.iter().copied().map(Target::LargeObject).collect()),
        GrantObjects::InSchemas(schemas) => {
            let mut all = Vec::new();
            for schema in schemas {
                all.extend(schema_contents(ddl, class, &normalize(schema))?);
            }
            Ok(all)
        }
    }
}

fn parameter(name: &str, is_grant: bool) -> Result<Target, SqlError> {
    if is_grant && definition(name).is_none() && !name.contains('.') {
        return Err(SqlError::new(INVALID_NAME, format!("invalid parameter name \"{name}\"")));
    }
    Ok(Target::BuiltIn(BuiltIn::parameter(name)))
}

fn named_object(ddl: &Ddl<'_>, class: ObjectClass, name: &ObjectName) -> Result<Target, SqlError> {
    let context = ddl.context();
    let parts = name_parts(name)?;
    let own = parts.join(".");

    match class {
        ObjectClass::Database | ObjectClass::Schema | ObjectClass::Language if parts.len() > 1 => {
            Err(SqlError::syntax(format!("improper qualified name: {own}")))
        }
        ObjectClass::Database => database_named(ddl, &own).map(|database| Target::Descriptor(database.id)),
        ObjectClass::Schema if let Some(schema) = BuiltIn::schema(&own) => Ok(Target::BuiltIn(schema)),
        ObjectClass::Schema => schema_named(ddl, &own).map(|schema| Target::Descriptor(schema.id)),
        ObjectClass::Language if matches!(own.as_str(), "c" | "internal") => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("language \"{own}\" is not trusted")))
        }
        ObjectClass::Language => BuiltIn::language(&own).map(Target::BuiltIn),
        ObjectClass::Type => named_type(&context, &parts),
        _ => match (BuiltIn::relation(&context, &parts), resolve(&context.catalog, &context.session, name)?.0) {
            (Some(system), _) if class == ObjectClass::Table => Ok(Target::BuiltIn(system)),
            (_, Some(RelationRef::Sequence(id))) => Ok(Target::Descriptor(id)),
            (_, Some(RelationRef::Table(id))) if class == ObjectClass::Table => Ok(Target::Descriptor(id)),
            (None, None) => Err(SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{own}\" does not exist"))),
            _ => {
                let kind = if class == ObjectClass::Table { "table" } else { "sequence" };
                Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{own}\" is not a {kind}")))
            }
        },
    }
}

fn named_type(context: &Context, parts: &[String]) -> Result<Target, SqlError> {
    let full = parts.join(".");
    let built_in = built_in_type_id(full.strip_prefix("pg_catalog.").unwrap_or(&full)).and_then(PgType::from_oid);

    match find_type_named(&context.catalog, &context.session, parts)?.or(built_in) {
        Some(ty) if ty.is_array() => {
            Err(SqlError::new(code::INVALID_GRANT_OPERATION, "cannot set privileges of array types"))
        }
        Some(ty) if ty.relation().is_some() => Err(SqlError::unsupported("a privilege on the row type of a relation")),
        Some(ty) if ty.is_from_extension() || built_in == Some(ty) => Ok(Target::BuiltIn(BuiltIn::Type(ty.oid()))),
        Some(ty) => Ok(Target::Descriptor(ty.oid())),
        None => Err(SqlError::new(code::UNDEFINED_OBJECT, format!("type \"{full}\" does not exist"))),
    }
}

/// A user's routine comes first, as it does for ALTER and DROP. `None` if the routine is skipped.
fn routine(ddl: &mut Ddl<'_>, named: &RoutineName) -> Result<Option<Target>, SqlError> {
    let defined = match routine_named(ddl, named) {
        Ok(defined) => defined,
        Err(error) if error.code == code::AMBIGUOUS_FUNCTION => return Err(error),
        Err(_) if let Some(built_in) = built_in_function(ddl, named)? => return Ok(Some(Target::BuiltIn(built_in))),
        Err(error) => return if skips_constructor(ddl, named) { Ok(None) } else { Err(error) },
    };

    if may_divert(ddl, named, &defined) && matches!(built_in_function(ddl, named), Ok(Some(_))) {
        let chosen = ddl.context().name_in_schema(defined.schema_id, &defined.name);
        let message = format!("changing the privileges of {chosen}, not those of the built-in function");
        ddl.warning(SqlError::new(code::WARNING, message).hint("Qualify the name with its schema."));
    }
    Ok(Some(Target::Descriptor(defined.id)))
}

/// Whether a superuser's unqualified name has found the routine of an ordinary role.
fn may_divert(ddl: &Ddl<'_>, named: &RoutineName, defined: &RoutineDescriptor) -> bool {
    named.name.0.len() == 1 && ddl.roles().is_superuser && !ddl.catalog().enabled_roles(defined.owner, 0).is_superuser
}

fn built_in_function(ddl: &mut Ddl<'_>, named: &RoutineName) -> Result<Option<BuiltIn>, SqlError> {
    let context = ddl.context();
    let mut parts = name_parts(&named.name)?;
    context.catalog.check_database_qualifier(context.session.database_id, &parts)?;

    let name = parts.pop().unwrap_or_default();
    let searches_pg_catalog = parts.last().is_none_or(|schema| schema == "pg_catalog");
    let schemas = routine_schemas(ddl, parts.pop())?;
    let is_visible = |extension: Option<&str>| match extension {
        Some(extension) => context.extensions().any(|own| own.name == extension && schemas.contains(&own.schema_id)),
        None => searches_pg_catalog,
    };

    let mut found = BuiltInFunction::named(&name);
    if found.is_empty() {
        let extension = Extension::of_function(&name).map(|extension| extension.name);
        let is_syntax = matches!(name.as_str(), "row" | "grouping" | "coalesce" | "nullif" | "greatest" | "least");
        let exists = (extension.is_some() || is_built_in(&name)) && is_visible(extension) && !is_syntax;
        return Ok((exists && named.class != ObjectClass::Procedure).then_some(BuiltIn::UnlistedFunction(name)));
    }

    found.retain(|function| function.name == name && is_visible(function.extension));
    if let Some(parameters) = named.parameters.as_ref().filter(|_| !found.is_empty()) {
        let inputs = input_types(&context, parameters)?;
        let Some(function) = found.iter().copied().find(|function| function.inputs == inputs) else {
            let types = Vec::from_iter(inputs.into_iter().filter_map(PgType::from_oid));
            return Err(sql_functions::no_function(&name, &types));
        };
        found = vec![function];
    }

    match found[..] {
        [] => Ok(None),
        _ if named.class == ObjectClass::Procedure => {
            Err(SqlError::new(code::WRONG_OBJECT_TYPE, format!("{name} is not a procedure")))
        }
        [only] => Ok(Some(BuiltIn::Function(only.id))),
        _ => Err(SqlError::new(code::AMBIGUOUS_FUNCTION, format!("function name \"{name}\" is not unique"))
            .hint("Specify the argument list to select the function unambiguously.")),
    }
}

/// The OIDs of the input types, which may be pseudo-types that no user's routine can have, such as `internal`.
fn input_types(context: &Context, parameters: &[ParameterSyntax]) -> Result<Vec<u32>, SqlError> {
    let oid_of = |written: &TypeSyntax| match (routine_type(context, written), written) {
        (Ok((ty, _)), _) => Ok(ty.pg_type().oid()),
        (Err(error), TypeSyntax::Named(name)) => {
            let name = name.to_string().replace('"', "");
            built_in_type_id(&name.strip_suffix("[]").map_or(name.clone(), |element| format!("_{element}")))
                .ok_or(error)
        }
        (Err(error), _) => Err(error),
    };
    parameters.iter().filter(|parameter| parameter.mode != "out").map(|parameter| oid_of(&parameter.ty)).collect()
}

fn schema_contents(ddl: &Ddl<'_>, class: ObjectClass, name: &str) -> Result<Vec<Target>, SqlError> {
    if BuiltIn::schema(name).is_some() {
        return Ok(built_in_contents(class, name, None));
    }

    let catalog = ddl.catalog();
    let schema = schema_named(ddl, name)?;
    catalog.require_schema_usage(&ddl.roles(), schema.id)?;

    let is_such = |id: &u32| match (class, catalog.routine(*id)) {
        (ObjectClass::Table, _) => catalog.table(*id).is_some(),
        (ObjectClass::Sequence, _) => catalog.sequence(*id).is_some(),
        (_, routine) => routine.is_some_and(|routine| {
            routine.operator.is_none()
                && (class == ObjectClass::Routine || routine.is_procedure == (class == ObjectClass::Procedure))
        }),
    };
    let mut all = Vec::from_iter(catalog.contents_of(schema.id).filter(is_such).map(Target::Descriptor));

    // The members of extensions must not make the statement fail, during an upgrade or for the schema's owner.
    if ddl.roles().is_superuser && ddl.node.cluster.require(BUILT_IN_ACLS).is_ok() {
        for installed in catalog.extensions().filter(|installed| installed.schema_id == schema.id) {
            let members = built_in_contents(class, "pg_catalog", Some(installed.name.as_str()));
            all.extend(members.into_iter().filter(|member| !stays_public(ddl, member)));
        }
    }
    Ok(all)
}

/// Whether ALL FUNCTIONS skips an extension's function. It skips two kinds while they have their initial ACL:
///
/// - Internal functions, because a dump would name them and then fail in PostgreSQL.
/// - Comparisons, because released programs compare `citext` values after such a REVOKE, as some plans can in PostgreSQL.
fn stays_public(ddl: &Ddl<'_>, member: &Target) -> bool {
    let Target::BuiltIn(object @ BuiltIn::Function(id)) = member else { return false };
    let is_internal = BuiltInFunction::by_oid(*id).is_some_and(|function| {
        function.extension.and_then(Extension::named).is_some_and(|extension| extension.is_internal(function.name))
    });
    let mut comparisons = ["=", "<>", "<", "<=", ">", ">="].into_iter().flat_map(BuiltInFunction::named);
    let is_strict = ddl.host.settings().settings.has_strict_privileges();

    ddl.catalog().changed_acl(ddl.activity.database_id, object).is_none()
        && (is_internal || (!is_strict && comparisons.any(|function| function.id == *id)))
}

/// The objects of a system schema that belong to this extension, or to none.
fn built_in_contents(class: ObjectClass, schema: &str, extension: Option<&str>) -> Vec<Target> {
    let mut all = Vec::new();
    match class {
        ObjectClass::Table => {
            all.extend(tables().filter(|table| table.schema == schema).map(|table| BuiltIn::Relation(table.oid)));
        }
        ObjectClass::Function | ObjectClass::Routine if schema == "pg_catalog" => {
            all.extend(BuiltInFunction::all().map(|function| BuiltIn::Function(function.id)));

            let names = Extension::all().iter().flat_map(Extension::function_names);
            let unlisted = names.filter(|name| BuiltInFunction::named(name).is_empty());
            all.extend(unlisted.map(|name| BuiltIn::UnlistedFunction(name.to_owned())));
        }
        _ => {}
    }
    all.into_iter().filter(|object| object.extension() == extension).map(Target::BuiltIn).collect()
}

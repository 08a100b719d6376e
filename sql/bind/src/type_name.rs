//! The names of types: built-in ones first, then those of the catalog along the search path.

use sql_catalog::Catalog;
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_types::{PgType, Type, from_sqlparser};
use sqlparser::ast::{ArrayElemTypeDef, DataType};

use crate::errors::{Result, fail};
use crate::names::name_parts;

/// Where a type name comes from, which decides how schema USAGE applies to it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameOrigin {
    /// A client's statement: it needs USAGE on the schema.
    Client,
    /// A default, check or index expression: qualified names are checked when it is defined.
    StoredExpression,
    /// A view or policy, which has its own search path and records the types that it found.
    StoredQuery,
}

/// The type that a statement names.
///
/// # Errors
/// 42704 when there is none; 0A000 for one of PostgreSQL's that is not here; 42601 for a modifier that it does not take;
/// 42501 without USAGE on its schema.
pub fn find_type(catalog: &Catalog, view: &SessionView, data_type: &DataType) -> Result<Type> {
    let ty = resolve_type(catalog, view, data_type, NameOrigin::Client)?;
    check_modifiers(data_type, &ty).map(|()| ty)
}

/// Rejects modifiers that did not become part of the type, as in `text(3)`.
fn check_modifiers(written: &DataType, found: &Type) -> Result<()> {
    use PgType::{Bit, Bpchar, Interval, Numeric, Time, TimeTz, Timestamp, TimestampTz, Varbit, Varchar};
    match written {
        DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) => check_modifiers(element, found),
        DataType::Custom(name, modifiers) if !modifiers.is_empty() && found.typmod < 0 => {
            match found.base.element().unwrap_or(found.base) {
                Bit | Bpchar | Interval | Numeric | Time | TimeTz | Timestamp | TimestampTz | Varbit | Varchar => {
                    fail(code::INVALID_PARAMETER_VALUE, "invalid type modifier")
                }
                _ => fail(
                    code::SYNTAX_ERROR,
                    format!("type modifier is not allowed for type \"{}\"", name_parts(name)?.join(".")),
                ),
            }
        }
        _ => Ok(()),
    }
}

/// As [`find_type`], for stored definitions. Earlier releases accepted modifiers on any built-in type.
///
/// # Errors
/// As [`find_type`], except for 42501.
pub fn find_stored_type(catalog: &Catalog, view: &SessionView, data_type: &DataType) -> Result<Type> {
    resolve_type(catalog, view, data_type, NameOrigin::StoredExpression)
}

pub(crate) fn resolve_type(
    catalog: &Catalog,
    view: &SessionView,
    data_type: &DataType,
    origin: NameOrigin,
) -> Result<Type> {
    let (mut element, mut is_array) = (data_type, false);
    while let DataType::Array(ArrayElemTypeDef::SquareBracket(inner, _)) = element {
        (element, is_array) = (inner, true);
    }
    let built_in = from_sqlparser(data_type).map(|(base, typmod)| Type::new(base, typmod));
    let (parts, has_modifiers) = match (element, &built_in) {
        (DataType::Custom(name, modifiers), _) => (name_parts(name)?, !modifiers.is_empty()),
        // sqlparser knows the words that other databases have for their types.
        (other, Err(error)) if error.code == code::UNDEFINED_OBJECT => (vec![other.to_string().to_lowercase()], false),
        _ => return built_in,
    };
    if matches!(&parts[..], [only] if PgType::from_typname(only).is_some() && !catalog.hides_built_in_type(view, only))
    {
        return built_in;
    }
    if let Some(ty) = information_schema_domain(&parts).filter(|_| !has_modifiers) {
        return if is_array { ty.array() } else { Ok(ty) };
    }
    let system = || catalog.system_row_type(view, &parts);
    let Some(found) = user_type(catalog, view, &parts, origin)?.or_else(system) else {
        return built_in.map_err(
            |error| {
                if error.code == code::UNDEFINED_OBJECT { missing(&parts, is_array) } else { error }
            },
        );
    };
    // Some built-in types have further names.
    let yields = |id: u32| !catalog.name_rules(view).may_replace_built_in(id);
    if parts.len() == 1 && built_in.is_ok() && found.user_oid().is_some_and(yields) {
        return built_in;
    }

    if has_modifiers {
        if let DataType::Custom(_, modifiers) = element
            && let Some(typmod) = found.modifier(modifiers)
        {
            return Ok(Type::new(found.array().filter(|_| is_array).unwrap_or(found), typmod?));
        }
        return fail(code::SYNTAX_ERROR, format!("type modifier is not allowed for type \"{}\"", parts.join(".")));
    }
    catalog.user_types().resolve(&found.array().filter(|_| is_array).unwrap_or(found).into())
}

/// The type of a possibly qualified name among those that users have made, and the arrays of them.
///
/// # Errors
/// 3F000 for an unknown schema, 0A000 for a name in another database, 42501 without USAGE on the schema.
pub fn find_type_named(catalog: &Catalog, view: &SessionView, parts: &[String]) -> Result<Option<PgType>> {
    user_type(catalog, view, parts, NameOrigin::Client)
}

fn user_type(catalog: &Catalog, view: &SessionView, parts: &[String], origin: NameOrigin) -> Result<Option<PgType>> {
    let parts = Vec::from_iter(parts.iter().map(String::as_str));
    if origin == NameOrigin::Client {
        catalog.require_qualifier_usage(view, &parts)?;
        return catalog.find_on_path(view, |path| catalog.resolve_type(view, path, &parts));
    }

    let path = if origin == NameOrigin::StoredQuery { &view.search_path } else { &catalog.usable_path(view) };
    let found = catalog.resolve_type(view, path, &parts)?;

    // Stored text predates row types, so a table must not hide a type that comes later on the path.
    let is_of_relation = |ty: PgType| PgType::relation_of_oid(ty.oid()).is_some();
    if found.is_some_and(is_of_relation) {
        let mut all = path.chunks(1).filter_map(|schema| catalog.resolve_type(view, schema, &parts).ok()?);
        return Ok(all.find(|ty| !is_of_relation(*ty)).or(found));
    }
    Ok(found)
}

/// The base type of a domain of `information_schema`. The columns of its views have these types too.
fn information_schema_domain(parts: &[String]) -> Option<Type> {
    let [schema, name] = parts else { return None };
    Some(match name.as_str() {
        _ if schema != "information_schema" => return None,
        "cardinal_number" => PgType::Int4.into(),
        "character_data" | "yes_or_no" => PgType::Varchar.into(),
        "sql_identifier" => PgType::Name.into(),
        "time_stamp" => Type::new(PgType::TimestampTz, 2),
        _ => return None,
    })
}

/// The type that the columns of the system catalogs have in place of one of PostgreSQL's internal types.
pub(crate) fn catalog_stand_in(data_type: &DataType) -> Option<PgType> {
    match data_type {
        DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)) => catalog_stand_in(element)?.array(),
        DataType::Custom(name, modifiers) if modifiers.is_empty() => {
            let parts = name_parts(name).ok()?;
            let (own, qualifier) = parts.split_last()?;
            let is_built_in = qualifier.is_empty() || qualifier == ["pg_catalog"];
            (is_built_in && matches!(own.as_str(), "aclitem" | "pg_node_tree")).then_some(PgType::Text)
        }
        _ => None,
    }
}

fn missing(parts: &[String], is_array: bool) -> SqlError {
    let name = parts.join(".");
    SqlError::new(code::UNDEFINED_OBJECT, format!("type \"{name}{}\" does not exist", if is_array { "[]" } else { "" }))
}

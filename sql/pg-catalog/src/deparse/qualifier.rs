//! Finds the schema that an extension's operator or overload must be printed with.
//!
//! Meridian finds these wherever they are installed. PostgreSQL searches only the path, and would fail, or silently compare
//! citext as text.

use sql_catalog::Extension;
use sql_catalog::pg_catalog::Context;
use sql_context::names::quote_identifier;
use sql_types::{PgType, Type};

/// An operator's symbol for operands of these types, as `OPERATOR(schema.symbol)` if the search path needs that.
pub(crate) fn operator_name(context: &Context, symbol: &str, types: &[PgType]) -> String {
    // PostgreSQL orders hstore only with `#<#` and the like.
    if types == [PgType::Hstore; 2]
        && matches!(symbol, "<" | "<=" | ">" | ">=")
        && of_overload(context, symbol, types).is_some()
    {
        return operator_name(context, &format!("#{symbol}#"), types);
    }
    of_overload(context, symbol, types)
        .map_or_else(|| symbol.to_owned(), |schema| format!("OPERATOR({schema}.{symbol})"))
}

/// The quoted schema of an extension, unless it is on the search path.
pub(super) fn of_extension(context: &Context, id: u32) -> Option<String> {
    let schema_id = context.catalog.extensions().find(|extension| extension.id == id)?.schema_id;
    let is_hidden = !context.function_schemas().contains(&schema_id);
    context.schema_name_of(schema_id).filter(|_| is_hidden).map(quote_identifier)
}

/// The same for the extension that provides an operator, or a function with a built-in name, for these types.
pub(super) fn of_overload(context: &Context, name: &str, types: &[PgType]) -> Option<String> {
    of_extension(context, context.catalog.extension(context.session.database_id, provider(name, types)?)?.id)
}

/// The type as which two values are compared, if its operators are not on the search path.
pub(super) fn hidden_comparison(context: &Context, types: [PgType; 2]) -> Option<PgType> {
    of_overload(context, "=", &types)?;
    compared_type(types)
}

fn provider(name: &str, types: &[PgType]) -> Option<&'static str> {
    let extension = match (name, types) {
        ("=" | "<>" | "<" | "<=" | ">" | ">=", &[left, right]) => Extension::of_type(compared_type([left, right])?),
        (_, &[only]) if Extension::aggregated_types(name).contains(&only) => Extension::of_type(only),
        ("uuid_generate_v4", []) => Extension::of_function(name),
        _ if sql_functions::is_trigram_operator(name)
            && types.iter().all(|ty| ty.is_string() || *ty == PgType::Citext) =>
        {
            return Some(Extension::PG_TRGM);
        }
        _ if types.iter().any(|ty| ty.is_from_extension()) => {
            let types = Vec::from_iter(types.iter().copied().map(Type::from));
            return sql_functions::resolve(name.trim_start_matches('!'), &types).ok()?.extension();
        }
        _ => None,
    };
    extension.map(|extension| extension.name)
}

/// The extension's type as which two values are compared. Arrays have built-in comparisons.
fn compared_type(types: [PgType; 2]) -> Option<PgType> {
    let ty = match types {
        [PgType::Unknown, ty] | [ty, PgType::Unknown] => ty,
        [left, right] if left == right => left,
        [left, right] if left.is_product_number() && right.is_product_number() => PgType::Ean13,
        _ => return None,
    };
    (ty.is_from_extension() && !ty.is_array()).then_some(ty)
}

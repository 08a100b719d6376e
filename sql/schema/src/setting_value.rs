//! The names and values of settings, as SET and the SET clauses of DDL write them.

use sql_bind::normalize;
use sql_context::names::{is_name_list, quote_identifier};
use sql_context::settings::{definition, names_user};
use sql_error::{SqlError, code};
use sqlparser::ast::{self, Expr};

/// The normalized name, with its parts joined by dots.
pub fn dotted_name(name: &ast::ObjectName) -> String {
    name.0.iter().filter_map(|part| part.as_ident()).map(normalize).collect::<Vec<_>>().join(".")
}

/// The value that SET assigns, as text.
pub fn setting_value(name: &str, values: &[Expr]) -> Result<String, SqlError> {
    match values {
        [_, _, ..] if definition(name).is_none_or(|known| !known.is_list()) => {
            Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("SET {name} takes only one argument")))
        }
        values => Ok(values.iter().map(|value| setting_text(value, name)).collect::<Vec<_>>().join(", ")),
    }
}

/// One value of a setting as text.
pub fn setting_text(value: &Expr, name: &str) -> String {
    let text = match value {
        Expr::Value(value) => value.value.clone().into_string().unwrap_or_else(|| value.to_string()),
        Expr::Identifier(ident) => normalize(ident),
        other => other.to_string(),
    };
    // An empty list of tablespaces stays empty, which is its only supported value.
    if is_name_list(name) && (name == "search_path" || !text.is_empty()) { quote_identifier(&text) } else { text }
}

/// Parses the argument of `CONNECTION LIMIT`, where -1 means no limit.
pub(crate) fn parse_connection_limit(text: &str) -> Result<Option<u32>, SqlError> {
    match text.parse::<i32>() {
        Ok(limit) if limit >= -1 => Ok(u32::try_from(limit).ok()),
        _ => Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid connection limit: {text}"))),
    }
}

/// Whether a setting may affect the values of expressions, and neither limits a session nor changes its role.
pub(crate) fn applies_to_jobs(name: &str) -> bool {
    let limits_session = name.contains("transaction") || name.ends_with("_timeout") || names_user(name);
    definition(name).map_or(name.contains('.'), |known| known.context == "user" && !limits_session)
}

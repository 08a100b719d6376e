//! The names and values of settings, as SET and the SET clauses of DDL write them.

use kv_types::version::Feature;
use sql_bind::normalize;
use sql_catalog::{BuiltIn, Privileges};
use sql_context::names::{is_name_list, quote_identifier};
use sql_context::settings::{Settings, definition, names_user, shown_name};
use sql_error::{SqlError, code};
use sql_parser::SettingChange;
use sqlparser::ast::{self, Expr};

use crate::context::Ddl;

const NEW_SETTINGS: Feature = Feature::v6("storing a value for this setting");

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
    // An older node may run the job, and would refuse a setting that it does not know.
    definition(name)
        .map_or(name.contains('.'), |known| known.context == "user" && !limits_session && !known.needs_version_6())
}

/// Changes the stored settings of a role, database or routine. The current user must be allowed to SET them.
pub(crate) fn change_settings(
    ddl: &mut Ddl<'_>,
    kept: &mut Vec<(String, String)>,
    change: &SettingChange,
) -> Result<(), SqlError> {
    let (catalog, session) = (ddl.catalog(), ddl.host.settings());
    let (name, value) = match change {
        SettingChange::Reset(None) => {
            kept.retain(|(name, _)| !names_user(name) && catalog.check_setting(session, name, "").is_err());
            return Ok(());
        }
        SettingChange::Reset(Some(name)) => (shown_name(&dotted_name(name)), None),
        SettingChange::Set(name, values) => {
            (shown_name(&dotted_name(name)), Some(setting_value(&dotted_name(name), values)?))
        }
        SettingChange::FromCurrent(name) => {
            (shown_name(&dotted_name(name)), Some(ddl.host.show_setting(&dotted_name(name))?.to_owned()))
        }
    };
    if value.is_some() && definition(&name).is_some_and(|known| known.needs_version_6()) {
        ddl.node.cluster.require(NEW_SETTINGS)?;
    }
    if name == "session_authorization" {
        return Err(SqlError::unsupported("keeping a value for session_authorization"));
    }
    match catalog.check_setting(session, &name, value.as_deref().unwrap_or("none")) {
        // Each session that starts with this role must be a member of it.
        Err(error) if name == "role" && error.code == code::INSUFFICIENT_PRIVILEGE => {}
        checked => _ = checked?,
    }
    if name.contains('.') && sql_context::settings::definition(&name).is_none() {
        catalog.require_on_built_in(&ddl.strict_roles(), &BuiltIn::parameter(&name), Privileges::SET)?;
        // As in PostgreSQL, the session knows the name from now on.
        if value.is_some() && sql_context::share::refuse_in_session(&name).is_ok() {
            ddl.host.define_setting(&name)?;
        }
    }
    value.iter().filter(|_| !names_user(&name)).try_for_each(|value| Settings::default().put(&name, value))?;
    let at = kept.iter().position(|(own, _)| *own == name).map_or(kept.len()..kept.len(), |at| at..at + 1);
    kept.splice(at, value.map(|value| (name, value)));
    Ok(())
}

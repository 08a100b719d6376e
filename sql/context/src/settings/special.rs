//! The settings that have rules of their own, beyond those of their types.

use sql_error::{SqlError, code};
use sql_types::text_search::{configuration_name, configuration_oid};
use sql_types::{DateOrder, DateStyle, Encoding, IntervalStyle, TextStyle, TimeZone};

use super::definition::is_told;
use super::{Definition, Settings};

/// Checks a value further and lets it take effect. Answers it as SHOW prints it.
pub(super) fn apply(settings: &mut Settings, known: &Definition, mut value: String) -> Result<String, SqlError> {
    match known.name {
        "TimeZone" => (settings.timezone, value) = TimeZone::parse_setting(&value)?,
        "DateStyle" => (settings.style, value) = with_date_style(settings.style, known, &value)?,
        "IntervalStyle" => {
            settings.style.intervals = match &*value {
                "postgres_verbose" => IntervalStyle::PostgresVerbose,
                "sql_standard" => IntervalStyle::SqlStandard,
                "iso_8601" => IntervalStyle::Iso8601,
                _ => IntervalStyle::Postgres,
            }
        }
        "default_text_search_config" => {
            // There is no catalog here, so the name of a user's configuration is resolved when it is used.
            sql_types::identifiers::qualified_name(&value).map_err(|_| known.invalid(&value))?;
            if let Some(name) = configuration_oid(&value).and_then(configuration_name) {
                value = format!("pg_catalog.{name}");
            }
        }
        "plpgsql.extra_errors" | "plpgsql.extra_warnings" if !is_list_of_checks(&value) => {
            return Err(known.invalid(&value));
        }
        name if crate::names::is_name_list(name) && sql_types::identifiers::name_list(&value).is_none() => {
            return Err(known.invalid(&value).detail("List syntax is invalid."));
        }
        name if name.starts_with("tcp_") => value = settings.tcp.set(known, &value),
        "xmlbinary" => settings.style.xml_binary_is_hex = value == "hex",
        "xmloption" => settings.style.xml_is_document = value == "document",
        "bytea_output" => settings.style.escapes_bytea = value == "escape",
        "extra_float_digits" => {
            settings.style.float_digits_less =
                value.parse().ok().filter(|extra: &i8| *extra <= 0).map(i8::unsigned_abs);
        }
        "client_encoding" => {
            Encoding::named(&value).ok_or_else(|| known.invalid(&value))?;
            settings.style.encoding = Encoding::supported(&value)?;
            settings.style.encoding.name().clone_into(&mut value);
        }
        "createrole_self_grant" if !is_list_of(&value, &["set", "inherit"]) => return Err(known.invalid(&value)),
        "restrict_nonsystem_relation_kind" => {
            let is_kind = |word: &str| matches!(&*word.trim().to_ascii_lowercase(), "" | "view" | "foreign-table");
            if !value.split(',').all(is_kind) {
                return Err(known.invalid(&value));
            }
        }
        name if is_told(name) && settings.show(name)? != value => {
            let message = "SET TRANSACTION ISOLATION LEVEL must be called before any query";
            return Err(match name {
                "transaction_isolation" => SqlError::new(code::ACTIVE_SQL_TRANSACTION, message),
                _ => SqlError::unsupported(format!("changing \"{name}\" otherwise than by SET")),
            });
        }
        _ => {}
    }
    Ok(value)
}

/// Whether a value is a list of names, each of which is one of these.
fn is_list_of(value: &str, known: &[&str]) -> bool {
    let are_known = |names: Vec<String>| names.iter().all(|name| known.contains(&name.as_str()));
    value.trim().is_empty() || sql_types::identifiers::name_list(value).is_some_and(are_known)
}

/// Whether a value names optional checks of PL/pgSQL.
fn is_list_of_checks(value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    let is_check =
        |word: &str| matches!(word.trim(), "shadowed_variables" | "strict_multi_assignment" | "too_many_rows");
    matches!(&*value, "" | "all" | "none") || value.split(',').all(is_check)
}

/// A value of DateStyle names a style, an order, or both. What it does not name stays.
fn with_date_style(old: TextStyle, known: &Definition, value: &str) -> Result<(TextStyle, String), SqlError> {
    let (mut styles, mut orders) = (Vec::new(), Vec::new());
    for word in value.split(',').map(str::trim) {
        match &*word.to_ascii_lowercase() {
            "iso" => styles.push(DateStyle::Iso),
            "sql" => styles.push(DateStyle::Sql),
            "postgres" | "postgresql" => styles.push(DateStyle::Postgres),
            "german" => styles.push(DateStyle::German),
            "ymd" => orders.push(DateOrder::Ymd),
            "dmy" | "euro" | "european" => orders.push(DateOrder::Dmy),
            "mdy" | "us" | "noneuro" | "noneuropean" => orders.push(DateOrder::Mdy),
            other => return Err(known.invalid(value).detail(format!("Unrecognized key word: \"{other}\"."))),
        }
    }
    styles.dedup();
    orders.dedup();
    if styles.len() > 1 || orders.len() > 1 {
        return Err(known.invalid(value).detail("Conflicting \"datestyle\" specifications."));
    }
    let usual_order = if styles == [DateStyle::German] { DateOrder::Dmy } else { old.order };
    let (dates, order) = (styles.pop().unwrap_or(old.dates), orders.pop().unwrap_or(usual_order));
    let dates_shown = match dates {
        DateStyle::Iso => "ISO",
        DateStyle::Sql => "SQL",
        DateStyle::Postgres => "Postgres",
        DateStyle::German => "German",
    };
    Ok((TextStyle { dates, order, ..old }, format!("{dates_shown}, {}", format!("{order:?}").to_uppercase())))
}

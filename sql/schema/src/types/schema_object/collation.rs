//! The options of CREATE COLLATION.

use std::collections::BTreeMap;

use sql_catalog::pg_catalog::Context;
use sql_catalog::{CollationDefinition, Locale, ObjectDefinition};
use sql_context::ObjectClass;
use sql_error::{SqlError, code};
use sql_parser::ObjectOption;
use sql_types::Collation;

use crate::types::collation::{built_in_locale, is_known_locale};

const OPTIONS: [&str; 7] = ["from", "locale", "lc_collate", "lc_ctype", "provider", "deterministic", "version"];

pub(super) fn define(context: &Context, options: &[ObjectOption]) -> Result<ObjectDefinition, SqlError> {
    let given = by_name(options)?;
    if let Some(name) = given.get("from") {
        let model = context.catalog.find_object(&context.session, ObjectClass::Collation, name)?;
        if model.id == Collation::Default.oid() {
            return Err(invalid("collation \"default\" cannot be copied".to_owned()));
        }
        return Ok(model.definition.clone());
    }

    let text = |name: &str| given.get(name).map(|parts| parts.join("."));
    let locale_name = |name: &str| {
        text("locale").or(text(name)).ok_or_else(|| invalid(format!("parameter \"{name}\" must be specified")))
    };
    let locale = match text("provider").map(|provider| provider.to_lowercase()).as_deref() {
        Some("icu") => Locale { icu: Some(locale_name("locale")?), ..Locale::default() },
        Some("builtin") => built_in_locale(Some(locale_name("locale")?))?,
        Some("libc") | None => {
            Locale { collate: locale_name("lc_collate")?, ctype: locale_name("lc_ctype")?, ..Locale::default() }
        }
        Some(other) => return Err(invalid(format!("unrecognized collation provider: {other}"))),
    };
    let is_deterministic = match text("deterministic").filter(|value| !value.is_empty()) {
        Some(value) => sql_context::settings::boolean("deterministic", &value)?,
        None => true,
    };

    if !is_deterministic && locale.icu.is_none() {
        return Err(SqlError::new(
            code::FEATURE_NOT_SUPPORTED,
            "nondeterministic collations not supported with this provider",
        ));
    }
    if let Some(name) =
        [&locale.collate, &locale.ctype].into_iter().find(|name| !is_known_locale(&context.catalog, name))
    {
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("could not create locale \"{name}\"")));
    }
    if let Some(version) = text("version").filter(|version| Some(version) != locale.version().as_ref()) {
        return Err(SqlError::unsupported(format!("collation version \"{version}\"")));
    }
    locale.collator(is_deterministic)?;
    Ok(ObjectDefinition::Collation(CollationDefinition { locale, is_deterministic }))
}

fn by_name(options: &[ObjectOption]) -> Result<BTreeMap<&str, &[String]>, SqlError> {
    for (name, value) in options {
        if !OPTIONS.contains(&name.as_str()) {
            return Err(SqlError::syntax(format!("collation attribute \"{name}\" not recognized")));
        }
        if value.is_empty() && name != "deterministic" {
            return Err(SqlError::syntax(format!("{name} requires a parameter")));
        }
    }

    let given = BTreeMap::from_iter(options.iter().map(|(name, value)| (name.as_str(), value.as_slice())));
    let has = |name: &str| given.contains_key(name);
    if given.len() < options.len()
        || (has("from") && given.len() > 1)
        || (has("locale") && (has("lc_collate") || has("lc_ctype")))
    {
        return Err(SqlError::syntax("conflicting or redundant options"));
    }
    Ok(given)
}

fn invalid(message: String) -> SqlError {
    SqlError::new("42P17", message)
}

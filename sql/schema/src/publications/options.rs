//! The options of a publication.

use sql_catalog::{PublicationDescriptor, PublishedActions};
use sql_error::SqlError;
use sql_parser::PublicationOption;
use sql_types::identifiers::name_list;

/// Sets the given options. The others keep their values.
pub(super) fn apply(publication: &mut PublicationDescriptor, options: &[PublicationOption]) -> Result<(), SqlError> {
    for (position, (name, value)) in options.iter().enumerate() {
        if options[..position].iter().any(|(earlier, _)| earlier == name) {
            return Err(SqlError::syntax("conflicting or redundant options"));
        }

        let value = value.as_deref();
        match name.as_str() {
            "publish" => publication.actions = actions(value)?,
            "publish_via_partition_root" => publication.is_via_root = boolean(name, value)?,
            "publish_generated_columns" => publication.has_generated_columns = is_stored(name, value)?,
            _ => return Err(SqlError::syntax(format!("unrecognized publication parameter: \"{name}\""))),
        }
    }
    Ok(())
}

fn actions(value: Option<&str>) -> Result<PublishedActions, SqlError> {
    let list = value.ok_or_else(|| SqlError::syntax("publish requires a parameter"))?;
    let names = if list.trim().is_empty() { Some(Vec::new()) } else { name_list(list) };
    let names = names.ok_or_else(|| SqlError::syntax("invalid list syntax in parameter \"publish\""))?;

    let mut actions = PublishedActions::default();
    for name in names {
        match name.as_str() {
            "insert" => actions.insert = true,
            "update" => actions.update = true,
            "delete" => actions.delete = true,
            "truncate" => actions.truncate = true,
            _ => {
                let message = format!("unrecognized value for publication option \"publish\": \"{name}\"");
                return Err(SqlError::syntax(message));
            }
        }
    }
    Ok(actions)
}

fn boolean(name: &str, value: Option<&str>) -> Result<bool, SqlError> {
    match value.map(str::to_ascii_lowercase).as_deref() {
        None | Some("true" | "on" | "1") => Ok(true),
        Some("false" | "off" | "0") => Ok(false),
        Some(_) => Err(SqlError::syntax(format!("{name} requires a Boolean value"))),
    }
}

fn is_stored(name: &str, value: Option<&str>) -> Result<bool, SqlError> {
    let value = value.unwrap_or_default();
    match value.to_ascii_lowercase().as_str() {
        "none" => Ok(false),
        "stored" => Ok(true),
        _ => Err(SqlError::syntax(format!("invalid value for publication parameter \"{name}\": \"{value}\""))
            .detail("Valid values are \"none\" and \"stored\".")),
    }
}

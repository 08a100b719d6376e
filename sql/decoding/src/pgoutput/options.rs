//! The options of pgoutput.

use std::collections::BTreeSet;

use sql_context::settings::boolean;
use sql_error::{SqlError, code};

use crate::output::PluginOption;

const NEWEST_PROTOCOL: u32 = 4;

/// What a consumer has asked for. Streaming is optional for the sender, so every protocol version gets the same messages.
#[derive(Debug, Default)]
pub(super) struct Options {
    pub publications: Vec<String>,
    pub is_binary: bool,
    pub sends_messages: bool,
    /// `origin 'none'`: changes that were replicated from elsewhere are left out.
    pub is_local_only: bool,
}

impl Options {
    pub fn parse(given: &[PluginOption]) -> Result<Self, SqlError> {
        let mut options = Options::default();
        let mut seen = BTreeSet::new();
        let mut version = 0;
        let mut streaming_needs = 1;

        for (name, value) in given {
            if !seen.insert(name) {
                return Err(SqlError::syntax("conflicting or redundant options"));
            }
            let text = value.as_deref().unwrap_or_default();
            let is_on = || value.as_deref().map_or(Ok(true), |value| boolean(name, value));
            match name.as_str() {
                "proto_version" => version = text.parse().map_err(|_| invalid("invalid proto_version"))?,
                "publication_names" => options.publications = publication_names(text)?,
                "binary" => options.is_binary = is_on()?,
                "messages" => options.sends_messages = is_on()?,
                "streaming" if text.eq_ignore_ascii_case("parallel") => streaming_needs = 4,
                "streaming" => streaming_needs = if is_on()? { 2 } else { 1 },
                "two_phase" if is_on()? => return Err(SqlError::unsupported("two-phase decoding")),
                "two_phase" => {}
                "origin" if text.eq_ignore_ascii_case("none") => options.is_local_only = true,
                "origin" if text.eq_ignore_ascii_case("any") => {}
                "origin" => return Err(invalid(format!("unrecognized origin value: \"{text}\""))),
                _ => return Err(invalid(format!("unrecognized pgoutput option: {name}"))),
            }
        }

        check_version(version, streaming_needs)?;
        if options.publications.is_empty() {
            return Err(invalid("publication_names parameter missing"));
        }
        Ok(options)
    }
}

fn check_version(version: u32, streaming_needs: u32) -> Result<(), SqlError> {
    let message = if version > NEWEST_PROTOCOL {
        format!("client sent proto_version={version} but we only support protocol {NEWEST_PROTOCOL} or lower")
    } else if version == 0 {
        "client sent proto_version=0 but we only support protocol 1 or higher".to_owned()
    } else if version < streaming_needs {
        format!("requested proto_version={version} does not support streaming, need {streaming_needs} or higher")
    } else {
        return Ok(());
    };
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
}

fn publication_names(text: &str) -> Result<Vec<String>, SqlError> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let names = sql_types::identifiers::name_list(text).filter(|names| !names.iter().any(String::is_empty));
    let names = names.ok_or_else(|| SqlError::new("42602", "invalid publication_names syntax"))?;
    Ok(names.iter().map(|name| sql_context::names::truncated(name).to_owned()).collect())
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

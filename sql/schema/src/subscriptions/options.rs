//! The options of CREATE and ALTER SUBSCRIPTION.

use std::collections::BTreeMap;

use sql_bind::normalize;
use sql_catalog::SubscriptionDescriptor;
use sql_error::{SqlError, code};
use sql_parser::ObjectOption;
use sqlparser::ast::Ident;

const INVALID_NAME: &str = "42602";
const SLOT_NAME_BYTES_MAX: usize = 63;

/// The options that have not been read yet. A value is `None` if only the name was given.
pub(super) struct Options(BTreeMap<String, Option<String>>);

/// What CREATE SUBSCRIPTION does besides storing the descriptor.
pub(super) struct CreateSteps {
    pub connects: bool,
    pub creates_slot: bool,
    pub copies_data: bool,
}

impl Options {
    pub fn new(given: &[ObjectOption]) -> Result<Self, SqlError> {
        let mut options = BTreeMap::new();
        for (name, parts) in given {
            if options.insert(name.clone(), (!parts.is_empty()).then(|| parts.join("."))).is_some() {
                return Err(SqlError::syntax("conflicting or redundant options"));
            }
        }
        Ok(Options(options))
    }

    /// Refuses the options that the statement has no use for.
    pub fn finish(self) -> Result<(), SqlError> {
        match self.0.into_keys().next() {
            Some(name) => Err(SqlError::syntax(format!("unrecognized subscription parameter: \"{name}\""))),
            None => Ok(()),
        }
    }

    pub fn for_create(mut self, subscription: &mut SubscriptionDescriptor) -> Result<CreateSteps, SqlError> {
        let connects = self.boolean("connect")?.unwrap_or(true);
        let enabled = self.boolean("enabled")?;
        let creates_slot = self.boolean("create_slot")?;
        let copies_data = self.boolean("copy_data")?;
        self.set(subscription)?;

        let exclusive =
            |one, other| SqlError::syntax(format!("{one} and {other} = true are mutually exclusive options"));
        for (name, given) in [("enabled", enabled), ("create_slot", creates_slot), ("copy_data", copies_data)] {
            let lacks_slot = subscription.slot_name.is_none() && name != "copy_data";
            match given {
                Some(true) if !connects => return Err(exclusive("connect = false", name)),
                Some(true) if lacks_slot => return Err(exclusive("slot_name = NONE", name)),
                None if lacks_slot && connects => {
                    let message = format!("subscription with slot_name = NONE must also set {name} = false");
                    return Err(SqlError::syntax(message));
                }
                _ => {}
            }
        }

        subscription.is_enabled = enabled.unwrap_or(connects);
        let [creates_slot, copies_data] = [creates_slot, copies_data].map(|given| given.unwrap_or(connects));
        Ok(CreateSteps { connects, creates_slot, copies_data })
    }

    /// Stores the options that ALTER can set, and refuses all others.
    pub fn set(mut self, subscription: &mut SubscriptionDescriptor) -> Result<(), SqlError> {
        if let Some(name) = self.text("slot_name")? {
            subscription.slot_name = (name != "none").then(|| slot_name(name)).transpose()?;
        }

        let options = &mut subscription.options;
        for (name, flag) in [
            ("binary", &mut options.is_binary),
            ("disable_on_error", &mut options.disables_on_error),
            ("failover", &mut options.fails_over),
            ("password_required", &mut options.requires_password),
            ("run_as_owner", &mut options.runs_as_owner),
            ("two_phase", &mut options.is_two_phase),
        ] {
            *flag = self.boolean(name)?.unwrap_or(*flag);
        }

        if let Some(value) = self.0.remove("streaming") {
            options.streaming = match as_boolean(value.as_deref()) {
                Some(true) => 't',
                Some(false) => 'f',
                None if value.is_some_and(|value| value.eq_ignore_ascii_case("parallel")) => 'p',
                None => return Err(SqlError::syntax("streaming requires a Boolean value or \"parallel\"")),
            };
        }
        if let Some(origin) = self.text("origin")? {
            options.omits_replicated = match &*origin.to_ascii_lowercase() {
                "none" => true,
                "any" => false,
                _ => return Err(invalid(format!("unrecognized origin value: \"{origin}\""))),
            };
        }
        if let Some(level) = self.text("synchronous_commit")? {
            let levels = ["local", "remote_write", "remote_apply", "on", "off", "true", "false", "yes", "no", "1", "0"];
            if !levels.contains(&&*level.to_ascii_lowercase()) {
                let error = invalid(format!("invalid value for parameter \"synchronous_commit\": \"{level}\""));
                return Err(error.hint("Available values: local, remote_write, remote_apply, on, off."));
            }
            options.synchronous_commit = level;
        }
        if self.has("stop_lsn") {
            options.stop_lsn = self.lsn("stop_lsn")?;
        }
        self.finish()
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn boolean(&mut self, name: &str) -> Result<Option<bool>, SqlError> {
        let Some(value) = self.0.remove(name) else { return Ok(None) };
        as_boolean(value.as_deref())
            .map(Some)
            .ok_or_else(|| SqlError::syntax(format!("{name} requires a Boolean value")))
    }

    /// The LSN of SKIP. `None` stands for `NONE`.
    pub fn for_skip(mut self) -> Result<Option<u64>, SqlError> {
        let lsn = self.lsn("lsn")?;
        self.finish().map(|()| lsn)
    }

    fn lsn(&mut self, name: &str) -> Result<Option<u64>, SqlError> {
        let Some(text) = self.text(name)?.filter(|text| text != "none") else { return Ok(None) };
        match sql_upstream::parse_lsn(&text) {
            Some(0) => Err(invalid(format!("invalid WAL location (LSN): {text}"))),
            Some(lsn) => Ok(Some(lsn)),
            None => {
                let message = format!("invalid input syntax for type pg_lsn: \"{text}\"");
                Err(SqlError::new(code::INVALID_TEXT_REPRESENTATION, message))
            }
        }
    }

    fn text(&mut self, name: &str) -> Result<Option<String>, SqlError> {
        let value = self.0.remove(name);
        value.map(|value| value.ok_or_else(|| SqlError::syntax(format!("{name} requires a parameter")))).transpose()
    }
}

/// The names of a list of publications.
pub(super) fn publication_names(publications: &[Ident]) -> Result<Vec<String>, SqlError> {
    let mut names = Vec::new();
    for name in publications.iter().map(normalize) {
        if names.contains(&name) {
            let message = format!("publication name \"{name}\" used more than once");
            return Err(SqlError::new(code::DUPLICATE_OBJECT, message));
        }
        names.push(name);
    }
    Ok(names)
}

/// Refuses `two_phase` only where it would matter, so that dumps load.
pub(super) fn check_enabled(subscription: &SubscriptionDescriptor) -> Result<(), SqlError> {
    if subscription.is_enabled && subscription.options.is_two_phase {
        return Err(SqlError::unsupported("enabling a subscription with two_phase")
            .hint("With two_phase = false, a prepared transaction is replicated when it commits."));
    }
    Ok(())
}

fn as_boolean(value: Option<&str>) -> Option<bool> {
    match &*value.unwrap_or("true").to_ascii_lowercase() {
        "true" | "on" | "1" => Some(true),
        "false" | "off" | "0" => Some(false),
        _ => None,
    }
}

fn slot_name(name: String) -> Result<String, SqlError> {
    let refuse = |code, fault| Err(SqlError::new(code, format!("replication slot name \"{name}\" {fault}")));
    match name.len() {
        0 => refuse(INVALID_NAME, "is too short"),
        length if length > SLOT_NAME_BYTES_MAX => refuse(code::NAME_TOO_LONG, "is too long"),
        _ if !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) => {
            refuse(INVALID_NAME, "contains invalid character")
        }
        _ => Ok(name),
    }
}

fn invalid(message: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

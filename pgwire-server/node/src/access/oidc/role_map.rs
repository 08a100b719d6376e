//! Maps a claim of a token to the roles that its bearer may log in as.
//!
//! ```text
//!   # value of the claim    roles
//!   "Data Team"             analyst,loader
//!   *@example.com           staff_*           # a role's * is the text that the value's * matched
//! ```

use std::path::Path;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::access::syntax;

#[derive(Debug)]
pub(super) struct RoleMap {
    /// A claim's name, or a JSON pointer to a nested one.
    claim: String,
    /// Patterns of a value and of its role.
    entries: Vec<(String, String)>,
}

impl RoleMap {
    /// Without a file, each value names a role.
    pub fn new(claim: &str, file: Option<&Path>) -> Result<RoleMap> {
        let entries = match file {
            Some(path) => read(path).with_context(|| format!("map {}", path.display()))?,
            None => vec![("*".to_owned(), "*".to_owned())],
        };
        Ok(RoleMap { claim: claim.to_owned(), entries })
    }

    /// Whether the claim, a string or an array of strings, maps to this role.
    pub fn allows(&self, claims: &Value, user: &str) -> bool {
        // Some issuers let their users enter any address.
        let verified = &claims["email_verified"];
        let is_unverified = verified.as_bool() == Some(false) || verified.as_str() == Some("false");
        if is_unverified && self.claim.trim_start_matches('/') == "email" {
            return false;
        }

        let values = match claims.get(&self.claim).or_else(|| claims.pointer(&self.claim)) {
            Some(Value::Array(values)) => values.as_slice(),
            Some(value) => std::slice::from_ref(value),
            None => return false,
        };
        values.iter().filter_map(Value::as_str).any(|value| {
            self.entries.iter().any(|(pattern, role)| mapped(value, pattern, role).as_deref() == Some(user))
        })
    }
}

fn mapped(value: &str, pattern: &str, role: &str) -> Option<String> {
    match pattern.split_once('*') {
        Some((prefix, suffix)) => Some(role.replace('*', value.strip_prefix(prefix)?.strip_suffix(suffix)?)),
        None => (value == pattern).then(|| role.to_owned()),
    }
}

fn read(path: &Path) -> Result<Vec<(String, String)>> {
    let mut entries = Vec::new();
    for (line, fields) in syntax::lines(&syntax::read(path)?, path, 0)? {
        let [values, roles] = fields.as_slice() else { bail!("line {line}: expected a claim's value and its roles") };
        for value in values {
            entries.extend(roles.iter().map(|role| (value.text.clone(), role.text.clone())));
        }
    }
    Ok(entries)
}

//! Verifies the JSON Web Tokens of an OpenID Connect issuer.
//!
//! ```text
//!   token ─▶ signed by a key of the issuer ─▶ iss, aud, exp, nbf ─▶ a claim maps to the requested role
//! ```
//!
//! No error or log line contains any part of a token. Keys and URLs in a token's header are ignored.

mod key_set;
mod remote_keys;
mod role_map;
mod signatures;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use clock::Tasks;
use jsonwebtoken::Validation;
use serde_json::{Value, json};

use key_set::{KeySet, Rejection};
use remote_keys::RemoteKeys;
use role_map::RoleMap;

use super::syntax;

/// The options of an authentication rule that describe its issuer.
pub(super) const OPTIONS: [&str; 6] = ["issuer", "audience", "jwks", "claim", "map", "scope"];

/// How far the issuer's clock may differ from the node's.
const CLOCK_SKEW_SECONDS: u64 = 30;

/// The tokens that one authentication rule accepts.
#[derive(Debug)]
pub(crate) struct Issuer {
    validation: Validation,
    keys: Keys,
    roles: RoleMap,
    discovery_url: String,
    scope: String,
}

#[derive(Debug)]
enum Keys {
    File(KeySet),
    Remote(Arc<RemoteKeys>),
}

impl Issuer {
    /// Reads the files that the options name, relative to `directory`. Does not contact the issuer.
    pub(super) fn new(options: &BTreeMap<String, String>, directory: &Path) -> Result<Issuer> {
        signatures::install();
        let option = |name: &str| options.get(name).map(String::as_str);
        let issuer = option("issuer").context("the option issuer is required")?;
        let audience = option("audience").context("the option audience is required")?;

        let mut validation = Validation { leeway: CLOCK_SKEW_SECONDS, validate_nbf: true, ..Validation::default() };
        validation.set_required_spec_claims(&["iss", "aud", "exp"]);
        validation.set_issuer(&[issuer]);
        validation.set_audience(&[audience]);

        let discovery_url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let keys = match option("jwks") {
            None => Keys::Remote(RemoteKeys::new(&discovery_url, Some(issuer))?),
            Some(url) if url.contains("://") => Keys::Remote(RemoteKeys::new(url, None)?),
            Some(file) => Keys::File(read_keys(&directory.join(file)).with_context(|| format!("key set {file}"))?),
        };

        let map = option("map").map(|file| directory.join(file));
        let roles = RoleMap::new(option("claim").unwrap_or("sub"), map.as_deref())?;
        Ok(Issuer { validation, keys, roles, discovery_url, scope: option("scope").unwrap_or("openid").to_owned() })
    }

    /// Checks that a token lets its bearer log in as `user`. The error is the reason.
    pub(crate) async fn verify(&self, token: &[u8], user: &str, tasks: &Tasks) -> Result<(), String> {
        let token = token.trim_ascii();
        let claims = match &self.keys {
            Keys::File(keys) => keys.verify(token, &self.validation),
            Keys::Remote(keys) => keys.verify(token, &self.validation, tasks).await,
        };

        match claims {
            Ok(claims) if self.roles.allows(&claims, user) => Ok(()),
            Ok(_) => Err(Rejection::OtherRole.to_string()),
            Err(rejection) => Err(rejection.to_string()),
        }
    }

    /// Tells an OAUTHBEARER client where to get a token (RFC 7628, section 3.2.2).
    pub(crate) fn challenge(&self) -> String {
        json!({ "status": "invalid_token", "openid-configuration": self.discovery_url, "scope": self.scope })
            .to_string()
    }
}

fn read_keys(path: &Path) -> Result<KeySet> {
    let document: Value = serde_json::from_str(&syntax::read(path)?)?;
    let keys = KeySet::parse(&document)?;
    anyhow::ensure!(!keys.is_empty(), "it has no RSA, EC or Ed25519 key for signatures");
    Ok(keys)
}

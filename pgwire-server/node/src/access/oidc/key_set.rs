//! An issuer's public keys (RFC 7517), and the check of a token against them.

use anyhow::{Context, Result};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{CommonParameters, Jwk, KeyAlgorithm, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Header, Validation};
use serde_json::Value;

/// Why a token is refused. The library's own errors can quote the token, so they are not passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Rejection {
    #[error("the token is not a valid signed JWT")]
    Malformed,
    #[error("the token is not signed by a key of the issuer")]
    UnknownKey,
    #[error("the issuer's keys could not be fetched")]
    KeysUnavailable,
    #[error("the token lacks a valid iss, aud or exp claim")]
    MissingClaim,
    #[error("the token has expired")]
    Expired,
    #[error("the token is not valid yet")]
    Premature,
    #[error("the token is from another issuer")]
    OtherIssuer,
    #[error("the token is for another audience")]
    OtherAudience,
    #[error("the token does not map to this role")]
    OtherRole,
}

/// Asymmetric signature keys.
#[derive(Debug, Default)]
pub(super) struct KeySet(Vec<Key>);

#[derive(Debug)]
struct Key {
    parameters: CommonParameters,
    public: DecodingKey,
}

impl KeySet {
    /// Skips keys of other types and uses, which issuers publish in the same set.
    pub fn parse(document: &Value) -> Result<KeySet> {
        let keys = document["keys"].as_array().context("expected a JSON object with an array \"keys\"")?;
        Ok(KeySet(keys.iter().filter_map(Key::parse).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The claims of a valid token.
    pub fn verify(&self, token: &[u8], validation: &Validation) -> Result<Value, Rejection> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Rejection::Malformed)?;
        let validation = Validation { algorithms: vec![header.alg], ..validation.clone() };

        for key in self.0.iter().filter(|key| key.fits(&header)) {
            let error = match jsonwebtoken::decode::<Value>(token, &key.public, &validation) {
                Ok(decoded) => return Ok(decoded.claims),
                Err(error) => error,
            };
            return Err(match error.into_kind() {
                ErrorKind::InvalidSignature => continue,
                ErrorKind::MissingRequiredClaim(_) => Rejection::MissingClaim,
                ErrorKind::ExpiredSignature => Rejection::Expired,
                ErrorKind::ImmatureSignature => Rejection::Premature,
                ErrorKind::InvalidIssuer => Rejection::OtherIssuer,
                ErrorKind::InvalidAudience => Rejection::OtherAudience,
                _ => Rejection::Malformed,
            });
        }
        Err(Rejection::UnknownKey)
    }
}

impl Key {
    fn parse(entry: &Value) -> Option<Key> {
        let jwk: Jwk = serde_json::from_value(entry.clone()).ok()?;
        let public = DecodingKey::from_jwk(&jwk).ok()?;

        let signs = matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature));
        (signs && public.family() != AlgorithmFamily::Hmac).then_some(Key { parameters: jwk.common, public })
    }

    fn fits(&self, header: &Header) -> bool {
        self.public.family() == header.alg.family()
            && self.parameters.key_algorithm.is_none_or(|algorithm| algorithm == KeyAlgorithm::from(header.alg))
            && self.parameters.key_id.as_ref().zip(header.kid.as_ref()).is_none_or(|(own, named)| own == named)
    }
}

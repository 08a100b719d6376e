//! An OpenID Connect issuer on loopback.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use axum::Router;
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tokio::net::TcpListener;

/// The start of the year 2200, in Unix seconds.
pub const FUTURE: u64 = 7_258_118_400;

/// Its keys are numbered. It publishes one at a time, at first number 1.
pub struct Issuer {
    pub url: String,
    key_set: Arc<Mutex<String>>,
}

impl Issuer {
    pub async fn start() -> Result<Issuer> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let issuer = Issuer { url: format!("http://{}", listener.local_addr()?), key_set: Arc::default() };
        issuer.publish(key_set(1));

        let discovery = json!({ "issuer": issuer.url, "jwks_uri": format!("{}/keys", issuer.url) }).to_string();
        let keys = Arc::clone(&issuer.key_set);
        let router: Router = Router::new()
            .route("/.well-known/openid-configuration", get(move || std::future::ready(discovery.clone())))
            .route("/keys", get(move || std::future::ready(keys.lock().expect("not poisoned").clone())));
        tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(issuer)
    }

    pub fn publish(&self, document: String) {
        *self.key_set.lock().expect("not poisoned") = document;
    }

    /// A token for `ann`, with some claims replaced.
    pub fn token(&self, key: u8, changes: Value) -> String {
        self.token_with_header(key, json!({ "alg": "EdDSA", "kid": key.to_string() }), changes)
    }

    pub fn token_with_header(&self, key: u8, header: Value, changes: Value) -> String {
        let mut claims = json!({ "iss": self.url, "aud": ["other", "db"], "exp": FUTURE, "sub": "ann" });
        for (name, value) in changes.as_object().expect("an object") {
            claims[name] = value.clone();
        }

        let message = format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()));
        format!("{message}.{}", BASE64.encode(key_pair(key).sign(message.as_bytes())))
    }
}

pub fn key_set(key: u8) -> String {
    let public = BASE64.encode(key_pair(key).public_key());
    let entry = json!({ "kty": "OKP", "crv": "Ed25519", "kid": key.to_string(), "x": public });
    json!({ "keys": [{ "kty": "unknown" }, entry] }).to_string()
}

fn key_pair(key: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[key; 32]).expect("any 32 bytes are a seed")
}

//! Fetches an issuer's keys when a log-in needs them, and follows their rotation.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clock::Tasks;
use jsonwebtoken::Validation;
use parking_lot::Mutex;
use reqwest::{Client, Url, redirect};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::key_set::{KeySet, Rejection};

/// How long a key that the issuer has withdrawn may still be accepted.
const FRESH_FOR: Duration = Duration::from_secs(5 * 60);
/// How long keys are used while the issuer cannot be reached.
const USABLE_FOR: Duration = Duration::from_secs(24 * 3600);
/// The shortest time between fetches, since any client can cause one with a forged token.
const FETCH_PAUSE: Duration = Duration::from_secs(2);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const DOCUMENT_BYTES_MAX: usize = 1 << 20;

/// The key set at a URL.
#[derive(Debug)]
pub(super) struct RemoteKeys {
    client: Client,
    url: Url,
    /// If set, `url` is this issuer's discovery document, which names the key set.
    discovers: Option<String>,
    cache: Mutex<Cache>,
    /// Held during a fetch.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Clone, Debug, Default)]
struct Cache {
    keys: Arc<KeySet>,
    fetched: Option<Instant>,
    /// When the latest fetch ended, if it failed.
    failed: Option<Instant>,
}

impl RemoteKeys {
    pub fn new(url: &str, discovers: Option<&str>) -> Result<Arc<RemoteKeys>> {
        let url = secure_url(url)?;
        let mut builder = Client::builder()
            .user_agent("meridian")
            .redirect(redirect::Policy::none())
            .https_only(url.scheme() == "https")
            .pool_max_idle_per_host(0);
        if is_loopback(&url) {
            builder = builder.no_proxy();
        }

        Ok(Arc::new(RemoteKeys {
            client: builder.build()?,
            url,
            discovers: discovers.map(str::to_owned),
            cache: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }))
    }

    /// The claims of a valid token. Fetches the keys first if they are old, or if none of them has signed it.
    pub async fn verify(
        self: &Arc<Self>,
        token: &[u8],
        validation: &Validation,
        tasks: &Tasks,
    ) -> Result<Value, Rejection> {
        let cache = self.cache();
        let outcome = cache.verify(token, validation);
        let lacks_key = matches!(outcome, Err(Rejection::UnknownKey | Rejection::KeysUnavailable));
        if !lacks_key && is_within(cache.fetched, FRESH_FOR) {
            return outcome;
        }

        // In its own task, a fetch finishes even if the client leaves.
        let refresh = tasks.spawn("fetch token keys", Arc::clone(self).refresh());
        if !lacks_key && is_within(cache.failed, FRESH_FOR) {
            // During an outage, log-ins do not each wait for the timeout.
            return outcome;
        }
        let _ = refresh.await;
        self.cache().verify(token, validation)
    }

    fn cache(&self) -> Cache {
        self.cache.lock().clone()
    }

    async fn refresh(self: Arc<Self>) {
        let _turn = self.turn.lock().await;
        let cache = self.cache();
        if is_within(cache.failed.or(cache.fetched), FETCH_PAUSE) {
            return;
        }

        let fetched = timeout(FETCH_TIMEOUT, self.fetch()).await.context("the issuer did not answer in time");
        let now = Some(Instant::now());
        *self.cache.lock() = match fetched {
            Ok(Ok(keys)) => Cache { keys: Arc::new(keys), fetched: now, failed: None },
            Ok(Err(error)) | Err(error) => {
                tracing::warn!(url = %self.url, "failed to fetch the token issuer's keys: {error:#}");
                Cache { failed: now, ..cache }
            }
        };
    }

    async fn fetch(&self) -> Result<KeySet> {
        let mut document = self.get(self.url.clone()).await?;
        if let Some(issuer) = &self.discovers {
            let named = document["issuer"].as_str().unwrap_or_default();
            ensure!(named == issuer.as_str(), "the discovery document is for the issuer {named:?}");

            let url = secure_url(document["jwks_uri"].as_str().context("the discovery document has no jwks_uri")?)?;
            document = self.get(url).await?;
        }
        KeySet::parse(&document)
    }

    async fn get(&self, url: Url) -> Result<Value> {
        let mut response = self.client.get(url).send().await?;
        ensure!(response.status().is_success(), "{} answered {}", response.url(), response.status());

        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            body.extend_from_slice(&chunk);
            ensure!(body.len() <= DOCUMENT_BYTES_MAX, "the response exceeds {DOCUMENT_BYTES_MAX} bytes");
        }
        serde_json::from_slice(&body).context("the response is not JSON")
    }
}

impl Cache {
    fn verify(&self, token: &[u8], validation: &Validation) -> Result<Value, Rejection> {
        if !is_within(self.fetched, USABLE_FOR) {
            return Err(Rejection::KeysUnavailable);
        }
        self.keys.verify(token, validation)
    }
}

fn is_within(event: Option<Instant>, age: Duration) -> bool {
    event.is_some_and(|event| event.elapsed() < age)
}

fn secure_url(text: &str) -> Result<Url> {
    let url = Url::parse(text).with_context(|| format!("invalid URL {text:?}"))?;
    let is_secure = url.scheme() == "https" || (url.scheme() == "http" && is_loopback(&url));
    ensure!(is_secure, "cannot fetch keys from {text}: use https, or http on loopback");
    Ok(url)
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

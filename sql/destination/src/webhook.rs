//! Posts JSON to an HTTP endpoint. Errors name only its host, since the rest of its URL may be a secret.

use std::error::Error;
use std::time::Duration;

use base64::Engine;
use bytes::Bytes;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use reqwest::{Certificate, Client, redirect};
use sql_error::{SqlError, code};
use url::Url;

const SCHEME_PREFIX: &str = "webhook-";
const FORM: &str = "Use webhook-https://HOST[:PORT]/path[?ca_cert=...&auth_header=...] with percent-encoded values.";

/// CockroachDB's other parameters, which must not be sent to the endpoint as its own.
const UNSUPPORTED_PARAMETERS: [&str; 3] = ["client_cert", "client_key", "insecure_tls_skip_verify"];

/// A client for one endpoint. It follows no redirects and uses no proxy.
pub struct Webhook {
    client: Client,
    endpoint: Endpoint,
}

/// A parsed `webhook-http://` or `webhook-https://` URL. It has no `Debug`, so that it cannot be logged.
pub(crate) struct Endpoint {
    url: Url,
    authorization: Option<HeaderValue>,
    /// If not empty, these replace the system's root certificates.
    authorities: Vec<Certificate>,
}

pub(crate) fn has_scheme(text: &str) -> bool {
    text.starts_with(SCHEME_PREFIX)
}

impl Webhook {
    /// Does not contact the endpoint.
    ///
    /// # Errors
    /// 22023 for an invalid URL or header.
    pub fn new(url: &str, auth_header: Option<&str>, timeout: Duration) -> Result<Webhook, SqlError> {
        let mut endpoint = Endpoint::parse(url)?;
        if let Some(header) = auth_header {
            endpoint.set_authorization(header).map_err(invalid)?;
        }

        let uses_system_roots = endpoint.url.scheme() == "https" && endpoint.authorities.is_empty();
        let mut builder = Client::builder().user_agent("meridian").redirect(redirect::Policy::none()).no_proxy();
        builder = builder.timeout(timeout).tls_built_in_root_certs(uses_system_roots);
        for authority in &endpoint.authorities {
            builder = builder.add_root_certificate(authority.clone());
        }

        let client = builder.build().map_err(|error| invalid(format!("cannot set up TLS: {}", cause(error))))?;
        Ok(Webhook { client, endpoint })
    }

    /// Sends one request.
    ///
    /// # Errors
    /// 58000 unless the endpoint answers with a status of 2xx in time. It may have received the request all the same.
    pub async fn post(&self, json: Bytes) -> Result<(), SqlError> {
        let Endpoint { url, authorization, .. } = &self.endpoint;
        let mut request = self.client.post(url.clone()).header(CONTENT_TYPE, "application/json").body(json);
        if let Some(header) = authorization {
            request = request.header(AUTHORIZATION, header.clone());
        }

        let reason = match request.send().await {
            Ok(response) if response.status().is_success() => return Ok(()),
            Ok(response) => format!("it answered {}", response.status()),
            Err(error) if error.is_timeout() => "the request timed out".to_owned(),
            Err(error) => cause(error),
        };
        let origin = url.origin().ascii_serialization();
        Err(SqlError::new(code::SYSTEM_ERROR, format!("could not post to \"{origin}\": {reason}")))
    }
}

impl Endpoint {
    pub fn parse(text: &str) -> Result<Endpoint, SqlError> {
        parse(text).map_err(invalid)
    }

    /// The scheme, host and port.
    pub fn address(&self) -> String {
        format!("{SCHEME_PREFIX}{}", self.url.origin().ascii_serialization())
    }

    fn set_authorization(&mut self, text: &str) -> Result<(), String> {
        if self.authorization.is_some() || has_user(&self.url) {
            return Err("it has more than one kind of authorization".to_owned());
        }

        let mut header =
            HeaderValue::from_str(text).map_err(|_| "the authorization header has an invalid character")?;
        header.set_sensitive(true);
        self.authorization = Some(header);
        Ok(())
    }

    fn set_authorities(&mut self, encoded: &str) -> Result<(), String> {
        if self.url.scheme() != "https" {
            return Err("ca_cert needs webhook-https://".to_owned());
        }

        // A plus sign decodes as a space unless it was escaped.
        let pem = base64::engine::general_purpose::STANDARD.decode(encoded.replace(' ', "+")).ok();
        let certificates = pem.and_then(|pem| Certificate::from_pem_bundle(&pem).ok()).filter(|all| !all.is_empty());
        self.authorities.extend(certificates.ok_or("ca_cert is not a PEM certificate in base64")?);
        Ok(())
    }
}

fn parse(text: &str) -> Result<Endpoint, String> {
    let address =
        text.strip_prefix(SCHEME_PREFIX).filter(|rest| rest.starts_with("https://") || rest.starts_with("http://"));
    let address = address.ok_or("it must begin with webhook-https:// or webhook-http://")?;
    let url = Url::parse(address).map_err(|error| error.to_string())?;

    // An unescaped delimiter would move part of a password into the address, which is shown.
    if text.matches('@').count() != usize::from(has_user(&url)) || url.fragment().is_some() {
        return Err("it has a delimiter that is not percent-encoded".to_owned());
    }

    // The endpoint's own parameters keep their spelling, since they may be signed.
    let mut endpoint = Endpoint { url: url.clone(), authorization: None, authorities: Vec::new() };
    let mut kept = Vec::new();
    let spellings = url.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    for ((name, value), spelling) in url.query_pairs().zip(spellings) {
        match &*name {
            "auth_header" => endpoint.set_authorization(&value)?,
            "ca_cert" => endpoint.set_authorities(&value)?,
            name if UNSUPPORTED_PARAMETERS.contains(&name) => return Err(format!("{name} is not supported")),
            _ => kept.push(spelling),
        }
    }
    endpoint.url.set_query(Some(kept.join("&").as_str()).filter(|query| !query.is_empty()));
    Ok(endpoint)
}

fn has_user(url: &Url) -> bool {
    !url.username().is_empty() || url.password().is_some()
}

/// The innermost message of an error.
fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut innermost: &dyn Error = &error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}

fn invalid(reason: String) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid webhook URL: {reason}")).hint(FORM)
}

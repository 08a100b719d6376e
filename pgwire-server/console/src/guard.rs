//! The checks before every console request, and the security headers on every response.
//!
//! | Risk | Defence |
//! |---|---|
//! | Eavesdropping | A node with certificates redirects pages to HTTPS, and refuses plain API calls. |
//! | Cross-site requests | There are no cookies. A POST must be JSON, which needs a CORS preflight that is never granted. |
//! | DNS rebinding | Without TLS, `Host` must be an IP address, `localhost` or the node's advertised name. |
//! | An HTTP port opened only for metrics | If the SQL port is on loopback, the console serves only loopback clients. |
//! | Markup in names | The content security policy forbids inline scripts, other origins and all HTML parsing by scripts. |

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, Method};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};

use crate::backend::Client;
use crate::error::Error;

/// There is no `Strict-Transport-Security`, because it would apply to every other port of the host.
const RESPONSE_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// Who may reach the console, and how.
#[derive(Clone, Debug, Default)]
pub struct Exposure {
    /// The node has certificates.
    pub requires_tls: bool,
    /// The SQL port listens on loopback.
    pub is_local_only: bool,
    /// The `host:port` that the node advertises to other nodes.
    pub advertised_address: String,
}

pub(crate) async fn guard(
    State(exposure): State<Arc<Exposure>>,
    ConnectInfo(client): ConnectInfo<Client>,
    request: Request,
    next: Next,
) -> Response {
    let refusal = exposure.refusal(&client, &request);
    let mut response = match refusal {
        Some(refusal) => refusal,
        None => next.run(request).await,
    };

    for (name, value) in RESPONSE_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

impl Exposure {
    fn refusal(&self, client: &Client, request: &Request) -> Option<Response> {
        let forbidden = |reason: &str| Some(Error::Forbidden(reason.to_owned()).into_response());
        let header = |name: &str| request.headers().get(name).and_then(|value| value.to_str().ok());
        let is_call = !matches!(*request.method(), Method::GET | Method::HEAD);

        if self.is_local_only && !client.is_local() {
            return forbidden("the console accepts only local clients, because --sql-addr is a loopback address");
        }
        let Some(host) = header("host").and_then(|host| host.parse::<Authority>().ok()) else {
            return Some(Error::Invalid("the Host header is missing or invalid".to_owned()).into_response());
        };

        if self.requires_tls && !client.is_encrypted {
            if is_call {
                return forbidden("the console of a secure cluster requires HTTPS");
            }
            return Some(Redirect::temporary(&format!("https://{host}/")).into_response());
        }
        if !client.is_encrypted && !self.is_own_name(host.host()) {
            return forbidden(
                "without TLS, open the console by IP address, as localhost or by the host of --advertise-addr",
            );
        }

        if is_call && header("sec-fetch-site").is_some_and(|site| site != "same-origin") {
            return forbidden("the console does not accept requests from other sites");
        }
        if is_call && header("content-type") != Some("application/json") {
            return forbidden("the console's API requires Content-Type: application/json");
        }
        None
    }

    fn is_own_name(&self, host: &str) -> bool {
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || host.eq_ignore_ascii_case("localhost")
            || self.advertised_address.rsplit_once(':').is_some_and(|(own, _)| own.eq_ignore_ascii_case(host))
    }
}

#[cfg(test)]
mod tests;

//! The routes. Every API call is a POST of a JSON object, with the session's token in `Authorization`.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Path, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Router, middleware};
use serde_json::{Value, json};

use crate::backend::{Backend, Client, QueryResult};
use crate::error::Error;
use crate::guard::{Exposure, guard};
use crate::monitor::Monitor;
use crate::sessions::Sessions;
use crate::{assets, queries};

/// Enough for an OIDC token that lists many groups.
const BODY_BYTES_MAX: usize = 32 << 10;

/// The console's routes: `/`, `/console/…` and `/api/…`.
pub fn router(backend: Arc<dyn Backend>, monitor: Arc<Monitor>, exposure: Exposure) -> Router {
    Router::new()
        .route("/", get(assets::index))
        .route("/console/{*path}", get(assets::file))
        .route("/api/{name}", post(handle))
        .route_layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .route_layer(middleware::from_fn_with_state(Arc::new(exposure), guard))
        .with_state(Arc::new(Api { backend, monitor, sessions: Sessions::default() }))
}

struct Api {
    backend: Arc<dyn Backend>,
    monitor: Arc<Monitor>,
    sessions: Sessions,
}

struct Call<'a> {
    client: Client,
    token: &'a str,
    body: Value,
}

impl Call<'_> {
    fn text(&self, field: &str) -> Result<&str, Error> {
        self.body[field].as_str().ok_or_else(|| Error::Invalid(format!("field \"{field}\" must be a string")))
    }
}

async fn handle(
    State(api): State<Arc<Api>>,
    ConnectInfo(client): ConnectInfo<Client>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Error> {
    let token = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    let body = serde_json::from_slice(&body).map_err(|error| Error::Invalid(format!("invalid JSON: {error}")))?;
    let call = Call { client, token: token.unwrap_or_default(), body };

    let answer = match name.as_str() {
        "login-options" => api.login_options(&call.client)?,
        "login" => api.log_in(&call).await?,
        "logout" => api.log_out(&call),
        "cluster" => api.cluster(&call).await?,
        "history" => {
            let (period, end) = api.period(&call).await?;
            api.monitor.history(period, end, call.body["region"].as_str())
        }
        "vitals" => {
            let (period, end) = api.period(&call).await?;
            api.monitor.vitals(period, end, call.body["node"].as_u64())
        }
        "events" => api.run(&call, queries::NODES).await.map(|_| api.monitor.events())?,
        "query" => api.query(&call).await?,
        _ => return Err(Error::Invalid(format!("unknown API call {name:?}"))),
    };
    Ok(([(header::CONTENT_TYPE, "application/json")], answer.to_string()).into_response())
}

impl Api {
    fn login_options(&self, client: &Client) -> Result<Value, Error> {
        Ok(
            json!({ "default_user": self.backend.default_user(client)?, "accepts_password": client.can_send_password() }),
        )
    }

    async fn log_in(&self, call: &Call<'_>) -> Result<Value, Error> {
        let password = call.text("password")?;
        if !password.is_empty() && !call.client.can_send_password() {
            return Err(Error::Forbidden("the console accepts passwords only over TLS or loopback".to_owned()));
        }

        let identity = self.backend.log_in(&call.client, call.text("user")?, call.text("database")?, password).await?;
        Ok(json!({ "token": self.sessions.open(identity)? }))
    }

    fn log_out(&self, call: &Call<'_>) -> Value {
        self.sessions.close(call.token);
        json!({})
    }

    async fn cluster(&self, call: &Call<'_>) -> Result<Value, Error> {
        let nodes = self.run(call, queries::NODES).await?;
        self.fetch_reports().await;
        Ok(json!({ "nodes": nodes.rows, "reports": self.monitor.reports() }))
    }

    /// Checks the right to see charts, and returns the length and the end of their period.
    async fn period(&self, call: &Call<'_>) -> Result<(Duration, u64), Error> {
        self.run(call, queries::NODES).await?;

        let invalid = || Error::Invalid("field \"seconds\" must be a whole number".to_owned());
        let seconds = call.body["seconds"].as_u64().ok_or_else(invalid)?;
        Ok((Duration::from_secs(seconds), self.fetch_reports().await))
    }

    async fn fetch_reports(&self) -> u64 {
        self.monitor.fetch(|node_id, request| self.backend.fetch_reports(node_id, request)).await
    }

    async fn query(&self, call: &Call<'_>) -> Result<Value, Error> {
        let statement = queries::statement(call.text("name")?, call.text("argument")?)?;
        let result = self.run(call, &statement).await?;
        Ok(json!({ "rows": result.rows, "warnings": result.warnings }))
    }

    /// Runs a statement as the session's user. Ends the session if that user can no longer log in.
    async fn run(&self, call: &Call<'_>, statement: &str) -> Result<QueryResult, Error> {
        let expired = || Error::Unauthenticated("the session has expired".to_owned());
        let identity = self.sessions.resume(call.token).ok_or_else(expired)?;

        let result = self.backend.query(&call.client, &identity, statement).await;
        if matches!(result, Err(Error::Unauthenticated(_))) {
            self.sessions.close(call.token);
        }
        result
    }
}

//! Errors of the API, and their HTTP statuses.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

/// Why a request failed. The text is shown to the user.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request is malformed, or names something that does not exist.
    #[error("{0}")]
    Invalid(String),
    /// The user must log in.
    #[error("{0}")]
    Unauthenticated(String),
    /// The user or the client may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// The node cannot answer at the moment.
    #[error("{0}")]
    Unavailable(String),
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = match self {
            Error::Invalid(_) => StatusCode::BAD_REQUEST,
            Error::Unauthenticated(_) => StatusCode::UNAUTHORIZED,
            Error::Forbidden(_) => StatusCode::FORBIDDEN,
            Error::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        let body = serde_json::json!({ "error": self.to_string() });
        (status, [(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
    }
}

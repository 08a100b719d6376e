//! Serves the files of `assets/`, which are embedded in the binary as they are.

#![allow(clippy::disallowed_methods, reason = "the derived code refers to the file system, outside the simulator")]

use axum::extract::Path;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};

#[derive(rust_embed::Embed)]
#[folder = "assets"]
struct Assets;

pub(crate) async fn index() -> Response {
    file(Path("index.html".to_owned())).await
}

pub(crate) async fn file(Path(path): Path<String>) -> Response {
    match content_type(&path).zip(Assets::get(&path)) {
        Some((content_type, file)) => ([(header::CONTENT_TYPE, content_type)], file.data).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

fn content_type(path: &str) -> Option<&'static str> {
    match path.rsplit_once('.')?.1 {
        "html" => Some("text/html; charset=utf-8"),
        "css" => Some("text/css; charset=utf-8"),
        "js" => Some("text/javascript; charset=utf-8"),
        "svg" => Some("image/svg+xml"),
        _ => None,
    }
}

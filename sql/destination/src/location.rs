//! Parses destination URLs. Errors never quote one, since any part of a mistyped URL may be a secret.

use object_store::path::Path;
use sql_error::{SqlError, code};
use url::Url;

use crate::s3::S3Config;

const FORMS: &str = "Use nodelocal://NODE_ID/path, or s3://bucket/path?AWS_ACCESS_KEY_ID=...&AWS_SECRET_ACCESS_KEY=... \
                     with percent-encoded values.";

pub(crate) struct Location {
    pub place: Place,
    /// The scheme and host.
    pub origin: String,
    pub prefix: Path,
}

pub(crate) enum Place {
    Node(u64),
    S3(Box<S3Config>),
}

impl Location {
    pub fn parse(text: &str) -> Result<Location, SqlError> {
        parse(text).map_err(|reason| {
            SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid destination URL: {reason}")).hint(FORMS)
        })
    }
}

/// Whether a URL has a parameter that nodes before cluster version 6 refuse.
pub fn needs_version_6(url: &str) -> bool {
    matches!(parse(url), Ok(Location { place: Place::S3(config), .. }) if config.needs_version_6())
}

fn parse(text: &str) -> Result<Location, String> {
    let (_, rest) = text.split_once("://").ok_or("it must begin with nodelocal:// or s3://")?;
    let url = Url::parse(text).map_err(|error| error.to_string())?;
    if !url.username().is_empty() || url.password().is_some() || url.port().is_some() || url.fragment().is_some() {
        return Err("it cannot have a user, a password, a port or a fragment".to_owned());
    }

    // `Url` would silently resolve "..".
    let path = rest.split('?').next().and_then(|address| address.split_once('/')).map_or("", |(_, path)| path);
    let prefix = Path::from_url_path(path)
        .map_err(|_| "its path cannot contain \".\", \"..\", empty segments or control characters")?;
    if path.contains('&') {
        return Err("its parameters must follow a question mark".to_owned());
    }

    let host = url.host_str().unwrap_or_default();
    let place = match url.scheme() {
        "nodelocal" if url.query().is_some() => return Err("nodelocal takes no parameters".to_owned()),
        "nodelocal" => Place::Node(host.parse().map_err(|_| "nodelocal needs a node ID, as in nodelocal://1/backups")?),
        "s3" => Place::S3(Box::new(S3Config::parse(&url)?)),
        scheme => return Err(format!("scheme \"{scheme}\" is not supported")),
    };
    Ok(Location { place, origin: format!("{}://{host}", url.scheme()), prefix })
}

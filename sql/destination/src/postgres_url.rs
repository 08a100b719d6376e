//! Validates `postgresql://` URLs, a subset of libpq's. Errors never quote one.

use sql_error::{SqlError, code};
use url::Url;

const FORM: &str = "Use postgresql://USER[:PASSWORD]@HOST[:PORT]/DATABASE[?sslmode=...] with percent-encoded values.";
const SSL_MODES: [&str; 6] = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];

pub(crate) fn has_scheme(text: &str) -> bool {
    text.starts_with("postgresql://") || text.starts_with("postgres://")
}

/// The server and the database of a valid URL.
pub(crate) fn address(text: &str) -> Result<String, SqlError> {
    parse(text).map_err(|reason| {
        SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid PostgreSQL URL: {reason}")).hint(FORM)
    })
}

fn parse(text: &str) -> Result<String, String> {
    let url = Url::parse(text).map_err(|error| error.to_string())?;
    let database = url.path().strip_prefix('/').unwrap_or_default();

    // An unescaped delimiter would move part of a password into the address, which is shown.
    let has_stray_delimiter = text.matches('@').count() != usize::from(!url.username().is_empty())
        || text.contains(|character: char| character == '#' || character.is_whitespace())
        || database.contains(['/', '&', '=']);
    if has_stray_delimiter {
        return Err("it has a delimiter or a space that is not percent-encoded".to_owned());
    }

    // A percent sign would begin the path of a Unix socket.
    let host = url.host_str().filter(|host| !host.is_empty() && !host.contains([',', '%', '&', '=']));
    let host = host.ok_or("it needs exactly one host name or IP address")?;
    let has_user = !url.username().is_empty() || url.query_pairs().any(|(name, _)| name == "user");
    if !has_user || database.is_empty() {
        return Err("it needs a user and a database".to_owned());
    }

    for (number, (name, value)) in (1..).zip(url.query_pairs()) {
        let is_valid = match &*name {
            "user" | "password" | "application_name" | "options" | "sslrootcert" => !value.is_empty(),
            "sslmode" => SSL_MODES.iter().any(|mode| *mode == value),
            "channel_binding" => matches!(&*value, "disable" | "prefer" | "require"),
            "connect_timeout" => value.parse::<u32>().is_ok(),
            _ => return Err(format!("parameter number {number} is not supported")),
        };
        if !is_valid {
            return Err(format!("{name} has an invalid value"));
        }
    }
    Ok(format!("postgresql://{host}:{}/{database}", url.port().unwrap_or(5432)))
}

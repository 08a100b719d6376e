//! Tells an outage from a refusal, and keeps the server's message without its secrets.
//!
//! `object_store` keeps the types of most errors private, so they are recognized by their text. The tests against a
//! mock server cover each form.

use std::error::Error;
use std::time::Duration;

use http::StatusCode;
use object_store::client::{HttpError, HttpErrorKind};
use sql_error::{SqlError, code};

use crate::retry::{Failure, RETRY_TIME, SHORT_RETRY_TIME};

/// Precedes the status and the body of a response.
pub(super) const STATUS_PREFIX: &str = "Server returned non-2xx status code: ";

/// These are transient whatever their HTTP status is. So is each code that mentions throttling.
const TRANSIENT_CODES: [&str; 11] = [
    "BadDigest",
    "ConditionalRequestConflict",
    "Conflict",
    "IncompleteBody",
    "InternalError",
    "OperationAborted",
    "RequestLimitExceeded",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
    "TooManyRequests",
];

/// The total pause for an address that accepts connections, but has never answered properly.
const UNPROVEN_RETRY_TIME: Duration = Duration::from_secs(6);

const MESSAGE_CHARACTERS_MAX: usize = 500;
const REDACTED: &str = "<redacted>";

/// Secret keys, signatures and tokens have at least this many characters.
const OPAQUE_CHARACTERS_MIN: usize = 40;

/// Why a request failed.
pub(super) enum Cause {
    /// The server's answer. It has no status if it concerns one key of a batch.
    Answer {
        status: Option<StatusCode>,
        name: String,
        message: String,
    },
    /// No complete answer arrived.
    Transport {
        has_connected: bool,
        message: String,
    },
    /// The answer to a batch deletion is not a list of results.
    NoBatchResult,
    Other(SqlError),
}

impl Cause {
    pub fn of(error: &object_store::Error) -> Cause {
        if matches!(error, object_store::Error::NotSupported { .. }) {
            return Cause::NoBatchResult;
        }
        if let Some(cause) = sources(error).find_map(Cause::recognize) {
            return cause;
        }

        Cause::Other(match error {
            object_store::Error::Precondition { source, .. } => SqlError::new(code::DATA_CORRUPTED, source.to_string()),
            _ => SqlError::new(code::IO_ERROR, root_message(error)),
        })
    }

    fn recognize(error: &(dyn Error + 'static)) -> Option<Cause> {
        if let Some(transport) = error.downcast_ref::<HttpError>() {
            let is_timeout = transport.kind() == HttpErrorKind::Timeout;
            let has_connected = !is_timeout && transport.kind() != HttpErrorKind::Connect;
            let message = if is_timeout { "the request timed out".to_owned() } else { root_message(error) };
            return Some(Cause::Transport { has_connected, message });
        }

        let text = error.to_string();
        if let Some(rest) = text.strip_prefix(STATUS_PREFIX) {
            let (name, message) = parse_body(rest.split_once(": ")?.1.trim());
            return Some(Cause::Answer { status: Some(rest.get(..3)?.parse().ok()?), name, message });
        }
        if let Some(rest) = text.strip_prefix("DeleteObjects request failed for key ") {
            let (message, name) = rest.strip_suffix(')')?.rsplit_once(" (code: ")?;
            return Some(Cause::Answer { status: None, name: name.to_owned(), message: message.to_owned() });
        }
        if text.starts_with("Got invalid list response") {
            let message = "the response is not a complete S3 listing".to_owned();
            return Some(Cause::Transport { has_connected: true, message });
        }
        if text == "ETag Header missing from response" {
            return Some(Cause::Transport { has_connected: true, message: text });
        }
        text.starts_with("Got invalid DeleteObjects response").then_some(Cause::NoBatchResult)
    }

    /// Whether one key of a batch did not exist.
    pub fn is_missing_key(&self) -> bool {
        matches!(self, Cause::Answer { status: None, name, .. } if name == "NoSuchKey")
    }

    /// Whether it is a 404 with this error code. A gateway's has an empty one.
    pub fn is_not_found(&self, error_code: &str) -> bool {
        matches!(self, Cause::Answer { status: Some(StatusCode::NOT_FOUND), name, .. } if name == error_code)
    }

    /// An address that has never answered is probably wrong, and is given up sooner.
    pub fn failure(self, secrets: &[&str], has_answered: bool) -> Failure {
        let failure = |sqlstate, message: &str| Failure::from(SqlError::new(sqlstate, redact(message, secrets)));
        match self {
            Cause::Answer { status, name, message } => {
                let number = status.map(|status| status.as_u16());
                let is_transient = matches!(number, Some(408 | 429 | 499 | 500 | 502..=504 | 506..))
                    || TRANSIENT_CODES.contains(&name.as_str())
                    || name.contains("Throttl");
                let is_denied = matches!(number, Some(401 | 403)) || name == "AccessDenied";
                let is_from_gateway = matches!(number, Some(404 | 409)) && name.is_empty();

                let parts = status.map(|status| status.to_string()).into_iter().chain([name, message]);
                let text = Vec::from_iter(parts.filter(|part| !part.is_empty())).join(": ");
                if is_from_gateway {
                    return Cause::Transport { has_connected: true, message: text }.failure(secrets, has_answered);
                }
                if is_transient {
                    return Failure { retry_time: RETRY_TIME, ..failure(code::SYSTEM_ERROR, &text) };
                }
                let sqlstate = if is_denied { code::INSUFFICIENT_PRIVILEGE } else { code::IO_ERROR };
                Failure { may_be_unsupported: status.is_some(), ..failure(sqlstate, &text) }
            }
            Cause::Transport { has_connected, message } => {
                let retry_time = match (has_answered, has_connected) {
                    (true, _) => RETRY_TIME,
                    (false, true) => UNPROVEN_RETRY_TIME,
                    (false, false) => SHORT_RETRY_TIME,
                };
                Failure { retry_time, ..failure(code::SYSTEM_ERROR, &message) }
            }
            Cause::NoBatchResult => {
                Failure { may_be_unsupported: true, ..failure(code::IO_ERROR, "invalid response to a batch deletion") }
            }
            Cause::Other(error) => failure(error.code, &error.message),
        }
    }
}

/// The outage that a successful response with the wrong content stands for.
pub(super) fn unexpected_body(expected: &str, body: &str) -> HttpError {
    let (name, message) = parse_body(body);
    let mut parts = vec![format!("the response is not {expected}"), name, message];
    parts.retain(|part| !part.is_empty());
    HttpError::new(HttpErrorKind::Decode, std::io::Error::other(parts.join(": ")))
}

fn sources<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

fn root_message(error: &(dyn Error + 'static)) -> String {
    sources(error).last().unwrap_or(error).to_string()
}

/// The code and the message of an error. Other fields are dropped, because S3 echoes a rejected request in them.
pub(super) fn parse_body(body: &str) -> (String, String) {
    if let Ok(json) = serde_json::from_str::<serde_json::Value>(body) {
        let field =
            |paths: &[&str]| paths.iter().find_map(|path| json.pointer(path)?.as_str()).unwrap_or_default().to_owned();
        return (field(&["/Code", "/code"]), field(&["/Message", "/message", "/error/message", "/error"]));
    }

    let first_line = || body.split(['<', '{', '\n']).next().unwrap_or_default().to_owned();
    let message = element(body, "Message").or_else(|| element(body, "title")).unwrap_or_else(first_line);
    (element(body, "Code").unwrap_or_default(), message)
}

fn element(document: &str, name: &str) -> Option<String> {
    const ENTITIES: [(&str, &str); 7] = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let (text, _) = document.split_once(&format!("<{name}>"))?.1.split_once("</")?;
    Some(ENTITIES.iter().fold(text.trim().to_owned(), |text, (entity, character)| text.replace(entity, character)))
}

/// Removes the URL's credentials, and words that look like a signature or like a node's own credentials.
fn redact(message: &str, secrets: &[&str]) -> String {
    let mut text = message.replace(char::is_control, " ");
    for secret in secrets {
        let encoded: String = url::form_urlencoded::byte_serialize(secret.as_bytes()).collect();
        // A very short secret also occurs within ordinary words.
        text = if secret.len() < 6 && secret.chars().all(char::is_alphanumeric) {
            redact_words(&text, char::is_alphanumeric, |word| word == *secret)
        } else {
            text.replace(secret, REDACTED).replace(&encoded, REDACTED)
        };
    }

    let is_encoded = |character: char| character.is_ascii_alphanumeric() || "+/=%".contains(character);
    let is_opaque = |word: &str| word.len() >= OPAQUE_CHARACTERS_MIN && !word.chars().all(char::is_alphabetic);
    redact_words(&text, is_encoded, is_opaque).chars().take(MESSAGE_CHARACTERS_MAX).collect()
}

fn redact_words(text: &str, is_in_word: fn(char) -> bool, is_secret: impl Fn(&str) -> bool) -> String {
    let mut result = String::new();
    for part in text.split_inclusive(|character: char| !is_in_word(character)) {
        let word = part.trim_end_matches(|character: char| !is_in_word(character));
        result.push_str(if is_secret(word) { REDACTED } else { word });
        result.push_str(&part[word.len()..]);
    }
    result
}

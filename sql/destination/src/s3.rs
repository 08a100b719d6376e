//! S3 and compatible stores, with CockroachDB's URL parameters.

use std::time::Duration;

use futures::future::BoxFuture;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{ClientOptions, RetryConfig};
use sql_error::{SqlError, code};
use url::Url;

use crate::destination::Backend;
use crate::request::{FileRequest, FileResponse, sql_error};

const PARAMETERS: [&str; 6] =
    ["AUTH", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_REGION", "AWS_ENDPOINT"];

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The settings in a URL. It has no `Debug`, so that it cannot be logged.
#[derive(PartialEq)]
pub(crate) struct S3Config {
    bucket: String,
    region: Option<String>,
    pub endpoint: Option<String>,
    /// `None` only with `AUTH=implicit`: without them, the client asks the cloud's metadata service.
    pub credentials: Option<Credentials>,
}

#[derive(PartialEq)]
pub(crate) struct Credentials {
    key_id: String,
    secret: String,
    token: Option<String>,
}

impl S3Config {
    pub fn parse(url: &Url) -> Result<S3Config, String> {
        let [auth, key_id, secret, token, region, endpoint] = parameters(url)?;
        let credentials = match (auth.as_deref().unwrap_or("specified"), key_id, secret, token) {
            ("specified", Some(key_id), Some(secret), token) => Some(Credentials { key_id, secret, token }),
            ("specified", ..) => {
                return Err("it needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AUTH=implicit".to_owned());
            }
            ("implicit", None, None, None) => None,
            ("implicit", ..) => return Err("AUTH=implicit cannot be combined with credentials".to_owned()),
            _ => return Err("AUTH must be \"specified\" or \"implicit\"".to_owned()),
        };

        let bucket =
            url.host_str().filter(|name| is_name(name, "-._")).ok_or("its bucket name is missing or invalid")?;
        // The region becomes part of the host name.
        if region.as_ref().is_some_and(|name| !is_name(name, "-_")) {
            return Err("AWS_REGION is not a region name".to_owned());
        }
        let endpoint = endpoint.map(|text| endpoint_url(&text).ok_or("AWS_ENDPOINT must be http(s)://HOST[:PORT]"));
        Ok(S3Config { bucket: bucket.to_owned(), region, endpoint: endpoint.transpose()?, credentials })
    }

    /// `ambient` supplies the machine's own settings, and is called only for `AUTH=implicit`.
    pub fn builder(&self, ambient: fn() -> AmazonS3Builder) -> AmazonS3Builder {
        let mut builder = match &self.credentials {
            Some(own) => AmazonS3Builder::new().with_access_key_id(&own.key_id).with_secret_access_key(&own.secret),
            None => ambient(),
        };
        let optional = [
            (AmazonS3ConfigKey::Token, self.credentials.as_ref().and_then(|own| own.token.as_ref())),
            (AmazonS3ConfigKey::Region, self.region.as_ref()),
            (AmazonS3ConfigKey::S3Endpoint, self.endpoint.as_ref()),
        ];
        for (key, value) in optional {
            if let Some(value) = value {
                builder = builder.with_config(key, value);
            }
        }

        let is_http = self.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http:"));
        builder
            .with_bucket_name(&self.bucket)
            .with_client_options(ClientOptions::new().with_timeout(REQUEST_TIMEOUT).with_allow_http(is_http))
            // `Destination` retries.
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
    }

    /// Reduces the response in an error to its code, because S3 echoes the credentials of a request that it rejects.
    pub fn redact(&self, error: &SqlError) -> SqlError {
        let text = &error.message;
        let reason = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).map_or("", |(code, _)| code);
        let mut message = format!("{}{reason}", text.split(['<', '{', '\n']).next().unwrap_or_default());
        for secret in self.credentials.iter().flat_map(|own| own.token.iter().chain([&own.secret, &own.key_id])) {
            message = message.replace(secret, "<redacted>");
        }

        // `object_store` does not classify the errors of listings.
        let code = if text.contains("403 Forbidden") { code::INSUFFICIENT_PRIVILEGE } else { error.code };
        SqlError::new(code, message)
    }
}

/// The values of [`PARAMETERS`].
fn parameters(url: &Url) -> Result<[Option<String>; 6], String> {
    let mut values: [Option<String>; 6] = Default::default();
    for (number, (name, value)) in (1..).zip(url.query_pairs()) {
        let unknown = || format!("parameter number {number} is not one of {}", PARAMETERS.join(", "));
        let index = PARAMETERS.iter().position(|known| *known == name).ok_or_else(unknown)?;

        // Keys often contain a plus sign, which decodes as a space unless it was escaped.
        let value = value.replace(' ', "+");
        if value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!("{name} is empty or has an invalid character"));
        }
        if values[index].replace(value).is_some() {
            return Err(format!("{name} is given twice"));
        }
    }
    Ok(values)
}

fn is_name(text: &str, punctuation: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(|character| character.is_ascii_alphanumeric() || punctuation.contains(character))
}

fn endpoint_url(text: &str) -> Option<String> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    let plain = format!("{}{}", url.origin().ascii_serialization(), url.path());
    (plain == url.as_str() && is_name(&plain, "-._:/[]")).then_some(plain)
}

/// A client for one bucket.
pub(crate) struct Bucket {
    pub config: S3Config,
    client: AmazonS3,
}

impl Bucket {
    pub fn new(config: S3Config) -> Result<Bucket, SqlError> {
        let client =
            config.builder(AmazonS3Builder::from_env).build().map_err(|error| config.redact(&sql_error(error)))?;
        Ok(Bucket { config, client })
    }
}

impl Backend for Bucket {
    fn execute<'a>(&'a self, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>> {
        Box::pin(async move { request.run(&self.client).await.map_err(|error| self.config.redact(&sql_error(error))) })
    }
}

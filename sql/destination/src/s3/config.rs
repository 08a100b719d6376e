//! The parameters of `s3://` URLs, which are CockroachDB's.

use std::cmp::Reverse;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::{ClientOptions, RetryConfig};
use url::{Host, Url};

const PARAMETERS: [&str; 9] = [
    "AUTH",
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_REGION",
    "AWS_ENDPOINT",
    "AWS_USE_PATH_STYLE",
    "AWS_SERVER_ENC_MODE",
    "AWS_SERVER_KMS_ID",
];

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The settings in a URL. It has no `Debug`, so that it cannot be logged.
#[derive(PartialEq)]
pub(crate) struct S3Config {
    bucket: String,
    region: Option<String>,
    pub endpoint: Option<String>,
    /// `None` only with `AUTH=implicit`: without them, the client asks the cloud's metadata service.
    pub credentials: Option<Credentials>,
    uses_path_style: Option<bool>,
    encryption_mode: Option<String>,
    kms_key_id: Option<String>,
}

#[derive(PartialEq)]
pub(crate) struct Credentials {
    key_id: String,
    secret: String,
    token: Option<String>,
}

impl S3Config {
    pub fn parse(url: &Url) -> Result<S3Config, String> {
        let [auth, key_id, secret, token, region, endpoint, path_style, encryption_mode, kms_key_id] = parameters(url)?;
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

        let uses_path_style = match path_style.map(|text| text.to_ascii_lowercase()).as_deref() {
            None => None,
            Some("true" | "t" | "1") => Some(true),
            Some("false" | "f" | "0") => Some(false),
            Some(_) => return Err("AWS_USE_PATH_STYLE must be true or false".to_owned()),
        };
        if uses_path_style == Some(false) && Host::parse(&format!("{bucket}.s3")).is_err() {
            return Err("its bucket name cannot be part of a host name".to_owned());
        }
        check_encryption(encryption_mode.as_deref(), kms_key_id.is_some())?;

        Ok(S3Config {
            bucket: bucket.to_owned(),
            region,
            endpoint: endpoint.transpose()?,
            credentials,
            uses_path_style,
            encryption_mode,
            kms_key_id,
        })
    }

    /// Whether nodes before cluster version 6 would refuse the URL.
    pub fn needs_version_6(&self) -> bool {
        self.uses_path_style.is_some() || self.encryption_mode.is_some()
    }

    /// `ambient` supplies the machine's own settings, and is called only for `AUTH=implicit`.
    pub fn builder(&self, ambient: fn() -> AmazonS3Builder) -> Result<AmazonS3Builder, object_store::Error> {
        let mut builder = match &self.credentials {
            Some(own) => AmazonS3Builder::new().with_access_key_id(&own.key_id).with_secret_access_key(&own.secret),
            None => ambient(),
        };
        let optional = [
            (AmazonS3ConfigKey::Token, self.credentials.as_ref().and_then(|own| own.token.as_ref())),
            (AmazonS3ConfigKey::Region, self.region.as_ref()),
            (AmazonS3ConfigKey::S3Endpoint, self.endpoint.as_ref()),
            ("aws_server_side_encryption".parse::<AmazonS3ConfigKey>()?, self.encryption_mode.as_ref()),
            ("aws_sse_kms_key_id".parse::<AmazonS3ConfigKey>()?, self.kms_key_id.as_ref()),
        ];
        for (key, value) in optional {
            if let Some(value) = value {
                builder = builder.with_config(key, value);
            }
        }

        builder = match self.uses_path_style {
            Some(true) => builder.with_virtual_hosted_style_request(false),
            Some(false) => self.with_bucket_in_host(builder),
            None => builder,
        };

        // `Bucket` retries.
        let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
        Ok(builder.with_bucket_name(&self.bucket).with_client_options(self.client_options()).with_retry(retry))
    }

    pub fn client_options(&self) -> ClientOptions {
        let is_http = self.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http:"));
        ClientOptions::new().with_timeout(REQUEST_TIMEOUT).with_allow_http(is_http)
    }

    /// The credentials in the URL, longest first because one may contain another.
    pub fn secrets(&self) -> Vec<&str> {
        let all = self.credentials.iter().flat_map(|own| own.token.iter().chain([&own.secret, &own.key_id]));
        let mut secrets = Vec::from_iter(all.map(String::as_str));
        secrets.sort_by_key(|secret| Reverse(secret.len()));
        secrets
    }

    /// `object_store` adds the bucket only to AWS's own host names. An IP address has no subdomains, and stays path-style.
    fn with_bucket_in_host(&self, builder: AmazonS3Builder) -> AmazonS3Builder {
        let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
        let Some(endpoint) = keys.iter().find_map(|key| builder.get_config_value(key)) else {
            return builder.with_virtual_hosted_style_request(true);
        };
        if !Url::parse(&endpoint).is_ok_and(|url| url.domain().is_some()) {
            return builder.with_virtual_hosted_style_request(false);
        }

        let endpoint = endpoint.trim_end_matches('/').replacen("://", &format!("://{}.", self.bucket), 1);
        builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint).with_virtual_hosted_style_request(true)
    }
}

fn check_encryption(mode: Option<&str>, has_kms_key: bool) -> Result<(), &'static str> {
    match (mode, has_kms_key) {
        (None | Some("AES256"), false) | (Some("aws:kms"), true) => Ok(()),
        (None | Some("AES256"), true) => Err("AWS_SERVER_KMS_ID needs AWS_SERVER_ENC_MODE=aws:kms"),
        (Some("aws:kms"), false) => Err("AWS_SERVER_ENC_MODE=aws:kms needs AWS_SERVER_KMS_ID"),
        (Some(_), _) => Err("AWS_SERVER_ENC_MODE must be AES256 or aws:kms"),
    }
}

/// The values of [`PARAMETERS`].
fn parameters(url: &Url) -> Result<[Option<String>; PARAMETERS.len()], String> {
    let mut values: [Option<String>; PARAMETERS.len()] = Default::default();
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

//! S3 and compatible stores.
//!
//! Each HTTP request is retried by itself, so a long listing or deletion advances while the store throttles it.

mod config;
mod errors;
mod listing_check;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use futures::{StreamExt, stream};
use http::{Method, StatusCode};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, AwsAuthorizer, Checksum};
use object_store::client::{HttpClient, HttpConnector, HttpRequestBody, ReqwestConnector};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::signer::Signer;
use object_store::{Error, ObjectStore, PutOptions};
use parking_lot::Mutex;
use sql_error::{SqlError, code};

pub(crate) use self::config::S3Config;
use self::errors::{Cause, STATUS_PREFIX, parse_body, unexpected_body};
use self::listing_check::CheckingConnector;
use crate::request::{self, FileRequest, FileResponse, Operation};
use crate::retry::{Failure, retrying};

const CONCURRENT_DELETES: usize = 8;

/// A client for one bucket.
pub(crate) struct Bucket {
    pub config: S3Config,
    client: Mutex<Client>,
    /// For a store without batch deletion. Building a client loads the root certificates, which is slow.
    deletion_client: OnceLock<HttpClient>,
    /// Whether a request has succeeded, which shows that the address is right.
    has_answered: AtomicBool,
}

#[derive(Clone)]
struct Client {
    store: AmazonS3,
    region: String,
    sends_checksums: bool,
}

impl Client {
    fn new(config: &S3Config, sends_checksums: bool) -> Result<Client, Error> {
        let mut builder = config.builder(AmazonS3Builder::from_env)?.with_http_connector(CheckingConnector);
        if sends_checksums {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }

        let region = builder.get_config_value(&AmazonS3ConfigKey::Region).unwrap_or_else(|| "us-east-1".to_owned());
        Ok(Client { store: builder.build()?, region, sends_checksums })
    }

    /// A gateway may answer for a store that is down, with a plain 404 or a web page. The listing tells these from a
    /// missing or damaged file.
    async fn get(&self, path: &Path) -> Result<Option<Bytes>, Error> {
        let data = match request::read(&self.store, path).await {
            Err(error @ Error::NotFound { .. }) => {
                let cause = Cause::of(&error);
                let is_listed = cause.is_not_found("") && self.listed_size(path).await?.is_some();
                return if is_listed || cause.is_not_found("NoSuchBucket") { Err(error) } else { Ok(None) };
            }
            data => data?,
        };

        let is_markup = data.trim_ascii_start().starts_with(b"<");
        if is_markup && self.listed_size(path).await? != Some(data.len() as u64) {
            return Err(generic(unexpected_body("the stored file", &String::from_utf8_lossy(&data))));
        }
        Ok(Some(data))
    }

    async fn listed_size(&self, path: &Path) -> Result<Option<u64>, Error> {
        let prefix: &str = path.as_ref();
        let page = self.store.list_paginated(Some(prefix), PaginatedListOptions::default()).await?;
        Ok(page.result.objects.iter().find(|file| file.location == *path).map(|file| file.size))
    }

    async fn put(&self, path: &Path, data: &Bytes) -> Result<(), Error> {
        self.store.put_opts(path, data.clone().into(), PutOptions::default()).await.map(drop)
    }

    async fn delete_batch(&self, paths: &[Path]) -> Result<(), Error> {
        let paths: Vec<Result<Path, Error>> = paths.iter().cloned().map(Ok).collect();
        let mut results = self.store.delete_stream(stream::iter(paths).boxed());
        while let Some(result) = results.next().await {
            match result {
                // Here a plain 404 usually means that the store has no such operation.
                Err(error) if Cause::of(&error).is_not_found("") => {
                    return Err(Error::NotSupported { source: Box::new(error) });
                }
                Err(error) if !Cause::of(&error).is_missing_key() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Sends DeleteObject. `object_store` uses DeleteObjects even for one file.
    async fn delete_one(&self, connections: &HttpClient, path: &Path) -> Result<(), Error> {
        // Only a signed URL reveals the object's address. The signature belongs in a header, which is not logged.
        let mut url = self.store.signed_url(Method::DELETE, path, Duration::ZERO).await?;
        url.set_query(None);
        let credential = self.store.credentials().get_credential().await?;
        let mut request = http::Request::delete(url.as_str()).body(HttpRequestBody::empty()).map_err(generic)?;
        AwsAuthorizer::new(&credential, "s3", &self.region).authorize(&mut request, None);

        let response = connections.execute(request).await.map_err(generic)?;
        let status = response.status();
        let body = response.into_body().bytes().await.map_err(generic)?;
        let body = String::from_utf8_lossy(&body);
        let is_from_gateway = !body.is_empty() && parse_body(&body).0.is_empty();
        if status.is_success() || (status == StatusCode::NOT_FOUND && !is_from_gateway) {
            return Ok(());
        }
        Err(generic(format!("{STATUS_PREFIX}{status}: {body}")))
    }
}

impl Bucket {
    pub fn new(config: S3Config) -> Result<Bucket, SqlError> {
        let client =
            Client::new(&config, true).map_err(|error| Cause::of(&error).failure(&config.secrets(), false).error)?;
        Ok(Bucket {
            config,
            client: Mutex::new(client),
            deletion_client: OnceLock::new(),
            has_answered: AtomicBool::new(false),
        })
    }

    /// Runs a request for the destination with this name.
    pub async fn execute(&self, name: &str, request: &FileRequest) -> Result<FileResponse, Failure> {
        let client = self.client.lock().clone();
        let path = request.path().map_err(|error| self.failure(&error))?;

        let mut response = FileResponse::default();
        match request.operation() {
            Operation::Get => response.data = self.send(name, || client.get(&path)).await?,
            Operation::Put => self.put(name, &client, &path, &request.data).await?,
            Operation::Delete => self.delete(name, &client, &request.paths).await?,
            Operation::ListAll => response = self.list(name, &client, &path, false).await?,
            Operation::ListChildren => response = self.list(name, &client, &path, true).await?,
        }
        Ok(response)
    }

    /// Object Lock requires a checksum header, but some compatible stores reject it. Keeps the form that works.
    async fn put(&self, name: &str, client: &Client, path: &Path, data: &Bytes) -> Result<(), Failure> {
        let refusal = match self.send(name, || client.put(path, data)).await {
            Err(failure) if failure.may_be_unsupported => failure,
            result => return result,
        };

        let other = Client::new(&self.config, !client.sends_checksums).map_err(|error| self.failure(&error))?;
        let result = self.send(name, || other.put(path, data)).await;
        result.map_err(|failure| first_unless_final(refusal, failure))?;
        *self.client.lock() = other;
        Ok(())
    }

    async fn delete(&self, name: &str, client: &Client, paths: &[String]) -> Result<(), Failure> {
        let paths: Result<Vec<Path>, _> = paths.iter().map(Path::parse).collect();
        let paths = paths.map_err(SqlError::internal)?;
        let refusal = match self.send(name, || client.delete_batch(&paths)).await {
            Err(failure) if failure.may_be_unsupported => failure,
            result => return result,
        };

        let connections = self.deletion_client().map_err(|error| self.failure(&error))?;
        for some in paths.chunks(CONCURRENT_DELETES) {
            if let Err(failure) = self.delete_each(name, client, connections, some).await {
                return Err(first_unless_final(refusal, failure));
            }
        }
        Ok(())
    }

    fn deletion_client(&self) -> Result<&HttpClient, Error> {
        if let Some(client) = self.deletion_client.get() {
            return Ok(client);
        }
        let client = ReqwestConnector::default().connect(&self.config.client_options())?;
        Ok(self.deletion_client.get_or_init(|| client))
    }

    fn delete_each<'a>(
        &'a self,
        name: &'a str,
        client: &'a Client,
        connections: &'a HttpClient,
        paths: &'a [Path],
    ) -> BoxFuture<'a, Result<Vec<()>, Failure>> {
        Box::pin(try_join_all(paths.iter().map(|path| self.send(name, move || client.delete_one(connections, path)))))
    }

    async fn list(&self, name: &str, client: &Client, path: &Path, is_shallow: bool) -> Result<FileResponse, Failure> {
        let prefix = (*path != Path::default()).then(|| format!("{path}/"));
        let mut options = PaginatedListOptions { delimiter: is_shallow.then_some("/".into()), ..Default::default() };

        let mut response = FileResponse::default();
        loop {
            let page = self.send(name, || client.store.list_paginated(prefix.as_deref(), options.clone())).await?;
            response.sizes.extend(page.result.objects.into_iter().map(|file| (file.location.to_string(), file.size)));
            response.directories.extend(page.result.common_prefixes.into_iter().map(String::from));

            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(response);
            }
        }
    }

    fn send<'a, T, F>(
        &'a self,
        name: &'a str,
        attempt: impl Fn() -> F + Send + Sync + 'a,
    ) -> BoxFuture<'a, Result<T, Failure>>
    where
        T: Send + 'a,
        F: Future<Output = Result<T, Error>> + Send + 'a,
    {
        Box::pin(retrying(name, move || self.observe(attempt())))
    }

    async fn observe<T>(&self, attempt: impl Future<Output = Result<T, Error>>) -> Result<T, Failure> {
        let value = attempt.await.map_err(|error| self.failure(&error))?;
        self.has_answered.store(true, Ordering::Relaxed);
        Ok(value)
    }

    fn failure(&self, error: &Error) -> Failure {
        Cause::of(error).failure(&self.config.secrets(), self.has_answered.load(Ordering::Relaxed))
    }
}

/// Chooses the error of an operation that has failed in both of its forms.
fn first_unless_final(first: Failure, second: Failure) -> Failure {
    let is_denied = second.error.code == code::INSUFFICIENT_PRIVILEGE;
    if second.may_be_unsupported && !is_denied { first } else { second }
}

fn generic(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Generic { store: "S3", source: source.into() }
}

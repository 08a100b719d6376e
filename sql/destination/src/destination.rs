//! An open destination: resolves file names, retries, and names the file in errors.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use object_store::path::Path;
use sql_error::{SqlError, code};

use crate::request::{FILE_BYTES_MAX, FileRequest, FileResponse, Operation};
use crate::retry::{Failure, RETRY_TIME, SHORT_RETRY_TIME, retrying};
use crate::s3::Bucket;

/// The store of a destination.
#[derive(Clone)]
pub(crate) enum Storage {
    Node(Arc<dyn Backend>),
    Bucket(Arc<Bucket>),
    Connection(Arc<dyn Alias>),
}

/// A name for another destination, which is looked up for each request.
pub(crate) trait Alias: Send + Sync {
    fn forward<'a>(&'a self, name: &'a str, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, Failure>>;
}

/// The root directory of a node.
pub(crate) trait Backend: Send + Sync {
    fn execute<'a>(&'a self, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>>;
}

/// A directory of files, whose names are relative to it. It displays as its URL without credentials.
///
/// Operations fail with 22023 for an invalid name, 42501 if the store denies access, 58030 for other lasting errors,
/// and 58000 if the bucket or node is unavailable for longer than the caller's [`Patience`](crate::Patience).
#[derive(Clone)]
pub struct Destination {
    pub(crate) storage: Storage,
    /// The scheme and host of its URL.
    pub(crate) origin: String,
    pub(crate) prefix: Path,
}

/// The direct children of a directory, sorted, and named relative to the [`Destination`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Its files.
    pub files: Vec<String>,
    /// Its subdirectories, without a trailing slash.
    pub directories: Vec<String>,
}

impl Destination {
    /// A subdirectory, which need not exist.
    ///
    /// # Errors
    /// 22023 for an invalid name.
    pub fn child(&self, directory: &str) -> Result<Destination, SqlError> {
        Ok(Destination { prefix: self.resolve(directory)?, ..self.clone() })
    }

    /// Identifies its bucket, node or connection.
    pub fn store_name(&self) -> String {
        match &self.storage {
            Storage::Node(_) | Storage::Connection(_) => self.origin.clone(),
            Storage::Bucket(bucket) => {
                format!("{} at {}", self.origin, bucket.config.endpoint.as_deref().unwrap_or("AWS"))
            }
        }
    }

    /// Creates or replaces a file, atomically and durably.
    ///
    /// # Errors
    /// See [`Destination`]; 54000 above 63 MiB. The file may have been written despite an error.
    pub async fn put(&self, name: &str, data: Bytes) -> Result<(), SqlError> {
        if data.len() as u64 > FILE_BYTES_MAX {
            let message = format!("file \"{name}\" has {} bytes, but the limit is {FILE_BYTES_MAX}", data.len());
            return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.send(FileRequest { data, ..self.request(Operation::Put, &[name])? }).await.map(drop)
    }

    /// Reads a file, if it exists.
    ///
    /// # Errors
    /// See [`Destination`]; XX001 for a file that is too large to have been written by [`Destination::put`].
    pub async fn get(&self, name: &str) -> Result<Option<Bytes>, SqlError> {
        Ok(self.send(self.request(Operation::Get, &[name])?).await?.data)
    }

    /// Deletes those of the files that exist, in any order.
    ///
    /// # Errors
    /// See [`Destination`].
    pub async fn delete(&self, names: Vec<String>) -> Result<(), SqlError> {
        for batch in names.chunks(1_000) {
            self.send(self.request(Operation::Delete, batch)?).await?;
        }
        Ok(())
    }

    /// The sizes in bytes of all files below a directory.
    ///
    /// # Errors
    /// See [`Destination`].
    pub async fn sizes(&self, directory: &str) -> Result<BTreeMap<String, u64>, SqlError> {
        let response = self.send(self.request(Operation::ListAll, &[directory])?).await?;
        Ok(response.sizes.iter().map(|(path, size)| (self.relative(path), *size)).collect())
    }

    /// Lists one level of a directory. A missing directory is empty.
    ///
    /// # Errors
    /// See [`Destination`].
    pub async fn children(&self, directory: &str) -> Result<Listing, SqlError> {
        let mut response = self.send(self.request(Operation::ListChildren, &[directory])?).await?;
        response.directories.sort();
        response.directories.dedup();
        Ok(Listing {
            files: response.sizes.keys().map(|path| self.relative(path)).collect(),
            directories: response.directories.iter().map(|path| self.relative(path)).collect(),
        })
    }

    /// Runs a request of the [`Alias`] with this name. The paths in it and in its response are relative to this directory.
    pub(crate) async fn forward(&self, name: &str, request: &FileRequest) -> Result<FileResponse, Failure> {
        let request = FileRequest { data: request.data.clone(), ..self.request(request.operation(), &request.paths)? };
        let mut response = self.execute(name, &request).await?;

        response.sizes = response.sizes.iter().map(|(path, size)| (self.relative(path), *size)).collect();
        response.directories = response.directories.iter().map(|path| self.relative(path)).collect();
        Ok(response)
    }

    fn execute<'a>(&'a self, name: &'a str, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, Failure>> {
        match &self.storage {
            Storage::Node(backend) => ask_node(name, &**backend, request),
            Storage::Bucket(bucket) => Box::pin(bucket.execute(name, request)),
            Storage::Connection(alias) => alias.forward(name, request),
        }
    }

    fn resolve(&self, name: &str) -> Result<Path, SqlError> {
        let invalid = |_| SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid path {name:?} in \"{self}\""));
        let name = Path::parse(name).map_err(invalid)?;
        Ok(self.prefix.parts().chain(name.parts()).collect())
    }

    fn relative(&self, path: &str) -> String {
        let prefix: &str = self.prefix.as_ref();
        path.strip_prefix(prefix).unwrap_or(path).trim_start_matches('/').to_owned()
    }

    fn request(&self, operation: Operation, names: &[impl AsRef<str>]) -> Result<FileRequest, SqlError> {
        let paths = names.iter().map(|name| self.resolve(name.as_ref()).map(String::from));
        Ok(FileRequest { operation: operation.into(), paths: paths.collect::<Result<_, _>>()?, data: Bytes::new() })
    }

    fn send(&self, request: FileRequest) -> BoxFuture<'_, Result<FileResponse, SqlError>> {
        Box::pin(async move {
            let name = self.to_string();
            let result = self.execute(&name, &request).await;

            let verb = match request.operation() {
                Operation::Get => "read",
                Operation::Put => "write",
                Operation::Delete => "delete",
                Operation::ListAll | Operation::ListChildren => "list",
            };
            result.map_err(|Failure { error, .. }| {
                let message = format!("could not {verb} \"{}/{}\": {}", self.origin, request.paths[0], error.message);
                SqlError::new(error.code, message)
            })
        })
    }
}

fn ask_node<'a>(
    name: &'a str,
    backend: &'a dyn Backend,
    request: &'a FileRequest,
) -> BoxFuture<'a, Result<FileResponse, Failure>> {
    let failure = move |error: SqlError| {
        let retry_time = match (error.code, request.operation()) {
            // Statements begin by listing a directory, and should report a wrong path promptly.
            (code::IO_ERROR, Operation::ListChildren) => SHORT_RETRY_TIME,
            (code::IO_ERROR, _) => RETRY_TIME,
            _ => Duration::ZERO,
        };
        Failure { retry_time, ..Failure::from(error) }
    };
    Box::pin(retrying(name, move || async move { backend.execute(request).await.map_err(failure) }))
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.origin, self.prefix)
    }
}

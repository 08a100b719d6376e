//! One operation on a store, in the form in which it also travels between nodes.

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt};
use sql_error::{SqlError, code};

/// Files are read whole, and must fit into a message between nodes.
pub(crate) const FILE_BYTES_MAX: u64 = 63 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
pub(crate) enum Operation {
    Get = 0,
    Put = 1,
    Delete = 2,
    ListAll = 3,
    ListChildren = 4,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct FileRequest {
    #[prost(enumeration = "Operation", tag = "1")]
    pub operation: i32,
    /// Relative to the root or the bucket. Only a deletion has several.
    #[prost(string, repeated, tag = "2")]
    pub paths: Vec<String>,
    #[prost(bytes = "bytes", tag = "3")]
    pub data: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct FileResponse {
    /// `None` if the file does not exist.
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub data: Option<Bytes>,
    #[prost(btree_map = "string, uint64", tag = "2")]
    pub sizes: std::collections::BTreeMap<String, u64>,
    #[prost(string, repeated, tag = "3")]
    pub directories: Vec<String>,
    /// The SQLSTATE of the other node's error; empty on success.
    #[prost(string, tag = "4")]
    pub error_code: String,
    #[prost(string, tag = "5")]
    pub error_message: String,
}

impl FileRequest {
    /// The first path, which is checked not to leave the root.
    pub fn path(&self) -> Result<Path, Error> {
        Ok(Path::parse(self.paths.first().map_or("", String::as_str))?)
    }

    pub async fn run(&self, store: &dyn ObjectStore) -> Result<FileResponse, Error> {
        let path = self.path()?;
        let size_of = |file: ObjectMeta| (file.location.to_string(), file.size);

        let mut response = FileResponse::default();
        match Operation::try_from(self.operation).map_err(|error| Error::NotSupported { source: error.into() })? {
            Operation::Get => response.data = get(store, &path).await?,
            Operation::Put => drop(store.put(&path, self.data.clone().into()).await?),
            Operation::Delete => delete(store, self.paths.clone()).await?,
            Operation::ListAll => response.sizes = store.list(Some(&path)).map_ok(size_of).try_collect().await?,
            Operation::ListChildren => {
                let listing = store.list_with_delimiter(Some(&path)).await?;
                response.sizes = listing.objects.into_iter().map(size_of).collect();
                response.directories = listing.common_prefixes.into_iter().map(String::from).collect();
            }
        }
        Ok(response)
    }
}

impl FileResponse {
    pub fn from_error(error: SqlError) -> Self {
        FileResponse { error_code: error.code.to_owned(), error_message: error.message.clone(), ..Self::default() }
    }

    pub fn into_result(self) -> Result<Self, SqlError> {
        if self.error_code.is_empty() {
            return Ok(self);
        }
        let known = [code::INSUFFICIENT_PRIVILEGE, code::DATA_CORRUPTED];
        let code = known.into_iter().find(|known| *known == self.error_code).unwrap_or(code::IO_ERROR);
        Err(SqlError::new(code, self.error_message))
    }
}

/// The SQL form of a store's error. Only 58030 is worth a retry.
pub(crate) fn sql_error(error: Error) -> SqlError {
    match error {
        Error::PermissionDenied { source, .. } | Error::Unauthenticated { source, .. } => {
            SqlError::denied(source.to_string())
        }
        Error::Precondition { source, .. } => SqlError::new(code::DATA_CORRUPTED, source.to_string()),
        Error::Generic { source, .. } => SqlError::new(code::IO_ERROR, source.to_string()),
        other => SqlError::new(code::IO_ERROR, other.to_string()),
    }
}

async fn get(store: &dyn ObjectStore, path: &Path) -> Result<Option<Bytes>, Error> {
    match read(store, path).await {
        Err(Error::NotFound { .. }) => Ok(None),
        data => data.map(Some),
    }
}

pub(crate) async fn read(store: &dyn ObjectStore, path: &Path) -> Result<Bytes, Error> {
    let file = store.get(path).await?;
    if file.meta.size > FILE_BYTES_MAX {
        let source = format!("the file has {} bytes, more than any file of a backup", file.meta.size).into();
        return Err(Error::Precondition { path: path.to_string(), source });
    }
    file.bytes().await
}

async fn delete(store: &dyn ObjectStore, paths: Vec<String>) -> Result<(), Error> {
    let paths = Vec::from_iter(paths.into_iter().map(|path| Path::parse(path).map_err(Error::from)));
    let mut results = store.delete_stream(stream::iter(paths).boxed());
    while let Some(result) = results.next().await {
        if !matches!(result, Err(Error::NotFound { .. })) {
            result?;
        }
    }
    Ok(())
}

//! Opens destinations on one node, and serves that node's directory to the others.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use clock::Tasks;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message;
use sql_error::SqlError;

use crate::destination::{Backend, Destination, Storage};
use crate::directory::Directory;
use crate::location::{Location, Place};
use crate::memory::MemoryStore;
use crate::request::{FileRequest, FileResponse};
use crate::s3::{Bucket, S3Config};

/// The number of S3 clients that are cached with their connections.
const CACHED_BUCKETS: usize = 8;

/// Passes a message to [`Destinations::answer`] on the node with this ID.
pub type CallNode = Arc<dyn Fn(u64, Bytes) -> BoxFuture<'static, Result<Bytes, SqlError>> + Send + Sync>;

/// Where a node keeps the files of `nodelocal://` URLs.
#[derive(Clone, Debug)]
pub enum Root {
    /// Below this directory, which is created on first use.
    Directory(PathBuf),
    /// In memory, for the simulator and for tests.
    Memory(MemoryStore),
    /// The node refuses them.
    Disabled,
}

/// The destinations of one node.
pub struct Destinations {
    node_id: u64,
    local: Arc<dyn Backend>,
    call_node: CallNode,
    /// Newest first.
    buckets: Mutex<Vec<Arc<Bucket>>>,
}

impl Destinations {
    /// Touches neither disk nor network.
    pub fn new(node_id: u64, root: Root, tasks: Tasks, call_node: CallNode) -> Self {
        let local: Arc<dyn Backend> = match root {
            Root::Directory(root) => Arc::new(Directory { root, tasks }),
            Root::Memory(store) => Arc::new(store),
            Root::Disabled => Arc::new(Disabled),
        };
        Destinations { node_id, local, call_node, buckets: Mutex::default() }
    }

    /// Opens a URL without contacting its store.
    ///
    /// # Errors
    /// 22023 for an invalid URL.
    pub(crate) fn open(&self, url: &str) -> Result<Destination, SqlError> {
        let Location { place, origin, prefix } = Location::parse(url)?;
        let storage = match place {
            Place::Node(id) if id == self.node_id => Storage::Node(self.local.clone()),
            Place::Node(id) => Storage::Node(Arc::new(OtherNode { id, call: self.call_node.clone() })),
            Place::S3(config) => Storage::Bucket(self.bucket(*config)?),
        };
        Ok(Destination { storage, origin, prefix })
    }

    /// Runs another node's request in this node's root.
    pub async fn answer(&self, message: Bytes) -> Bytes {
        let result = match FileRequest::decode(message) {
            Ok(request) => self.local.execute(&request).await,
            Err(error) => Err(SqlError::internal(error)),
        };
        result.unwrap_or_else(FileResponse::from_error).encode_to_vec().into()
    }

    fn bucket(&self, config: S3Config) -> Result<Arc<Bucket>, SqlError> {
        let mut buckets = self.buckets.lock();
        if let Some(cached) = buckets.iter().find(|bucket| bucket.config == config) {
            return Ok(cached.clone());
        }

        let bucket = Arc::new(Bucket::new(config)?);
        buckets.insert(0, bucket.clone());
        buckets.truncate(CACHED_BUCKETS);
        Ok(bucket)
    }
}

struct OtherNode {
    id: u64,
    call: CallNode,
}

impl Backend for OtherNode {
    fn execute<'a>(&'a self, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>> {
        Box::pin(async move {
            let answer = (self.call)(self.id, request.encode_to_vec().into()).await?;
            FileResponse::decode(answer).map_err(SqlError::internal)?.into_result()
        })
    }
}

struct Disabled;

impl Backend for Disabled {
    fn execute<'a>(&'a self, _request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>> {
        Box::pin(async { Err(SqlError::denied("the node was started with --external-io-dir=disabled")) })
    }
}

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
use crate::request::{FileRequest, FileResponse, Operation};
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
    refuses_plaintext: bool,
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
        Destinations { node_id, local, refuses_plaintext: false, call_node, buckets: Mutex::default() }
    }

    /// Refuses to store the files for which `has_plaintext` holds in this node's root, whichever node sends them.
    #[must_use]
    pub fn refusing_plaintext(self, has_plaintext: fn(&Bytes) -> bool) -> Self {
        let local = Arc::new(EncryptedOnly { root: self.local, has_plaintext });
        Destinations { local, refuses_plaintext: true, ..self }
    }

    /// Fails if the URL is in this node's root, and that refuses plaintext.
    pub(crate) fn check_plaintext_allowed(&self, url: &str) -> Result<(), SqlError> {
        let is_local =
            || Location::parse(url).is_ok_and(|url| matches!(url.place, Place::Node(id) if id == self.node_id));
        if self.refuses_plaintext && is_local() { Err(plaintext_refusal()) } else { Ok(()) }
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

/// The root of a node whose store is encrypted.
struct EncryptedOnly {
    root: Arc<dyn Backend>,
    has_plaintext: fn(&Bytes) -> bool,
}

impl Backend for EncryptedOnly {
    fn execute<'a>(&'a self, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>> {
        if request.operation() == Operation::Put && (self.has_plaintext)(&request.data) {
            return Box::pin(async { Err(plaintext_refusal()) });
        }
        self.root.execute(request)
    }
}

/// The remedy is in the message, because a hint would not reach another node.
fn plaintext_refusal() -> SqlError {
    SqlError::denied(
        "a node with an encrypted store does not accept unencrypted backups: take a full backup WITH encryption_passphrase",
    )
}

struct Disabled;

impl Backend for Disabled {
    fn execute<'a>(&'a self, _request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>> {
        Box::pin(async { Err(SqlError::denied("the node was started with --external-io-dir=disabled")) })
    }
}

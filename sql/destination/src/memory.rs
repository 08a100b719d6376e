//! The simulated twin of a directory or bucket: it keeps files in memory, and can be slow and fail.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Random;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use object_store::memory::InMemory;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt};
use parking_lot::Mutex;
use sql_error::{SqlError, code};

use crate::destination::Backend;
use crate::request::{FileRequest, FileResponse, Operation, sql_error};

/// The share of requests that fail before they take effect, and of those that fail afterwards.
const ERROR_SHARE: f64 = 0.02;

/// The share of writes that fail with an error that is not retried.
const DENIED_SHARE: f64 = 0.015;

/// Clones share their files, so these outlive a node or a cluster.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore {
    files: Arc<InMemory>,
    faults: Arc<Mutex<Option<Random>>>,
}

impl MemoryStore {
    /// Draws delays and errors from this source from now on; `None` ends them.
    pub fn set_faults(&self, random: Option<Random>) {
        *self.faults.lock() = random;
    }

    /// The paths and contents of all files, in the order of their paths.
    pub async fn files(&self) -> Vec<(String, Bytes)> {
        let read = |file: ObjectMeta| async move {
            Ok((file.location.to_string(), self.files.get(&file.location).await?.bytes().await?))
        };
        self.files.list(None).and_then(read).try_collect().await.unwrap_or_default()
    }
}

impl Backend for MemoryStore {
    fn execute<'a>(&'a self, request: &'a FileRequest) -> BoxFuture<'a, Result<FileResponse, SqlError>> {
        let faults = self.faults.lock().clone();
        Box::pin(async move {
            let Some(random) = faults else { return request.run(&*self.files).await.map_err(sql_error) };
            if request.operation() == Operation::Put && random.chance(DENIED_SHARE) {
                return Err(SqlError::denied("simulated refusal"));
            }

            disturb(&random).await?;
            let response = request.run(&*self.files).await.map_err(sql_error)?;
            disturb(&random).await?;
            Ok(response)
        })
    }
}

async fn disturb(random: &Random) -> Result<(), SqlError> {
    let longest_ms = if random.chance(0.005) { 2_000 } else { 5 };
    tokio::time::sleep(Duration::from_millis(random.range(0, longest_ms))).await;
    if random.chance(ERROR_SHARE) { Err(SqlError::new(code::IO_ERROR, "simulated I/O error")) } else { Ok(()) }
}

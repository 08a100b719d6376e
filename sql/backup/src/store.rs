//! Reads and writes the files below the directory of one full backup.

use std::sync::Arc;

use bytes::Bytes;
use clock::Tasks;
use prost::Message;
use serde::{Deserialize, Serialize};
use sql_destination::{Destination, Key, is_sealed};
use sql_error::{SqlError, code};
use xxhash_rust::xxh3::xxh3_64;

use crate::buffers::{Activity, Buffers, Permit};
use crate::file::{self, Defect};
use crate::node::Node;

/// A large message is cut into blocks of this size.
const MESSAGE_BLOCK_BYTES: usize = 4 << 20;

/// What a node needs to open a [`Store`]. It holds credentials and the encryption key, and never prints them.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[prost(skip_debug)]
pub struct Access {
    #[prost(string, tag = "1")]
    #[serde(rename = "collection")]
    pub(crate) collection: String,
    /// The directory of the full backup, as SHOW BACKUPS lists it.
    #[prost(string, tag = "2")]
    #[serde(rename = "subdirectory")]
    pub subdirectory: String,
    #[prost(bytes = "vec", optional, tag = "3")]
    #[serde(rename = "key")]
    pub(crate) key: Option<Vec<u8>>,
}

/// The files of a chain of backups.
#[derive(Clone)]
pub struct Store {
    pub(crate) destination: Destination,
    key: Option<Key>,
    tasks: Tasks,
    buffers: Arc<Buffers>,
    /// The size of the batches in which a restore writes the rows that it reads.
    pub(crate) load_batch_bytes: u64,
}

impl Access {
    /// Access to a new backup, whose subdirectory is still to be set.
    pub(crate) async fn create(node: &Node, collection: &str, passphrase: Option<&str>) -> Result<Access, SqlError> {
        let passphrase = passphrase.map(str::to_owned);
        let key = node.database.tasks().blocking(move || passphrase.as_deref().map(Key::create).transpose()).await?;
        Ok(Access {
            collection: collection.to_owned(),
            subdirectory: String::new(),
            key: key.map(|key| key.to_bytes()),
        })
    }

    /// Adds the key with which one of the files is encrypted.
    pub(crate) async fn unlock(self, node: &Node, name: &str, passphrase: Option<&str>) -> Result<Access, SqlError> {
        let body = Store::open(node, &self)?.read_body(name).await?;
        let refusal = |code, state: &str| SqlError::new(code, format!("backup \"{}\" is {state}", self.subdirectory));

        match (is_sealed(&body), passphrase.map(str::to_owned)) {
            (false, None) => Ok(self),
            (false, Some(_)) => Err(refusal(code::INVALID_PARAMETER_VALUE, "not encrypted")),
            (true, None) => Err(refusal(code::INVALID_PASSWORD, "encrypted").hint("Add WITH encryption_passphrase.")),
            (true, Some(passphrase)) => {
                let key = node.database.tasks().blocking(move || Key::unlock(&passphrase, &body)).await?;
                Ok(Access { key: Some(key.to_bytes()), ..self })
            }
        }
    }
}

impl std::fmt::Debug for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Access").field("subdirectory", &self.subdirectory).finish_non_exhaustive()
    }
}

impl Store {
    /// Opens it without contacting the destination.
    ///
    /// # Errors
    /// 22023 for an invalid URL or subdirectory.
    pub fn open(node: &Node, access: &Access) -> Result<Store, SqlError> {
        Ok(Store {
            destination: node.destinations.open(&access.collection)?.child(&access.subdirectory)?,
            key: access.key.as_deref().map(Key::from_bytes).transpose()?,
            tasks: node.database.tasks().clone(),
            buffers: node.buffers.clone(),
            load_batch_bytes: node.database.settings().bulk_batch_bytes as u64,
        })
    }

    /// Waits until this many bytes of its files may be held in memory.
    pub(crate) async fn admit(&self, activity: Activity, bytes: u64) -> Permit {
        self.buffers.admit(&self.destination, activity, bytes).await
    }

    /// Durably stores blocks as a file. Returns the file's size and the blocks' checksum.
    pub(crate) async fn write(&self, name: &str, blocks: Vec<u8>) -> Result<(u64, u64), SqlError> {
        let (key, own_name) = (self.key.clone(), name.to_owned());
        let encode = move || {
            let checksum = xxh3_64(&blocks);
            let mut body = Bytes::from(blocks);
            if let Some(key) = key {
                body = key.seal(&own_name, &body)?;
            }
            Ok::<_, SqlError>((file::wrap(&body), checksum))
        };
        let (file, checksum) = self.tasks.blocking(encode).await?;

        let size = file.len() as u64;
        self.destination.put(name, file).await?;
        Ok((size, checksum))
    }

    pub(crate) async fn write_message(&self, name: &str, message: &impl Message) -> Result<(), SqlError> {
        let encoded = message.encode_to_vec();
        let compress = move || encoded.chunks(MESSAGE_BLOCK_BYTES).try_fold(Vec::new(), file::append_block);
        self.write(name, self.tasks.blocking(compress).await?).await.map(drop)
    }

    /// Reads a file's blocks, and compares them with the manifest's checksum if there is one.
    pub(crate) async fn read(&self, name: &str, checksum: Option<u64>) -> Result<Bytes, SqlError> {
        let body = self.read_body(name).await?;
        let (key, own_name) = (self.key.clone(), name.to_owned());
        let decrypt = move || {
            let blocks = match key {
                Some(key) => key.open(&own_name, &body).or(Err("it cannot be decrypted"))?,
                None => body,
            };
            let is_expected = checksum.is_none_or(|expected| expected == xxh3_64(&blocks));
            if is_expected { Ok(blocks) } else { Err("its checksum differs from the manifest's") }
        };
        self.tasks.blocking(decrypt).await.map_err(|reason| self.damaged(name, reason))
    }

    pub(crate) async fn read_message<M: Message + Default>(&self, name: &str) -> Result<M, SqlError> {
        let mut blocks = self.read(name, None).await?;
        let mut encoded = Vec::new();
        while !blocks.is_empty() {
            let block = self.take_block(name, &mut blocks).await?;
            encoded.extend_from_slice(&block);
        }
        M::decode(Bytes::from(encoded)).map_err(|_| self.damaged(name, "it cannot be decoded"))
    }

    /// Decompresses the first of a file's remaining blocks.
    pub(crate) async fn take_block(&self, name: &str, blocks: &mut Bytes) -> Result<Bytes, SqlError> {
        let all = blocks.clone();
        let split = self.tasks.blocking(move || file::split_block(all)).await;
        let (content, rest) = split.ok_or_else(|| self.damaged(name, "it cannot be decompressed"))?;
        *blocks = rest;
        Ok(content)
    }

    pub(crate) fn damaged(&self, name: &str, reason: &str) -> SqlError {
        SqlError::new(code::DATA_CORRUPTED, format!("invalid backup file \"{}/{name}\": {reason}", self.destination))
    }

    async fn read_body(&self, name: &str) -> Result<Bytes, SqlError> {
        let file = self.destination.get(name).await?.ok_or_else(|| self.damaged(name, "it is missing"))?;
        self.tasks.blocking(move || file::body_of(&file)).await.map_err(|defect| match defect {
            Defect::Damaged(reason) => self.damaged(name, reason),
            Defect::UnknownVersion(version) => SqlError::unsupported(format!("backup format {version}"))
                .detail(format!("A newer release wrote \"{}/{name}\".", self.destination)),
        })
    }
}

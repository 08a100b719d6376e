//! The keys of a vector index. It has one tree for each region and each value of its prefix columns.
//!
//! ```text
//!   tree = index · [region] · escaped prefix columns
//!
//!   tree · h                        head
//!   tree · f · epoch mod 2          fence: the last closed epoch
//!   tree · n · node                 the children of an inner node
//!   tree · c · node or leaf         centroid, which never changes
//!   tree · d · leaf                 the epoch in which the leaf began to drain
//!   tree · e · leaf · primary key   entry: a code, or nothing in a reserved leaf
//!   tree · l · primary key          locator: the entry's leaf
//! ```

use bytes::Bytes;
use kv_types::encoding::{put_bytes, take_bytes};
use kv_types::keys::{decode_index_prefix, prefix_end};
use sql_catalog::{IndexDescriptor, Table};
use txn::ScanRequest;

use crate::region_key::region_of;

/// Identifies a leaf or an inner node. Apart from the reserved ones, IDs are random, which spreads leaves over ranges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeId(pub u64);

impl NodeId {
    /// The leaf of all vectors until the tree has a head. Builds write only reserved leaves.
    pub const INITIAL: NodeId = NodeId(0);
    /// The leaf of zero vectors, whose cosine distance is NaN.
    pub const ZEROS: NodeId = NodeId(1);
    /// The leaf of NULLs.
    pub const NULLS: NodeId = NodeId(2);
    /// The topmost inner node.
    pub const ROOT: NodeId = NodeId(3);

    /// A new ID.
    pub fn random(random: &clock::Random) -> NodeId {
        NodeId(random.next_u64().max(NodeId::ROOT.0 + 1))
    }

    /// Its form in keys and locators.
    pub fn to_bytes(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<NodeId> {
        Some(NodeId(u64::from_be_bytes(bytes.try_into().ok()?)))
    }
}

/// The prefix of one tree's keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TreeKeys(pub Bytes);

impl TreeKeys {
    /// The tree for a key prefix with all columns but the last.
    pub fn new(table: &Table, index: &IndexDescriptor, key_prefix: &[u8]) -> TreeKeys {
        let (base, columns) = key_prefix.split_at(base_length(table, index, key_prefix));
        let mut prefix = base.to_vec();
        put_bytes(&mut prefix, columns);
        TreeKeys(prefix.into())
    }

    /// The tree that a key of the index belongs to.
    pub fn of_key(table: &Table, index: &IndexDescriptor, key: &Bytes) -> Option<TreeKeys> {
        let mut rest = key.get(base_length(table, index, key)..)?;
        take_bytes(&mut rest).ok()?;
        Some(TreeKeys(Bytes::copy_from_slice(&key[..key.len() - rest.len()])))
    }

    pub fn head(&self) -> Bytes {
        self.key(b'h', &[], &[])
    }

    /// Two keys suffice, since an epoch begins only when the one before the previous is closed.
    pub fn fence(&self, epoch: u64) -> Bytes {
        self.key(b'f', &[(epoch % 2) as u8], &[])
    }

    pub fn node(&self, id: NodeId) -> Bytes {
        self.key(b'n', &id.to_bytes(), &[])
    }

    pub fn centroid(&self, id: NodeId) -> Bytes {
        self.key(b'c', &id.to_bytes(), &[])
    }

    pub fn draining(&self, leaf: NodeId) -> Bytes {
        self.key(b'd', &leaf.to_bytes(), &[])
    }

    pub fn entry(&self, leaf: NodeId, primary_key: &[u8]) -> Bytes {
        self.key(b'e', &leaf.to_bytes(), primary_key)
    }

    pub fn locator(&self, primary_key: &[u8]) -> Bytes {
        self.key(b'l', primary_key, &[])
    }

    /// A scan of a leaf's entries.
    pub fn entries(&self, leaf: NodeId) -> ScanRequest {
        with_prefix(self.entry(leaf, &[]))
    }

    /// A scan of all draining leaves' keys.
    pub fn all_draining(&self) -> ScanRequest {
        with_prefix(self.key(b'd', &[], &[]))
    }

    /// The primary key in an entry's key.
    pub fn primary_key(&self, entry: &Bytes) -> Bytes {
        entry.slice((self.0.len() + 1 + size_of::<NodeId>()).min(entry.len())..)
    }

    fn key(&self, tag: u8, first: &[u8], second: &[u8]) -> Bytes {
        [&self.0[..], &[tag], first, second].concat().into()
    }
}

/// The length of a key's index prefix and region, by which zones place it.
fn base_length(table: &Table, index: &IndexDescriptor, key: &[u8]) -> usize {
    let after_region = region_of(table, key).filter(|_| index.implicit_columns > 0).map(|(_, rest)| rest);
    key.len() - after_region.or(decode_index_prefix(key).map(|(.., rest)| rest)).map_or(0, <[u8]>::len)
}

fn with_prefix(prefix: Bytes) -> ScanRequest {
    let end = prefix_end(&prefix);
    ScanRequest::over(prefix, end)
}

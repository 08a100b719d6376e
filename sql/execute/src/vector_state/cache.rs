//! A node's cache of inner nodes, centroids and leaves. Nothing in it is ever invalidated: centroids do not change, inner
//! nodes are looked up with their stamps, and ranges confirm leaves by their validators.

use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;
use quick_cache::Weighter;
use quick_cache::sync::DefaultLifecycle;
use shortcuts::Shortcut;
use txn::Validator;

use super::nodes::{Leaf, Node};

/// A typical size of an item.
const ITEM_BYTES: usize = 8 << 10;

/// Items by the key under which they are stored.
pub(crate) struct Cache(quick_cache::sync::Cache<Bytes, Item, BySize, FixedState>);

#[derive(Clone)]
pub(crate) enum Item {
    Node(Arc<Node>),
    Centroid(Arc<[f32]>),
    Leaf(Arc<Leaf>, Validator),
}

#[derive(Clone)]
struct BySize;

impl Weighter<Bytes, Item> for BySize {
    fn weight(&self, key: &Bytes, item: &Item) -> u64 {
        let bytes = match item {
            Item::Node(node) => node.bytes(),
            Item::Centroid(centroid) => size_of_val(&**centroid),
            Item::Leaf(leaf, _) => leaf.bytes(),
        };
        (key.len() + size_of::<Item>() + bytes) as u64
    }
}

impl Cache {
    pub fn new(capacity_bytes: usize) -> Cache {
        let (items, hasher) = (capacity_bytes / ITEM_BYTES, FixedState::default());
        Cache(quick_cache::sync::Cache::with(items, capacity_bytes as u64, BySize, hasher, DefaultLifecycle::default()))
    }

    pub(crate) fn get(&self, key: &Bytes) -> Option<Item> {
        self.0.get(key).filter(|_| Shortcut::VectorCache.is_taken())
    }

    pub(crate) fn insert(&self, key: Bytes, item: Item) {
        self.0.insert(key, item);
    }
}

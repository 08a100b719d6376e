//! Golden bytes of the keys and values of a vector index. `sql-vector` pins the rotation and the codes.

use golden::fields;

use super::records::{ChildRecord, Head, NodeRecord, encode_centroid, encode_epoch};
use crate::vector_state::keys::{NodeId, TreeKeys};

#[test]
fn keys_and_values() {
    let mut golden = golden::open!("vector_index");
    let (tree, leaf) = (TreeKeys("tree".into()), NodeId(0x0102));
    golden.bytes("head key", tree.head());
    golden.bytes("fence key", tree.fence(3));
    golden.bytes("root key", tree.node(NodeId::ROOT));
    golden.bytes("centroid key", tree.centroid(leaf));
    golden.bytes("key of a draining leaf", tree.draining(leaf));
    golden.bytes("entry key", tree.entry(leaf, b"row"));
    golden.bytes("key of an initial entry", tree.entry(NodeId::INITIAL, b"row"));
    golden.bytes("entry key of a zero vector", tree.entry(NodeId::ZEROS, b"row"));
    golden.bytes("entry key of a NULL", tree.entry(NodeId::NULLS, b"row"));
    golden.bytes("locator key", tree.locator(b"row"));
    golden.bytes("epoch", encode_epoch(3));
    golden.bytes("centroid", encode_centroid(&[1.5, -2.0]));

    fields! { golden:
        Head { seed: 1, root_stamp: 1, open_leaves: 1, has_initial_leaf: true, epoch: 1, epoch_start_ns: 1 }
        NodeRecord { stamp: 1, level: 1, children: vec![ChildRecord::default()] }
        ChildRecord { id: 1, stamp: 1, is_draining: true }
    }
}

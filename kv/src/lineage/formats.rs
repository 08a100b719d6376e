//! Golden bytes of marks, histories and stamps.

use golden::samples::*;
use prost::Message;

use super::records::*;
use crate::message::{NodeRequest, NodeRequestKind, Ping};

const MARK: Mark = Mark { run: 1, segment: 2, offset: 3 };

#[test]
fn lineage_records() {
    let mut golden = golden::open!("lineage");

    golden::fields! { golden:
        Mark { run: U64, segment: U64, offset: U64 }
        History {
            run: U64, ends: vec![MARK], dropped_run: U64, node_id: U64, cluster_id_low: U64, refused_by: Some(U64),
        }
        PeerMarks { by_node: [(U64, MARK)].into() }
        Stamp {
            node_id: U64, head: Some(MARK), seen: Some(MARK), confirmed: Some(MARK), is_challenge: true, receiver: U64,
        }
    }
    golden.bytes("engine mark key", ENGINE_MARK_KEY);
    golden.bytes("log cells", &[HISTORY_CELL, PEERS_CELL][..]);
    golden.bytes("Stamp, attached", &Stamp { node_id: 1, ..Stamp::default() }.attach(b"body")[..]);
}

#[test]
fn a_decoder_that_knows_no_stamps_skips_them() {
    let body = NodeRequest::encode_kind(NodeRequestKind::Ping(Ping {}));
    let stamp = Stamp { node_id: 1, head: Some(MARK), ..Stamp::default() };
    let mut stamped = stamp.attach(&body);

    assert_eq!(NodeRequest::decode(stamped.clone()), NodeRequest::decode(body.clone()));
    assert_eq!(Stamp::detach(&mut stamped), Ok(Some(stamp)));
    assert_eq!(stamped, body);
}

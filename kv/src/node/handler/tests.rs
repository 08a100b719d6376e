//! Which requests may run on Raft's threads.

use super::*;
use crate::api::{EndTxn, Get, Scan, Span};

#[test]
fn a_few_keys_or_a_small_page_are_short() {
    let batch = |kind: &RequestKind, count, max_bytes| BatchRequest {
        header: BatchHeader { max_bytes, ..BatchHeader::default() },
        requests: vec![kind.clone().into(); count],
    };
    let get = RequestKind::Get(Get { key: "a".into(), lock: 0 });
    let scan = RequestKind::Scan(Scan { start: "a".into(), end: "z".into(), ..Scan::default() });
    assert_eq!([1, 1_000].map(|count| is_short(&batch(&get, count, 0))), [true, false]);
    assert_eq!([1 << 10, 1 << 20, 0].map(|max_bytes| is_short(&batch(&scan, 1, max_bytes))), [true, false, false]);
    let intent = Span { start: "a".into(), end: Bytes::new() };
    let end = |count| RequestKind::EndTxn(EndTxn { intents: vec![intent.clone(); count], ..EndTxn::default() });
    assert_eq!([1, 1_000].map(|count| is_short(&batch(&end(count), 1, 1 << 10))), [true, false]);
}

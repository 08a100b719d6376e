//! Golden bytes of the keys and values of change records.

use golden::samples::{blob, text};
use golden::{fields, variants};

use crate::frames::{self, Frame};
use crate::*;

#[test]
fn records() {
    let mut golden = golden::open!("records");
    let stream = Stream { region: "eu".into(), chunks: 2 };
    let streams = vec![stream.clone()];
    let head = Head { database: 5, node: 3, record: "r".into(), streams, was_prepared: true, ..Head::default() };
    golden.bytes("chunk key", head.chunk_key(&stream, 1));
    golden.bytes("lane key", head.area(&stream).head_key(&7_u32.to_be_bytes()));
    golden.bytes("key of a prepared transaction's head", head.own_key().expect("it was prepared"));
    golden.bytes("frame", frames::encode(300, &Entry::Message(LogicalMessage::default())));

    let mut tuple = Vec::new();
    [Some(&b"ab"[..]), None, Some(b"")].into_iter().for_each(|value| Tuple::push(&mut tuple, value));
    golden.bytes("tuple", tuple);

    golden.oneof(
        |entry| Frame { entry },
        variants!(Entry: Rows(Rows::default()), Truncate(Truncate::default()), Message(LogicalMessage::default())),
    );
    fields! { golden:
        Frame { entry: Some(Entry::Rows(Rows::default())) }
        Head {
            database: 1, node: 1, record: blob(), streams: vec![Stream::default()], bytes: 1,
            origin: Some(Origin::default()), was_prepared: true, sealed_at: Some(txn::Timestamp::new(1, 2)),
        }
        Stream { region: text(), chunks: 1 }
        Origin { name: text(), lsn: 1 }
        Rows { table: blob(), changes: vec![RowChange::default()] }
        RowChange { old: Some(blob()), new: Some(blob()), is_half_of_update: true, rejections: vec![Rejection::default()] }
        Rejection { publication: 1, rejects_old: true, rejects_new: true, error: Some(text()) }
        Truncate { tables: vec![RecordedTable::default()], cascades: true, restarts_identity: true }
        LogicalMessage { is_transactional: true, prefix: text(), content: blob() }
        RecordedTable {
            relation: Relation { id: 1, ..Relation::default() }, ancestors: vec![Ancestor::default()],
            publications: vec![Published::default()], is_partitioned: true, other_publications: vec![1],
        }
        Ancestor { relation: Relation { id: 1, ..Relation::default() }, positions: vec![1] }
        Published {
            name: text(), inserts: true, updates: true, deletes: true, truncates: true, ancestor: Some(0),
            columns: vec![1],
        }
        Relation { id: 1, schema: text(), name: text(), replica_identity: 1, columns: vec![Column::default()] }
        Column {
            name: text(), type_id: 1, type_modifier: -1, is_identity: true, is_primary_key: true, is_generated: true,
            user_type: Some(UserType::default()),
        }
        UserType { formatted: text(), base_id: 1, base_schema: text(), base_name: text() }
    }
}

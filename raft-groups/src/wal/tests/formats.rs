//! Golden bytes of the write-ahead log.

use crate::wal::format::*;
use crate::{GroupId, LogPosition};

#[test]
fn wal_records() {
    let mut golden = golden::open!("wal_records");
    let group = GroupId(7);
    let position = LogPosition::new(1, 2, 3);

    let mut records = golden::variants! { Record:
        Entry { group, position, payload: b"entry" },
        Moved { group, position, payload: b"entry" },
        Vote { group, vote: b"vote" },
        Committed { group, position },
        Truncate { group, after: Some(4) },
        Purge { group, upto: position },
        Destroy { group },
        State { group, vote: Some(b"vote"), purged: Some(position), committed: Some(LogPosition::new(4, 5, 6)) },
    };
    records.extend([
        ("Record::Truncate, everything", Record::Truncate { group, after: None }),
        ("Record::State, only purged", Record::State { group, vote: None, purged: Some(position), committed: None }),
        ("Record::State, only committed", Record::State { group, vote: None, purged: None, committed: Some(position) }),
    ]);

    for (label, record) in records {
        let mut bytes = Vec::new();
        record.encode(&mut bytes);
        assert_eq!(Record::decode(&golden.bytes(label, bytes)), Ok(record));
    }
}

#[test]
fn wal_framing() {
    let mut golden = golden::open!("wal_framing");

    let mut segment = golden.bytes("segment header", SegmentHeader::encode(9)).to_vec();
    assert_eq!(SegmentHeader::decode(&segment), SegmentHeader::Sequence(9));

    let offset = SEGMENT_HEADER_BYTES as u64;
    let header =
        BatchHeader { sequence: 9, offset, body_bytes: 300, previous: Link { sequence: 8, end: 8192 }, oldest: 5 };
    segment.resize(SEGMENT_HEADER_BYTES, 0);
    segment.extend(golden.bytes("batch header", header.encode()));
    assert_eq!(BatchHeader::decode(&segment, SEGMENT_HEADER_BYTES), Some(header));
    golden.text("offset of the next batch", &header.end().to_string());

    let checksum = record_crc(9, offset, b"record");
    let framed = golden.bytes("framed record", [&6_u32.to_le_bytes()[..], &checksum.to_le_bytes(), b"record"].concat());
    assert_eq!(checked_record(&framed, 9, 0, offset), Some(&b"record"[..]));
}

//! Golden bytes of transport frames.

use golden::samples::*;

use super::*;

#[test]
fn frames() {
    let mut golden = golden::open!("frames");

    golden::fields! { golden:
        Frame { request_id: U64, timestamp: TIMESTAMP, content: Some(Content::Greeting(Greeting::default())) }
        Piece { total_bytes: U64, data: blob() }
        Greeting {
            format_version: U32, cluster_id_high: U64, cluster_id_low: U64, node: U64, class: U32, peer: U64,
            newest_version: U32, max_clock_error_ns: Some(U64),
        }
    }

    let variants = golden::variants! { Content:
        Greeting(Greeting::default()), Request(blob()), Answer(blob()), Refusal(text()), ClockRefusal(text()),
        Piece(Piece::default()), PieceReceived(()), Progress(()), Cancel(()),
    };
    golden.oneof(|content| Frame { content, ..Default::default() }, variants);

    for (label, class) in golden::variants!(Class: Raft, Kv, Bulk, RaftControl, KvControl) {
        golden.text(label, &class.index().to_string());
        assert_eq!(Class::ALL[class.index()], class.base());
    }

    let old = Greeting {
        format_version: 6,
        cluster_id_high: 1,
        cluster_id_low: 2,
        node: 3,
        class: 1,
        peer: 4,
        ..Default::default()
    };
    golden.message("Greeting, without a version range", &old);
    golden.message("Greeting, with a version range", &Greeting { newest_version: 7, ..old });
}

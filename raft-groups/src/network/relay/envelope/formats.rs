//! Golden bytes of relayed messages.

use golden::samples::*;

use super::*;

#[test]
fn relay_envelopes() {
    let mut golden = golden::open!("relay_envelopes");

    golden::fields! { golden:
        Envelope { message: Some(RelayMessage::Answer(blob())) }
        RelayedRequest {
            node: U64, timeout_ms: U64, oldest_version: U32, newest_version: U32, body: blob(), is_control: true,
        }
    }

    let variants = golden::variants! { RelayMessage:
        Forward(RelayedRequest::default()), Deliver(RelayedRequest::default()), Answer(blob()), Refusal(text()),
    };
    golden.oneof(|message| Envelope { message }, variants);
}

#[test]
fn the_marker_makes_a_body_invalid_as_protobuf() {
    let sealed = seal(RelayMessage::Answer(Bytes::from("a")));
    assert_eq!(&sealed[..], b"\x00\x1a\x01a");
    assert!(<()>::decode(sealed).is_err());
    assert!(<()>::decode(PROBE).is_err());
}

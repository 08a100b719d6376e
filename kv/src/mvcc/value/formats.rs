//! Golden bytes of intents and committed versions.

use golden::samples::*;

use super::*;

#[test]
fn intents() {
    let mut golden = golden::open!("intents");

    golden::fields! { golden:
        Intent {
            txn: TxnMeta { anchor: blob(), ..Default::default() }, value: Some(blob()),
            history: vec![PastValue::default()],
        }
        PastValue { sequence: U32, value: Some(blob()) }
    }
}

#[test]
fn versions() {
    let mut golden = golden::open!("versions");

    for (name, value) in [("value", Some(&b"v"[..])), ("empty value", Some(&[][..])), ("tombstone", None)] {
        for (mode, is_relaxed) in [("strict", false), ("relaxed", true)] {
            let bytes = golden.bytes(&format!("{name}, {mode}"), encode_version(value, is_relaxed));
            let decoded = VersionRef::decode(&bytes).unwrap();
            assert_eq!((decoded.value(), decoded.is_relaxed()), (value, is_relaxed));
        }
    }
}

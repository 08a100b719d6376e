//! Descriptors copied from the stores of released binaries, one per line.

use sql_catalog::Descriptor;

/// Real descriptors leave most options unset, so this also pins which fields are omitted at their default.
#[test]
fn format_4_descriptors_are_rewritten_unchanged() {
    for stored in include_str!("format-4.jsonl").lines() {
        let descriptor: Descriptor = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&descriptor).unwrap(), stored);
    }
}

/// Pins the defaults of the fields that were added since, and the conversion of owners from names to OIDs.
#[test]
fn format_1_descriptors_are_upgraded() {
    let mut golden = golden::open!("format_1_upgraded");

    for stored in include_str!("format-1.jsonl").lines() {
        let descriptor: Descriptor = serde_json::from_str(stored).unwrap();
        golden.json(&format!("object {}", descriptor.id()), descriptor);
    }
}

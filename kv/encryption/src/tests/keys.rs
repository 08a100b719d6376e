//! Key sources, headers and the marker.

use raft_groups::disk::OsDir;

use super::*;
use crate::{Access, EncryptionError, HeaderError, KeySource, MARKER_FILE, Marker};

fn load(input: &[u8]) -> Result<StoreKey, EncryptionError> {
    let directory = tempfile::tempdir().unwrap();
    OsDir::open(directory.path()).unwrap().create("key").unwrap().write_at(0, input).unwrap();
    KeySource::File(directory.path().join("key")).load()
}

#[test]
fn keys_load_as_hexadecimal_or_raw_bytes() {
    let key = StoreKey::generate();
    let hex = key.to_hex();
    for text in [hex.clone(), format!("{hex}\n"), format!("\u{feff} {}\t\r\n\r\n", hex.to_uppercase())] {
        assert_eq!(load(text.as_bytes()).unwrap().to_hex(), hex);
    }
    assert_eq!(KeySource::Command(format!("echo {hex} | cat")).load().unwrap().id(), key.id());

    let raw = [&b" "[..], &[0xfe; 30], b"\n"].concat();
    for ending in ["", "\n", "\r\n"] {
        assert_eq!(load(&[&raw, ending.as_bytes()].concat()).unwrap().to_hex(), crate::key::hex(&raw));
    }
}

#[test]
fn errors_describe_the_input_and_never_echo_it() {
    let hex = key(0xab).to_hex();
    let failures = [
        (load(b""), "found nothing"),
        (load(&hex.as_bytes()[..32]), "found 32 hexadecimal digits"),
        (load(&hex.as_bytes()[..63]), "found 63 hexadecimal digits"),
        (load(format!("{hex}g").as_bytes()), "found 65 bytes"),
        (KeySource::File(hex.clone().into()).load(), "looks like a key"),
        (KeySource::Command(format!("echo {hex}; exit 3")).load(), "exit status: 3"),
        (KeySource::Command(format!("yes {hex} 2>/dev/null")).load(), "more than 4096 bytes"),
    ];

    for (outcome, expected) in failures {
        let error = outcome.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
        assert!(!format!("{error} {error:?}").contains("abababab"), "{error}");
    }
    assert!(!format!("{:?} {:?}", key(0xab), KeySource::Command(hex)).contains("abababab"));
}

#[test]
fn a_header_tells_damage_from_another_key() {
    let (file_key, header) = key(1).new_header();
    assert_eq!(key(1).open_header(&header).unwrap().as_bytes(), file_key.as_bytes());
    assert_ne!(key(1).new_header().0.as_bytes(), file_key.as_bytes());

    let other = HeaderError::OtherKey { expected: key(2).id(), found: key(1).id() };
    assert_eq!(key(2).open_header(&header).unwrap_err(), other);

    for at in 0..84 {
        let mut damaged = header;
        damaged[at] ^= 1;
        assert_eq!(key(1).open_header(&damaged).unwrap_err(), HeaderError::Damaged);
        assert_eq!(key(1).open_header(&header[..at]).unwrap_err(), HeaderError::Damaged);
    }
}

#[test]
fn the_marker_accepts_only_keys_that_open_every_file() {
    let check = |marker: Marker, given: Option<u8>, previous: Option<u8>| {
        marker.check(given.map(key).as_ref(), previous.map(key).as_ref())
    };

    let settled = Marker { key: key(1).id(), previous: None };
    for previous in [None, Some(1), Some(2)] {
        assert_eq!(check(settled, Some(1), previous).unwrap(), Access::Ready);
        assert!(matches!(check(settled, None, previous), Err(EncryptionError::KeyRequired { .. })));
    }
    assert_eq!(check(settled, Some(2), Some(1)).unwrap(), Access::NeedsRotation);
    let message = check(settled, Some(2), Some(3)).unwrap_err().to_string();
    assert!((1..=3).all(|number| message.contains(&key(number).id().to_string())), "{message}");

    let rotating = Marker { key: key(2).id(), previous: Some(key(1).id()) };
    assert_eq!(check(rotating, Some(2), Some(1)).unwrap(), Access::NeedsRotation);
    for (given, previous) in [(None, None), (Some(1), None), (Some(2), None), (Some(2), Some(2)), (Some(3), Some(2))] {
        assert!(matches!(check(rotating, given, previous), Err(EncryptionError::RotationUnfinished { .. })));
    }
}

#[test]
fn the_marker_is_created_atomically_and_never_for_a_second_key() {
    for seed in 0..60 {
        let disk = disk(seed);
        lose_power_after(&disk, seed % 7);
        let is_created = Marker::create(&disk, &key(1)).is_ok();

        let disk = disk.crash();
        assert!(Marker::read(&disk).unwrap().is_some() || !is_created);
        Marker::create(&disk, &key(1)).unwrap();
        assert!(matches!(Marker::create(&disk, &key(2)), Err(EncryptionError::WrongKey { .. })));
        assert_eq!(Marker::read(&disk).unwrap().unwrap().key, key(1).id());
    }
}

#[test]
fn a_damaged_marker_is_an_error() {
    let bytes = Marker { key: key(2).id(), previous: Some(key(1).id()) }.encode();
    for at in 0..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;

        for damaged in [&flipped[..], &bytes[..at]] {
            let disk = disk(0);
            put(&disk, MARKER_FILE, damaged);
            assert!(matches!(Marker::read(&disk), Err(EncryptionError::MarkerDamaged)));
        }
    }
}

use super::{Collator, KeyCollation};
use crate::Datum;

/// ICU4X does not promise stable sort keys. Before changing these versions, raise `Collator::VERSION`, unless the new
/// release is known to produce the same keys.
#[test]
fn the_key_version_follows_the_library() {
    let lock = include_str!("../../../../Cargo.lock");
    let pinned = [
        ("icu_collator", "2.4.1"),
        ("icu_collator_data", "2.4.0"),
        ("icu_normalizer_data", "2.4.0"),
        ("icu_casemap_data", "2.4.0"),
    ];
    for (name, version) in pinned {
        assert!(lock.contains(&format!("name = \"{name}\"\nversion = \"{version}\"")), "{name} has changed");
    }
}

#[test]
fn spellings_of_a_locale_give_one_collator() {
    for (one, other) in [("de_DE.UTF-8", "de-DE"), ("@colStrength=secondary", "und-u-ks-level2")] {
        assert_eq!(Collator::new(one, true).unwrap(), Collator::new(other, true).unwrap());
        assert_ne!(Collator::new(one, true).unwrap(), Collator::new(other, false).unwrap());
    }
}

#[test]
fn a_deterministic_key_contains_its_string() {
    for locale in ["und", "ja", "en-u-kn-ks-identic", "th-u-ka-shifted-ks-level4"] {
        for text in ["", "a\u{1}", "Straße 100", "東京\u{fffe}😀"] {
            let Datum::Bytea(key) = Collator::new(locale, true).unwrap().key(&text.into()) else { panic!("no key") };
            assert_eq!(Collator::string_of(&key), Some(text));
        }
    }
}

#[test]
fn keys_of_another_version_are_refused() {
    let current = KeyCollation::new(None, Collator::new("sv", true).ok());
    assert!(current.key(&"a".into()).is_ok());
    assert_eq!(KeyCollation { version: current.version + 1, ..current }.key(&"a".into()).unwrap_err().code, "55000");
}

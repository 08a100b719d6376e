use super::{Collator, KeyCollation};
use crate::Datum;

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

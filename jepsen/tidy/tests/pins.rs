//! Stored bytes change neither with `cargo update` nor with the compiler. See `docs/internals/versions.md`.

use crate::assert_none;
use crate::dependencies::metadata;
use crate::source::sources;

/// The crates that write the store's files, or whose tables decide index keys.
const PINNED: [(&str, &str); 17] = [
    ("fjall", "3.1.13"),
    ("icu_casemap", "2.4.0"),
    ("icu_casemap_data", "2.4.0"),
    ("icu_collator", "2.4.1"),
    ("icu_collator_data", "2.4.0"),
    ("icu_locale_fallback_data", "2.4.0"),
    ("icu_normalizer_data", "2.4.0"),
    ("icu_properties", "2.4.0"),
    ("icu_properties_data", "2.4.0"),
    ("librocksdb-sys", "0.19.0"),
    ("lsm-tree", "3.1.10"),
    ("pagefind_stem", "0.2.0"),
    ("regex-syntax", "0.8.11"),
    ("rocksdb", "0.25.0"),
    ("rphonetic", "4.0.0"),
    ("stop-words", "0.10.1"),
    ("unicode-normalization", "0.1.26"),
];

/// The code that computes values, keys and the names of objects.
const COMPUTES_STORED_BYTES: [&str; 9] = [
    "sql/bind/src/names.rs",
    "sql/bind/src/tree",
    "sql/execute/src/executor/kernels",
    "sql/extensions/",
    "sql/functions/",
    "sql/parser/src/grammar/names.rs",
    "sql/parser/src/lexer",
    "sql/storage/",
    "sql/types/",
];

const COMPILER_TABLES: [&str; 7] =
    ["is_alphabetic", "is_alphanumeric", "is_lowercase", "is_numeric", "is_uppercase", "to_lowercase", "to_uppercase"];

#[test]
fn crates_that_decide_stored_bytes_have_exact_versions() {
    let metadata = metadata();
    let declared = Vec::from_iter(metadata.workspace_packages().into_iter().flat_map(|package| &package.dependencies));

    for (name, version) in PINNED {
        let requirement = declared.iter().find(|found| found.name == name).map(|found| found.req.to_string());
        assert_eq!(requirement, Some(format!("={version}")), "stored bytes depend on {name}");
    }
}

#[test]
fn stored_bytes_do_not_use_the_unicode_tables_of_the_compiler() {
    let mut uses = Vec::new();
    for prefix in COMPUTES_STORED_BYTES {
        let files = Vec::from_iter(sources().iter().filter(|source| source.path.starts_with(prefix)));
        assert!(!files.is_empty(), "{prefix} has moved");

        for source in files {
            let methods = COMPILER_TABLES.iter().filter(|name| source.product.iter().any(|token| token.is(name)));
            uses.extend(methods.map(|name| format!("{}: use sql_types::unicode instead of {name}", source.path)));
        }
    }
    assert_none(&uses);
}

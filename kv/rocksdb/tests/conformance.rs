//! The conformance suite, with and without encryption.
#![cfg(feature = "rocksdb")]

use std::sync::LazyLock;

use kv_encryption::{KeySource, StoreKey};

/// The same in the test and in the process that it kills.
static KEY: LazyLock<StoreKey> =
    LazyLock::new(|| KeySource::Command(format!("echo {}", "5a".repeat(32))).load().expect("a key"));

kv_conformance::suite!(plain, |path, options| kv_rocksdb::open(path, options, None));
kv_conformance::suite!(encrypted, |path, options| kv_rocksdb::open(path, options, Some(&KEY)));

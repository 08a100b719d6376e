//! Which build this is, and which versions it supports.

use std::sync::LazyLock;

use kv::version::ClusterVersion;
use raft_groups::WireVersions;

/// The package version and the commit, as `SHOW NODES` prints them. A development build has `dev` for the commit.
pub const BUILD: &str = concat!(env!("CARGO_PKG_VERSION"), "+", env!("MERIDIAN_REVISION"));

/// The text of `--version`, after the program's name.
pub fn long() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        format!(
            "{}\nbuild: {BUILD}\ncluster versions: {} to {}\nwire versions: {}\nstore formats: 1 to {}",
            env!("CARGO_PKG_VERSION"),
            ClusterVersion::OLDEST,
            ClusterVersion::NEWEST,
            WireVersions::SUPPORTED,
            kv::store::FORMAT_VERSION,
        )
    });
    &TEXT
}

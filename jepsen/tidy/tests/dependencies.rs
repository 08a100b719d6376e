//! What we take from others: every dependency is used, may be shipped, and is built once.

use std::collections::{BTreeMap, BTreeSet};

use cargo_metadata::{Metadata, MetadataCommand};

use crate::assert_none;
use crate::source::{root, sources};

/// Declared by `jepsen` so that `cargo run` and `cargo test` select the same features and share one build of everything.
const FEATURE_PINS: [&str; 3] = ["cargo_metadata", "goldenscript", "proptest"];
/// What the list of duplicates is kept for; other systems bring crates of their own.
const HOST: &str = "x86_64-unknown-linux-gnu";
/// What the licence of a dependency may be made of.
const LICENCES: [&str; 18] = [
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "MIT",
    "MIT-0",
    "BSD-1-Clause",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "ISC",
    "Zlib",
    "0BSD",
    "BSL-1.0",
    "CC0-1.0",
    "Unicode-3.0",
    "Unlicense",
    "MPL-2.0",
    "MPL-2.0+",
    "bzip2-1.0.6",
    "CDLA-Permissive-2.0",
];

/// Crates that are built in more than one version, with who holds on to the old one. Each costs build time and code; none is added
/// unless both sides are beyond our reach.
const DUPLICATES: [(&str, &str); 25] = [
    ("base64", "tonic and postgres-protocol are behind arrow and pgwire"),
    ("bitflags", "ClockBound's client holds on to an old nix"),
    ("block-buffer", "by way of digest"),
    ("console", "goldenfile's similar-asserts is behind indicatif"),
    ("const-oid", "by way of digest"),
    ("cpufeatures", "by way of sha2"),
    ("crypto-common", "by way of digest"),
    ("digest", "openraft's quorum-set and DataFusion's blake2 are behind DataFusion's sha2"),
    ("foldhash", "by way of hashbrown"),
    ("getrandom", "ring, ahash and rand each stay at one of their own"),
    ("hashbrown", "dashmap, petgraph and quick_cache each stay at one of their own"),
    ("itertools", "prost and object_store are behind DataFusion"),
    ("lz4_flex", "fjall and lsm-tree are behind parquet"),
    ("md-5", "sqllogictest is behind postgres-protocol"),
    ("nix", "ClockBound's client is behind rustyline"),
    ("num-bigint", "bigdecimal is behind arrow"),
    ("phf", "by way of chrono-tz; tokio-postgres is ahead of it"),
    ("phf_shared", "by way of phf"),
    ("rand", "DataFusion is behind openraft and pgwire"),
    ("rand_chacha", "by way of rand"),
    ("rand_core", "by way of rand"),
    ("sha2", "openraft's quorum-set is behind DataFusion"),
    ("signature", "x509-certificate is behind jsonwebtoken"),
    ("syn", "half of all procedural macros are behind the other half"),
    ("unicode-width", "sqllogictest's subst is behind arrow"),
];

pub fn metadata() -> Metadata {
    MetadataCommand::new().manifest_path(root().join("Cargo.toml")).exec().expect("cargo metadata answers")
}

#[test]
fn every_declared_dependency_is_used() {
    let metadata = metadata();
    // A library need not be called as its package is.
    let library_of = |name: &str| {
        let package = metadata.packages.iter().find(|package| package.name.as_str() == name)?;
        package.targets.iter().find(|target| target.is_lib()).map(|target| &target.name)
    };
    let mut unused = Vec::new();
    for package in metadata.workspace_packages() {
        // The targets of `unit-tests` are named after the packages whose sources they compile.
        let owners = match package.name.as_str() {
            "unit-tests" => package.targets.iter().map(|target| target.name.as_str()).collect(),
            name => vec![name],
        };
        let files = sources().iter().filter(|source| owners.contains(&source.package.as_str()));
        let mut text: String = files.map(|source| source.text.as_str()).collect();
        // A file of another crate that is a module here too.
        for path in text.clone().split("#[path = \"").skip(1).filter_map(|rest| rest.split('"').next()) {
            let shared = sources().iter().filter(|source| source.path.ends_with(path.trim_start_matches("../")));
            text.extend(shared.map(|source| source.text.as_str()));
        }
        for dependency in &package.dependencies {
            if package.name.as_str() == "jepsen" && FEATURE_PINS.contains(&dependency.name.as_str()) {
                continue;
            }
            let name = dependency.rename.as_ref().or(library_of(&dependency.name)).unwrap_or(&dependency.name);
            let ident = name.replace('-', "_");
            if !text.contains(&format!("{ident}::")) && !text.contains(&format!("use {ident}")) {
                unused.push(format!("{} declares {} and does not use it", package.name, dependency.name));
            }
        }
    }
    assert_none(&unused);
}

#[test]
fn every_licence_is_one_we_may_ship() {
    let allowed = |licence: &str| {
        let any = licence.replace('/', " OR ");
        any.replace(['(', ')'], "")
            .split(" OR ")
            .any(|option| option.split(" AND ").all(|part| LICENCES.contains(&part.trim())))
    };
    let wrong: Vec<String> = metadata()
        .packages
        .iter()
        .filter(|package| !package.license.as_deref().is_some_and(allowed))
        .map(|package| format!("{} {} has licence {:?}", package.name, package.version, package.license))
        .collect();
    assert_none(&wrong);
}

/// The packages that are built for this machine, by way of any of ours, with their versions.
///
/// Metadata would name options of dependencies, too, that nobody takes up.
fn built() -> BTreeMap<String, BTreeSet<String>> {
    let mut tree = std::process::Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    tree.args(["tree", "--workspace", "--target", HOST, "--edges", "normal,build,dev", "--prefix", "none"]);
    let output = tree.current_dir(root()).output().expect("cargo can be run");
    let text = String::from_utf8_lossy(&output.stdout);
    let mut versions: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for line in text.lines() {
        let mut words = line.split(' ');
        if let (Some(name), Some(version)) = (words.next(), words.next()) {
            versions.entry(name.to_owned()).or_default().insert(version.to_owned());
        }
    }
    assert!(versions.len() > 100, "cargo tree: {}", String::from_utf8_lossy(&output.stderr));
    versions
}

#[test]
fn no_crate_is_built_twice_without_a_reason() {
    let versions = built();
    let known: BTreeSet<&str> = DUPLICATES.iter().map(|(name, _)| *name).collect();
    let twice: BTreeSet<&str> =
        versions.iter().filter(|(_, all)| all.len() > 1).map(|(name, _)| name.as_str()).collect();
    let fresh = twice.difference(&known).map(|name| {
        format!("{name} is built in versions {:?}: agree on one, or say who holds on to which", versions[*name])
    });
    let gone = known.difference(&twice).map(|name| format!("{name} is built once now: strike it from the list"));
    assert_none(&fresh.chain(gone).collect::<Vec<_>>());
}

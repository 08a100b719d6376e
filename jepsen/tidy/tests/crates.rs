//! Between crates: who may see whom.

use std::collections::BTreeSet;

use cargo_metadata::DependencyKind;

use crate::assert_none;
use crate::dependencies::metadata;
use crate::source::sources;
use crate::tokens::paths;

/// Our crates, lowest first, each with those that it may depend on beside [`EVERYWHERE`] and, among the rooms of `sql`, [`EVERY_ROOM`].
/// Its tests may use any lower crate. Outside `sql`, only its facade is seen.
const EDGES: &[(&str, &[&str])] = &[
    // First, so that it can depend on none of the others.
    ("jepsen-tidy", &[]),
    ("traces", &[]),
    ("clock", &[]),
    ("async-methods", &[]),
    ("shortcuts", &[]),
    ("golden", &[]),
    ("topology", &[]),
    ("meridian-client", &[]),
    // Before the database's crates, so that a change to those cannot rebuild them.
    ("jepsen-workloads", &[]),
    ("jepsen-harness", &["topology", "meridian-client", "jepsen-workloads"]),
    ("jepsen-suite", &["topology", "jepsen-workloads", "jepsen-harness"]),
    ("jepsen-bench", &["topology", "jepsen-workloads", "jepsen-harness"]),
    ("golden", &[]),
    ("raft-groups", &[]),
    ("kv-types", &[]),
    ("kv-engine", &[]),
    ("kv-conformance", &["kv-types", "kv-engine"]),
    ("kv-encryption", &["raft-groups"]),
    ("kv-fjall", &["kv-types", "kv-engine"]),
    ("kv-rocksdb", &["kv-types", "kv-engine", "kv-encryption"]),
    ("kv", &["raft-groups", "kv-types", "kv-engine"]),
    ("txn", &["kv-types"]),
    ("unit-tests", &[]),
    ("sql-error", &["kv-types", "txn"]),
    ("sql-types", &[]),
    ("sql-stats", &[]),
    ("sql-context", &["txn", "sql-stats"]),
    ("sql-parser", &[]),
    ("sql-upstream", &[]),
    ("sql-jobs", &["kv-types", "txn"]),
    ("sql-subscribe-state", &["kv-types", "txn", "sql-jobs"]),
    ("sql-storage", &["kv-types"]),
    ("sql-vector", &[]),
    ("sql-extensions", &["sql-vector"]),
    ("sql-catalog", &["kv-types", "txn", "sql-stats", "sql-storage", "sql-extensions"]),
    ("sql-changes", &["kv-types", "txn", "sql-catalog"]),
    ("sql-slots", &["kv-types", "txn", "sql-jobs", "sql-catalog", "sql-changes"]),
    ("sql-decoding", &["sql-catalog", "sql-changes", "sql-slots"]),
    ("sql-destination", &["txn", "sql-jobs", "sql-catalog"]),
    ("sql-subscribe", &["txn", "sql-jobs", "sql-subscribe-state", "sql-catalog", "sql-upstream"]),
    ("sql-functions", &["sql-storage", "sql-extensions", "sql-catalog"]),
    ("sql-bind", &["sql-parser", "sql-catalog", "sql-functions"]),
    (
        "sql-pg-catalog",
        &[
            "sql-stats",
            "sql-jobs",
            "sql-subscribe-state",
            "kv-types",
            "sql-parser",
            "sql-catalog",
            "sql-functions",
            "sql-bind",
        ],
    ),
    ("sql-plan", &["sql-storage", "sql-catalog", "sql-functions", "sql-bind"]),
    ("sql-peers", &["kv-types", "txn", "sql-stats", "sql-jobs", "sql-parser", "sql-catalog", "sql-functions"]),
    ("sql-coordination", &["kv-types", "txn", "sql-catalog", "sql-bind", "sql-peers"]),
    (
        "sql-execute",
        &[
            "sql-subscribe-state",
            "sql-changes",
            "sql-peers",
            "sql-coordination",
            "sql-stats",
            "sql-jobs",
            "kv-types",
            "txn",
            "sql-parser",
            "sql-storage",
            "sql-vector",
            "sql-extensions",
            "sql-catalog",
            "sql-functions",
            "sql-bind",
            "sql-plan",
            "sql-pg-catalog",
        ],
    ),
    ("sql-routine", &["txn", "sql-parser", "sql-catalog", "sql-functions", "sql-bind", "sql-execute"]),
    (
        "sql-schema",
        &[
            "sql-extensions",
            "sql-subscribe-state",
            "sql-upstream",
            "sql-peers",
            "sql-coordination",
            "sql-storage",
            "sql-jobs",
            "kv-types",
            "txn",
            "sql-parser",
            "sql-catalog",
            "sql-functions",
            "sql-bind",
            "sql-plan",
            "sql-pg-catalog",
            "sql-execute",
        ],
    ),
    (
        "sql-backup",
        &[
            "sql-peers",
            "kv-types",
            "txn",
            "sql-parser",
            "sql-jobs",
            "sql-catalog",
            "sql-bind",
            "sql-execute",
            "sql-schema",
            "sql-destination",
        ],
    ),
    (
        "sql-restore",
        &[
            "sql-peers",
            "kv-types",
            "txn",
            "sql-parser",
            "sql-jobs",
            "sql-catalog",
            "sql-bind",
            "sql-plan",
            "sql-pg-catalog",
            "sql-execute",
            "sql-schema",
            "sql-destination",
            "sql-backup",
        ],
    ),
    (
        "sql-changefeed",
        &["txn", "sql-jobs", "sql-catalog", "sql-changes", "sql-execute", "sql-slots", "sql-destination", "sql-backup"],
    ),
    ("sql-schedule", &["kv-types", "txn", "sql-jobs", "sql-catalog", "sql-backup", "sql-restore"]),
    ("sql-housekeeping", &["kv-types", "txn", "sql-jobs", "sql-extensions", "sql-catalog", "sql-bind", "sql-schedule"]),
    (
        "sql-session",
        &[
            "sql-subscribe-state",
            "sql-subscribe",
            "sql-upstream",
            "sql-changes",
            "sql-slots",
            "sql-decoding",
            "sql-peers",
            "sql-coordination",
            "sql-storage",
            "sql-schedule",
            "sql-housekeeping",
            "sql-changefeed",
            "sql-destination",
            "sql-stats",
            "sql-backup",
            "sql-restore",
            "sql-jobs",
            "kv-types",
            "txn",
            "sql-parser",
            "sql-catalog",
            "sql-functions",
            "sql-bind",
            "sql-plan",
            "sql-pg-catalog",
            "sql-execute",
            "sql-routine",
            "sql-schema",
        ],
    ),
    (
        "sql",
        &[
            "sql-upstream",
            "sql-changes",
            "sql-slots",
            "sql-subscribe",
            "sql-peers",
            "sql-schedule",
            "sql-housekeeping",
            "sql-changefeed",
            "sql-destination",
            "sql-schema",
            "sql-backup",
            "sql-restore",
            "sql-jobs",
            "sql-parser",
            "sql-catalog",
            "sql-functions",
            "sql-plan",
            "sql-execute",
            "sql-session",
            "sql-stats",
        ],
    ),
    ("meridian-shell", &["meridian-client"]),
    ("meridian-transfer", &["meridian-client"]),
    ("meridian-migrate", &["topology", "sql-upstream"]),
    ("meridian-console", &[]),
    (
        "meridian-node",
        &["raft-groups", "kv-engine", "kv-encryption", "kv-fjall", "kv", "txn", "sql", "meridian-console"],
    ),
    (
        "meridian-cli",
        &[
            "topology",
            "raft-groups",
            "kv-engine",
            "kv-encryption",
            "kv",
            "txn",
            "sql",
            "meridian-client",
            "meridian-shell",
            "meridian-transfer",
            "meridian-migrate",
            "meridian-node",
        ],
    ),
    ("pgwire-server", &["kv-rocksdb", "meridian-node", "meridian-cli"]),
    (
        "jepsen-sim",
        &["topology", "raft-groups", "kv", "txn", "sql", "meridian-node", "jepsen-workloads", "jepsen-harness"],
    ),
    ("jepsen-fuzz", &["topology", "sql", "jepsen-harness"]),
    (
        "jepsen",
        &[
            "topology",
            "meridian-node",
            "jepsen-fuzz",
            "jepsen-workloads",
            "jepsen-harness",
            "jepsen-sim",
            "jepsen-suite",
            "jepsen-bench",
        ],
    ),
];
const EVERYWHERE: [&str; 4] = ["async-methods", "clock", "shortcuts", "traces"];
const EVERY_ROOM: [&str; 3] = ["sql-error", "sql-types", "sql-context"];
/// What the rooms of `sql` see of `kv`: the forms of keys, localities, versions and zones. All access to data goes through `txn`.
const FORMATS_OF_KV: [&str; 6] = ["encoding", "keys", "locality", "protection", "version", "zone"];

fn is_room(name: &str) -> bool {
    name.starts_with("sql-")
}

#[test]
fn crates_depend_only_as_drawn() {
    let place_of = |name: &str| EDGES.iter().position(|(known, _)| *known == name);
    let mut wrong = Vec::new();
    for package in metadata().workspace_packages() {
        let name = package.name.as_str();
        let place = place_of(name).unwrap_or_else(|| panic!("{name} is not on the plan"));
        // `meridian migrate` borrows the client that subscriptions connect with.
        let is_inside_sql = is_room(name) || name == "sql" || name == "meridian-migrate";
        for dependency in &package.dependencies {
            let target = dependency.name.as_str();
            let Some(target_place) = place_of(target) else { continue };
            let is_drawn =
                EDGES[place].1.contains(&target) || EVERYWHERE.contains(&target) || EVERY_ROOM.contains(&target);
            let is_allowed = is_drawn || dependency.kind == DependencyKind::Development;
            if target_place >= place || !is_allowed || (is_room(target) && !is_inside_sql) {
                wrong.push(format!("{name} may not depend on {target}"));
            }
        }
    }
    assert_none(&wrong);
}

#[test]
fn sql_sees_only_the_formats_of_kv() {
    let mut wrong = BTreeSet::new();
    for source in sources().iter().filter(|source| is_room(&source.package)) {
        let tokens = &source.product;
        let imports = (0..tokens.len())
            .filter(|at| tokens[*at].is("kv") || tokens[*at].is("kv_types"))
            .flat_map(|at| paths(&tokens[at..]));
        for module in imports.filter_map(|import| import.path.get(1).copied()) {
            if !FORMATS_OF_KV.contains(&module) {
                wrong.insert(format!("{} may not see kv::{module}: go through txn", source.path));
            }
        }
    }
    assert_none(&Vec::from_iter(wrong));
}

/// So that every other crate builds and tests without them, and knows rows in one form only.
#[test]
fn only_the_planner_and_executor_see_datafusion_and_arrow() {
    let wrong: Vec<String> = metadata()
        .workspace_packages()
        .into_iter()
        .filter(|package| !["sql-plan", "sql-execute"].contains(&package.name.as_str()))
        .flat_map(|package| package.dependencies.iter().map(move |dependency| (package, dependency)))
        .filter(|(_, dependency)| dependency.name.starts_with("datafusion") || dependency.name.starts_with("arrow"))
        // A client, which reads and writes Parquet as Arrow batches.
        .filter(|(package, dependency)| !(package.name.as_str() == "meridian-transfer" && dependency.name == "arrow"))
        .map(|(package, dependency)| format!("{} may not see {}", package.name, dependency.name))
        .collect();
    assert_none(&wrong);
}

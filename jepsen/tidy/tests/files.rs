//! Files: how long they are, how they begin, and what lies in the root.

use crate::assert_none;
use crate::source::{root, sources};

const MAX_FILE_LINES: usize = 600;
const ROOT: [&str; 17] = [
    "pgwire-server",
    "sql",
    "txn",
    "kv",
    "raft-groups",
    "clock",
    "jepsen",
    "docs",
    "scripts",
    "Cargo.toml",
    "Cargo.lock",
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "LICENSE",
    "NOTICE",
    "target",
];

#[test]
fn no_file_is_too_long_to_see_across() {
    let long: Vec<String> = sources()
        .iter()
        .filter(|source| !source.lies_among_tests())
        .map(|source| (&source.path, source.text.lines().count()))
        .filter(|(_, lines)| *lines > MAX_FILE_LINES)
        .map(|(path, lines)| format!("{path} has {lines} lines, more than {MAX_FILE_LINES}: split it"))
        .collect();
    assert_none(&long);
}

#[test]
fn the_root_shows_the_architecture_and_nothing_else() {
    let surplus: Vec<String> = root()
        .read_dir()
        .expect("the root is readable")
        .map(|entry| entry.expect("the root is readable").file_name().to_string_lossy().into_owned())
        .filter(|name| !name.starts_with('.') && !ROOT.contains(&name.as_str()))
        .collect();
    assert_none(&surplus);
}

#[test]
fn nothing_is_left_unfinished_in_the_source() {
    let marks = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("todo", "!("),
        concat!("unimplemented", "!("),
        concat!("#[", "ignore"),
    ];
    let slow_test = concat!("#[", "ignore = \"slow\"]");
    assert!(include_str!("../../../.ci/run").contains("--tests -- --ignored"), ".ci/run must run the slow tests");

    let mut found = Vec::new();
    for source in sources() {
        for (index, line) in source.text.lines().enumerate().filter(|(_, line)| line.trim() != slow_test) {
            if let Some(mark) = marks.iter().find(|mark| line.contains(**mark)) {
                found.push(format!("{}:{}: {mark}", source.path, index + 1));
            }
        }
    }
    assert_none(&found);
}

#[test]
fn every_module_says_what_it_is() {
    let silent: Vec<String> = sources()
        .iter()
        .filter(|source| !source.lies_among_tests() && !source.text.starts_with("//!"))
        .map(|source| format!("{} does not begin with a module doc", source.path))
        .collect();
    assert_none(&silent);
}

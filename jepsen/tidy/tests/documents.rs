//! The documents say what is so: the table of invariants, the code index, and the table of legacy modules.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::assert_none;
use crate::links::resolve;
use crate::source::{Source, all_files, read, root, sources};
use crate::tokens::{Token, introduces_item, tokenize};

const INVARIANTS: &str = "docs/internals/invariants.md";
const CODE_INDEX: &str = "docs/internals/code-index.md";
const VERSIONS: &str = "docs/internals/versions.md";

#[test]
fn every_invariant_is_checked_by_its_name() {
    let scripts: Vec<PathBuf> =
        all_files().into_iter().filter(|file| file.iter().any(|part| part == "scripts")).collect();
    let is_scenario = |file: &&PathBuf| file.extension().is_some_and(|extension| extension == "scenario");
    let scenarios: Vec<String> = all_files().iter().filter(is_scenario).map(|file| read(&root().join(file))).collect();

    let mut checked: BTreeSet<&str> = sources().iter().flat_map(asserted_names).collect();
    checked.extend(sources().iter().flat_map(test_names));
    checked.extend(scripts.iter().filter_map(|script| script.file_name()?.to_str()));
    checked.extend(scenarios.iter().filter_map(|text| Some(text.strip_prefix("# ")?.split_once(':')?.0)));
    let unchecked: Vec<String> = invariants()
        .into_iter()
        .filter(|name| !checked.contains(name.as_str()))
        .map(|name| {
            format!(
                "nothing checks {name}: begin an assertion's message with \"{name}: \", or call a test or a script so"
            )
        })
        .collect();
    assert_none(&unchecked);
}

#[test]
fn every_asserted_name_is_an_invariant_of_the_table() {
    let listed = invariants();
    let asserted: BTreeMap<&str, &str> = sources()
        .iter()
        .flat_map(|source| asserted_names(source).into_iter().map(|name| (name, source.path.as_str())))
        .collect();
    let unlisted: Vec<String> = asserted
        .into_iter()
        .filter(|(name, _)| !listed.contains(*name))
        .map(|(name, path)| format!("{path} asserts {name}, which {INVARIANTS} does not list"))
        .collect();
    assert_none(&unlisted);
}

#[test]
fn the_index_says_where_things_are() {
    let mut wrong = Vec::new();
    for row in table_rows(CODE_INDEX) {
        let [topic, link, symbol] = &row[..] else { panic!("{row:?} is not a topic, a link and a symbol") };
        let path = link.split_once("](").map_or("", |(_, target)| target.trim_end_matches(')'));
        let target = resolve(Path::new(CODE_INDEX), path).unwrap_or_default();
        let Some(source) = sources().iter().find(|source| Path::new(&source.path) == target) else {
            wrong.push(format!("{topic}: {link} leads to no source file"));
            continue;
        };
        if !defines(source, symbol.trim_matches('`')) {
            wrong.push(format!("{topic}: {path} does not define {symbol}"));
        }
    }
    assert_none(&wrong);
}

#[test]
fn every_legacy_module_is_listed() {
    let target = |row: &Vec<String>| resolve(Path::new(VERSIONS), row[0].split_once("](")?.1.trim_end_matches(')'));
    let listed: BTreeSet<PathBuf> = table_rows(VERSIONS).iter().filter_map(target).collect();

    let is_legacy = |source: &&Source| source.path.ends_with("/legacy.rs") && !source.lies_among_tests();
    let modules: Vec<&Source> = sources().iter().filter(is_legacy).collect();
    assert!(!modules.is_empty(), "no legacy module was found");

    let unlisted: Vec<String> = modules
        .iter()
        .filter(|source| !listed.contains(Path::new(&source.path)))
        .map(|source| format!("{} is missing from the table of legacy modules in {VERSIONS}", source.path))
        .collect();
    assert_none(&unlisted);
}

/// The cells of all tables of a page, without the header rows.
fn table_rows(page: &str) -> Vec<Vec<String>> {
    let text = read(&root().join(page));
    let cells = |line: &str| line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect();

    let lines = text.split("\n\n").flat_map(|block| block.lines().filter(|line| line.starts_with('|')).skip(2));
    let rows: Vec<Vec<String>> = lines.map(cells).collect();
    assert!(!rows.is_empty(), "{page} has no table");
    rows
}

fn invariants() -> BTreeSet<String> {
    table_rows(INVARIANTS).iter().map(|row| row[0].trim_matches('`').to_owned()).collect()
}

/// The names that messages begin with, in lower case with underscores and before a colon; and those under which the simulator reports
/// a violation, by `report("name", …)` or as an invariant's `name()`.
fn asserted_names(source: &Source) -> Vec<&str> {
    let is_name = |name: &&str| name.chars().all(|character| character.is_ascii_lowercase() || character == '_');
    let unclosed = |source: &str| {
        let mut tokens = tokenize(source);
        tokens.pop();
        tokens
    };
    let (reported, named) = (unclosed("report()"), unclosed("fn name(&self) -> &'static str {}"));
    let is_simulator = source.path.starts_with("jepsen/sim/src/");
    let name_at = |at: usize| {
        let (text, before) = (source.tokens[at].text()?, &source.tokens[..at]);
        if is_simulator && (before.ends_with(&reported) || before.ends_with(&named)) {
            return Some(text);
        }
        text.split_once(": ").map(|(name, _)| name).filter(|name| name.contains('_'))
    };
    (0..source.tokens.len()).filter_map(name_at).filter(is_name).collect()
}

fn test_names(source: &Source) -> impl Iterator<Item = &str> {
    source.tokens.windows(5).filter(|tokens| tokens[0].is("test") && tokens[1].is("]")).filter_map(|tokens| {
        let item = &tokens[2 + usize::from(tokens[2].is("async"))..];
        item[1].word().filter(|_| item[0].is("fn"))
    })
}

/// Whether the file defines the symbol. Of `Type::method`, it must define the method and name the type.
fn defines(source: &Source, symbol: &str) -> bool {
    let (owner, name) = symbol.split_once("::").unwrap_or((symbol, symbol));
    let is_definition = |pair: &[Token]| introduces_item(&pair[0]) && pair[1].is(name);
    source.product.windows(2).any(is_definition) && source.product.iter().any(|token| token.is(owner))
}

//! Keeps the shell's `\h` in step with the parser: every form in the help parses, and every statement has a form.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The values of placeholders that have no rule in their topic. Any other lower-case word stands for a name.
const SAMPLES: [(&str, &str); 17] = [
    ("n id pid value expression time", "1"),
    ("boolean condition", "true"),
    ("query statement", "SELECT 1"),
    ("type", "int"),
    ("symbol", "&&"),
    ("table.column", "t.c"),
    ("privilege", "ALL"),
    ("locality", "GLOBAL"),
    ("role_attribute", "LOGIN"),
    ("sequence_option", "CYCLE"),
    ("column_clause constraint", "CHECK (true)"),
    ("bound", "DEFAULT"),
    ("target", "TABLE t"),
    ("other_event", "DELETE"),
    ("'trace_id'", "'0123456789abcdef0123456789abcdef'"),
    ("'code'", "'BEGIN END'"),
    ("'snapshot'", "'1.0000000000'"),
];

/// After these, the second word selects the statement.
const VERBS_WITH_OBJECTS: [&str; 8] = ["alter", "cancel", "check", "create", "drop", "pause", "resume", "show"];

#[test]
fn every_form_in_the_help_parses() {
    let refusal = |example: &String| sql::parse(example).err().map(|error| format!("{example}: {}", error.message));
    let refused = Vec::from_iter(examples().iter().filter_map(refusal));
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

#[test]
fn every_statement_is_in_the_help() {
    let verbs = keywords(&["statement"]);
    let mut objects = keywords(&["statement", "cluster", "definition", "schema_objects"]);
    // The parser skips these before it refuses ALTER LANGUAGE and DROP LANGUAGE.
    objects.retain(|word| !matches!(word.as_str(), "trusted" | "procedural"));

    let mut starts = BTreeSet::new();
    for verb in &verbs {
        let mut pairs = objects.iter().map(|object| format!("{verb} {object} "));
        if VERBS_WITH_OBJECTS.contains(&verb.as_str()) {
            starts.extend(pairs.filter(|pair| starts_statement(pair)));
        } else if starts_statement(verb) || pairs.any(|pair| starts_statement(&pair)) {
            starts.insert(format!("{verb} "));
        }
    }
    assert!(starts.len() > 150, "the grammar's keywords have moved: found only {starts:?}");

    let examples = Vec::from_iter(examples().iter().map(|example| example.to_lowercase() + " "));
    starts.retain(|start| !examples.iter().any(|example| example.starts_with(start.as_str())));
    assert!(starts.is_empty(), "add these to the shell's statements.txt: {starts:?}");
}

fn starts_statement(words: &str) -> bool {
    match sql::parse(words) {
        Ok(parsed) => !matches!(**parsed[0].kind, sql_parser::StatementKind::ShowSetting { .. }),
        Err(error) => error.message == "syntax error at end of input",
    }
}

/// The words in the string literals of these files of the grammar.
fn keywords(files: &[&str]) -> BTreeSet<String> {
    let source = Vec::from_iter(files.iter().map(|file| read(&format!("parser/src/grammar/{file}.rs")))).concat();
    let words = source.split('"').skip(1).step_by(2).flat_map(str::split_whitespace);
    words.filter(|word| word.bytes().all(|byte| byte.is_ascii_lowercase())).map(str::to_owned).collect()
}

fn read(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect(path)
}

/// Statements that together use every alternative and optional part of every form.
fn examples() -> BTreeSet<String> {
    let mut help = read("../pgwire-server/shell/src/statements.txt").replace("\n ", " ");
    help = help.replace(", ...", "").replace("...", "");
    for mark in ["[", "]", "{", "}", "(", ")", ",", ";"] {
        help = help.replace(mark, &format!(" {mark} "));
    }

    let mut examples = BTreeSet::new();
    for topic in help.split("\n\n") {
        let syntax = topic.lines().skip(2);
        let rules = BTreeMap::from_iter(syntax.clone().filter_map(|line| line.split_once(": ")));
        let forms = Vec::from_iter(syntax.filter(|line| !line.contains(": ")));
        assert!(!forms.is_empty(), "no syntax in {topic}");
        examples.extend(forms.iter().flat_map(|form| expand(&mut form.split_whitespace(), &rules)));
    }
    examples
}

/// Expands alternatives up to a closing bracket.
fn expand(tokens: &mut dyn Iterator<Item = &str>, rules: &BTreeMap<&str, &str>) -> Vec<String> {
    let mut texts = Vec::new();
    let mut parts: Vec<Vec<String>> = Vec::new();
    while let Some(token) = tokens.next() {
        match (token, rules.get(token)) {
            ("]" | "}", _) => break,
            ("|", _) => texts.extend(combine(&std::mem::take(&mut parts))),
            ("[", _) => parts.push([vec![String::new()], expand(tokens, rules)].concat()),
            ("{", _) => parts.push(expand(tokens, rules)),
            (_, Some(rule)) => parts.push(expand(&mut rule.split_whitespace(), rules)),
            (_, None) => parts.push(vec![sample(token).to_owned()]),
        }
    }
    texts.extend(combine(&parts));
    texts
}

/// Varies one part of a sequence at a time. The last result has all optional parts, which checks their order.
fn combine(parts: &[Vec<String>]) -> Vec<String> {
    let first = Vec::from_iter(parts.iter().map(|part| part[0].as_str()));
    let mut sequences = vec![first.clone()];
    for (index, part) in parts.iter().enumerate() {
        for choice in &part[1..] {
            let mut varied = first.clone();
            varied[index] = choice.as_str();
            sequences.push(varied);
        }
    }
    sequences.push(parts.iter().filter_map(|part| part.last()).map(String::as_str).collect());
    sequences.dedup();

    sequences.iter().map(|sequence| Vec::from_iter(sequence.join(" ").split_whitespace()).join(" ")).collect()
}

fn sample(token: &str) -> &str {
    match SAMPLES.into_iter().find(|(placeholders, _)| placeholders.split(' ').any(|name| name == token)) {
        Some((_, value)) => value,
        None if token.starts_with(char::is_lowercase) => "x",
        None => token,
    }
}
